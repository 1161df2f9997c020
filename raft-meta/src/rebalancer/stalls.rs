//! Decides when a plan has waited too long for a target node, and when the replicas of a lost node are planned again.
//! Does no I/O.
//!
//! A node is *away* while it does not respond or cannot write. All state is the leader's own: its successor starts the
//! timers again, which only delays a decision.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dnc_core::base::ids::{NodeId, RequestId};
use dnc_core::catalog::{Catalog, NodeMode, RepairState};
use tokio::time::Instant;

/// How long a plan waits for a target while replicas need to be rebuilt. Long enough for a restart.
const REPAIR_TARGET_TIMEOUT: Duration = Duration::from_secs(60);
/// How long other plans wait for a target if `replace_after_s` is 0.
const DEFAULT_TARGET_TIMEOUT: Duration = Duration::from_secs(900);
/// A router marks a node as lost before it proposes the operator's plan. This outlasts that request.
const NEWLY_LOST_DELAY: Duration = Duration::from_secs(15);
/// The time that an operator who cancels a working rebuild has to start another, or to recommission the node.
const CANCELED_REBUILD_DELAY: Duration = Duration::from_secs(60);

/// Tracks the nodes that are away, and the lost nodes whose replicas still have to be rebuilt.
pub struct StallTracker {
    replace_after: Duration,
    away_since: BTreeMap<NodeId, Instant>,
    /// When each lost node's replicas may be planned automatically.
    rebuild_at: BTreeMap<NodeId, Instant>,
    /// The latest plan that was canceled while a target was away.
    abandoned_plan: Option<RequestId>,
}

// === impl StallTracker ===

impl StallTracker {
    /// A `replace_after` of zero means that a node is never replaced just because it is down.
    pub fn new(replace_after: Duration) -> Self {
        Self { replace_after, away_since: BTreeMap::new(), rebuild_at: BTreeMap::new(), abandoned_plan: None }
    }

    /// Records one poll, in which the `available` nodes responded with a writable disk.
    pub fn observe(&mut self, catalog: &Catalog, available: &BTreeSet<NodeId>, now: Instant) {
        let away = catalog.nodes.keys().filter(|node| !available.contains(node));
        self.away_since = away.map(|node| (*node, self.away_since.get(node).copied().unwrap_or(now))).collect();
        let plan = catalog.rebalance.plan.as_ref();
        if let Some(plan) = plan.filter(|plan| plan.cancelled)
            && plan.remaining.iter().any(|shard_move| self.away_since.contains_key(&shard_move.to))
        {
            self.abandoned_plan = Some(plan.id);
        }
        let rebuild_at = |node: NodeId| {
            let known = self.rebuild_at.get(&node).copied();
            match plan.filter(|plan| plan.remaining.iter().any(|shard_move| shard_move.from == node)) {
                Some(plan) if plan.cancelled && !self.was_abandoned(plan.id) => Some(now + CANCELED_REBUILD_DELAY),
                Some(_) => Some(now),
                // A node that discards its corrupt data is about to rejoin, and will take its replicas back.
                None if catalog.rebalance.repairs.get(&node) == Some(&RepairState::Granted) => known,
                None => known.or(Some(now + NEWLY_LOST_DELAY)),
            }
        };
        let lost = catalog.nodes.keys().copied().filter(|node| catalog.node_mode(*node) == NodeMode::Lost);
        self.rebuild_at = lost.filter_map(|node| Some((node, rebuild_at(node)?))).collect();
    }

    /// The nodes that were away in the last poll. No automatic plan may choose one as a target.
    pub fn away_nodes(&self) -> BTreeSet<NodeId> {
        self.away_since.keys().copied().collect()
    }

    /// Whether the plan was canceled while a target was away, as opposed to by an operator who did not want it.
    pub fn was_abandoned(&self, plan: RequestId) -> bool {
        self.abandoned_plan == Some(plan)
    }

