//! Applies unsafe recovery: each shard that lost its quorum restarts from one surviving replica, and the lost nodes can
//! never rejoin under their IDs.
//!
//! A shard's *generation* counts its recoveries. An *incarnation* is the random ID of a node's data directory. A
//! *vacant* slot is a replica that a recovered shard still lacks.

use std::collections::BTreeSet;

use crate::base::ids::{NodeId, RequestId, ShardId};
use crate::base::release::LEVEL_6;
use crate::catalog::recoveries::{Lineage, MAX_RECOVERIES, MAX_RECOVERY_REASON_BYTES, Recovery, Survivor};
use crate::catalog::{Catalog, CatalogRejection, Decision, NodeMode, RepairState, UnconfirmedRecovery};

impl Catalog {
    /// The proposer has checked which nodes respond, and the operator has named the lost ones. Everything that the
    /// catalog alone can verify is enforced here, regardless of the proposer.
    pub(super) fn recover(
        &mut self,
        id: RequestId,
        reason: String,
        lost: BTreeSet<NodeId>,
        shards: Vec<Survivor>,
        at_ms: u64,
    ) -> Result<Decision, CatalogRejection> {
        if self.recoveries.past.iter().any(|past| past.id == id) {
            return self.success();
        }
        if self.recoveries.past.len() >= MAX_RECOVERIES {
            return Err(CatalogRejection::Full("recoveries".into()));
        }
        if let Some(unknown) = lost.iter().find(|node| !self.nodes.contains_key(node)) {
            return Err(CatalogRejection::UnknownNode(*unknown));
        }
        let distinct: BTreeSet<ShardId> = shards.iter().map(|survivor| survivor.shard).collect();
        if reason.len() > MAX_RECOVERY_REASON_BYTES || shards.is_empty() || distinct.len() < shards.len() {
            return Err(invalid_recovery("the request has no shards or a duplicate shard, or its reason is too long"));
        }
        shards.iter().try_for_each(|survivor| self.check_survivor(survivor, &lost))?;

        self.stop_moves(&distinct, &lost, at_ms);
        for survivor in &shards {
            self.restart_from(survivor, &lost);
        }
        let with_incarnation = |node: &NodeId| (*node, self.nodes[node].incarnation);
        let incarnations = lost.iter().map(with_incarnation).collect();
        for node in &lost {
            self.rebalance.node_modes.insert(*node, NodeMode::Lost);
            if !matches!(self.rebalance.repairs.get(node), Some(RepairState::ReplacedBy(_))) {
                // If this node returns, it discards its data and joins as a new node.
                self.rebalance.repairs.insert(*node, RepairState::Granted);
            }
        }
        if self.backup_key.is_some() {
            let shards = &distinct | &self.recoveries.unconfirmed_shards();
            let complete_through_ms = self.recoveries.unconfirmed.as_ref().and_then(|it| it.complete_through_ms);
            self.recoveries.unconfirmed =
                Some(UnconfirmedRecovery { recovery: id, shards, is_replayed: false, complete_through_ms });
        }
        // Node responses propagate the view revision, so a router that learns of the recovery also has all earlier
        // changes.
        let revision = self.bump_view_revision();
        self.recoveries.past.push(Recovery { id, reason, at_ms, revision, lost: incarnations, shards });
        self.success()
    }

    pub(super) fn record_replay(&mut self, recovery: RequestId, through_ms: u64) -> Result<Decision, CatalogRejection> {
        if let Some(unconfirmed) = self.unconfirmed_recovery(recovery)?.filter(|it| !it.is_replayed) {
            unconfirmed.is_replayed = true;
            unconfirmed.complete_through_ms = Some(through_ms.min(unconfirmed.complete_through_ms.unwrap_or(u64::MAX)));
            // The change log copies the catalog when the view changes, and a restore must report this window too.
            self.bump_view_revision();
        }
        self.success()
    }

    pub(super) fn confirm_recovery(&mut self, recovery: RequestId) -> Result<Decision, CatalogRejection> {
        if self.unconfirmed_recovery(recovery)?.is_some() {
            self.recoveries.unconfirmed = None;
            self.bump_view_revision();
        }
        self.success()
    }

    /// Fails if a recovery later than `recovery` is unconfirmed.
    fn unconfirmed_recovery(
        &mut self,
        recovery: RequestId,
    ) -> Result<Option<&mut UnconfirmedRecovery>, CatalogRejection> {
        self.check_level(LEVEL_6)?;
        match &mut self.recoveries.unconfirmed {
            Some(unconfirmed) if unconfirmed.recovery != recovery => Err(CatalogRejection::RecoverySuperseded),
            unconfirmed => Ok(unconfirmed.as_mut()),
        }
    }

