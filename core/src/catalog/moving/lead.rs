//! Leader balancing: moves shard leadership off nodes that should not lead, and spreads it evenly over the rest.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::ids::{NodeId, ShardId};

/// The tolerated difference between two nodes' leader counts, since each transfer briefly pauses a shard's writes.
const MAX_IMBALANCE: usize = 1;

/// The leadership of a shard that has a leader and no membership change in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardLeadership {
    /// The shard that `leader` leads.
    pub shard: ShardId,
    pub leader: NodeId,
    /// The voters that could lead, including the leader: those that respond and are nearly caught up.
    pub eligible: BTreeSet<NodeId>,
}

/// A leadership transfer to perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderTransfer {
    /// The shard whose leader changes.
    pub shard: ShardId,
    /// The current leader.
    pub from: NodeId,
    /// The new leader.
    pub to: NodeId,
}

/// Returns the next leadership transfer, if one is needed. `serving` are the nodes that may lead.
pub fn next_transfer(shards: &[ShardLeadership], serving: &BTreeSet<NodeId>) -> Option<LeaderTransfer> {
    let mut load: BTreeMap<NodeId, usize> = serving.iter().map(|node| (*node, 0)).collect();
    for shard in shards {
        *load.entry(shard.leader).or_default() += 1;
    }
    let gain = |shard: &ShardLeadership| {
        let candidates = shard.eligible.iter().filter(|node| **node != shard.leader && serving.contains(node));
        let to = *candidates.min_by_key(|node| (load[*node], **node))?;
        let must_transfer = !serving.contains(&shard.leader);
        let gain = load[&shard.leader].saturating_sub(load[&to]);
        (must_transfer || gain > MAX_IMBALANCE).then_some((
            must_transfer,
            gain,
            LeaderTransfer { shard: shard.shard, from: shard.leader, to },
        ))
    };
    let options = shards.iter().filter_map(gain);
    options
        .max_by_key(|(must_transfer, gain, transfer)| (*must_transfer, *gain, std::cmp::Reverse(transfer.shard)))
        .map(|best| best.2)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leadership(shard: u32, leader: NodeId, eligible: &[NodeId]) -> ShardLeadership {
        ShardLeadership { shard: ShardId(shard), leader, eligible: eligible.iter().copied().collect() }
    }

    fn balance(mut shards: Vec<ShardLeadership>, serving: &[NodeId]) -> Vec<NodeId> {
        let serving = serving.iter().copied().collect();
        for _ in 0..100 {
            let Some(LeaderTransfer { shard, to, .. }) = next_transfer(&shards, &serving) else {
                return shards.into_iter().map(|shard| shard.leader).collect();
            };
            let shard = shards.iter_mut().find(|entry| entry.shard == shard).expect("the shard exists");
            assert!(shard.eligible.contains(&to));
            shard.leader = to;
        }
        panic!("leader balancing did not converge");
    }

    #[test]
    fn leaders_converge_to_even_spread() {
        let leaders = balance((0..6).map(|shard| leadership(shard, 1, &[1, 2, 3])).collect(), &[1, 2, 3]);
        for node in 1..=3 {
            assert_eq!(leaders.iter().filter(|leader| **leader == node).count(), 2);
        }
    }

    #[test]
    fn non_serving_node_loses_all_leaderships() {
        let leaders = balance((0..5).map(|shard| leadership(shard, 3, &[1, 2, 3])).collect(), &[1, 2]);
        assert!(leaders.iter().all(|leader| *leader != 3));
    }

    #[test]
    fn ineligible_node_is_never_chosen() {
        assert_eq!(next_transfer(&[leadership(0, 3, &[3])], &[1, 2].into()), None);
        assert_eq!(
            next_transfer(&[leadership(0, 1, &[1]), leadership(1, 1, &[1]), leadership(2, 1, &[1])], &[1, 2].into()),
            None
        );
    }
}
