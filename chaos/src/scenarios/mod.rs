//! The chaos scenarios: the actions in each round, and whether checks may fail during them. Does no I/O.
//!
//! No scenario permits a false CLEAR, a lost write, or a removed opt-out that reappears. Checks may fail only where the
//! design allows it, such as while a shard has no quorum, or the routers are down or overloaded. This file defines
//! [`Scenario`], and the submodules group the scenarios by kind of fault.

mod archive;
mod disasters;
mod disk;
mod kills;
mod lists;
mod load;
mod moves;
mod network;

use std::time::Duration;

use dnc_tests::cluster::ProcessRef;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use crate::plan::{Action, Target, TargetSet};

/// A named sequence of faults, with the cluster configuration that it needs.
#[derive(Clone, Copy)]
pub struct Scenario {
    /// The name on the command line.
    pub name: &'static str,
    /// The property that a passing run demonstrates.
    pub proves: &'static str,
    /// Whether checks may fail from a round's first action until the cluster has recovered.
    pub may_fail: bool,
    /// Whether the round can run only once per cluster.
    pub single_round: bool,
    /// The process that gets a small disk, which can be filled.
    pub small_disk: Option<ProcessRef>,
    /// Environment variables for the routers, where the defaults would hide the behavior under test.
    pub router_settings: &'static [(&'static str, &'static str)],
    /// Environment variables for the meta voters.
    pub meta_settings: &'static [(&'static str, &'static str)],
    /// Whether data is lost and restored from a continuous backup. API keys and unarchived audit records are lost with
    /// it, so the audit log is not validated. The cluster has one only with `needs_audit`.
    pub uses_backup: bool,
    /// Whether the scenario requires the audit log.
    pub needs_audit: bool,
    /// Whether the scenario is in the short set to run on every change.
    pub smoke: bool,
    /// Generates one round's actions, which end with a recovered cluster.
    pub round: fn(&mut StdRng) -> Vec<Action>,
}

/// The scenarios of each submodule, in listing and execution order.
const CATEGORIES: [&[Scenario]; 8] = [
    kills::SCENARIOS,
    network::SCENARIOS,
    disk::SCENARIOS,
    lists::SCENARIOS,
    load::SCENARIOS,
    moves::SCENARIOS,
    archive::SCENARIOS,
    disasters::SCENARIOS,
];

/// Disables lease reads, so that routers always read from a quorum.
const NO_LEASES: &[(&str, &str)] = &[("DNC_LEASE_READS", "false")];

const DEFAULTS: Scenario = Scenario {
    name: "",
    proves: "",
    may_fail: false,
    single_round: false,
    small_disk: None,
    router_settings: &[],
    meta_settings: &[],
    uses_backup: false,
    needs_audit: false,
    smoke: false,
    round: |_| Vec::new(),
};

/// Returns every scenario, in execution order.
pub fn all() -> impl Iterator<Item = &'static Scenario> {
    CATEGORIES.into_iter().flatten()
}

/// Looks up a scenario by its command-line name.
pub fn by_name(name: &str) -> Option<&'static Scenario> {
    all().find(|scenario| scenario.name == name)
}

// === impl Scenario ===

impl Scenario {
    pub fn first_round(&self, seed: u64) -> Vec<Action> {
        (self.round)(&mut StdRng::seed_from_u64(seed))
    }
}

/// Waits for a full recovery.
const WAIT_HEALTHY: Action = Action::WaitHealthy { replicas: 3 };

/// Waits for recovery after a node has lost its data directory. Its replicas are not rebuilt during the run.
const WAIT_TWO_REPLICAS: Action = Action::WaitHealthy { replicas: 2 };

/// Kills a process and restarts it after a random delay.
fn kill_and_restart(target: Target, rng: &mut StdRng) -> Vec<Action> {
    let victim = TargetSet::one(target);
    vec![Action::Kill(victim.clone()), Action::Sleep(random_ms(rng, 0, 8_000)), Action::Start(victim), WAIT_HEALTHY]
}

fn random_ms(rng: &mut StdRng, min: u64, max: u64) -> Duration {
    Duration::from_millis(rng.random_range(min..=max))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workloads::MAX_IN_FLIGHT;
    use dnc_tests::cluster::ClusterSize;
    use std::collections::BTreeSet;

    #[test]
    fn scenarios_are_unique_deterministic_and_end_healthy() {
        let names: BTreeSet<&str> = all().map(|scenario| scenario.name).collect();
        assert_eq!(names.len(), all().count());
        for scenario in all() {
            let actions = scenario.first_round(1);
            assert!(matches!(actions.last(), Some(Action::WaitHealthy { .. })), "{}", scenario.name);
            assert_eq!(actions, scenario.first_round(1), "{}", scenario.name);
        }
    }

    #[test]
    fn overload_limit_matches_flood_workload() {
        let overload = by_name("overload").expect("the scenario should exist");
        assert_eq!(overload.router_settings, [("DNC_MAX_IN_FLIGHT", MAX_IN_FLIGHT.to_string().as_str())]);
    }

    #[test]
    fn every_fault_is_undone() {
        for scenario in all() {
            for seed in 0..20 {
                let actions = scenario.first_round(seed);
                let count = |predicate: fn(&Action) -> bool| actions.iter().filter(|action| predicate(action)).count();
                let name = scenario.name;
                let size = |set: &TargetSet| match set {
                    TargetSet::Only(listed) => listed.len(),
                    TargetSet::AllBut(listed) => ClusterSize::default().process_refs().len() - listed.len(),
                    TargetSet::All(_) => 3,
                };
                let down = actions.iter().map(|action| match action {
                    Action::Kill(set) | Action::PowerCut(set) | Action::WaitExited(set) => size(set),
                    _ => 0,
                });
                let up = actions.iter().map(|action| match action {
                    Action::Start(set) => size(set),
                    _ => 0,
                });
                assert_eq!(down.sum::<usize>(), up.sum::<usize>(), "{name}");
                let paused = count(|action| matches!(action, Action::Pause(_)));
                assert_eq!(paused, count(|action| matches!(action, Action::Resume(_))), "{name}");
                let network_faults = count(|action| matches!(action, Action::DropPackets { .. } | Action::Delay(..)));
                assert_eq!(network_faults > 0, count(|action| matches!(action, Action::HealNetwork)) > 0, "{name}");
            }
        }
    }
}
