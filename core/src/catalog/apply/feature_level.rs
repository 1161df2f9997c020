//! Changes the cluster's feature level. It is raised once all nodes support the next level, unless an operator has put
//! the upgrade on hold.

use crate::base::release::{Release, next_level};
use crate::catalog::{Catalog, CatalogRejection, Decision, NodeMode};

impl Catalog {
    /// The highest level that each node supports, excluding lost nodes.
    fn node_levels(&self) -> impl Iterator<Item = u32> + '_ {
        self.nodes.values().filter(|node| self.node_mode(node.id) != NodeMode::Lost).map(|node| node.release.level)
    }

    /// The next level, if all nodes support it and no hold prevents it. The proposer must check meta voters and
    /// routers.
    pub fn next_level(&self) -> Option<u32> {
        next_level(self.level, self.level_cap, self.node_levels())
    }

    /// Raises the level. This is irreversible.
    pub(super) fn raise_level(&mut self, to: u32) -> Result<Decision, CatalogRejection> {
        if to == self.level {
            return self.success();
        }
        if self.next_level() != Some(to) {
            return Err(CatalogRejection::LevelNotRaised { current: self.level, requested: to });
        }
        self.level = to;
        if self.correct_defaults(to) {
            self.bump_view_revision()
        } else {
            self.bump_revision()
        };
        self.success()
    }

    /// Corrects the registry defaults that were wrong before this level. Returns whether that changed anything.
    fn correct_defaults(&mut self, level: u32) -> bool {
        self.registries.values_mut().fold(false, |changed, registry| registry.migrate_defaults(level) | changed)
    }

    /// Caps the level at `cap`, which must not be below the current level. `None` removes the cap.
    pub(super) fn hold_level(&mut self, cap: Option<u32>) -> Result<Decision, CatalogRejection> {
        if cap.is_some_and(|cap| cap < self.level) {
            return Err(CatalogRejection::LevelAlreadyRaised(self.level));
        }
        if self.level_cap != cap {
            self.level_cap = cap;
            self.bump_revision();
        }
        self.success()
    }

    /// Fails if the cluster's level is below `needed`.
    pub(in crate::catalog) fn check_level(&self, needed: u32) -> Result<(), CatalogRejection> {
        if self.level < needed { Err(CatalogRejection::LevelTooLow { current: self.level, needed }) } else { Ok(()) }
    }

    /// Rejects a node whose release does not support the cluster's level.
    pub(super) fn check_release(&self, release: &Release) -> Result<(), CatalogRejection> {
        if release.level < self.level {
            return Err(CatalogRejection::OldRelease { supported: release.level, cluster: self.level });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::testing::bootstrapped;
    use crate::catalog::{Change, NewRegistry, NodeAddresses};
    use crate::policy::RelationshipMonths;
    use crate::registry::{RegistryKind, Settings};

    fn release(level: u32) -> Release {
        Release { version: format!("0.{level}.0"), level }
    }

    fn join(catalog: &mut Catalog, incarnation: u128, level: u32) -> Decision {
        let addresses = NodeAddresses { service: format!("n{incarnation}:1"), raft: format!("n{incarnation}:2") };
        catalog.apply(Change::RegisterNode { incarnation, addresses, zone: String::new(), release: release(level) })
    }

    fn is_done(decision: &Decision) -> bool {
        matches!(decision, Decision::Done { .. })
    }

    #[test]
    fn level_rises_once_all_nodes_support_it() {
        let mut catalog = bootstrapped();
        join(&mut catalog, 1, 1);
        join(&mut catalog, 2, 0);
        let rejected = catalog.apply(Change::RaiseLevel { to: 1 });
        assert_eq!(rejected, Decision::Rejected(CatalogRejection::LevelNotRaised { current: 0, requested: 1 }));
        join(&mut catalog, 2, 2);
        assert_eq!(catalog.nodes[&2].release, release(2), "a node reports its release at every start");
        assert_eq!(catalog.next_level(), Some(1));
        assert!(!is_done(&catalog.apply(Change::RaiseLevel { to: 2 })), "levels cannot be skipped");
        assert!(is_done(&catalog.apply(Change::RaiseLevel { to: 1 })));
        let before = catalog.clone();
        assert!(is_done(&catalog.apply(Change::RaiseLevel { to: 1 })), "a retry should succeed");
        assert!(!is_done(&catalog.apply(Change::RaiseLevel { to: 0 })), "the level cannot be lowered");
        assert_eq!((before.level, catalog), (1, before));
    }

    #[test]
    fn level_1_corrects_default_state_exemption_periods() {
        let mut catalog = bootstrapped();
        let mut create = |name: &str, kind, jurisdiction: &str, months| {
            let settings =
                Settings { jurisdiction: jurisdiction.into(), exemption_months: months, ..Settings::default() };
            catalog.apply(Change::CreateRegistry(NewRegistry {
                name: name.into(),
                kind,
                owner: None,
                settings,
                now_ms: 1,
            }));
        };
        let (federal_months, custom_months) =
            (RelationshipMonths::default(), RelationshipMonths { purchase: 6, inquiry: 1 });
        create("tx", RegistryKind::State, "TX", federal_months);
        create("nowhere", RegistryKind::State, "Texas", federal_months);
        create("own", RegistryKind::State, "TX", custom_months);
        create("ca", RegistryKind::Federal, "CA", federal_months);
        join(&mut catalog, 1, 1);
        let before = catalog.view_revision;
        assert!(is_done(&catalog.apply(Change::RaiseLevel { to: 1 })));
        let months = |name: &str| catalog.registry_named(name).expect(name).settings.exemption_months;
        assert_eq!(months("tx"), RelationshipMonths { purchase: 12, inquiry: 0 });
        assert_eq!(months("nowhere"), RelationshipMonths { purchase: 0, inquiry: 0 });
        assert_eq!((months("own"), months("ca")), (custom_months, federal_months));
        assert!(catalog.view_revision > before, "the correction should apply to checks immediately");
    }

    #[test]
    fn lost_node_does_not_block_upgrade() {
        let mut catalog = bootstrapped();
        join(&mut catalog, 1, 1);
        join(&mut catalog, 2, 0);
        catalog.apply(Change::SetNodeMode { node: 2, mode: NodeMode::Lost });
        assert!(is_done(&catalog.apply(Change::RaiseLevel { to: 1 })));
    }

    #[test]
    fn hold_blocks_upgrade_until_removed() {
        let mut catalog = bootstrapped();
        join(&mut catalog, 1, 2);
        assert!(is_done(&catalog.apply(Change::HoldLevel { cap: Some(0) })));
        assert!(!is_done(&catalog.apply(Change::RaiseLevel { to: 1 })));
        assert!(is_done(&catalog.apply(Change::HoldLevel { cap: None })));
        assert!(is_done(&catalog.apply(Change::RaiseLevel { to: 1 })));
        let late = catalog.apply(Change::HoldLevel { cap: Some(0) });
        assert_eq!(late, Decision::Rejected(CatalogRejection::LevelAlreadyRaised(1)));
    }

    #[test]
    fn outdated_node_cannot_join_or_rejoin() {
        let mut catalog = bootstrapped();
        join(&mut catalog, 1, 1);
        catalog.apply(Change::RaiseLevel { to: 1 });
        let before = catalog.clone();
        let rejected = Decision::Rejected(CatalogRejection::OldRelease { supported: 0, cluster: 1 });
        assert_eq!((join(&mut catalog, 1, 0), join(&mut catalog, 7, 0)), (rejected.clone(), rejected.clone()));
        let addresses = catalog.nodes[&1].addresses.clone();
        let restart = Change::Announce { node: 1, incarnation: 1, addresses, zone: String::new(), release: release(0) };
        assert_eq!(catalog.apply(restart), rejected);
        assert_eq!(catalog, before);
    }
}
