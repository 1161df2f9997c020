//! The plans that the meta leader starts without an operator. None chooses a target that is down or cannot write.
//!
//! A *vacant* replica slot has been empty since its shard was recovered without a quorum.

use std::collections::BTreeSet;
use std::time::Duration;

use dnc_core::base::ids::NodeId;
use dnc_core::catalog::moves::MAX_MOVES;
use dnc_core::catalog::moving::{automatic, plan, repair};
use dnc_core::catalog::{Catalog, Change, Move, PlanInfo};
use tokio::time::Instant;
use tracing::{debug, info};

use super::observe::ReplicaReport;
use super::{Rebalancer, STABLE_PERIOD};
use crate::reconcile::VoterContext;

impl Rebalancer {
    /// The next catalog change toward repairing a corrupt node, if any.
    pub(super) fn next_repair<V: VoterContext>(
        &mut self,
        voter: &V,
        catalog: &Catalog,
        report: &ReplicaReport,
        max_concurrent: usize,
    ) -> Option<Change> {
        self.repair_blockers.retain(|node, _| catalog.rebalance.repairs.contains_key(node));
        if catalog.rebalance.repairs.is_empty() {
            return None;
        }
        let leaderships = report.leaderships(catalog.shard_map.shards());
        catalog.rebalance.repairs.keys().find_map(|node| {
            let node = *node;
            match repair::next_step(catalog, node, &leaderships, max_concurrent)? {
                repair::RepairStep::Wait(reason) => {
                    if self.repair_blockers.insert(node, reason) != Some(reason) {
                        info!(node, why = %reason, "repair of a corrupt node is waiting");
                    }
                    None
                }
                repair::RepairStep::Grant => Some(Change::GrantRepair { node }),
                repair::RepairStep::Retire => Some(Change::RetireNode { node }),
                // The node's successor stays away, so `rebuild_plan` chooses other targets.
                repair::RepairStep::Move(moves)
                    if moves.iter().any(|planned| self.stalls.is_repair_target_overdue(planned.to, Instant::now())) =>
                {
                    None
                }
                repair::RepairStep::Move(moves) => {
                    let info = PlanInfo {
                        reason: format!("node {node} was damaged"),
                        throttle: 0,
                        created_ms: voter.now_ms(),
                    };
                    Some(Change::AdoptPlan { id: voter.new_id(), info, moves })
                }
            }
        })
    }

    /// A plan that restores recovered shards to full replication, and moves all other replicas off the nodes that a
    /// recovery declared lost. It covers only shards that have a leader and an available target node.
    pub(super) fn refill_plan<V: VoterContext>(
        &self,
        voter: &V,
        catalog: &Catalog,
        report: &ReplicaReport,
    ) -> Option<Change> {
        let lost = catalog.nodes_declared_lost();
        let has_replicas = |node: &NodeId| catalog.shard_map.shards_of(*node).next().is_some();
        if catalog.recoveries.vacant.is_empty() && !lost.iter().any(has_replicas) {
            return None;
        }
        let moves = self.evacuation_moves(catalog, report, &lost);
        let reason = "replicas of shards that were recovered".to_owned();
        let info = PlanInfo { reason, throttle: 0, created_ms: voter.now_ms() };
        (!moves.is_empty()).then(|| Change::AdoptPlan { id: voter.new_id(), info, moves })
    }

    /// A plan that rebuilds the replicas that lost nodes still have, because an earlier plan was canceled or never
    /// started. It keeps the throttle of a plan that was just canceled.
    pub(super) fn rebuild_plan<V: VoterContext>(
        &self,
        voter: &V,
        catalog: &Catalog,
        report: &ReplicaReport,
    ) -> Option<Change> {
        let mut lost = self.stalls.nodes_to_rebuild(Instant::now());
        lost.retain(|node| catalog.shard_map.shards_of(*node).next().is_some());
        // A reason has a maximum length, so it names one node. The others get the next plans.
        let (node, moves) = lost.into_iter().find_map(|node| {
            let moves = self.evacuation_moves(catalog, report, &BTreeSet::from([node]));
            (!moves.is_empty()).then_some((node, moves))
        })?;
        let canceled = catalog.rebalance.finished_plans.last().filter(|last| last.dropped > 0);
        let info = PlanInfo {
            reason: format!("rebuild the replicas of lost node {node}"),
            throttle: canceled.map_or(0, |canceled| canceled.info.throttle),
            created_ms: voter.now_ms(),
        };
        Some(Change::AdoptPlan { id: voter.new_id(), info, moves })
    }

