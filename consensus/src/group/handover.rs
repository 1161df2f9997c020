//! Graceful leadership transfer. A leader that is about to stop hands over to another voter, so that clients do not
//! have to wait for an election.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, timeout};

use crate::group::{Group, GroupStatus};
use crate::host::Host;
use crate::types::{NodeId, Role};

/// The timeout for each group when a process transfers all of its leaderships.
const GROUP_TRANSFER_TIMEOUT: Duration = Duration::from_millis(500);
/// The timeout for all transfers together.
const TOTAL_TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);

impl Host {
    /// Transfers every leadership that another voter can take. Groups whose transfer times out hold an election later.
    pub async fn hand_over(&self) {
        let leading: Vec<Group> = self.groups().into_iter().filter(Group::is_leader).collect();
        if leading.is_empty() {
            return;
        }
        let (started, count) = (Instant::now(), leading.len());
        let transfers = join_all(leading.iter().map(|group| group.hand_over(GROUP_TRANSFER_TIMEOUT)));
        match timeout(TOTAL_TRANSFER_TIMEOUT, transfers).await {
            Ok(results) => {
                let transferred = results.into_iter().filter(|succeeded| *succeeded).count();
                if transferred > 0 {
                    tracing::info!(handed = transferred, of = count, took = ?started.elapsed(), "leaderships transferred");
                } else {
                    // Debug level, because a process with an unhealthy disk retries on every poll.
                    tracing::debug!(of = count, "no other replica took over a leadership");
                }
            }
            Err(_) => tracing::warn!(of = count, "not all leaderships were transferred in time"),
        }
    }
}

impl Group {
    /// If this replica is the leader, transfers leadership to the most up-to-date voter. Returns `false` if it is not
    /// the leader, or no voter took over in time. If the leader then stops, the others hold an election.
    pub async fn hand_over(&self, transfer_timeout: Duration) -> bool {
        let Some(voters) = self.tail().membership.map(|membership| membership.voters()) else { return false };
        let status = self.status();
        // On a leader, this is its own ID.
        let local_id = status.leader;
        match pick_successor(voters.into_iter().filter(|node| Some(*node) != local_id), &status) {
            Some(to) => self.transfer_leader(to, transfer_timeout).await.is_ok(),
            None => false,
        }
    }
}

/// Returns the most up-to-date voter, or `None` if this replica is not the leader or no voter has responded to it.
fn pick_successor(voters: impl Iterator<Item = NodeId>, status: &GroupStatus) -> Option<NodeId> {
    if status.role != Role::Leader {
        return None;
    }
    let candidates = voters.filter_map(|node| Some((status.matched.get(&node).copied().flatten()?, node)));
    candidates.max().map(|(_, node)| node)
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
            snapshot_bytes_received: 0,
            can_vote: true,
            matched: matched.iter().map(|(node, index)| (*node, index.map(at))).collect(),
            failure: None,
        }
    }

    #[test]
    fn successor_is_the_most_up_to_date_responsive_voter() {
        let leader_status = status(Role::Leader, &[(2, Some(7)), (3, Some(9)), (4, None), (5, Some(9))]);
        assert_eq!(pick_successor([2, 3, 4].into_iter(), &leader_status), Some(3));
        assert_eq!(pick_successor([4].into_iter(), &leader_status), None);
        assert_eq!(pick_successor([2, 3].into_iter(), &status(Role::Follower, &[(2, Some(7))])), None);
    }
}
