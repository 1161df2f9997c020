//! Applies node repairs: a node reports corrupt data, gets permission to discard it, and rejoins under a new ID. An
//! *incarnation* is the random ID of a node's data directory.

use std::collections::btree_map::Entry;

use crate::base::ids::{NodeId, ShardId};
use crate::catalog::{Catalog, CatalogRejection, Decision, NodeMode, RepairState};

impl Catalog {
    pub(super) fn report_corruption(&mut self, incarnation: u128) -> Result<Decision, CatalogRejection> {
        let id = self.node_by_incarnation(incarnation).ok_or(CatalogRejection::UnknownDataDir)?;
        if let Entry::Vacant(entry) = self.rebalance.repairs.entry(id) {
            entry.insert(RepairState::Waiting);
            self.bump_revision();
        }
        Ok(Decision::Node { id, revision: self.revision })
    }

    /// Permits a corrupt node to discard its data. The proposer has checked which nodes respond. Everything that the
    /// catalog alone can verify is enforced here, regardless of the proposer.
    pub(super) fn grant_repair(&mut self, node: NodeId) -> Result<Decision, CatalogRejection> {
        match self.rebalance.repairs.get(&node) {
            Some(RepairState::Waiting) => {}
            Some(RepairState::Granted | RepairState::ReplacedBy(_)) => return self.success(),
            None => return Err(CatalogRejection::NoRepair(node)),
        }
        // The plan's moves rely on this node's replicas.
        if self.rebalance.plan.is_some() {
            return Err(CatalogRejection::PlanInProgress);
        }
        if let Some(shard) = self.shard_map.shards_of(node).find(|shard| !self.has_intact_quorum(*shard)) {
            return Err(CatalogRejection::NeededForQuorum(node, shard));
        }
        self.rebalance.repairs.insert(node, RepairState::Granted);
        self.rebalance.node_modes.insert(node, NodeMode::Lost);
        self.bump_revision();
        self.success()
    }

    /// Records the new node as the successor of the corrupt one. A node can have only one successor.
    pub(super) fn record_node_repair(
        &mut self,
        old_incarnation: u128,
        incarnation: u128,
    ) -> Result<Decision, CatalogRejection> {
        let old = self.node_by_incarnation(old_incarnation).ok_or(CatalogRejection::UnknownDataDir)?;
        let new =
            self.node_by_incarnation(incarnation).filter(|new| *new != old).ok_or(CatalogRejection::UnknownDataDir)?;
        match self.rebalance.repairs.get_mut(&old) {
            Some(repair @ RepairState::Granted) => *repair = RepairState::ReplacedBy(new),
            Some(RepairState::ReplacedBy(successor)) if *successor == new => return self.success(),
            Some(RepairState::Waiting | RepairState::ReplacedBy(_)) | None => {
                return Err(CatalogRejection::NoRepair(old));
            }
        }
        self.bump_revision();
        self.success()
    }

    /// Whether a majority of the shard's replicas are on nodes that have not reported corruption.
    fn has_intact_quorum(&self, shard: ShardId) -> bool {
        let replicas = self.shard_map.replicas(shard);
        replicas.iter().filter(|node| !self.rebalance.repairs.contains_key(node)).count() > replicas.len() / 2
    }

