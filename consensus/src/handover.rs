//! Leaving in order: a leader that is about to stop gives its leadership to another voter, so that nobody waits for an election.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, timeout};

use crate::group::{Group, GroupStatus};
use crate::host::Host;
use crate::types::{NodeId, Role};

/// Time for one leadership to be taken over, where all of a process are.
const ONE: Duration = Duration::from_millis(500);
/// Time for all of them.
const ALL: Duration = Duration::from_secs(3);

impl Host {
    /// Hands over every leadership that another voter can take. Bounded: who does not take it in time is elected later.
    pub async fn hand_over(&self) {
        let leading: Vec<Group> = self.groups().into_iter().filter(Group::is_leader).collect();
        if leading.is_empty() {
            return;
        }
        let (began, count) = (Instant::now(), leading.len());
        let handed = join_all(leading.iter().map(|group| group.hand_over(ONE)));
        match timeout(ALL, handed).await {
            Ok(done) => {
                let handed = done.into_iter().filter(|handed| *handed).count();
                if handed > 0 {
                    tracing::info!(handed, of = count, took = ?began.elapsed(), "leaderships transferred");
                } else {
                    // A process with a sick disk tries at each look.
                    tracing::debug!(of = count, "no other replica took over a leadership");
                }
            }
            Err(_) => tracing::warn!(of = count, "not all leaderships were transferred in time"),
        }
    }
}

impl Group {
    /// Hands the leadership to the voter whose log is nearest, if this replica leads. False if nobody took it within the
    /// limit: then the others elect one later.
    pub async fn hand_over(&self, limit: Duration) -> bool {
        let Some(voters) = self.tail().membership.map(|membership| membership.voters()) else { return false };
        let status = self.status();
        // Of a leader, the leader that it knows is itself.
        let me = status.leader;
        match heir(voters.into_iter().filter(|node| Some(*node) != me), &status) {
            Some(to) => self.transfer_leader(to, limit).await.is_ok(),
            None => false,
        }
    }
}

/// The voter whose log is nearest to the leader's; none if nobody has answered it.
fn heir(voters: impl Iterator<Item = NodeId>, status: &GroupStatus) -> Option<NodeId> {
    if status.role != Role::Leader {
        return None;
    }
    let near = voters.filter_map(|node| Some((status.matched.get(&node).copied().flatten()?, node)));
    near.max().map(|(_, node)| node)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LogPosition;

    fn status(role: Role, matched: &[(NodeId, Option<u64>)]) -> GroupStatus {
        let at = |index| LogPosition { term: 1, index };
        GroupStatus {
            role,
            term: 1,
            leader: Some(1),
            last: Some(at(9)),
            committed: None,
            applied: None,
            snapshot: None,
            purged: None,
            receiving: 0,
            votes: true,
            matched: matched.iter().map(|(node, index)| (*node, index.map(at))).collect(),
            failure: None,
        }
    }

    #[test]
    fn the_voter_that_is_nearest_inherits_and_one_that_never_answered_does_not() {
        let leads = status(Role::Leader, &[(2, Some(7)), (3, Some(9)), (4, None), (5, Some(9))]);
        assert_eq!(heir([2, 3, 4].into_iter(), &leads), Some(3));
        assert_eq!(heir([4].into_iter(), &leads), None);
        assert_eq!(heir([2, 3].into_iter(), &status(Role::Follower, &[(2, Some(7))])), None);
    }
}
