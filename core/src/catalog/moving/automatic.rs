//! Plans the replica moves that start without an operator: back into a failure zone that has recovered, and optionally
//! onto new nodes.

use std::collections::BTreeSet;

use super::plan;
use crate::base::ids::NodeId;
use crate::catalog::moves::MAX_MOVES;
use crate::catalog::{Catalog, Move};

/// How long automatic moves are paused after an operator cancels a plan.
const CANCEL_PAUSE_MS: u64 = 3_600_000;

/// Returns the goal and moves of the next plan, if one is needed. `stable` are the nodes that have been up and writable
/// for a while. A replica moves only between stable nodes, and only if all replicas of its shard are on stable nodes.
pub fn next_plan(
    catalog: &Catalog,
    stable: &BTreeSet<NodeId>,
    auto_rebalance: bool,
    now_ms: u64,
) -> Option<(Goal, Vec<Move>)> {
    let is_paused = catalog
        .rebalance
        .finished_plans
        .last()
        .is_some_and(|last| last.dropped > 0 && now_ms < last.ended_ms + CANCEL_PAUSE_MS);
    let is_recovering = !catalog.rebalance.repairs.is_empty() || !catalog.recoveries.vacant.is_empty();
    if is_paused || is_recovering || catalog.rebalance.plan.is_some() || catalog.restoring.is_some() {
        return None;
    }
    let unstable = catalog.nodes.keys().copied().filter(|node| !stable.contains(node)).collect();
    let mut plan_nodes = plan::plan_nodes(catalog, &unstable);
    // Draining and lost nodes are evacuated by a separate plan.
    plan_nodes.iter_mut().for_each(|node| node.must_evacuate = false);
    let replicas = &catalog.shard_map.replicas;
    let is_stable = |nodes: &[NodeId]| nodes.iter().all(|node| stable.contains(node));
    let mut moves = plan::across_zones(replicas, &plan_nodes);
    moves.retain(|planned| is_stable(catalog.shard_map.replicas(planned.shard)));
    let mut goal = Goal::SpreadAcrossZones;
    if moves.is_empty() && auto_rebalance && replicas.iter().all(|nodes| is_stable(nodes)) {
        (goal, moves) = (Goal::Rebalance, plan::plan(replicas, &plan_nodes).ok()?);
    }
    moves.truncate(MAX_MOVES);
    (!moves.is_empty()).then_some((goal, moves))
}

/// The goal of an automatic plan. Such a plan is optional, so a repair takes priority over it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Goal {
    /// No zone has a majority of a shard.
    SpreadAcrossZones,
    /// All nodes have about the same number of replicas.
    #[default]
    Rebalance,
}

impl Goal {
    /// Returns the plan's `reason` in the catalog. Release 0.3 has stored these values, so they must not change.
    pub fn stored_name(self) -> &'static str {
        match self {
            Self::SpreadAcrossZones => "spread replicas across zones",
            Self::Rebalance => "automatic rebalancing",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::RequestId;
    use crate::catalog::moves::FinishedPlan;
    use crate::catalog::testing::{CONFIG, CatalogBuilder};
    use crate::catalog::{BootstrapConfig, PlanInfo};

    /// Builds a catalog with all 4 shards on `nodes`. Nodes 1 and 4 share a zone.
    fn catalog_with_replicas(nodes: [NodeId; 3]) -> Catalog {
        CatalogBuilder::new(BootstrapConfig { shards: 4, ..CONFIG })
            .nodes_in_zones(&["a", "b", "c", "a"])
            .place_shards(&[nodes; 4])
            .build()
    }

    fn move_targets(catalog: &Catalog, stable: &[NodeId], auto_rebalance: bool, now_ms: u64) -> Vec<NodeId> {
        let moves = next_plan(catalog, &stable.iter().copied().collect(), auto_rebalance, now_ms).unwrap_or_default().1;
        moves.iter().map(|planned| planned.to).collect()
    }

    #[test]
    fn replicas_return_to_stable_zone_if_shard_is_healthy() {
        let crowded = catalog_with_replicas([1, 2, 4]);
        assert_eq!(move_targets(&crowded, &[1, 2, 3, 4], false, 0), [3; 4]);
        assert!(move_targets(&crowded, &[1, 2, 4], true, 0).is_empty());
        assert!(move_targets(&crowded, &[1, 3, 4], true, 0).is_empty());
    }

    #[test]
    fn a_new_node_gets_replicas_only_if_rebalancing_is_on_and_no_other_node_is_down() {
        let spread = catalog_with_replicas([1, 2, 3]);
        assert_eq!(move_targets(&spread, &[1, 2, 3, 4], true, 0), [4; 2]);
        assert!(move_targets(&spread, &[1, 2, 3, 4], false, 0).is_empty());
        assert!(move_targets(&spread, &[1, 2, 4], true, 0).is_empty());
    }

    #[test]
    fn cancellation_pauses_automatic_plans_for_an_hour() {
        let (mut crowded, info) =
            (catalog_with_replicas([1, 2, 4]), PlanInfo { reason: String::new(), throttle: 0, created_ms: 0 });
        crowded.rebalance.finished_plans.push(FinishedPlan {
            id: RequestId(1),
            info,
            done: 0,
            dropped: 4,
            ended_ms: 10,
        });
        assert!(move_targets(&crowded, &[1, 2, 3, 4], false, CANCEL_PAUSE_MS).is_empty());
        assert_eq!(move_targets(&crowded, &[1, 2, 3, 4], false, CANCEL_PAUSE_MS + 10), [3; 4]);
    }
}