    /// Checks that the shard has no quorum without the `lost` nodes, and that it can restart from `survivor`.
    fn check_survivor(&self, survivor: &Survivor, lost: &BTreeSet<NodeId>) -> Result<(), CatalogRejection> {
        let Survivor { shard, node, generation, .. } = *survivor;
        let hosts = self.hosts(shard);
        let replicas = self.shard_map.replicas(shard).len();
        if generation != self.generation(shard) {
            return Err(invalid_recovery(&format!(
                "shard {shard} was recovered in the meantime; check its status again"
            )));
        }
        let data_discarded =
            matches!(self.rebalance.repairs.get(&node), Some(RepairState::Granted | RepairState::ReplacedBy(_)));
        if !hosts.contains(&node) || lost.contains(&node) || data_discarded || self.node_mode(node) == NodeMode::Lost {
            return Err(invalid_recovery(&format!("shard {shard} has no usable replica on node {node}")));
        }
        if hosts.iter().filter(|host| lost.contains(host)).count() < replicas - replicas / 2 {
            return Err(invalid_recovery(&format!("shard {shard} still has a quorum without the lost nodes")));
        }
        Ok(())
    }

    /// Cancels the plan if it has moves of these shards or to these nodes, which can no longer finish. Drops the
    /// shards' moves.
    fn stop_moves(&mut self, shards: &BTreeSet<ShardId>, lost: &BTreeSet<NodeId>, now_ms: u64) {
        let Some(plan) = &mut self.rebalance.plan else { return };
        let is_affected = |step: &crate::catalog::Move| shards.contains(&step.shard);
        plan.cancelled |= plan.remaining.iter().any(|step| is_affected(step) || lost.contains(&step.to));
        while let Some(step) =
            self.rebalance.plan.as_ref().and_then(|plan| plan.remaining.iter().find(|step| is_affected(step)).copied())
        {
            self.end_move(&step, false, now_ms);
        }
    }

    /// Makes the survivor the shard's only replica, and marks the other replica slots as vacant.
    fn restart_from(&mut self, survivor: &Survivor, lost: &BTreeSet<NodeId>) {
        let Survivor { shard, node, generation, .. } = *survivor;
        let Some(replicas) = self.shard_map.replicas.get_mut(shard.0 as usize) else { return };
        let before = std::mem::replace(replicas, vec![node]);
        let (on_lost_nodes, on_live_nodes): (Vec<NodeId>, Vec<NodeId>) =
            before.iter().copied().filter(|other| *other != node).partition(|other| lost.contains(other));
        let vacant = self.recoveries.vacant.entry(shard).or_default();
        let slots = before.len() + vacant.len() - 1;
        for _ in on_live_nodes {
            // This node is alive and may receive a replica again, so label its slot with an ID that no node has.
            self.last_ids.node += 1;
            vacant.push(self.last_ids.node);
        }
        vacant.extend(on_lost_nodes);
        // If the survivor was the target of a move, it already fills one of the old slots.
        vacant.truncate(slots);
        if vacant.is_empty() {
            self.recoveries.vacant.remove(&shard);
        }
        self.rebalance.moved.insert(shard);
        self.recoveries.lineages.insert(shard, Lineage { generation: generation + 1, survivor: node });
    }
}

