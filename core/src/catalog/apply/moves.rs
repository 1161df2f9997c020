//! Adopts, advances and cancels rebalancing plans, sets node modes, and retires nodes. A plan is a list of steps, each
//! of which moves one replica. A *vacant* slot is a replica that a shard has lacked since an unsafe recovery.

use std::collections::BTreeMap;

use crate::base::ids::{NodeId, RequestId, ShardId};
use crate::catalog::moves::{FinishedPlan, MAX_FINISHED_PLANS, MAX_MOVES, MAX_PLAN_REASON_BYTES};
use crate::catalog::{Catalog, CatalogRejection, Decision, Move, NodeMode, Plan, PlanInfo, RepairState, ShardMap};

impl Catalog {
    pub(super) fn set_node_mode(&mut self, node: NodeId, mode: NodeMode) -> Result<Decision, CatalogRejection> {
        if !self.nodes.contains_key(&node) {
            return Err(CatalogRejection::UnknownNode(node));
        }
        if self.node_mode(node) != mode {
            if matches!(self.rebalance.repairs.get(&node), Some(RepairState::Granted | RepairState::ReplacedBy(_))) {
                return Err(CatalogRejection::DataDiscarded(node));
            }
            match mode {
                NodeMode::Serving => self.rebalance.node_modes.remove(&node),
                NodeMode::Draining | NodeMode::Lost => self.rebalance.node_modes.insert(node, mode),
            };
            self.bump_revision();
        }
        self.success()
    }

    /// Permanently removes a node that has no replicas. Its ID is never reused.
    pub(super) fn retire_node(&mut self, node: NodeId) -> Result<Decision, CatalogRejection> {
        if !self.nodes.contains_key(&node) {
            // IDs are sequential, which distinguishes a retired node from one that never existed.
            return if node <= self.last_ids.node { self.success() } else { Err(CatalogRejection::UnknownNode(node)) };
        }
        if self.node_mode(node) == NodeMode::Serving {
            return Err(CatalogRejection::NodeInService(node));
        }
        let involves_node = |step: &Move| step.to == node || step.from == node;
        let moving = self.rebalance.plan.as_ref().is_some_and(|plan| plan.remaining.iter().any(involves_node));
        if moving || self.shard_map.shards_of(node).next().is_some() {
            return Err(CatalogRejection::NodeHasReplicas(node));
        }
        self.nodes.remove(&node);
        self.rebalance.node_modes.remove(&node);
        self.rebalance.repairs.remove(&node);
        self.bump_revision();
        self.success()
    }

    pub(super) fn adopt_plan(
        &mut self,
        id: RequestId,
        info: PlanInfo,
        moves: Vec<Move>,
    ) -> Result<Decision, CatalogRejection> {
        let is_adopted = self.rebalance.plan.as_ref().is_some_and(|plan| plan.id == id);
        if is_adopted || self.rebalance.finished_plans.iter().any(|finished| finished.id == id) {
            return self.success();
        }
        if self.rebalance.plan.is_some() {
            return Err(CatalogRejection::PlanInProgress);
        }
        if moves.is_empty() || moves.len() > MAX_MOVES || info.reason.len() > MAX_PLAN_REASON_BYTES {
            return Err(CatalogRejection::InvalidPlan("it has no moves or too many, or its reason is too long".into()));
        }
        // Validate on a copy, because each move of a shard starts from the result of the previous one.
        let (mut map, mut vacant) = (self.shard_map.clone(), self.recoveries.vacant.clone());
        for step in &moves {
            let to = self.nodes.get(&step.to).filter(|node| node.has_addresses());
            if to.is_none() || self.node_mode(step.to) != NodeMode::Serving {
                return Err(CatalogRejection::InvalidPlan(format!("node {} cannot accept replicas", step.to)));
            }
            if !apply_move(&mut map, &mut vacant, step) {
                let Move { shard, to, from } = step;
                let reason = format!("shard {shard} has no replica on node {from}, or already has one on node {to}");
                return Err(CatalogRejection::InvalidPlan(reason));
            }
        }
        let adopted_revision = self.bump_revision();
        self.rebalance.plan =
            Some(Plan { id, info, adopted_revision, remaining: moves, done: 0, dropped: 0, cancelled: false });
        self.success()
    }

    pub(super) fn finish_move(
        &mut self,
        plan: RequestId,
        step: Move,
        now_ms: u64,
    ) -> Result<Decision, CatalogRejection> {
        if !self.is_current(plan, &step)? {
            return self.success();
        }
        if !apply_move(&mut self.shard_map, &mut self.recoveries.vacant, &step) {
            return Err(CatalogRejection::InvalidPlan(format!(
                "the replicas of shard {} do not match the move",
                step.shard
            )));
        }
        self.rebalance.moved.insert(step.shard);
        self.end_move(&step, true, now_ms);
        // Check responses propagate the view revision, so even routers cut off from the meta group switch to the new
        // replicas.
        self.bump_view_revision();
        self.success()
    }

