//! Who belongs to the meta group: voters that come, go, or begin anew because their data folder was lost.
//!
//! A voter with another data folder than before may not take part as the member of the group that it was: that one gave votes and
//! acknowledged entries, and this one has forgotten them. So each folder is a member of its own (see `docs/adr/0019`), and comes in three
//! steps. An operator's word has the leader take it in without a vote ([`change`]). Once it has the log, a joint change gives it a vote
//! and takes it from the member that it was, if it was one ([`next`]). Nothing is remembered between the steps but who belongs to the
//! group, so whoever leads goes on.
//!
//! A member that answers is never displaced, whatever anybody says: then who was to take its place is let go again.

pub(crate) mod change;
pub(crate) mod mismatch;
mod next;
pub(crate) mod standing;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dnc_consensus::{Group, LogPosition, Membership, NodeId, Role};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use crate::bootstrap::member::voter_of;
use crate::liveness::{LivenessChanges, SilenceLog};

/// A member that has not answered its leader for so long is silent; a living one answers ten times a second.
const SILENCE: Duration = Duration::from_secs(2);
/// Whether there is something to do is looked at this often.
const TICK: Duration = Duration::from_millis(500);
/// Time for one change of the members.
const CHANGE: Duration = Duration::from_secs(5);

/// The group, as its leader sees it.
#[derive(Clone, Debug, Default)]
struct GroupView {
    members: Membership,
    /// The entry that says so, and whether it is committed.
    at: Option<LogPosition>,
    committed: bool,
    /// Last entry of the leader's log.
    last: u64,
    /// How far the logs of the others agree with it.
    matched: BTreeMap<NodeId, u64>,
    /// Members that answer, with or without a vote.
    answering: BTreeSet<NodeId>,
}

/// Takes whoever was taken in to its vote, whenever this voter leads; for ever.
pub(crate) async fn run(group: &Group) {
    let mut leads = (None, Instant::now());
    let mut attendance = SilenceLog::default();
    loop {
        sleep(TICK).await;
        let status = group.status();
        let term = (status.role == Role::Leader).then_some(status.term);
        if leads.0 != term {
            leads = (term, Instant::now());
            attendance = SilenceLog::default();
            if let Some(term) = term {
                info!(voter = status.leader.map(voter_of), term, "elected leader of the meta group");
            }
        }
        // A new leader has not heard yet from everybody who lives.
        if term.is_none() || leads.1.elapsed() < SILENCE {
            continue;
        }
        let look = GroupView::at(group);
        let LivenessChanges { gone, back } =
            attendance.see(look.silent(), |member| look.members.voters().contains(&member));
        for member in gone {
            warn!(voter = voter_of(member), "meta voter is unreachable");
        }
        for member in back {
            info!(voter = voter_of(member), "meta voter is reachable again");
        }
        let Some(change) = next::next(&look) else { continue };
        match group.change_membership(change.clone(), look.at, CHANGE).await {
            Ok(_) => info!(?change, "meta group membership changed"),
            Err(error) => warn!(?change, %error, "failed to change the meta group membership"),
        }
    }
}

fn answers(group: &Group, member: NodeId) -> bool {
    group.heard(member).is_some_and(|ago| ago < SILENCE)
}

// === impl GroupView ===

impl GroupView {
    fn at(group: &Group) -> Self {
        // In this order: what was committed when the log was looked at is so now.
        let tail = group.tail();
        let status = group.status();
        let members = tail.membership.map_or_else(Membership::default, |members| members.as_ref().clone());
        let living = |member: &NodeId| status.leader == Some(*member) || answers(group, *member);
        let matched = status.matched.into_iter().filter_map(|(member, at)| Some((member, at?.index)));
        Self {
            answering: members.voters().union(&members.learners).copied().filter(living).collect(),
            members,
            at: tail.membership_at,
            committed: tail.membership_at.is_some() && tail.membership_at <= status.committed,
            last: tail.last.map_or(0, |last| last.index),
            matched: matched.collect(),
        }
    }

    /// The voters, while no change of the members is under way.
    fn uniform(&self) -> Option<&BTreeSet<NodeId>> {
        match self.members.configs.as_slice() {
            [voters] if self.committed => Some(voters),
            _ => None,
        }
    }

    fn silent(&self) -> BTreeSet<NodeId> {
        self.members.voters().difference(&self.answering).copied().collect()
    }
}

/// What the tests of this room share.
#[cfg(test)]
pub(crate) mod testing {
    use super::*;
    use crate::bootstrap::{Answer, Bootstrap};

    /// Voter 3 with its second data folder.
    pub(crate) const NEW_3: NodeId = 5_003;

    pub(crate) fn agreed() -> Bootstrap {
        Bootstrap::of(BTreeMap::from([(1, 11), (2, 22), (3, 33)]))
    }

    pub(crate) fn fresh(incarnation: u128) -> Answer {
        Answer::Fresh { incarnation, configured: [1, 2, 3].into() }
    }

    pub(crate) fn members(configs: &[&[NodeId]], learners: &[NodeId]) -> Membership {
        Membership {
            configs: configs.iter().map(|set| set.iter().copied().collect()).collect(),
            learners: learners.iter().copied().collect(),
        }
    }

    /// A group whose log has 1,000 entries, which all members have; these answer.
    pub(super) fn look(configs: &[&[NodeId]], learners: &[NodeId], answering: &[NodeId]) -> GroupView {
        let members = members(configs, learners);
        GroupView {
            committed: true,
            last: 1_000,
            matched: members.voters().union(&members.learners).map(|member| (*member, 1_000)).collect(),
            answering: answering.iter().copied().collect(),
            members,
            ..GroupView::default()
        }
    }
}