    /// The moves off the `leaving` nodes, for the shards that have a leader and an available target node.
    fn evacuation_moves(&self, catalog: &Catalog, report: &ReplicaReport, leaving: &BTreeSet<NodeId>) -> Vec<Move> {
        let mut plan_nodes = plan::plan_nodes(catalog, &self.stalls.away_nodes());
        for plan_node in &mut plan_nodes {
            // Other draining nodes wait for their own plan.
            plan_node.must_evacuate = leaving.contains(&plan_node.node);
        }
        let mut moves = plan::fill_vacancies(&catalog.replica_slots(), &plan_nodes);
        moves.retain(|shard_move| report.group(shard_move.shard).is_some());
        moves.truncate(MAX_MOVES);
        moves
    }

    /// A plan that spreads replicas across zones, or that rebalances them.
    pub(super) fn improvement_plan<V: VoterContext>(
        &self,
        voter: &V,
        catalog: &Catalog,
        auto_rebalance: bool,
    ) -> Option<Change> {
        let stable_nodes =
            self.up_since.iter().filter(|(_, since)| since.elapsed() >= STABLE_PERIOD).map(|(node, _)| *node).collect();
        let now_ms = voter.now_ms();
        // An operator's cancellation pauses these plans. One that a stall caused counts as long past.
        let is_abandoned =
            catalog.rebalance.finished_plans.last().is_some_and(|last| self.stalls.was_abandoned(last.id));
        let pause_clock_ms = if is_abandoned { u64::MAX } else { now_ms };
        let (goal, moves) = automatic::next_plan(catalog, &stable_nodes, auto_rebalance, pause_clock_ms)
            .filter(|_| !dnc_planted::is_bug_enabled(dnc_planted::Bug::ZonesNotRespread))?;
        Some(Change::AdoptPlan {
            id: voter.new_id(),
            info: PlanInfo { reason: goal.stored_name().into(), throttle: 0, created_ms: now_ms },
            moves,
        })
    }

    /// A plan that rebuilds the replicas of nodes that have been down for at least `replace_after`.
    pub(super) fn replacement_plan<V: VoterContext>(
        &self,
        voter: &V,
        catalog: &Catalog,
        replace_after: Duration,
    ) -> Option<Change> {
        if replace_after.is_zero() {
            return None;
        }
        let has_replicas = |node: &NodeId| catalog.shard_map.shards_of(*node).next().is_some();
        let down = self.down_nodes();
        let overdue: BTreeSet<NodeId> = down
            .iter()
            .copied()
            .filter(|node| self.last_response[node].elapsed() >= replace_after && has_replicas(node))
            .collect();
        if overdue.is_empty() {
            return None;
        }
        let mut plan_nodes = plan::plan_nodes(catalog, &self.stalls.away_nodes());
        for plan_node in plan_nodes.iter_mut().filter(|plan_node| overdue.contains(&plan_node.node)) {
            plan_node.must_evacuate = true;
        }
        match plan::plan(&catalog.replica_slots(), &plan_nodes) {
            Ok(moves) if !moves.is_empty() => {
                let reason = format!("away for {} s: nodes {overdue:?}", replace_after.as_secs());
                let info = PlanInfo { reason, throttle: 0, created_ms: voter.now_ms() };
                Some(Change::AdoptPlan { id: voter.new_id(), info, moves })
            }
            Ok(_) => None,
            Err(error) => {
                debug!(impossible = %error, "nodes are down, and no other node can take their replicas");
                None
            }
        }
    }
}
