//! Decides the next safe step in repairing a node that has reported corrupt data.
//!
//! The node may discard its data only while each of its shards has a quorum without it, and only a limited number of
//! nodes are repaired concurrently. It rejoins under a new ID (its successor), which receives all its replicas, and
//! then the old ID is retired. The catalog is the only state kept between steps.

use std::collections::BTreeSet;
use std::fmt;

use super::lead::ShardLeadership;
use crate::base::ids::{NodeId, ShardId};
use crate::catalog::{Catalog, Move, Node, NodeMode, RepairState};

/// The next action in a node's repair.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RepairStep {
    /// Nothing can be done now.
    Wait(RepairBlocker),
    /// Allow the node to discard its data.
    Grant,
    /// Move the node's replicas to its successor.
    Move(Vec<Move>),
    /// Retire the old node ID, which has no replicas left.
    Retire,
}

/// What a node's repair is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairBlocker {
    /// Automatic repair is disabled.
    Disabled,
    /// The concurrency limit is reached, and this other node is being replaced.
    OtherRepair(NodeId),
    /// A rebalancing plan is in progress.
    Plan,
    /// This shard would have no quorum of healthy replicas without the node.
    Quorum(ShardId),
    /// The repair was granted, but the node has not rejoined yet.
    Successor,
    /// The successor already has the remaining shards, or accepts no replicas. An operator must plan the moves.
    ManualPlan,
}

/// Returns the next repair step, or `None` if `node` has not reported corruption. `leaders` covers the shards that have
/// a leader. `max_concurrent` limits concurrent repairs, and 0 disables them.
pub fn next_step(
    catalog: &Catalog,
    node: NodeId,
    leaders: &[ShardLeadership],
    max_concurrent: usize,
) -> Option<RepairStep> {
    let repair = *catalog.rebalance.repairs.get(&node)?;
    let shards: Vec<ShardId> = catalog.shard_map.shards_of(node).collect();
    let plan = catalog.rebalance.plan.as_ref();
    Some(match repair {
        RepairState::Waiting => match grant_blocker(catalog, node, &shards, leaders, max_concurrent) {
            Some(blocker) => RepairStep::Wait(blocker),
            None => RepairStep::Grant,
        },
        _ if plan.is_some() => RepairStep::Wait(RepairBlocker::Plan),
        _ if shards.is_empty() => RepairStep::Retire,
        RepairState::Granted => RepairStep::Wait(RepairBlocker::Successor),
        RepairState::ReplacedBy(successor) => match moves_to_successor(catalog, node, successor, &shards) {
            moves if moves.is_empty() => RepairStep::Wait(RepairBlocker::ManualPlan),
            moves => RepairStep::Move(moves),
        },
    })
}

/// Returns the reason why `node` may not discard its data yet, if any.
fn grant_blocker(
    catalog: &Catalog,
    node: NodeId,
    shards: &[ShardId],
    leaders: &[ShardLeadership],
    max_concurrent: usize,
) -> Option<RepairBlocker> {
    if max_concurrent == 0 {
        return Some(RepairBlocker::Disabled);
    }
    let repairs = &catalog.rebalance.repairs;
    let mut others = repairs.iter().filter(|(_, repair)| **repair != RepairState::Waiting).map(|(other, _)| *other);
    if let Some(last) = others.nth(max_concurrent - 1) {
        return Some(RepairBlocker::OtherRepair(last));
    }
    // After the grant, a move to this node would never finish. A move away from it needs no repair.
    if catalog.rebalance.plan.is_some() {
        return Some(RepairBlocker::Plan);
    }
    let is_safe = |shard: &ShardId| {
        let replicas: BTreeSet<NodeId> = catalog.shard_map.replicas(*shard).iter().copied().collect();
        let eligible =
            leaders.iter().find(|leadership| leadership.shard == *shard).map(|leadership| &leadership.eligible);
        // Other corrupt nodes do not count: this node may have the only readable copy of the data they lost.
        let is_healthy = |other: &&NodeId| replicas.contains(other) && !repairs.contains_key(other);
        eligible.is_some_and(|eligible| eligible.iter().filter(is_healthy).count() > replicas.len() / 2)
    };
    debug_assert!(repairs.contains_key(&node), "the node must not count as healthy");
    shards.iter().find(|shard| !is_safe(shard)).map(|shard| RepairBlocker::Quorum(*shard))
}

/// Returns a move from `old` to its successor `new` for each shard that the successor can accept.
fn moves_to_successor(catalog: &Catalog, old: NodeId, new: NodeId, shards: &[ShardId]) -> Vec<Move> {
    let accepts_replicas =
        catalog.nodes.get(&new).is_some_and(Node::has_addresses) && catalog.node_mode(new) == NodeMode::Serving;
    let movable = shards.iter().filter(|shard| accepts_replicas && !catalog.shard_map.replicas(**shard).contains(&new));
    movable.map(|shard| Move { shard: *shard, to: new, from: old }).collect()
}

