//! Membership changes. They run one at a time, and each is conditional on the membership that the caller last saw.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::errors::{ClientWriteError, PreconditionFailed, RaftError};
use openraft::{ChangeMembers, EmptyNode, Precondition};

use crate::error::GroupError;
use crate::group::Group;
use crate::raft::raft_types::{log_id, position};
use crate::types::{LogPosition, NodeId};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembershipChange {
    /// Adds a non-voting replica, which must already be running.
    AddLearner(NodeId),
    /// Removes a non-voting replica. It is not notified, so the caller must stop it.
    RemoveLearner(NodeId),
    /// Replaces the voters. Each new voter must already be a voter or learner. Voters that are left out are removed
    /// without being notified. Uses joint consensus when several voters change.
    SetVoters(BTreeSet<NodeId>),
    /// Completes a change that is stuck in a joint membership because its initiator crashed.
    FinishJoint,
}

impl Group {
    /// Changes the membership if the latest one is still at `expected` (see [`crate::LogTail::membership_at`]). Returns
    /// the new membership's log position once it is committed.
    ///
    /// After `timeout` the outcome is unknown, and the change continues in the background. Check the log tail for the
    /// result. Adding a learner first compacts the log, which may take half of `timeout` in addition.
    pub async fn change_membership(
        &self,
        change: MembershipChange,
        expected: Option<LogPosition>,
        timeout: Duration,
    ) -> Result<LogPosition, GroupError> {
        if matches!(change, MembershipChange::AddLearner(_))
            && self.is_leader()
            && let Err(error) = self.compact_replicated(timeout / 2).await
        {
            tracing::debug!(
                group = %self.id(),
                %error,
                "failed to compact the log; the new replica will receive more of it"
            );
        }
        let raft = self.raft().clone();
        let precondition = Precondition::LastMembershipLogId { last_membership_log_id: expected.map(log_id) };
        // openraft drives the second step of a joint change from this future, so spawn it to survive cancellation of
        // the caller. `false` means that removed voters are not retained as learners.
        let changed = self
            .runtime()
            .spawn(async move { raft.change_membership_if(to_raft_change(change), false, [precondition]).await });
        let changed = tokio::time::timeout(timeout, changed)
            .await
            .map_err(|_| GroupError::Unknown(format!("no quorum within {timeout:?}")))?
            .map_err(|_| GroupError::Stopped)?;
        match changed {
            Ok(response) => Ok(position(&response.log_id)),
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward))) => {
                Err(GroupError::NotLeader { leader: forward.leader_id })
            }
            Err(RaftError::APIError(ClientWriteError::PreconditionFailed(
                PreconditionFailed::LastMembershipLogIdMismatch { expected, actual },
            ))) => Err(GroupError::MembershipChanged {
                expected: expected.as_ref().map(position),
                found: actual.as_ref().map(position),
            }),
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(error))) => {
                Err(GroupError::Rejected(error.to_string()))
            }
            Err(error) => Err(GroupError::Unknown(error.to_string())),
        }
    }
}

fn to_raft_change(change: MembershipChange) -> ChangeMembers<NodeId, EmptyNode> {
    match change {
        MembershipChange::AddLearner(node) => ChangeMembers::AddNodes(BTreeMap::from([(node, EmptyNode {})])),
        MembershipChange::RemoveLearner(node) => ChangeMembers::RemoveNodes(BTreeSet::from([node])),
        MembershipChange::SetVoters(voters) => ChangeMembers::ReplaceAllVoters(voters),
        MembershipChange::FinishJoint => ChangeMembers::AddVoterIds(BTreeSet::new()),
    }
}