fn invalid_recovery(reason: &str) -> CatalogRejection {
    CatalogRejection::InvalidRecovery(reason.to_owned())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::base::ids::Position;
    use crate::catalog::testing::{CatalogBuilder, register_node};
    use crate::catalog::{Change, Move, PlanInfo};

    /// Shard 0 on nodes 1, 2 and 3, and shard 1 on nodes 3, 4 and 5. Node 6 has no replicas.
    fn catalog() -> Catalog {
        CatalogBuilder::default().nodes(6).place_shards(&[[1, 2, 3], [3, 4, 5]]).build()
    }

    fn join(catalog: &mut Catalog, incarnation: u128) -> Decision {
        catalog.apply(register_node(incarnation, ""))
    }

    fn survivor(shard: u32, node: NodeId, generation: u64) -> Survivor {
        Survivor { shard: ShardId(shard), node, last: Position { term: 4, index: 9 }, generation }
    }

    fn recover(catalog: &mut Catalog, id: u128, lost: &[NodeId], shards: &[Survivor]) -> Decision {
        catalog.apply(Change::Recover {
            id: RequestId(id),
            reason: "two machines burnt".into(),
            lost: lost.iter().copied().collect(),
            shards: shards.to_vec(),
            now_ms: 7,
        })
    }

    fn is_done(decision: &Decision) -> bool {
        matches!(decision, Decision::Done { .. })
    }

    fn adopt(catalog: &mut Catalog, id: u128, moves: &[Move]) -> Decision {
        let info = PlanInfo { reason: "test".into(), throttle: 0, created_ms: 1 };
        catalog.apply(Change::AdoptPlan { id: RequestId(id), info, moves: moves.to_vec() })
    }

    #[test]
    fn shard_restarts_from_survivor_and_moves_fill_vacancies() {
        let mut catalog = catalog();
        let view_revision = catalog.view_revision;
        assert!(is_done(&recover(&mut catalog, 1, &[1, 2], &[survivor(0, 3, 0)])));
        assert!(catalog.view_revision > view_revision, "the view revision should advance to notify routers");
        assert_eq!(catalog.shard_map.replicas, [vec![3], vec![3, 4, 5]]);
        assert_eq!((catalog.generation(ShardId(0)), catalog.generation(ShardId(1))), (1, 0));
        assert_eq!(catalog.replica_slots()[0], [3, 1, 2]);
        assert!(catalog.rebalance.moved.contains(&ShardId(0)), "the shard must not be bootstrapped again");
        let before = catalog.clone();
        assert!(is_done(&recover(&mut catalog, 1, &[1, 2], &[survivor(0, 3, 0)])), "a retry should succeed");
        assert_eq!(catalog, before);
        let moves = [Move { shard: ShardId(0), to: 6, from: 1 }, Move { shard: ShardId(0), to: 4, from: 2 }];
        assert!(matches!(
            adopt(&mut catalog, 2, &[moves[0], moves[0]]),
            Decision::Rejected(CatalogRejection::InvalidPlan(_))
        ));
        assert!(is_done(&adopt(&mut catalog, 2, &moves)));
        for (step, vacancies) in moves.into_iter().zip([1, 0]) {
            catalog.apply(Change::FinishMove { plan: RequestId(2), step, now_ms: 9 });
            assert_eq!(catalog.recoveries.vacancies(ShardId(0)), vacancies);
        }
        assert_eq!(catalog.shard_map.replicas[0], [3, 6, 4]);
        let past = &catalog.recoveries.past[0];
        assert_eq!((past.reason.as_str(), past.at_ms, past.lost.len()), ("two machines burnt", 7, 2));
        assert_eq!(past.shards, [survivor(0, 3, 0)]);
    }

    #[test]
    fn recovery_with_a_change_log_is_unconfirmed_until_its_latest_recovery_is_confirmed() {
        let mut without_log = Catalog { level: LEVEL_6, ..catalog() };
        let mut catalog = Catalog { backup_key: Some(String::new()), ..without_log.clone() };
        for catalog in [&mut without_log, &mut catalog] {
            assert!(is_done(&recover(catalog, 1, &[1, 2], &[survivor(0, 3, 0)])));
        }
        assert_eq!(without_log.recoveries.unconfirmed, None);
        catalog.apply(Change::RecordReplay { recovery: RequestId(1), complete_through_ms: 5 });
        assert!(is_done(&recover(&mut catalog, 2, &[4, 5], &[survivor(1, 3, 0)])));
        assert_eq!(catalog.recoveries.awaiting_replay().map(|it| it.shards.len()), Some(2));
        assert!(!is_done(&catalog.apply(Change::ConfirmRecovery { recovery: RequestId(1) })));
        catalog.apply(Change::RecordReplay { recovery: RequestId(2), complete_through_ms: 9 });
        assert_eq!(catalog.recoveries.unconfirmed.as_ref().and_then(|it| it.complete_through_ms), Some(5));
        assert!(is_done(&catalog.apply(Change::ConfirmRecovery { recovery: RequestId(2) })));
        assert!(catalog.recoveries.unconfirmed_shards().is_empty());
    }

    #[test]
    fn lost_node_cannot_rejoin_with_its_id_or_data() {
        let mut catalog = catalog();
        recover(&mut catalog, 1, &[1, 2], &[survivor(0, 3, 0)]);
        assert_eq!(catalog.nodes_declared_lost(), [1, 2].into());
        for mode in [NodeMode::Serving, NodeMode::Draining] {
            let decision = catalog.apply(Change::SetNodeMode { node: 1, mode });
            assert_eq!(decision, Decision::Rejected(CatalogRejection::DataDiscarded(1)));
        }
        assert_eq!(join(&mut catalog, 1), Decision::Rejected(CatalogRejection::NodeLost(1)));
        assert!(is_done(&catalog.apply(Change::RetireNode { node: 1 })), "the node has no replicas");
        assert_eq!(
            join(&mut catalog, 1),
            Decision::Rejected(CatalogRejection::NodeLost(1)),
            "still rejected after retirement"
        );
        assert!(
            matches!(join(&mut catalog, 77), Decision::Node { id: 7, .. }),
            "a new data directory should join as a new node"
        );
        assert!(matches!(adopt(&mut catalog, 3, &[Move { shard: ShardId(1), to: 2, from: 3 }]), Decision::Rejected(_)));
    }

    #[test]
    fn unneeded_or_stale_recovery_is_rejected() {
        let mut catalog = catalog();
        let before = catalog.clone();
        for (lost, candidate) in [
            (&[1][..], survivor(0, 3, 0)),
            (&[1, 4], survivor(0, 3, 0)),
            (&[1, 3], survivor(0, 3, 0)),
            (&[1, 2], survivor(0, 6, 0)),
            (&[1, 2], survivor(0, 3, 1)),
            (&[1, 2], survivor(9, 3, 0)),
        ] {
            let decision = recover(&mut catalog, 1, lost, &[candidate]);
            assert!(
                matches!(decision, Decision::Rejected(CatalogRejection::InvalidRecovery(_))),
                "{lost:?} {candidate:?}: {decision:?}"
            );
        }
        assert_eq!(
            recover(&mut catalog, 1, &[1, 99], &[survivor(0, 3, 0)]),
            Decision::Rejected(CatalogRejection::UnknownNode(99))
        );
        assert!(matches!(
            recover(&mut catalog, 1, &[1, 2], &[]),
            Decision::Rejected(CatalogRejection::InvalidRecovery(_))
        ));
        assert_eq!(catalog, before);
        recover(&mut catalog, 1, &[1, 2], &[survivor(0, 3, 0)]);
        let again = recover(&mut catalog, 2, &[1, 2], &[survivor(0, 3, 0)]);
        assert!(matches!(again, Decision::Rejected(CatalogRejection::InvalidRecovery(_))));
    }

    #[test]
    fn recovery_drops_moves_and_can_use_incoming_replica() {
        let mut catalog = catalog();
        let moves = [Move { shard: ShardId(0), to: 6, from: 2 }, Move { shard: ShardId(1), to: 1, from: 5 }];
        adopt(&mut catalog, 5, &moves);
        assert!(is_done(&recover(&mut catalog, 1, &[1, 3], &[survivor(0, 6, 0)])));
        assert_eq!(catalog.shard_map.replicas[0], [6]);
        let vacant = &catalog.recoveries.vacant[&ShardId(0)];
        assert_eq!(vacant.len(), 2, "three replicas, as before");
        assert!(vacant.iter().all(|slot| catalog.nodes.get(slot).is_none_or(|_| *slot == 1)), "{vacant:?}");
        let plan = catalog.rebalance.plan.as_ref().expect("the other move should await rollback");
        assert!(plan.cancelled && plan.remaining == [moves[1]] && plan.dropped == 1);
    }

    #[test]
    fn a_recovered_shard_can_be_recovered_again() {
        let mut catalog = catalog();
        recover(&mut catalog, 1, &[1, 2], &[survivor(0, 3, 0)]);
        adopt(&mut catalog, 2, &[Move { shard: ShardId(0), to: 6, from: 1 }]);
        let step = Move { shard: ShardId(0), to: 6, from: 1 };
        catalog.apply(Change::FinishMove { plan: RequestId(2), step, now_ms: 9 });
        assert!(is_done(&recover(&mut catalog, 3, &[3], &[survivor(0, 6, 1)])));
        assert_eq!((catalog.generation(ShardId(0)), catalog.replica_slots()[0].len()), (2, 3));
        assert_eq!(catalog.shard_map.replicas[1], [3, 4, 5], "shard 1 keeps lost node 3 until it is replaced");
    }

    proptest! {
        /// For any input, each shard keeps the same number of distinct replica slots. Recovery succeeds only if the
        /// shard lost its quorum and the survivor is one of its replicas on a node that is not lost.
        #[test]
        fn recovery_preserves_replica_slot_count(
            lost in proptest::collection::btree_set(1u64..=6, 1..5),
            nodes in proptest::collection::vec(1u64..=6, 1..3),
        ) {
            let mut catalog = catalog();
            let before = catalog.clone();
            let shards: Vec<Survivor> = nodes.iter().zip(0..).map(|(node, shard)| survivor(shard, *node, 0)).collect();
            let lost: Vec<NodeId> = lost.into_iter().collect();
            let decision = recover(&mut catalog, 1, &lost, &shards);
            let is_valid = shards.iter().all(|candidate| {
                let old_replicas = before.shard_map.replicas(candidate.shard);
                old_replicas.contains(&candidate.node)
                    && !lost.contains(&candidate.node)
                    && old_replicas.iter().filter(|node| lost.contains(node)).count() >= 2
            });
            prop_assert_eq!(is_done(&decision), is_valid, "{:?}", decision);
            for (shard, slots) in catalog.replica_slots().iter().enumerate() {
                prop_assert_eq!(slots.iter().collect::<BTreeSet<_>>().len(), 3, "shard {}", shard);
            }
            if !is_valid {
                prop_assert_eq!(catalog, before);
            }
        }
    }
}