    /// The node that owns the data directory with this incarnation.
    pub(super) fn node_by_incarnation(&self, incarnation: u128) -> Option<NodeId> {
        self.nodes.values().find(|node| node.incarnation == incarnation).map(|node| node.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::RequestId;
    use crate::catalog::testing::CatalogBuilder;
    use crate::catalog::{Change, Move, PlanInfo, ShardMap};

    fn catalog() -> Catalog {
        CatalogBuilder::default().nodes(4).build()
    }

    fn is_accepted(decision: &Decision) -> bool {
        matches!(decision, Decision::Done { .. } | Decision::Node { .. })
    }

    #[test]
    fn corrupt_node_is_replaced_once_and_then_retired() {
        let mut catalog = catalog();
        assert!(matches!(catalog.apply(Change::ReportCorruption { incarnation: 3 }), Decision::Node { id: 3, .. }));
        assert_eq!(catalog.node_mode(3), NodeMode::Serving, "the node serves until the repair is granted");
        assert_eq!(
            catalog.apply(Change::RecordNodeRepair { old_incarnation: 3, incarnation: 4 }),
            Decision::Rejected(CatalogRejection::NoRepair(3)),
            "the repair must be granted first"
        );
        assert!(is_accepted(&catalog.apply(Change::GrantRepair { node: 3 })));
        assert_eq!((catalog.node_mode(3), catalog.rebalance.repairs[&3]), (NodeMode::Lost, RepairState::Granted));
        for _ in 0..2 {
            assert!(is_accepted(&catalog.apply(Change::RecordNodeRepair { old_incarnation: 3, incarnation: 4 })));
            assert_eq!(catalog.rebalance.repairs[&3], RepairState::ReplacedBy(4));
        }
        let other = catalog.apply(Change::RecordNodeRepair { old_incarnation: 3, incarnation: 2 });
        assert_eq!(other, Decision::Rejected(CatalogRejection::NoRepair(3)), "a node can have only one successor");
        let before = catalog.clone();
        catalog.apply(Change::ReportCorruption { incarnation: 3 });
        catalog.apply(Change::GrantRepair { node: 3 });
        assert_eq!(catalog, before, "retries should change nothing");
        assert!(is_accepted(&catalog.apply(Change::RetireNode { node: 3 })));
        assert!(catalog.rebalance.repairs.is_empty());
        assert_eq!(
            catalog.apply(Change::ReportCorruption { incarnation: 3 }),
            Decision::Rejected(CatalogRejection::UnknownDataDir),
            "a retired node should be unknown"
        );
    }

    #[test]
    fn repair_requires_report_and_distinct_successor() {
        let mut catalog = catalog();
        assert_eq!(catalog.apply(Change::GrantRepair { node: 2 }), Decision::Rejected(CatalogRejection::NoRepair(2)));
        catalog.apply(Change::ReportCorruption { incarnation: 2 });
        catalog.apply(Change::GrantRepair { node: 2 });
        for incarnation in [2, 77] {
            let decision = catalog.apply(Change::RecordNodeRepair { old_incarnation: 2, incarnation });
            assert_eq!(decision, Decision::Rejected(CatalogRejection::UnknownDataDir));
        }
    }

    /// Two shards, on nodes 1, 2, 3 and on nodes 2, 3, 4.
    fn catalog_with_shards() -> Catalog {
        let mut catalog = catalog();
        catalog.apply(Change::PlaceShards(ShardMap { replicas: vec![vec![1, 2, 3], vec![2, 3, 4]] }));
        catalog
    }

    #[test]
    fn repair_requires_intact_quorum() {
        let mut catalog = catalog_with_shards();
        for incarnation in [1, 2, 4] {
            catalog.apply(Change::ReportCorruption { incarnation });
        }
        for (node, shard) in [(1, 0), (2, 0), (4, 1)] {
            let decision = catalog.apply(Change::GrantRepair { node });
            assert_eq!(decision, Decision::Rejected(CatalogRejection::NeededForQuorum(node, ShardId(shard))));
            assert_eq!(
                (catalog.node_mode(node), catalog.rebalance.repairs[&node]),
                (NodeMode::Serving, RepairState::Waiting)
            );
        }
    }

    #[test]
    fn repair_is_rejected_during_rebalance() {
        let mut catalog = catalog_with_shards();
        let info = PlanInfo { reason: "test".into(), throttle: 0, created_ms: 1 };
        let step = Move { shard: ShardId(0), to: 4, from: 3 };
        catalog.apply(Change::AdoptPlan { id: RequestId(1), info, moves: vec![step] });
        catalog.apply(Change::ReportCorruption { incarnation: 1 });
        assert_eq!(
            catalog.apply(Change::GrantRepair { node: 1 }),
            Decision::Rejected(CatalogRejection::PlanInProgress)
        );
        catalog.apply(Change::FinishMove { plan: RequestId(1), step, now_ms: 2 });
        assert!(is_accepted(&catalog.apply(Change::GrantRepair { node: 1 })));
    }

    #[test]
    fn node_cannot_serve_after_repair_is_granted() {
        let mut catalog = catalog_with_shards();
        catalog.apply(Change::ReportCorruption { incarnation: 1 });
        assert!(
            is_accepted(&catalog.apply(Change::SetNodeMode { node: 1, mode: NodeMode::Draining })),
            "the node still has its data"
        );
        assert!(is_accepted(&catalog.apply(Change::SetNodeMode { node: 1, mode: NodeMode::Serving })));
        catalog.apply(Change::GrantRepair { node: 1 });
        for mode in [NodeMode::Serving, NodeMode::Draining] {
            let decision = catalog.apply(Change::SetNodeMode { node: 1, mode });
            assert_eq!(decision, Decision::Rejected(CatalogRejection::DataDiscarded(1)));
        }
        assert!(
            is_accepted(&catalog.apply(Change::SetNodeMode { node: 1, mode: NodeMode::Lost })),
            "setting the current mode is a no-op"
        );
        assert_eq!(catalog.node_mode(1), NodeMode::Lost);
    }
}
