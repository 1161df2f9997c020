//! The moves that improve placement without an operator: back into a zone that has returned, and optionally onto new nodes.

use std::collections::BTreeSet;

use super::plan;
use crate::catalog::moves::MAX_MOVES;
use crate::catalog::{Catalog, Move};
use crate::ids::NodeId;

/// How long nothing is moved after an operator has canceled a plan.
const PAUSE_MS: u64 = 3_600_000;

/// The next plan and its reason, if one is needed. `steady` are the nodes that have been up and writable for a while. Replicas move
/// only between those, and only if all replicas of their shard are on them.
pub fn next(catalog: &Catalog, steady: &BTreeSet<NodeId>, rebalances: bool, now_ms: u64) -> Option<(Goal, Vec<Move>)> {
    let is_paused = catalog.moves.past.last().is_some_and(|last| last.dropped > 0 && now_ms < last.ended_ms + PAUSE_MS);
    let is_recovering = !catalog.moves.repairs.is_empty() || !catalog.recoveries.vacant.is_empty();
    if is_paused || is_recovering || catalog.moves.plan.is_some() || catalog.restoring.is_some() {
        return None;
    }
    let others = catalog.nodes.keys().copied().filter(|node| !steady.contains(node)).collect();
    let mut sites = plan::sites(catalog, &others);
    // A node that is to be emptied has a plan of its own.
    sites.iter_mut().for_each(|site| site.gives_up = false);
    let replicas = &catalog.shard_map.replicas;
    let is_steady = |nodes: &[NodeId]| nodes.iter().all(|node| steady.contains(node));
    let mut moves = plan::across_zones(replicas, &sites);
    moves.retain(|step| is_steady(catalog.shard_map.replicas(step.shard)));
    let mut goal = Goal::SpreadAcrossZones;
    if moves.is_empty() && rebalances && replicas.iter().all(|nodes| is_steady(nodes)) {
        (goal, moves) = (Goal::Rebalance, plan::plan(replicas, &sites).ok()?);
    }
    moves.truncate(MAX_MOVES);
    (!moves.is_empty()).then_some((goal, moves))
}

/// What an automatic plan improves. Such a plan is optional, so it gives way to a repair.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Goal {
    /// No zone has a majority of a shard.
    SpreadAcrossZones,
    /// All nodes have about the same number of replicas.
    #[default]
    Rebalance,
}

impl Goal {
    /// The plan's purpose in the catalog. Release 0.3 has stored these values, so they must not change.
    pub fn stored_name(self) -> &'static str {
        match self {
            Self::SpreadAcrossZones => "spread replicas across zones",
            Self::Rebalance => "automatic rebalancing",
        }
    }

    /// The goal of a stored plan, if it is an automatic one.
    pub fn of(purpose: &crate::catalog::Purpose) -> Option<Self> {
        [Self::SpreadAcrossZones, Self::Rebalance].into_iter().find(|goal| goal.stored_name() == purpose.why)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::moves::PastPlan;
    use crate::catalog::{Change, Founding, NodeAddresses, Purpose, ShardMap};
    use crate::ids::RequestId;

    /// Nodes 1 and 4 share a zone. Each of 4 shards is on the same nodes.
    fn placed(nodes: [NodeId; 3]) -> Catalog {
        let mut catalog = Catalog::default();
        catalog.apply(Change::Found(Founding {
            cluster: 1,
            log_key: [0; 32],
            shards: 4,
            replication: 3,
            initial_nodes: 3,
        }));
        for (incarnation, zone) in (1..).zip(["a", "b", "c", "a"]) {
            let addresses = NodeAddresses { service: format!("n{incarnation}:1"), raft: format!("n{incarnation}:2") };
            catalog.apply(Change::RegisterNode { incarnation, addresses, zone: zone.into(), runs: Default::default() });
        }
        catalog.apply(Change::PlaceShards(ShardMap { replicas: vec![nodes.to_vec(); 4] }));
        catalog
    }

    fn targets(catalog: &Catalog, steady: &[NodeId], rebalances: bool, now_ms: u64) -> Vec<NodeId> {
        let moves = next(catalog, &steady.iter().copied().collect(), rebalances, now_ms).unwrap_or_default().1;
        moves.iter().map(|step| step.to).collect()
    }

    #[test]
    fn replicas_return_to_a_zone_once_it_is_steady_and_their_shard_is_whole() {
        let crowded = placed([1, 2, 4]);
        assert_eq!(targets(&crowded, &[1, 2, 3, 4], false, 0), [3; 4]);
        assert!(targets(&crowded, &[1, 2, 4], true, 0).is_empty());
        assert!(targets(&crowded, &[1, 3, 4], true, 0).is_empty());
    }

    #[test]
    fn a_new_node_gets_replicas_only_if_rebalancing_is_on_and_no_other_node_is_down() {
        let spread = placed([1, 2, 3]);
        assert_eq!(targets(&spread, &[1, 2, 3, 4], true, 0), [4; 2]);
        assert!(targets(&spread, &[1, 2, 3, 4], false, 0).is_empty());
        assert!(targets(&spread, &[1, 2, 4], true, 0).is_empty());
    }

    #[test]
    fn a_canceled_plan_is_not_made_again_for_an_hour() {
        let (mut crowded, purpose) = (placed([1, 2, 4]), Purpose { why: String::new(), throttle: 0, made_ms: 0 });
        crowded.moves.past.push(PastPlan { id: RequestId(1), purpose, done: 0, dropped: 4, ended_ms: 10 });
        assert!(targets(&crowded, &[1, 2, 3, 4], false, PAUSE_MS).is_empty());
        assert_eq!(targets(&crowded, &[1, 2, 3, 4], false, PAUSE_MS + 10), [3; 4]);
    }
}
