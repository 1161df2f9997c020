//! Operator requests to add, replace or remove a meta voter. A voter is an entry in the configured list, and a member
//! is that voter with one specific data directory. A member's ID modulo 1,000 is its voter ID.
//!
//! Each request is validated before anything changes, and is idempotent.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::Duration;

use dnc_consensus::{Group, GroupError, Membership, MembershipChange, NodeId};
use dnc_core::catalog::CatalogRejection;
use dnc_meta_client::VoterChange;
use dnc_retry::{RetryPolicy, retry};
use tokio::time::{Instant, sleep};
use tracing::info;

use super::status::{VoterStatus, voter_status};
use super::{GroupView, POLL_INTERVAL, UNREACHABLE_AFTER, is_reachable};

use crate::bootstrap::member::{VOTER_ID_LIMIT, format_voters, voter_ids, voter_of};
use crate::bootstrap::{Bootstrap, PeerState};
use crate::options::MAX_VOTERS;

const LEADER_TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) enum VoterChangeError {
    /// The change is not allowed.
    Rejected(CatalogRejection),
    /// The group did not confirm the change.
    Raft(GroupError),
}

/// The voter to change, and the state that the leader decides on. The leader must have just confirmed its leadership
/// with a quorum.
pub(crate) struct ChangeRequest<'a> {
    pub(crate) voter: u64,
    /// The state of every configured voter, including this one.
    pub(crate) peers: &'a BTreeMap<u64, PeerState>,
    pub(crate) bootstrap: &'a Bootstrap,
    pub(crate) group: &'a Group,
    pub(crate) timeout: Duration,
}

// === impl ChangeRequest ===

