//! The cluster's feature level: raised when all nodes know it, held back by operators.

use crate::catalog::{Catalog, Decision, Duty, Refusal};
use crate::release::{Release, next_level};

impl Catalog {
    /// What the nodes announce that the cluster counts on.
    fn known_levels(&self) -> impl Iterator<Item = u32> + '_ {
        self.nodes.values().filter(|node| self.duty(node.id) != Duty::Lost).map(|node| node.runs.level)
    }

    /// The level to which this cluster can be raised now, as far as its nodes know it; whoever proposes it has asked voters and
    /// routers.
    pub fn next_level(&self) -> Option<u32> {
        next_level(self.level, self.level_held_at, self.known_levels())
    }

    /// Raises the level. It cannot be taken back.
    pub(super) fn raise_level(&mut self, to: u32) -> Result<Decision, Refusal> {
        if to == self.level {
            return self.done();
        }
        if self.next_level() != Some(to) {
            return Err(Refusal::LevelStays { now: self.level, asked: to });
        }
        self.level = to;
        if self.correct_defaults(to) {
            self.bump_view()
        } else {
            self.bump()
        };
        self.done()
    }

    /// Corrects the registry defaults that were wrong before this level. Returns whether that changed anything.
    fn correct_defaults(&mut self, level: u32) -> bool {
        self.registries.values_mut().fold(false, |changed, registry| registry.correct_defaults(level) | changed)
    }

    /// Keeps the level from rising beyond the one that it has, or lets it rise.
    pub(super) fn hold_level(&mut self, at: Option<u32>) -> Result<Decision, Refusal> {
        if at.is_some_and(|at| at < self.level) {
            return Err(Refusal::LevelRaised(self.level));
        }
        if self.level_held_at != at {
            self.level_held_at = at;
            self.bump();
        }
        self.done()
    }

    /// Refuses what waits for a level that the cluster does not have yet.
    pub(in crate::catalog) fn check_level(&self, needed: u32) -> Result<(), Refusal> {
        if self.level < needed { Err(Refusal::LevelTooLow { now: self.level, needed }) } else { Ok(()) }
    }

    /// Refuses a node that does not know the level that the cluster has.
    pub(super) fn check_release(&self, runs: &Release) -> Result<(), Refusal> {
        if runs.level < self.level {
            return Err(Refusal::OldRelease { runs: runs.level, cluster: self.level });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::founded;
    use super::*;
    use crate::catalog::{Change, NewRegistry, NodeAddresses};
    use crate::exemption::Months;
    use crate::registry::{RegistryKind, Settings};

    fn runs(level: u32) -> Release {
        Release { version: format!("0.{level}.0"), level }
    }

    fn join(catalog: &mut Catalog, incarnation: u128, level: u32) -> Decision {
        let addresses = NodeAddresses { service: format!("n{incarnation}:1"), raft: format!("n{incarnation}:2") };
        catalog.apply(Change::RegisterNode { incarnation, addresses, zone: String::new(), runs: runs(level) })
    }

    fn is_done(decision: &Decision) -> bool {
        matches!(decision, Decision::Done { .. })
    }

    #[test]
    fn the_level_rises_when_the_last_node_knows_it_and_once() {
        let mut catalog = founded();
        join(&mut catalog, 1, 1);
        join(&mut catalog, 2, 0);
        let refused = catalog.apply(Change::RaiseLevel { to: 1 });
        assert_eq!(refused, Decision::Refused(Refusal::LevelStays { now: 0, asked: 1 }));
        join(&mut catalog, 2, 2);
        assert_eq!(catalog.nodes[&2].runs, runs(2), "a node says what it runs whenever it starts");
        assert_eq!(catalog.next_level(), Some(1));
        assert!(!is_done(&catalog.apply(Change::RaiseLevel { to: 2 })), "one at a time");
        assert!(is_done(&catalog.apply(Change::RaiseLevel { to: 1 })));
        let before = catalog.clone();
        assert!(is_done(&catalog.apply(Change::RaiseLevel { to: 1 })), "a repeated change is confirmed");
        assert!(!is_done(&catalog.apply(Change::RaiseLevel { to: 0 })), "it is never taken back");
        assert_eq!((before.level, catalog), (1, before));
    }

    #[test]
    fn states_that_counted_like_the_federation_count_as_they_do_from_level_1_on() {
        let mut catalog = founded();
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
        let (old, own) = (Months::default(), Months { purchase: 6, inquiry: 1 });
        create("tx", RegistryKind::State, "TX", old);
        create("nowhere", RegistryKind::State, "Texas", old);
        create("own", RegistryKind::State, "TX", own);
        create("ca", RegistryKind::Federal, "CA", old);
        join(&mut catalog, 1, 1);
        let before = catalog.view_revision;
        assert!(is_done(&catalog.apply(Change::RaiseLevel { to: 1 })));
        let months = |name: &str| catalog.registry_named(name).expect(name).settings.exemption_months;
        assert_eq!(months("tx"), Months { purchase: 12, inquiry: 0 });
        assert_eq!(months("nowhere"), Months { purchase: 0, inquiry: 0 });
        assert_eq!((months("own"), months("ca")), (own, old));
        assert!(catalog.view_revision > before, "checks go by it at once");
    }

    #[test]
    fn a_node_that_is_lost_holds_nobody_up() {
        let mut catalog = founded();
        join(&mut catalog, 1, 1);
        join(&mut catalog, 2, 0);
        catalog.apply(Change::SetDuty { node: 2, duty: Duty::Lost });
        assert!(is_done(&catalog.apply(Change::RaiseLevel { to: 1 })));
    }

    #[test]
    fn an_operator_holds_the_level_and_lets_it_go() {
        let mut catalog = founded();
        join(&mut catalog, 1, 2);
        assert!(is_done(&catalog.apply(Change::HoldLevel { at: Some(0) })));
        assert!(!is_done(&catalog.apply(Change::RaiseLevel { to: 1 })));
        assert!(is_done(&catalog.apply(Change::HoldLevel { at: None })));
        assert!(is_done(&catalog.apply(Change::RaiseLevel { to: 1 })));
        let late = catalog.apply(Change::HoldLevel { at: Some(0) });
        assert_eq!(late, Decision::Refused(Refusal::LevelRaised(1)));
    }

    #[test]
    fn a_node_that_does_not_know_the_clusters_level_neither_joins_nor_comes_back() {
        let mut catalog = founded();
        join(&mut catalog, 1, 1);
        catalog.apply(Change::RaiseLevel { to: 1 });
        let before = catalog.clone();
        let refused = Decision::Refused(Refusal::OldRelease { runs: 0, cluster: 1 });
        assert_eq!((join(&mut catalog, 1, 0), join(&mut catalog, 7, 0)), (refused.clone(), refused.clone()));
        let addresses = catalog.nodes[&1].addresses.clone();
        let back = Change::Announce { node: 1, incarnation: 1, addresses, zone: String::new(), runs: runs(0) };
        assert_eq!(catalog.apply(back), refused);
        assert_eq!(catalog, before);
    }
}
