//! The meta service's handlers for voter status and membership changes. Operators use them, and so do voters that check
//! their own membership.
//!
//! An *incarnation* is the random ID of a data directory.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dnc_consensus::{Group, GroupError, Membership, NodeId, WriteError};
use dnc_core::base::release::Release;
use dnc_core::catalog::{Change, Decision};
use dnc_core::codec;
use dnc_meta_client::{VoterChange, release_to_proto};
use dnc_proto::internal::{LogPosition, ProposeResponse, VoterSeen, VoterState, VotersResponse};
use tonic::{Response, Status};

use super::{MAX_COMMIT_TIMEOUT, Service};
use crate::bootstrap::member::{voter_ids, voter_of};
use crate::bootstrap::{Bootstrap, BootstrappedPeer, PeerState, peers};
use crate::routers;
use crate::voters::change::{ChangeRequest, VoterChangeError};
use crate::voters::status::{VoterStatus, voter_status};

// === impl Service ===

impl Service {
    /// Polls the peers and returns the status of all voters. `round_trip_us` is left for the client to measure.
    pub(crate) async fn voter_statuses(&self) -> Result<VotersResponse, Status> {
        let (group, _) = self.group()?;
        let hellos = self.inner.peers.hello().await;
        let replies = hellos.iter().filter_map(|(voter, hello)| Some((*voter, hello.as_ref().ok()?)));
        let mut details: BTreeMap<u64, _> = replies
            .map(|(voter, reply)| {
                (voter, (reply.runs.clone(), reply.now_ms, reply.certificate_ends_ms, reply.zone.clone()))
            })
            .collect();
        let ours = (
            Some(release_to_proto(&Release::current())),
            super::now_ms(),
            self.inner.tls.expires_at_ms(),
            self.inner.zone.clone(),
        );
        details.insert(self.inner.me.voter, ours);
        let router_reports =
            hellos.values().flatten().flat_map(|hello| hello.routers.clone()).chain(self.inner.routers.to_proto());
        let routers = routers::merge(router_reports);
        let mut peers: BTreeMap<u64, _> =
            hellos.into_iter().map(|(voter, hello)| (voter, peers::peer_state(voter, hello))).collect();
        peers.insert(self.inner.me.voter, self.own_state()?);
        let members = self.membership(group)?;
        let status_of = |voter: u64| {
            let not_contacted = PeerState::Unreachable(
                "it is missing from the voter list of the reporting voter, which therefore cannot reach it".into(),
            );
            let peer = peers.get(&voter).unwrap_or(&not_contacted);
            let (state, reason) = match voter_status(voter, peer, self.bootstrap()?, &members) {
                VoterStatus::Unreachable(reason) => (VoterState::Silent, reason),
                VoterStatus::Voting => (VoterState::Votes, peer.disk_error().to_owned()),
                VoterStatus::Learner => (VoterState::Learns, String::new()),
                VoterStatus::DataLost(_) => (VoterState::Lost, String::new()),
                VoterStatus::New(_) => (VoterState::New, String::new()),
                VoterStatus::NonMember(reason) => (VoterState::Outside, reason),
            };
            let (release, now_ms, certificate_expires_ms, zone) = details.get(&voter).cloned().unwrap_or_default();
            Ok(VoterSeen {
                voter,
                address: self.address_of(voter),
                state: state.into(),
                why: reason,
                runs: release,
                configured: peer.configured().into_iter().flatten().copied().collect(),
                now_ms,
                certificate_ends_ms: certificate_expires_ms,
                round_trip_us: 0,
                zone,
            })
        };
        let all: BTreeSet<u64> = self.configured().chain(voter_ids(members.voters())).collect();
        Ok(VotersResponse {
            voter: self.inner.me.voter,
            leader: group.leader().map_or(0, voter_of),
            voters: all.into_iter().map(status_of).collect::<Result<_, Status>>()?,
            routers,
            votes: u32::try_from(voter_ids(members.voters()).len()).unwrap_or(u32::MAX),
        })
    }

    /// Adds, replaces or removes a voter. Succeeds only on the leader.
    pub(super) async fn change_voter(
        &self,
        voter: u64,
        change: VoterChange,
        limit_ms: u32,
    ) -> Result<Response<ProposeResponse>, Status> {
        let timeout = Duration::from_millis(limit_ms.into()).min(MAX_COMMIT_TIMEOUT);
        let outcome = self.record_outcome(self.apply_voter_change(voter, change, timeout).await?)?;
        Ok(Response::new(ProposeResponse { outcome: Some(outcome) }))
    }

    async fn apply_voter_change(
        &self,
        voter: u64,
        change: VoterChange,
        timeout: Duration,
    ) -> Result<Result<Vec<u8>, WriteError>, Status> {
        let (group, _) = self.group()?;
        // Commit a no-op first, because only a confirmed leader may decide on membership.
        let reply = match group.write(codec::encode(&Change::Read), timeout).await {
            Ok((_, reply)) => reply,
            Err(error) => return Ok(Err(error)),
        };
        let mut peers = self.inner.peers.poll().await;
        peers.insert(self.inner.me.voter, self.own_state()?);
        let request = ChangeRequest { voter, peers: &peers, bootstrap: self.bootstrap()?, group, timeout };
        Ok(match request.execute(change).await {
            Ok(()) => Ok(reply),
            Err(VoterChangeError::Rejected(reason)) => Ok(codec::encode(&Decision::Rejected(reason))),
            Err(VoterChangeError::Raft(GroupError::NotLeader { leader })) => Err(WriteError::NotLeader { leader }),
            Err(VoterChangeError::Raft(error)) => Err(WriteError::Unknown(error.to_string())),
        })
    }

    /// The IDs in this voter's configured list.
    pub(super) fn configured(&self) -> impl Iterator<Item = u64> {
        self.inner.voters.iter().map(|voter| voter.id)
    }

    /// The latest membership in the log, or the initial voters if there is none yet.
    fn membership(&self, group: &Group) -> Result<Membership, Status> {
        let initial = Membership { configs: vec![self.bootstrap()?.voter_ids()], ..Membership::default() };
        Ok(group.tail().membership.map_or(initial, |members| members.as_ref().clone()))
    }

    fn bootstrap(&self) -> Result<&Bootstrap, Status> {
        self.inner.bootstrap.get().ok_or_else(|| Status::unavailable("this voter does not belong to a cluster yet"))
    }

    /// The log position and members of the latest membership, if this voter knows that it is committed.
    pub(crate) fn members(&self) -> Option<(LogPosition, Vec<NodeId>)> {
        let (group, _) = self.inner.group.get()?;
        // Read the log first: an entry that was committed then is still committed now.
        let tail = group.tail();
        let committed = group.status().committed;
        let (members, position) = (tail.membership?, tail.membership_at?);
        let ids = &members.voters() | &members.learners;
        let membership = (LogPosition { term: position.term, index: position.index }, ids.into_iter().collect());
        (Some(position) <= committed).then_some(membership)
    }

    /// This voter's own state, as a peer would see it.
    fn own_state(&self) -> Result<PeerState, Status> {
        Ok(PeerState::Bootstrapped(BootstrappedPeer {
            incarnation: self.inner.me.incarnation,
            configured: self.configured().collect(),
            bootstrap: self.bootstrap()?.clone(),
            members: None,
            disk_error: self.disk_error(),
        }))
    }
}