impl ChangeRequest<'_> {
    pub(crate) async fn execute(&self, change: VoterChange) -> Result<(), VoterChangeError> {
        if !(1..VOTER_ID_LIMIT).contains(&self.voter) {
            return Err(VoterChangeError::Rejected(CatalogRejection::UnknownVoter(self.voter)));
        }
        match change {
            VoterChange::Add => self.add().await,
            VoterChange::Replace => self.replace().await,
            VoterChange::Remove => self.remove().await,
        }
    }

    /// Adds a new voter, initially as a learner.
    async fn add(&self) -> Result<(), VoterChangeError> {
        let view = self.stable_view().await?;
        match plan_addition(self.voter, self.peers, self.bootstrap, &view.members) {
            Ok(None) => Ok(()),
            Ok(Some(member)) => {
                info!(voter = self.voter, member, "adding a voter");
                self.commit(MembershipChange::AddLearner(member), &view).await
            }
            Err(reason) => Err(VoterChangeError::Rejected(CatalogRejection::VoterNotAdded(self.voter, reason))),
        }
    }

    /// Readmits a voter that lost its data directory, as a learner with its new directory.
    async fn replace(&self) -> Result<(), VoterChangeError> {
        let voter = self.voter;
        let reject = |reason: &str| {
            Err(VoterChangeError::Rejected(CatalogRejection::VoterNotReplaced(voter, reason.to_owned())))
        };
        let view = self.stable_view().await?;
        let Some(peer) = self.peers.get(&voter) else {
            return Err(VoterChangeError::Rejected(CatalogRejection::UnknownVoter(voter)));
        };
        let new_member = match voter_status(voter, peer, self.bootstrap, &view.members) {
            VoterStatus::DataLost(new_member) => new_member,
            VoterStatus::Learner => return Ok(()),
            VoterStatus::Voting => return reject("it is voting with its current data directory"),
            VoterStatus::Unreachable(reason) => {
                return reject(&format!("it is unreachable ({reason}); start it with an empty data directory first"));
            }
            VoterStatus::New(_) | VoterStatus::NonMember(_) => {
                return reject(&format!("it is not a member of the group; add it: dnc cluster add-voter {voter}"));
            }
        };
        // A process with the old directory may have just exited or just started, so wait until its reachability is
        // known.
        sleep(UNREACHABLE_AFTER).await;
        if view.members.voters().into_iter().any(|member| voter_of(member) == voter && is_reachable(self.group, member))
        {
            return reject("two processes are running as this voter; stop the one with the wrong data directory");
        }
        info!(voter, member = new_member, "readmitting a voter that lost its data directory");
        self.commit(MembershipChange::AddLearner(new_member), &view).await
    }

    /// Removes a voter. If it is the leader, it transfers leadership first, and its successor completes the removal.
    async fn remove(&self) -> Result<(), VoterChangeError> {
        let read_only = self.peers.iter().filter(|(_, peer)| !peer.disk_error().is_empty()).map(|(voter, _)| *voter);
        let read_only: BTreeSet<u64> = read_only.collect();
        let started = Instant::now();
        let (view, removal) = loop {
            let mut view = self.stable_view().await?;
            // Count only members that responded after this request started. Counting one that just failed could leave
            // the group without a quorum, unable to undo the change.
            let has_responded =
                |member: NodeId| self.group.since_last_response(member).is_some_and(|ago| ago < started.elapsed());
            view.reachable.retain(|member| self.group.leader() == Some(*member) || has_responded(*member));
            match plan_removal(self.voter, &view, &read_only) {
                Ok(removal) => break (view, removal),
                Err(reason) if started.elapsed() >= UNREACHABLE_AFTER => {
                    return Err(VoterChangeError::Rejected(CatalogRejection::VoterNotRemoved(self.voter, reason)));
                }
                // A new leader has not heard from all live members yet.
                Err(_) => sleep(POLL_INTERVAL / 5).await,
            }
        };
        let Some(change) = removal else { return Ok(()) };
        if let (MembershipChange::SetVoters(after), Some(me)) = (&change, self.group.leader())
            && voter_of(me) == self.voter
        {
            let candidates = after.iter().filter(|member| view.reachable.contains(member));
            if let Some(successor) = candidates.max_by_key(|member| view.matched.get(member)) {
                let transferred = self.group.transfer_leader(*successor, LEADER_TRANSFER_TIMEOUT).await.is_ok();
                info!(
                    voter = self.voter,
                    taken_over = transferred,
                    "attempted to transfer leadership away from a voter that is being removed"
                );
            }
            return Err(VoterChangeError::Raft(GroupError::NotLeader { leader: self.group.leader() }));
        }
        info!(voter = self.voter, ?change, "removing a voter");
        self.commit(change.clone(), &view).await?;
        match change {
            // That removed the voter's pending replacement. Now remove the voter itself.
            MembershipChange::RemoveLearner(_) => Box::pin(self.remove()).await,
            _ => Ok(()),
        }
    }

    /// Waits until no membership change is in progress, and returns the group's state.
    async fn stable_view(&self) -> Result<GroupView, VoterChangeError> {
        let attempt = || async {
            let view = GroupView::capture(self.group);
            if view.stable_voters().is_some() { ControlFlow::Break(view) } else { ControlFlow::Continue(()) }
        };
        let deadline = Instant::now() + UNREACHABLE_AFTER;
        let view = retry(RetryPolicy::fixed(POLL_INTERVAL / 5), None, Some(deadline), attempt).await;
        view.map_err(|()| VoterChangeError::Raft(GroupError::TimedOut))
    }

    async fn commit(&self, change: MembershipChange, view: &GroupView) -> Result<(), VoterChangeError> {
        let result = self.group.change_membership(change, view.membership_at, self.timeout).await;
        result.map(|_| ()).map_err(VoterChangeError::Raft)
    }
}

