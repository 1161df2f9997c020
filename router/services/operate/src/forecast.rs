//! Computes the replica moves of a rebalance plan and predicts their size, duration and effect on nodes, zones and
//! quorums. Does no I/O.
//!
//! A placement's *spread* is its replica count per node, and the fewest zones that any shard spans.
//! A *vacant* replica slot has been empty since its shard was recovered without a quorum.

use std::collections::BTreeSet;

use dnc_core::base::ids::{NodeId, ShardId};
use dnc_core::catalog::moving::MAX_CONCURRENT_MOVES;
use dnc_core::catalog::moving::plan::{self, Ineligibility, NoTargetError, PlanNode};
use dnc_core::catalog::{Move, NodeMode};
use dnc_proto::v1;

use super::health::failures_tolerated;
use super::overview::to_u32;
use super::snapshot::{ClusterSnapshot, ReplicaHealth, ShardStatus};

/// The assumed transfer rate of an unthrottled plan, in bytes per second.
const ASSUMED_RATE: u64 = 50_000_000;
/// The assumed fixed cost of a move: catching up on the log, loading lists and 2 membership changes.
const MOVE_OVERHEAD_MS: u64 = 1_000;

/// Requested node changes that have not been committed to the catalog yet.
#[derive(Clone, Debug, Default)]
pub struct NodeChanges {
    /// The new mode of each node that changes.
    pub modes: Vec<(NodeId, NodeMode)>,
    /// `(old, new)`: move the replicas of `old` to `new`. If `new` already has a replica of a shard, that shard's
    /// replica moves to another node. No other replica moves.
    pub replacement: Option<(NodeId, NodeId)>,
}

/// The moves of a proposed plan.
pub struct Forecast {
    /// The nodes of each shard before the moves.
    before: Vec<Vec<NodeId>>,
    plan_nodes: Vec<PlanNode>,
    /// The moves, in execution order.
    pub moves: Vec<Move>,
}

/// Computes the moves that the cluster needs after the `desired` changes. Treats a running plan as complete.
pub fn plan_moves(snapshot: &ClusterSnapshot, desired: &NodeChanges) -> Result<Forecast, NoTargetError> {
    let catalog = snapshot.catalog;
    let plan_nodes = plan_nodes_after(snapshot, desired);
    let running_plan = catalog.rebalance.plan.as_ref().filter(|plan| !plan.cancelled);
    let before = plan::apply_moves(&catalog.replica_slots(), running_plan.map_or(&[], |plan| &plan.remaining));
    let moves = match desired.replacement {
        None => plan::plan(&before, &plan_nodes)?,
        Some((old, new)) => {
            let mut moves = replacement_moves(&before, old, new);
            let rest = plan::plan(&plan::apply_moves(&before, &moves), &plan_nodes)?;
            moves.extend(rest.into_iter().filter(|replica_move| replica_move.from == old));
            moves
        }
    };
    Ok(Forecast { before, plan_nodes, moves })
}

/// Returns whether some node can take each replica that must move after the `desired` changes. Ignores a running plan.
pub fn has_targets(snapshot: &ClusterSnapshot, desired: &NodeChanges) -> bool {
    let (slots, plan_nodes) = (snapshot.catalog.replica_slots(), plan_nodes_after(snapshot, desired));
    let staying: BTreeSet<NodeId> =
        plan_nodes.iter().filter(|plan_node| !plan_node.must_evacuate).map(|plan_node| plan_node.node).collect();
    slots.iter().all(|nodes| {
        let is_target = |plan_node: &&PlanNode| plan_node.ineligibility.is_none() && !nodes.contains(&plan_node.node);
        nodes.iter().filter(|node| !staying.contains(node)).count() <= plan_nodes.iter().filter(is_target).count()
    })
}

/// Returns the planner's view of the nodes after the `desired` changes.
fn plan_nodes_after(snapshot: &ClusterSnapshot, desired: &NodeChanges) -> Vec<PlanNode> {
    let mut plan_nodes = plan::plan_nodes(snapshot.catalog, &snapshot.unreachable_nodes());
    for (node, mode) in &desired.modes {
        for plan_node in plan_nodes.iter_mut().filter(|plan_node| plan_node.node == *node) {
            plan_node.must_evacuate = true;
            plan_node.ineligibility =
                Some(if *mode == NodeMode::Lost { Ineligibility::Lost } else { Ineligibility::Draining });
        }
    }
    plan_nodes
}

