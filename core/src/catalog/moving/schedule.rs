//! Selects which replica moves of a plan run concurrently, spreading the transfers over different sending nodes.

use std::collections::{BTreeMap, BTreeSet};

use super::step::GroupState;
use crate::base::ids::ShardId;
use crate::catalog::Move;

/// Returns the moves to run now: at most `max_concurrent`, and at most one per shard. `groups` covers the shards that
/// have a leader.
///
/// Moves that have already started come first. Next come those whose leader has the fewest transfers, because the
/// leader sends the state and each node has its own bandwidth limit.
pub fn select_moves(remaining: &[Move], groups: &BTreeMap<ShardId, GroupState>, max_concurrent: usize) -> Vec<Move> {
    let mut shards = BTreeSet::new();
    let first_of_its_shard = |planned: &&Move| shards.insert(planned.shard);
    let (mut chosen, mut waiting): (Vec<Move>, Vec<Move>) = remaining
        .iter()
        .filter(first_of_its_shard)
        .partition(|planned| groups.get(&planned.shard).is_some_and(|g| is_started(planned, g)));
    chosen.truncate(max_concurrent);
    let leader = |planned: &Move| groups.get(&planned.shard).map(|group| group.leader);
    while chosen.len() < max_concurrent && !waiting.is_empty() {
        let transfers = |planned: &Move| chosen.iter().filter(|other| leader(other) == leader(planned)).count();
        // A shard without a leader cannot make progress, so it goes last.
        let next = (0..waiting.len())
            .min_by_key(|index| (leader(&waiting[*index]).is_none(), transfers(&waiting[*index]), *index));
        chosen.extend(next.map(|index| waiting.remove(index)));
    }
    chosen
}

/// Returns whether the new replica is already a member of the group.
fn is_started(planned: &Move, group: &GroupState) -> bool {
    group.learners.contains(&planned.to) || group.voters.iter().any(|voters| voters.contains(&planned.to))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::NodeId;

    fn shard_move(shard: u32) -> Move {
        Move { shard: ShardId(shard), to: 9, from: 1 }
    }

    fn group_led_by(leader: NodeId, started: bool) -> GroupState {
        GroupState {
            leader,
            voters: vec![[1, 2, 3].into()],
            learners: if started { [9].into() } else { BTreeSet::new() },
            committed: true,
            last: None,
            matched: BTreeMap::new(),
        }
    }

    fn selected_shards(groups: &[Option<GroupState>], max_concurrent: usize) -> Vec<u32> {
        let remaining: Vec<Move> = (0..).zip(groups).map(|(shard, _)| shard_move(shard)).collect();
        let with_leader =
            (0..).zip(groups).filter_map(|(shard, group)| Some((ShardId(shard), group.clone()?))).collect();
        select_moves(&remaining, &with_leader, max_concurrent).into_iter().map(|planned| planned.shard.0).collect()
    }

    #[test]
    fn spreads_senders_and_continues_started_moves() {
        let leaders = [1, 1, 1, 1, 2, 2, 3].map(|leader| Some(group_led_by(leader, /* started */ false)));
        assert_eq!(selected_shards(&leaders, 4), [0, 4, 6, 1]);
        let mut started = leaders.clone();
        started[2] = Some(group_led_by(1, /* started */ true));
        assert_eq!(selected_shards(&started, 4), [2, 4, 6, 0]);
        assert_eq!(selected_shards(&leaders, 9), [0, 4, 6, 1, 5, 2, 3]);
    }

    #[test]
    fn leaderless_shards_go_last_and_each_shard_gets_one_move() {
        assert_eq!(selected_shards(&[None, Some(group_led_by(1, false)), Some(group_led_by(1, false))], 2), [1, 2]);
        assert_eq!(selected_shards(&[None, None], 2), [0, 1]);
        let same_shard = [shard_move(0), Move { shard: ShardId(0), to: 8, from: 9 }];
        assert_eq!(select_moves(&same_shard, &[(ShardId(0), group_led_by(1, false))].into(), 2), [shard_move(0)]);
        assert_eq!(select_moves(&[], &BTreeMap::new(), 2), []);
    }
}
