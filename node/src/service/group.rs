//! Raft group membership, which operators inspect and the meta leader's reconciler changes.

use std::time::Duration;

use dnc_consensus::{GroupError, Role};
use dnc_core::base::ids::ShardId;
use dnc_proto::internal as wire;
use dnc_proto::internal::change_group_response::Outcome;
use tonic::Status;

use super::{MAX_TIMEOUT, Service};
use crate::hosting::Replica;
use crate::response;

// === impl Service ===

impl Service {
    /// Changes a group's membership or leader, if the membership is still the one that the client saw.
    pub(super) async fn handle_change_group(
        &self,
        request: wire::ChangeGroupRequest,
    ) -> Result<wire::ChangeGroupResponse, Status> {
        let shard = ShardId(request.shard);
        let group = self.find_replica(shard, request.generation)?.group;
        let timeout = Duration::from_millis(request.limit_ms.into()).min(MAX_TIMEOUT);
        let expected = request.membership_at.map(response::position_from_proto);
        let change = request.change.ok_or_else(|| Status::invalid_argument("the request specifies no change"))?;
        // Debug level, because the client logs the change.
        tracing::debug!(shard = shard.0, ?change, "changing the shard's Raft group");
        let result = match response::change_from_proto(change) {
            Ok(change) => group.change_membership(change, expected, timeout).await.map(drop),
            Err(new_leader) if group.tail().membership_at == expected => {
                group.transfer_leader(new_leader, timeout).await
            }
            Err(_) => Err(GroupError::MembershipChanged { expected, found: group.tail().membership_at }),
        };
        let outcome = match result {
            Ok(()) => Outcome::Done(true),
            Err(GroupError::NotLeader { leader }) => Outcome::NotLeader(leader.unwrap_or(0)),
            Err(error @ (GroupError::Unknown(_) | GroupError::TimedOut)) => Outcome::Unknown(error.to_string()),
            Err(error) => Outcome::Refused(error.to_string()),
        };
        Ok(wire::ChangeGroupResponse { outcome: Some(outcome), node: self.identity.node })
    }
}

/// The group's membership as `replica` sees it.
pub(super) fn describe_group(replica: &Replica) -> wire::Group {
    // The tail must be read first; see `response::group_to_proto`.
    let (tail, status) = (replica.group.tail(), replica.group.status());
    response::group_to_proto(tail, status.role == Role::Leader, status.committed, status.matched)
}