/// Returns a move from `old` to `new` for each shard that `old` has and `new` does not.
fn replacement_moves(replicas: &[Vec<NodeId>], old: NodeId, new: NodeId) -> Vec<Move> {
    let can_move = |nodes: &Vec<NodeId>| nodes.contains(&old) && !nodes.contains(&new);
    let shards = replicas.iter().zip(0u32..).filter(|(nodes, _)| can_move(nodes));
    shards.map(|(_, shard)| Move { shard: ShardId(shard), to: new, from: old }).collect()
}

/// Estimates the duration of `moves` moves that send `bytes` in total. `throttle` is in bytes per second for each
/// sender; if it is 0, [`ASSUMED_RATE`] applies.
pub fn expected_ms(bytes: u64, moves: usize, throttle: u64, senders: u64) -> u64 {
    let rate = if throttle > 0 { throttle.saturating_mul(senders.max(1)) } else { ASSUMED_RATE };
    let transfer_ms = u128::from(bytes) * 1_000 / u128::from(rate);
    let overhead_ms = u64::try_from(moves).unwrap_or(u64::MAX).saturating_mul(MOVE_OVERHEAD_MS);
    u64::try_from(transfer_ms).unwrap_or(u64::MAX).saturating_add(overhead_ms)
}

/// Returns how many nodes send data concurrently for `moves`. The sender of a move is its shard's leader.
pub fn sender_count<'a>(snapshot: &ClusterSnapshot, moves: impl Iterator<Item = &'a Move>) -> u64 {
    let leaders: BTreeSet<NodeId> =
        moves.filter_map(|replica_move| snapshot.shard(replica_move.shard)?.leader).collect();
    leaders.len().min(MAX_CONCURRENT_MOVES) as u64
}

// === impl Forecast ===

impl Forecast {
    /// Returns the first shard that must move but has no quorum to commit the membership change.
    pub fn shard_without_quorum<'a>(&self, snapshot: &'a ClusterSnapshot) -> Option<&'a ShardStatus> {
        let moved = self.moves.iter().filter_map(|replica_move| snapshot.shard(replica_move.shard));
        moved.into_iter().find(|shard| shard.failures_tolerated().is_none())
    }

    /// Builds the API preview of the moves and their effects.
    pub fn preview(&self, snapshot: &ClusterSnapshot, throttle: u64) -> v1::PlanPreview {
        let moves: Vec<v1::ReplicaMove> =
            self.moves.iter().map(|replica_move| move_to_proto(snapshot, replica_move)).collect();
        let after = plan::apply_moves(&self.before, &self.moves);
        let (spread, spread_after) =
            (plan::spread(&self.before, &self.plan_nodes), plan::spread(&after, &self.plan_nodes));
        let bytes = moves.iter().map(|replica_move| replica_move.bytes).sum();
        let replicas_on = |spread: &plan::Spread, node| to_u32(spread.replicas.get(&node).copied().unwrap_or(0));
        let effect = |plan_node: &PlanNode| v1::NodeEffect {
            node: plan_node.node,
            replicas_before: replicas_on(&spread, plan_node.node),
            replicas_after: replicas_on(&spread_after, plan_node.node),
        };
        v1::PlanPreview {
            bytes,
            expected_seconds: expected_ms(bytes, moves.len(), throttle, sender_count(snapshot, self.moves.iter()))
                .div_ceil(1_000),
            bytes_per_second: if throttle > 0 { throttle } else { ASSUMED_RATE },
            rate_is_assumed: throttle == 0,
            nodes: self.plan_nodes.iter().map(effect).collect(),
            failures_tolerated_before: to_u32(failures_tolerated(&snapshot.shards)),
            failures_tolerated_after: to_u32(failures_tolerated(&self.shards_after(snapshot, &after))),
            fewest_zones_before: to_u32(spread.fewest_zones),
            fewest_zones_after: to_u32(spread_after.fewest_zones),
            moves,
        }
    }

    /// Predicts the shards' state after the moves, assuming that moved replicas are up and nothing else changes.
    fn shards_after(&self, snapshot: &ClusterSnapshot, after: &[Vec<NodeId>]) -> Vec<ShardStatus> {
        let moved = |shard: &ShardStatus, nodes: &Vec<NodeId>| {
            let state = |node: &NodeId| (*node, shard.state_on(*node).unwrap_or(ReplicaHealth::Follower));
            ShardStatus { replicas: nodes.iter().map(state).collect(), vacant: Vec::new(), ..shard.clone() }
        };
        snapshot.shards.iter().zip(after).map(|(shard, nodes)| moved(shard, nodes)).collect()
    }
}