impl fmt::Display for RepairBlocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Disabled => f.write_str("automatic replacement of damaged nodes is disabled (repairs_at_once is 0)"),
            Self::OtherRepair(node) => write!(f, "node {node} is being replaced"),
            Self::Plan => f.write_str("a plan is in progress"),
            Self::Quorum(shard) => write!(f, "shard {shard} has no quorum of undamaged replicas without this node"),
            Self::Successor => f.write_str("the node has not yet rejoined without its data"),
            Self::ManualPlan => f.write_str("the replacement node cannot accept the remaining replicas"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::RequestId;
    use crate::catalog::testing::{CatalogBuilder, apply_ok};
    use crate::catalog::{Change, PlanInfo};

    /// Two shards on nodes 1, 2 and 3. Node 4 has no replicas.
    fn catalog() -> Catalog {
        CatalogBuilder::default().nodes(4).place_shards(&[[1, 2, 3]; 2]).build()
    }

    fn report_corruption(catalog: &mut Catalog, node: NodeId) {
        apply_ok(catalog, Change::ReportCorruption { incarnation: u128::from(node) });
    }

    fn leaders(eligible: [&[NodeId]; 2]) -> Vec<ShardLeadership> {
        let leadership = |(shard, eligible): (u32, &&[NodeId])| ShardLeadership {
            shard: ShardId(shard),
            leader: eligible[0],
            eligible: eligible.iter().copied().collect(),
        };
        (0..).zip(&eligible).map(leadership).collect()
    }

    #[test]
    fn repair_requires_healthy_quorum_in_every_shard() {
        let mut catalog = catalog();
        let all = leaders([&[1, 2, 3], &[2, 1]]);
        assert_eq!(next_step(&catalog, 3, &all, 1), None);
        report_corruption(&mut catalog, 3);
        assert_eq!(next_step(&catalog, 3, &all, 1), Some(RepairStep::Grant));
        let no_quorum = |shard| Some(RepairStep::Wait(RepairBlocker::Quorum(ShardId(shard))));
        assert_eq!(next_step(&catalog, 3, &leaders([&[1, 2, 3], &[2, 3]]), 1), no_quorum(1), "node 1 is missing");
        assert_eq!(next_step(&catalog, 3, &all[..1], 1), no_quorum(1), "shard 1 has no leader");
        assert_eq!(next_step(&catalog, 3, &leaders([&[1, 3, 4], &[1, 2]]), 1), no_quorum(0), "node 4 is not a voter");
        report_corruption(&mut catalog, 2);
        assert_eq!(next_step(&catalog, 3, &all, 1), no_quorum(0), "node 2 is corrupt too");
    }

    #[test]
    fn concurrent_repairs_are_limited() {
        let mut catalog = catalog();
        report_corruption(&mut catalog, 3);
        report_corruption(&mut catalog, 4);
        apply_ok(&mut catalog, Change::GrantRepair { node: 4 });
        let all = leaders([&[1, 2], &[1, 2]]);
        assert_eq!(next_step(&catalog, 3, &all, 1), Some(RepairStep::Wait(RepairBlocker::OtherRepair(4))));
        assert_eq!(next_step(&catalog, 3, &all, 2), Some(RepairStep::Grant));
        assert_eq!(next_step(&catalog, 3, &all, 0), Some(RepairStep::Wait(RepairBlocker::Disabled)));
        // Node 4 had no replicas, so it is retired without waiting for a successor.
        assert_eq!(next_step(&catalog, 4, &all, 1), Some(RepairStep::Retire));
    }

    #[test]
    fn replicas_move_to_successor_before_retirement() {
        let mut catalog = catalog();
        report_corruption(&mut catalog, 3);
        apply_ok(&mut catalog, Change::GrantRepair { node: 3 });
        assert_eq!(next_step(&catalog, 3, &[], 1), Some(RepairStep::Wait(RepairBlocker::Successor)));
        apply_ok(&mut catalog, Change::RecordNodeRepair { old_incarnation: 3, incarnation: 4 });
        let Some(RepairStep::Move(moves)) = next_step(&catalog, 3, &[], 1) else {
            panic!("expected moves to the successor")
        };
        assert_eq!(moves, [0, 1].map(|shard| Move { shard: ShardId(shard), to: 4, from: 3 }));
        let info = PlanInfo { reason: "test".into(), throttle: 0, created_ms: 1 };
        apply_ok(&mut catalog, Change::AdoptPlan { id: RequestId(1), info, moves: moves.clone() });
        assert_eq!(next_step(&catalog, 3, &[], 1), Some(RepairStep::Wait(RepairBlocker::Plan)));
        for step in moves {
            apply_ok(&mut catalog, Change::FinishMove { plan: RequestId(1), step, now_ms: 2 });
        }
        assert_eq!(next_step(&catalog, 3, &[], 1), Some(RepairStep::Retire));
        apply_ok(&mut catalog, Change::RetireNode { node: 3 });
        assert_eq!(next_step(&catalog, 3, &[], 1), None);
    }

    #[test]
    fn ineligible_successor_needs_manual_plan() {
        let mut catalog = catalog();
        report_corruption(&mut catalog, 3);
        apply_ok(&mut catalog, Change::GrantRepair { node: 3 });
        apply_ok(&mut catalog, Change::RecordNodeRepair { old_incarnation: 3, incarnation: 4 });
        apply_ok(&mut catalog, Change::SetNodeMode { node: 4, mode: NodeMode::Draining });
        assert_eq!(next_step(&catalog, 3, &[], 1), Some(RepairStep::Wait(RepairBlocker::ManualPlan)));
    }
}