    /// Records that a move of a canceled plan was rolled back or never started.
    pub(super) fn drop_move(&mut self, plan: RequestId, step: Move, now_ms: u64) -> Result<Decision, CatalogRejection> {
        if !self.is_current(plan, &step)? {
            return self.success();
        }
        if !self.rebalance.plan.as_ref().is_some_and(|plan| plan.cancelled) {
            return Err(CatalogRejection::InvalidPlan("the plan has not been canceled".into()));
        }
        self.end_move(&step, false, now_ms);
        self.bump_revision();
        self.success()
    }

    pub(super) fn cancel_plan(&mut self, id: RequestId) -> Result<Decision, CatalogRejection> {
        match &mut self.rebalance.plan {
            Some(plan) if plan.id == id => {
                if !std::mem::replace(&mut plan.cancelled, true) {
                    self.bump_revision();
                }
                self.success()
            }
            _ if self.rebalance.finished_plans.iter().any(|finished| finished.id == id) => self.success(),
            _ => Err(CatalogRejection::UnknownPlan),
        }
    }

    /// Whether `step` is its shard's move in progress. `false` if it has already finished or been dropped.
    fn is_current(&self, id: RequestId, step: &Move) -> Result<bool, CatalogRejection> {
        match &self.rebalance.plan {
            Some(plan) if plan.id == id => Ok(plan.current_move(step.shard) == Some(step)),
            _ if self.rebalance.finished_plans.iter().any(|finished| finished.id == id) => Ok(false),
            _ => Err(CatalogRejection::UnknownPlan),
        }
    }

    /// Removes a move from the plan, counting it as dropped unless `completed`. A plan with no remaining moves goes
    /// into the history.
    pub(super) fn end_move(&mut self, step: &Move, completed: bool, now_ms: u64) {
        let Some(plan) = &mut self.rebalance.plan else { return };
        if completed {
            plan.done += 1;
            let index = plan.remaining.iter().position(|other| other == step);
            index.map(|index| plan.remaining.remove(index));
        } else {
            // The shard's later moves depend on this one, so drop them too.
            let before = plan.remaining.len();
            plan.remaining.retain(|other| other.shard != step.shard);
            plan.dropped += u32::try_from(before - plan.remaining.len()).expect("bounded by MAX_MOVES");
        }
        if !plan.remaining.is_empty() {
            return;
        }
        let Some(Plan { id, info, done: completed, dropped, .. }) = self.rebalance.plan.take() else { return };
        self.rebalance.finished_plans.push(FinishedPlan { id, info, done: completed, dropped, ended_ms: now_ms });
        let surplus = self.rebalance.finished_plans.len().saturating_sub(MAX_FINISHED_PLANS);
        self.rebalance.finished_plans.drain(..surplus);
    }
}

/// Puts `step.to` in the replica slot of `step.from`, which may be a vacant slot. Returns `false` if the move does not
/// match the shard map.
fn apply_move(map: &mut ShardMap, vacant: &mut BTreeMap<ShardId, Vec<NodeId>>, step: &Move) -> bool {
    let Some(replicas) = replicas_mut(map, step.shard) else { return false };
    if replicas.contains(&step.to) {
        return false;
    }
    if let Some(slots) = vacant.get_mut(&step.shard)
        && let Some(index) = slots.iter().position(|slot| *slot == step.from)
    {
        slots.remove(index);
        if slots.is_empty() {
            vacant.remove(&step.shard);
        }
        replicas.push(step.to);
        return true;
    }
    match replicas.iter_mut().find(|node| **node == step.from) {
        Some(node) => *node = step.to,
        None => return false,
    }
    true
}