    /// Whether a repair has waited long enough for `target`.
    pub fn is_repair_target_overdue(&self, target: NodeId, now: Instant) -> bool {
        self.is_away_for(target, self.target_timeout().min(REPAIR_TARGET_TIMEOUT), now)
    }

    /// The running plan and its target, if that has been away for too long. Only one plan runs at a time, so any plan
    /// is canceled early if replicas need to be rebuilt.
    pub fn plan_to_cancel(&self, catalog: &Catalog, now: Instant) -> Option<(RequestId, NodeId)> {
        let plan = catalog.rebalance.plan.as_ref().filter(|plan| !plan.cancelled)?;
        let mut targets = plan.remaining.iter().map(|shard_move| shard_move.to);
        let target = match self.needs_repair(catalog, now) {
            true => targets.find(|target| self.is_repair_target_overdue(*target, now)),
            false => targets.find(|target| self.is_away_for(*target, self.target_timeout(), now)),
        };
        Some((plan.id, target?))
    }

    /// The lost nodes whose replicas should be planned now.
    pub fn nodes_to_rebuild(&self, now: Instant) -> BTreeSet<NodeId> {
        self.rebuild_at.iter().filter(|(_, at)| **at <= now).map(|(node, _)| *node).collect()
    }

    fn needs_repair(&self, catalog: &Catalog, now: Instant) -> bool {
        let is_gone = |node: &NodeId| {
            catalog.node_mode(*node) == NodeMode::Lost
                || (!self.replace_after.is_zero() && self.is_away_for(*node, self.replace_after, now))
        };
        !catalog.recoveries.vacant.is_empty()
            || !catalog.rebalance.repairs.is_empty()
            || catalog.shard_map.replicas.iter().flatten().any(is_gone)
    }

    fn target_timeout(&self) -> Duration {
        if self.replace_after.is_zero() { DEFAULT_TARGET_TIMEOUT } else { self.replace_after }
    }