/// Converts a move to its API form, with the estimated bytes to transfer.
pub fn move_to_proto(snapshot: &ClusterSnapshot, replica_move: &Move) -> v1::ReplicaMove {
    let bytes = snapshot.shard(replica_move.shard).map_or(0, |shard| shard.bytes);
    v1::ReplicaMove { shard: replica_move.shard.0, from: replica_move.from, to: replica_move.to, bytes }
}

#[cfg(test)]
mod tests {
    use super::super::fixture::{FakeReports, four_node_catalog};
    use super::*;

    fn mode_change(node: NodeId, mode: NodeMode) -> NodeChanges {
        NodeChanges { modes: vec![(node, mode)], replacement: None }
    }

    #[test]
    fn preview_reports_moves_duration_and_fault_tolerance() {
        let catalog = four_node_catalog();
        let mut reports = FakeReports::healthy(&catalog).with_node_down(3);
        (0..2).for_each(|shard| reports.replica_mut(1, shard).resident_bytes = 10_000_000);
        let snapshot = ClusterSnapshot::new(&catalog, &reports.nodes);
        let preview = plan_moves(&snapshot, &mode_change(3, NodeMode::Lost))
            .expect("a feasible plan")
            .preview(&snapshot, 1_000_000);
        let replica_move = |shard| v1::ReplicaMove { shard, from: 3, to: 4, bytes: 10_000_000 };
        assert_eq!(preview.moves, [replica_move(0), replica_move(1)]);
        assert_eq!((preview.bytes, preview.expected_seconds, preview.rate_is_assumed), (20_000_000, 22, false));
        assert_eq!((preview.failures_tolerated_before, preview.failures_tolerated_after), (0, 1));
        assert_eq!((preview.fewest_zones_before, preview.fewest_zones_after), (3, 3));
        assert_eq!(preview.nodes[3], v1::NodeEffect { node: 4, replicas_before: 0, replicas_after: 2 });
    }

    #[test]
    fn unthrottled_estimate_uses_assumed_rate() {
        assert_eq!(expected_ms(2 * ASSUMED_RATE, 3, 0, 2), 2_000 + 3 * MOVE_OVERHEAD_MS);
        assert_eq!(expected_ms(u64::MAX, 1, 1, 1), u64::MAX);
        assert_eq!(expected_ms(6_000, 1, 1_000, 3), 2_000 + MOVE_OVERHEAD_MS);
        let catalog = four_node_catalog();
        let reports = FakeReports::healthy(&catalog);
        let snapshot = ClusterSnapshot::new(&catalog, &reports.nodes);
        let preview = plan_moves(&snapshot, &NodeChanges::default()).expect("a feasible plan").preview(&snapshot, 0);
        assert!(preview.rate_is_assumed && preview.bytes_per_second == ASSUMED_RATE);
        // The empty node receives its share of the replicas.
        assert!(preview.moves.iter().all(|replica_move| replica_move.to == 4) && !preview.moves.is_empty());
    }

    #[test]
    fn plan_fails_without_a_target_node() {
        let catalog = four_node_catalog();
        let reports = FakeReports::healthy(&catalog).with_node_down(4);
        let snapshot = ClusterSnapshot::new(&catalog, &reports.nodes);
        let error =
            plan_moves(&snapshot, &mode_change(3, NodeMode::Draining)).err().expect("no node is eligible").to_string();
        assert!(
            error.contains("node 4 is not responding") && error.contains("node 1 already has a replica of it"),
            "{error}"
        );
    }

    #[test]
    fn replacement_moves_only_lost_replicas_and_falls_back_to_other_nodes() {
        let mut catalog = four_node_catalog();
        catalog.shard_map.replicas = vec![vec![1, 2, 3], vec![2, 3, 4]];
        let reports = FakeReports::healthy(&catalog).with_node_down(3);
        let snapshot = ClusterSnapshot::new(&catalog, &reports.nodes);
        let desired = NodeChanges { replacement: Some((3, 4)), ..mode_change(3, NodeMode::Lost) };
        let replica_move = |shard, to| Move { shard: ShardId(shard), to, from: 3 };
        assert_eq!(
            plan_moves(&snapshot, &desired).expect("a feasible plan").moves,
            [replica_move(0, 4), replica_move(1, 1)]
        );
    }

    #[test]
    fn shard_without_quorum_cannot_move() {
        let catalog = four_node_catalog();
        let reports = FakeReports::healthy(&catalog).with_node_down(3).without_replica(2, 1);
        let snapshot = ClusterSnapshot::new(&catalog, &reports.nodes);
        let forecast = plan_moves(&snapshot, &mode_change(3, NodeMode::Lost)).expect("every replica has a target");
        assert_eq!(forecast.shard_without_quorum(&snapshot).map(|shard| shard.id), Some(ShardId(1)));
    }
}
