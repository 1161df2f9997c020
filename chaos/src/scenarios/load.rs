//! Scenarios with unusually heavy load.

use std::time::Duration;

use dnc_core::catalog::tenant::DEFAULT_TENANT;

use super::{DEFAULTS, Scenario, WAIT_HEALTHY, random_ms};
use crate::plan::{Action, FloodConfig, TargetSet};

/// The overload and write burst scenarios.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "overload",
        proves: "routers get 5x their capacity: excess requests are throttled early, and goodput stays at 90% or more",
        may_fail: true,
        router_settings: &[("DNC_MAX_IN_FLIGHT", "32")],
        round: |_| {
            let flood = |load_factor| {
                let config = FloodConfig { load_factor, tenant: DEFAULT_TENANT, backs_off: true };
                [Action::StartFlood(config), Action::Sleep(Duration::from_secs(2)), Action::StopFlood]
            };
            [1, 5].repeat(11).into_iter().flat_map(flood).chain([WAIT_HEALTHY]).collect()
        },
        ..DEFAULTS
    },
    Scenario {
        name: "noisy-tenant",
        proves: "one tenant sends 5x the routers' capacity: it is throttled, and no other tenant's check fails",
        router_settings: &[("DNC_MAX_IN_FLIGHT", "32")],
        round: |rng| {
            let wait = Action::Sleep(random_ms(rng, 5_000, 10_000));
            vec![
                Action::StartFlood(FloodConfig { load_factor: 5, tenant: "noisy", backs_off: false }),
                wait,
                Action::StopFlood,
                WAIT_HEALTHY,
            ]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "power-cut-in-burst",
        proves: "the power fails during a burst of opt-outs: all acknowledged ones apply from the first response on",
        may_fail: true,
        round: |rng| {
            let cluster = TargetSet::whole_cluster();
            let (before, outage) = (Action::Sleep(random_ms(rng, 300, 900)), Action::Sleep(random_ms(rng, 200, 1_000)));
            vec![
                Action::StartWriteBurst,
                before,
                Action::PowerCut(cluster.clone()),
                outage,
                Action::Start(cluster),
                WAIT_HEALTHY,
            ]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "crowd",
        proves: "one shard gets tens of thousands of opt-outs: its Bloom filter grows and misses none of them",
        single_round: true,
        round: |_| vec![Action::GrowFilter, WAIT_HEALTHY],
        ..DEFAULTS
    },
];