    fn is_away_for(&self, node: NodeId, duration: Duration, now: Instant) -> bool {
        self.away_since.get(&node).is_some_and(|since| now >= *since + duration)
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::base::ids::ShardId;
    use dnc_core::catalog::testing::{CONFIG, CatalogBuilder, apply_ok};
    use dnc_core::catalog::{BootstrapConfig, Change, Move, PlanInfo};

    use super::*;

    const PLAN: RequestId = RequestId(7);
    const MOVE: Move = Move { shard: ShardId(0), from: 3, to: 4 };

    /// One shard on nodes 1, 2 and 3 of 5, as its meta leader sees it.
    struct Leader {
        catalog: Catalog,
        stalls: StallTracker,
        now: Instant,
    }

    impl Leader {
        fn new(replace_after_s: u64) -> Self {
            let stalls = StallTracker::new(Duration::from_secs(replace_after_s));
            let catalog = CatalogBuilder::new(BootstrapConfig { shards: 1, ..CONFIG })
                .nodes(5)
                .place_shards(&[[1, 2, 3]])
                .build();
            Self { catalog, stalls, now: Instant::now() }
        }

        /// Starts a plan that moves the replica from node 3, which gets `mode`, to node 4.
        fn with_plan(mut self, mode: NodeMode) -> Self {
            self.apply(Change::SetNodeMode { node: 3, mode });
            let info = PlanInfo { reason: String::new(), throttle: 0, created_ms: 0 };
            self.apply(Change::AdoptPlan { id: PLAN, info, moves: vec![MOVE] });
            self
        }

        fn apply(&mut self, change: Change) {
            apply_ok(&mut self.catalog, change);
        }

        /// Polls now and after `seconds`, with the nodes in `away` missing both times.
        fn wait(&mut self, seconds: u64, away: &[NodeId]) -> &mut Self {
            let available = self.catalog.nodes.keys().copied().filter(|node| !away.contains(node)).collect();
            self.stalls.observe(&self.catalog, &available, self.now);
            self.now += Duration::from_secs(seconds);
            self.stalls.observe(&self.catalog, &available, self.now);
            self
        }

        fn cancel(&mut self, away: &[NodeId]) {
            self.apply(Change::CancelPlan { id: PLAN });
            assert!(!self.wait(0, away).cancels(), "a plan is canceled only once");
            self.apply(Change::DropMove { plan: PLAN, step: MOVE, now_ms: 0 });
        }

        fn cancels(&self) -> bool {
            self.stalls.plan_to_cancel(&self.catalog, self.now).is_some()
        }

        fn rebuilds(&self) -> bool {
            self.stalls.nodes_to_rebuild(self.now).contains(&3)
        }
    }

    #[test]
    fn plan_is_canceled_when_its_target_has_been_away_for_its_timeout() {
        use NodeMode::{Draining, Lost, Serving};
        for (mode, replace_after_s, timeout_s) in
            [(Lost, 900, 60), (Lost, 0, 60), (Lost, 20, 20), (Draining, 300, 300), (Serving, 0, 900)]
        {
            let mut leader = Leader::new(replace_after_s).with_plan(mode);
            assert!(!leader.wait(timeout_s - 1, &[4]).cancels(), "{mode:?} {replace_after_s}");
            assert!(leader.wait(1, &[4]).cancels(), "{mode:?} {replace_after_s}");
        }
    }

    #[test]
    fn plan_continues_if_its_target_returns_or_another_node_is_away() {
        let mut leader = Leader::new(900).with_plan(NodeMode::Lost);
        assert!(!leader.wait(59, &[3, 4]).wait(0, &[3]).wait(59, &[3, 4]).cancels());
        assert!(!leader.wait(10_000, &[3, 5]).cancels());
    }

    #[test]
    fn stalled_drain_is_canceled_early_if_it_blocks_a_replacement() {
        let mut leader = Leader::new(900).with_plan(NodeMode::Draining);
        assert!(!leader.wait(800, &[2]).wait(99, &[2, 4]).cancels());
        assert!(leader.wait(1, &[2, 4]).cancels());
    }

    #[test]
    fn lost_node_is_rebuilt_immediately_after_its_stalled_plan() {
        let mut leader = Leader::new(0).with_plan(NodeMode::Lost);
        leader.wait(60, &[3, 4]).cancel(&[3, 4]);
        assert!(leader.wait(0, &[3, 4]).rebuilds() && leader.stalls.was_abandoned(PLAN));
    }

    #[test]
    fn operator_who_cancels_a_working_rebuild_has_time_to_recommission_the_node() {
        let mut leader = Leader::new(900).with_plan(NodeMode::Lost);
        leader.wait(5, &[3]).cancel(&[3]);
        assert!(!leader.wait(59, &[3]).rebuilds());
        assert!(leader.wait(1, &[3]).rebuilds());
        leader.apply(Change::SetNodeMode { node: 3, mode: NodeMode::Serving });
        assert!(!leader.wait(0, &[3]).rebuilds());
    }

    #[test]
    fn new_leader_rebuilds_a_lost_node_but_lets_the_operators_plan_come_first() {
        let mut leader = Leader::new(900);
        leader.apply(Change::SetNodeMode { node: 3, mode: NodeMode::Lost });
        assert!(!leader.wait(14, &[3]).rebuilds());
        assert!(leader.wait(1, &[3]).rebuilds());
    }

    #[test]
    fn corrupt_node_waits_for_its_successor_unless_a_plan_has_started() {
        let mut leader = Leader::new(900);
        leader.apply(Change::ReportCorruption { incarnation: 3 });
        leader.apply(Change::GrantRepair { node: 3 });
        assert!(!leader.wait(600, &[3]).rebuilds());
        let mut leader = leader.with_plan(NodeMode::Lost);
        leader.wait(60, &[3, 4]).cancel(&[3, 4]);
        assert!(leader.wait(0, &[3, 4]).rebuilds());
    }
}
