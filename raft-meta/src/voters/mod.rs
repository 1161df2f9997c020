//! Membership of the meta group: adding voters, removing them, and replacing those that lost their data directory.
//!
//! A voter with a new data directory must not act as its former Raft member, because it has forgotten that member's
//! votes and acknowledged entries. So each directory is a separate member (see `docs/contributing/adr/0019`), which joins in 3
//! steps. At an operator's request, the leader adds it as a learner ([`change`]). It catches up on the log. A joint
//! consensus change then promotes it and removes its predecessor, if any ([`next`]). The only state between steps is
//! the membership itself, so any leader can continue.
//!
//! A member that responds is never displaced, even at an operator's request. Its intended replacement is removed
//! instead.

pub(crate) mod change;
pub(crate) mod mismatch;
mod next;
pub(crate) mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dnc_consensus::{Group, LogPosition, Membership, NodeId, Role};
use dnc_retry::Periodic;
use tokio::time::Instant;
use tracing::{info, warn};

use crate::bootstrap::member::voter_of;
use crate::liveness::{LivenessChanges, LivenessTracker};

/// A member is unreachable if it has not responded to the leader for this long. A healthy one responds 10 times per
/// second.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const MEMBERSHIP_CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// The group, as its leader sees it.
#[derive(Clone, Debug, Default)]
struct GroupView {
    members: Membership,
    /// The log position of `members`, and whether that entry is committed.
    membership_at: Option<LogPosition>,
    committed: bool,
    /// The last index in the leader's log.
    last_index: u64,
    /// The highest index replicated to each other member.
    matched: BTreeMap<NodeId, u64>,
    /// The voters and learners that respond.
    reachable: BTreeSet<NodeId>,
}

/// Promotes learners to voters whenever this voter is the leader. Never returns.
pub(crate) async fn run(group: &Group) {
    let round = |mut tenure: Tenure| async move {
        maintain_membership(group, &mut tenure).await;
        tenure
    };
    Periodic::every(POLL_INTERVAL).run_with(Tenure::starting_now(None), round).await;
}

/// What this voter has observed since it last became or stopped being the leader.
struct Tenure {
    /// `None` while this voter is not the leader.
    term: Option<u64>,
    started: Instant,
    liveness: LivenessTracker,
}

impl Tenure {
    fn starting_now(term: Option<u64>) -> Self {
        Self { term, started: Instant::now(), liveness: LivenessTracker::default() }
    }
}

async fn maintain_membership(group: &Group, tenure: &mut Tenure) {
    let status = group.status();
    let term = (status.role == Role::Leader).then_some(status.term);
    if tenure.term != term {
        *tenure = Tenure::starting_now(term);
        if let Some(term) = term {
            info!(voter = status.leader.map(voter_of), term, "elected leader of the meta group");
        }
    }
    // A new leader has not heard from all live members yet.
    if term.is_none() || tenure.started.elapsed() < UNREACHABLE_AFTER {
        return;
    }
    let view = GroupView::capture(group);
    let LivenessChanges { down, recovered } =
        tenure.liveness.update(view.unreachable_voters(), |member| view.members.voters().contains(&member));
    for member in down {
        warn!(voter = voter_of(member), "meta voter is unreachable");
    }
    for member in recovered {
        info!(voter = voter_of(member), "meta voter is reachable again");
    }
    let Some(change) = next::next_change(&view) else { return };
    match group.change_membership(change.clone(), view.membership_at, MEMBERSHIP_CHANGE_TIMEOUT).await {
        Ok(_) => info!(?change, "meta group membership changed"),
        Err(error) => warn!(?change, %error, "failed to change the meta group membership"),
    }
}

fn is_reachable(group: &Group, member: NodeId) -> bool {
    group.since_last_response(member).is_some_and(|ago| ago < UNREACHABLE_AFTER)
}

// === impl GroupView ===

impl GroupView {
    fn capture(group: &Group) -> Self {
        // Read the log first: an entry that was committed then is still committed now.
        let tail = group.tail();
        let status = group.status();
        let members = tail.membership.map_or_else(Membership::default, |members| members.as_ref().clone());
        let is_alive = |member: &NodeId| status.leader == Some(*member) || is_reachable(group, *member);
        let matched = status.matched.into_iter().filter_map(|(member, position)| Some((member, position?.index)));
        Self {
            reachable: members.voters().union(&members.learners).copied().filter(is_alive).collect(),
            members,
            membership_at: tail.membership_at,
            committed: tail.membership_at.is_some() && tail.membership_at <= status.committed,
            last_index: tail.last.map_or(0, |last| last.index),
            matched: matched.collect(),
        }
    }

    /// The voters, or `None` while a membership change is in progress.
    fn stable_voters(&self) -> Option<&BTreeSet<NodeId>> {
        match self.members.configs.as_slice() {
            [voters] if self.committed => Some(voters),
            _ => None,
        }
    }

    fn unreachable_voters(&self) -> BTreeSet<NodeId> {
        self.members.voters().difference(&self.reachable).copied().collect()
    }
}

/// Fixtures for the tests of this module and its submodules.
#[cfg(test)]
pub(crate) mod testing {
    use super::*;
    use crate::bootstrap::{Bootstrap, PeerState};

    /// The member ID of voter 3 with its second data directory (incarnation 4).
    pub(crate) const REPLACEMENT_3: NodeId = 5_003;

    pub(crate) fn test_bootstrap() -> Bootstrap {
        Bootstrap::new(BTreeMap::from([(1, 11), (2, 22), (3, 33)]))
    }

    pub(crate) fn fresh(incarnation: u128) -> PeerState {
        PeerState::Fresh { incarnation, configured: [1, 2, 3].into() }
    }

    pub(crate) fn members(configs: &[&[NodeId]], learners: &[NodeId]) -> Membership {
        Membership {
            configs: configs.iter().map(|set| set.iter().copied().collect()).collect(),
            learners: learners.iter().copied().collect(),
        }
    }

    /// A group in which every member has all 1,000 log entries.
    pub(super) fn group_view(configs: &[&[NodeId]], learners: &[NodeId], reachable: &[NodeId]) -> GroupView {
        let members = members(configs, learners);
        GroupView {
            committed: true,
            last_index: 1_000,
            matched: members.voters().union(&members.learners).map(|member| (*member, 1_000)).collect(),
            reachable: reachable.iter().copied().collect(),
            members,
            ..GroupView::default()
        }
    }
}