/// Validates adding a voter, and returns its new member ID. `None` if it is already a member.
fn plan_addition(
    voter: u64,
    peers: &BTreeMap<u64, PeerState>,
    bootstrap: &Bootstrap,
    members: &Membership,
) -> Result<Option<NodeId>, String> {
    let not_contacted = PeerState::Unreachable("not contacted".into());
    let peer = peers.get(&voter).unwrap_or(&not_contacted);
    let status = voter_status(voter, peer, bootstrap, members);
    if matches!(status, VoterStatus::Voting | VoterStatus::Learner) {
        return Ok(None);
    }
    let group = voter_ids(members.voters());
    // An unreachable voter's list cannot be checked. `dnc cluster status` reports a mismatch when it returns.
    let lists = || group.iter().filter_map(|id| Some((*id, peers.get(id)?.configured()?)));
    let outdated: BTreeSet<u64> = lists().filter(|(_, list)| list.is_empty()).map(|(id, _)| id).collect();
    if !outdated.is_empty() {
        return Err(format!(
            "it may be unknown to {}, whose release does not report its voter list; upgrade all voters first",
            format_voters(&outdated)
        ));
    }
    let unaware: BTreeSet<u64> = lists().filter(|(_, list)| !list.contains(&voter)).map(|(id, _)| id).collect();
    if !unaware.is_empty() {
        return Err(format!(
            "it is unknown to {}; restart the voters one at a time with a --voters list that includes it",
            format_voters(&unaware)
        ));
    }
    let member = match status {
        VoterStatus::New(member) => member,
        VoterStatus::DataLost(_) => {
            return Err(format!(
                "it is already a member and has lost its data directory; replace it: dnc cluster replace-voter {voter}"
            ));
        }
        VoterStatus::Unreachable(_) => return Err("it is already a member but is unreachable; start it".into()),
        VoterStatus::NonMember(reason) => {
            return Err(format!("it is not ready to be added ({reason}); start it with an empty data directory first"));
        }
        VoterStatus::Voting | VoterStatus::Learner => return Ok(None),
    };
    let unknown: BTreeSet<u64> =
        peer.configured().map(|list| group.difference(list).copied().collect()).unwrap_or_default();
    if !unknown.is_empty() {
        return Err(format!(
            "it was started without {}; restart it with a --voters list that includes all voters",
            format_voters(&unknown)
        ));
    }
    if group.len() >= MAX_VOTERS {
        return Err(format!(
            "there are {} voters, which is the maximum; remove one first: dnc cluster remove-voter",
            group.len()
        ));
    }
    Ok(Some(member))
}