fn replicas_mut(map: &mut ShardMap, shard: ShardId) -> Option<&mut Vec<NodeId>> {
    map.replicas.get_mut(shard.0 as usize)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::Change;
    use crate::catalog::testing::{CatalogBuilder, register_node};

    /// 2 shards on nodes 1, 2 and 3. Node 4 has no replicas.
    fn catalog() -> Catalog {
        CatalogBuilder::default().nodes(4).place_shards(&[[1, 2, 3]; 2]).build()
    }

    fn plan_info() -> PlanInfo {
        PlanInfo { reason: "test".into(), throttle: 0, created_ms: 1 }
    }

    fn step(shard: u32, from: NodeId, to: NodeId) -> Move {
        Move { shard: ShardId(shard), to, from }
    }

    fn adopt(catalog: &mut Catalog, id: u128, moves: &[Move]) -> Decision {
        catalog.apply(Change::AdoptPlan { id: RequestId(id), info: plan_info(), moves: moves.to_vec() })
    }

    fn finish(catalog: &mut Catalog, id: u128, step: Move) -> Decision {
        catalog.apply(Change::FinishMove { plan: RequestId(id), step, now_ms: 9 })
    }

    #[test]
    fn completed_plan_moves_to_history() {
        let mut catalog = catalog();
        let moves = [step(0, 3, 4), step(1, 2, 4)];
        assert!(matches!(adopt(&mut catalog, 7, &moves), Decision::Done { .. }));
        assert_eq!((catalog.hosts(ShardId(0)), catalog.incoming(ShardId(1))), (vec![1, 2, 3, 4], Some(4)));
        assert_eq!(catalog.hosted_by(4), [ShardId(0), ShardId(1)]);
        let view_revision = catalog.view_revision;
        assert!(matches!(finish(&mut catalog, 7, moves[0]), Decision::Done { .. }));
        assert!(catalog.view_revision > view_revision, "the view revision should advance to notify routers");
        assert_eq!(catalog.shard_map.replicas, [vec![1, 2, 4], vec![1, 2, 3]]);
        // A retry is a no-op.
        let before = catalog.clone();
        finish(&mut catalog, 7, moves[0]);
        assert_eq!(catalog, before);
        finish(&mut catalog, 7, moves[1]);
        assert_eq!(catalog.rebalance.plan, None);
        let finished = FinishedPlan { id: RequestId(7), info: plan_info(), done: 2, dropped: 0, ended_ms: 9 };
        assert_eq!(catalog.rebalance.finished_plans, [finished]);
        let before = catalog.clone();
        finish(&mut catalog, 7, moves[1]);
        adopt(&mut catalog, 7, &moves);
        assert_eq!(catalog, before, "a finished plan must not be adopted again");
    }

    #[test]
    fn moves_of_one_shard_are_sequential() {
        let mut catalog = catalog();
        let moves = [step(0, 3, 4), step(0, 4, 3)];
        adopt(&mut catalog, 1, &moves);
        assert_eq!(catalog.incoming(ShardId(0)), Some(4));
        finish(&mut catalog, 1, moves[1]);
        assert_eq!(catalog.shard_map.replicas[0], [1, 2, 3], "the second move must wait for the first");
        finish(&mut catalog, 1, moves[0]);
        assert_eq!(catalog.incoming(ShardId(0)), Some(3));
    }

    #[test]
    fn invalid_plan_is_rejected() {
        let mut catalog = catalog();
        let invalid_plans = [
            vec![],
            vec![step(0, 3, 4), step(0, 3, 4)],
            vec![step(0, 1, 2)],
            vec![step(0, 4, 4)],
            vec![step(0, 3, 9)],
            vec![step(5, 3, 4)],
        ];
        for moves in invalid_plans {
            assert!(
                matches!(adopt(&mut catalog, 1, &moves), Decision::Rejected(CatalogRejection::InvalidPlan(_))),
                "{moves:?}"
            );
        }
        catalog.apply(Change::SetNodeMode { node: 4, mode: NodeMode::Draining });
        assert!(matches!(
            adopt(&mut catalog, 1, &[step(0, 3, 4)]),
            Decision::Rejected(CatalogRejection::InvalidPlan(_))
        ));
        catalog.apply(Change::SetNodeMode { node: 4, mode: NodeMode::Serving });
        adopt(&mut catalog, 1, &[step(0, 3, 4)]);
        assert_eq!(adopt(&mut catalog, 2, &[step(1, 3, 4)]), Decision::Rejected(CatalogRejection::PlanInProgress));
    }

    #[test]
    fn dropping_a_move_drops_later_moves_of_its_shard() {
        let mut catalog = catalog();
        let moves = [step(0, 3, 4), step(1, 3, 4), step(1, 4, 3)];
        adopt(&mut catalog, 1, &moves);
        let dropped = Change::DropMove { plan: RequestId(1), step: moves[1], now_ms: 5 };
        assert!(matches!(catalog.apply(dropped.clone()), Decision::Rejected(CatalogRejection::InvalidPlan(_))));
        catalog.apply(Change::CancelPlan { id: RequestId(1) });
        catalog.apply(dropped);
        finish(&mut catalog, 1, moves[0]);
        assert_eq!((catalog.rebalance.finished_plans[0].done, catalog.rebalance.finished_plans[0].dropped), (1, 2));
        assert_eq!(
            catalog.apply(Change::CancelPlan { id: RequestId(3) }),
            Decision::Rejected(CatalogRejection::UnknownPlan)
        );
    }

    #[test]
    fn only_drained_empty_node_can_retire() {
        let mut catalog = catalog();
        let retire = |node| Change::RetireNode { node };
        assert_eq!(catalog.apply(retire(4)), Decision::Rejected(CatalogRejection::NodeInService(4)));
        for node in [3, 4] {
            catalog.apply(Change::SetNodeMode { node, mode: NodeMode::Draining });
        }
        assert_eq!(catalog.apply(retire(3)), Decision::Rejected(CatalogRejection::NodeHasReplicas(3)));
        assert!(matches!(catalog.apply(retire(4)), Decision::Done { .. }));
        assert!(!catalog.nodes.contains_key(&4) && catalog.rebalance.node_modes.len() == 1);
        assert_eq!(catalog.apply(retire(9)), Decision::Rejected(CatalogRejection::UnknownNode(9)));
        let joined = catalog.apply(register_node(5, ""));
        assert!(matches!(joined, Decision::Node { id: 5, .. }), "IDs must not be reused: {joined:?}");
    }
}