/// The next change toward removing a voter, or `None` if it is not a member. `read_only` are the voters that cannot
/// write.
pub(super) fn plan_removal(
    voter: u64,
    view: &GroupView,
    read_only: &BTreeSet<u64>,
) -> Result<Option<MembershipChange>, String> {
    if let Some(learner) = view.members.learners.iter().find(|member| voter_of(**member) == voter) {
        // Remove the learner first, or it would later be promoted as a new voter.
        return Ok(Some(MembershipChange::RemoveLearner(*learner)));
    }
    let Some(all) = view.stable_voters() else { return Err("another membership change is in progress".into()) };
    let remaining: BTreeSet<NodeId> = all.iter().copied().filter(|member| voter_of(*member) != voter).collect();
    if remaining.len() == all.len() {
        return Ok(None);
    }
    if remaining.is_empty() {
        return Err("it is the only voter; add another one first".into());
    }
    let healthy =
        remaining.iter().filter(|member| view.reachable.contains(member) && !read_only.contains(&voter_of(**member)));
    let healthy = healthy.count();
    if healthy <= remaining.len() / 2 {
        return Err(format!(
            "only {healthy} of the {} remaining voters are reachable and writable, which is not a quorum; bring the \
             others back first",
            remaining.len()
        ));
    }
    Ok(Some(MembershipChange::SetVoters(remaining)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bootstrap::BootstrappedPeer;
    use crate::voters::testing::{group_view, members, test_bootstrap};

    /// Voters 1 to 3 are members and have voter 4 in their lists. Voter 4 has the state `fourth`.
    fn peer_states(fourth: PeerState) -> BTreeMap<u64, PeerState> {
        let member_state = |(voter, incarnation): (&u64, &u128)| (*voter, bootstrapped(*incarnation, &[1, 2, 3, 4]));
        test_bootstrap().voters.iter().map(member_state).chain([(4, fourth)]).collect()
    }

    fn bootstrapped(incarnation: u128, configured: &[u64]) -> PeerState {
        let configured = configured.iter().copied().collect();
        PeerState::Bootstrapped(BootstrappedPeer { configured, ..BootstrappedPeer::new(incarnation, test_bootstrap()) })
    }

    fn fresh(configured: &[u64]) -> PeerState {
        PeerState::Fresh { incarnation: 7, configured: configured.iter().copied().collect() }
    }

    #[test]
    fn addition_requires_complete_voter_lists() {
        let group = members(&[&[1, 2, 3]], &[]);
        let try_add =
            |peers: &BTreeMap<u64, PeerState>, group: &Membership| plan_addition(4, peers, &test_bootstrap(), group);
        let healthy = peer_states(fresh(&[1, 2, 3, 4]));
        assert_eq!(try_add(&healthy, &group), Ok(Some(8_004)));
        for done in [members(&[&[1, 2, 3]], &[8_004]), members(&[&[1, 2, 3, 8_004]], &[])] {
            assert_eq!(try_add(&healthy, &done), Ok(None), "{done:?}");
        }
        let mut one_down = healthy.clone();
        one_down.insert(3, PeerState::Unreachable("refused".into()));
        assert_eq!(try_add(&one_down, &group), Ok(Some(8_004)), "a new voter may replace one that is down");

        let rejection = |change: (u64, PeerState), group: &Membership| {
            let mut peers = healthy.clone();
            peers.insert(change.0, change.1);
            try_add(&peers, group).expect_err("refused")
        };
        assert!(rejection((2, bootstrapped(22, &[1, 2, 3])), &group).starts_with("it is unknown to voter 2; restart"));
        assert!(
            rejection((2, bootstrapped(22, &[])), &group)
                .contains("voter 2, whose release does not report its voter list; upgrade")
        );
        assert!(rejection((4, fresh(&[2, 4])), &group).starts_with("it was started without voters 1, 3"));
        assert!(
            rejection((4, PeerState::Unreachable("refused".into())), &group)
                .contains("(refused); start it with an empty")
        );
        assert!(
            rejection((4, bootstrapped(7, &[1, 2, 3, 4])), &group)
                .contains("no longer a member of the group); start it with")
        );
        let lost = members(&[&[1, 2, 3, 9_004]], &[]);
        assert!(rejection((4, fresh(&[1, 2, 3, 4])), &lost).ends_with("dnc cluster replace-voter 4"));
        let seven = members(&[&[1, 2, 3, 5, 6, 7, 8]], &[]);
        assert!(rejection((4, fresh(&[1, 2, 3, 4, 5, 6, 7, 8])), &seven).starts_with("there are 7 voters"));
    }

    #[test]
    fn removal_requires_quorum_of_remaining_voters() {
        let remove = |configs: &[NodeId], reachable: &[NodeId], read_only: &[u64]| {
            plan_removal(1, &group_view(&[configs], &[], reachable), &read_only.iter().copied().collect())
        };
        assert_eq!(remove(&[1, 2, 3], &[2, 3], &[]), Ok(Some(MembershipChange::SetVoters([2, 3].into()))));
        assert_eq!(remove(&[1, 2], &[1, 2], &[]), Ok(Some(MembershipChange::SetVoters([2].into()))));
        assert_eq!(remove(&[2, 3, 5_004], &[2, 3], &[]), Ok(None), "the voter is already removed");
        assert!(remove(&[1], &[1], &[]).expect_err("refused").starts_with("it is the only voter"));
        for (reachable, read_only) in [([1, 2].as_slice(), [].as_slice()), (&[1, 2, 3], &[3])] {
            let reason = remove(&[1, 2, 3], reachable, read_only).expect_err("refused");
            assert!(reason.starts_with("only 1 of the 2 remaining voters"), "{reason}");
        }
        let being_replaced = group_view(&[&[1, 2, 3]], &[5_001], &[2, 3, 5_001]);
        assert_eq!(
            plan_removal(1, &being_replaced, &BTreeSet::new()),
            Ok(Some(MembershipChange::RemoveLearner(5_001)))
        );
        let changing = group_view(&[&[1, 2, 3], &[1, 2]], &[], &[1, 2, 3]);
        assert!(plan_removal(1, &changing, &BTreeSet::new()).is_err());
    }
}
