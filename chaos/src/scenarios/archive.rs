//! Scenarios in which the audit archive, or the router that writes it, fails.

use dnc_tests::process::Role;
use rand::Rng;
use rand::rngs::StdRng;

use super::{DEFAULTS, Scenario, WAIT_HEALTHY, random_ms};
use crate::plan::{Action, Target, TargetSet};

/// The audit archive scenarios.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "archive-away",
        proves: "a node is killed while the archive is unavailable: no check fails, and no record is lost",
        needs_audit: true,
        round: |rng| {
            let leader = TargetSet::one(Target::Leader);
            let (kill, start) = (Action::Kill(leader.clone()), Action::Start(leader));
            let (before, after) =
                (Action::Sleep(random_ms(rng, 2_500, 4_000)), Action::Sleep(random_ms(rng, 0, 4_000)));
            vec![Action::HideArchive, before, kill, after, Action::UnhideArchive, start, WAIT_HEALTHY]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "archivers-stall",
        proves: "both routers stall while archiving and resume at different times: no record is lost or duplicated",
        needs_audit: true,
        round: |rng| {
            let first = rng.random_range(0..2);
            let [heal_first, heal_second] =
                [first, 1 - first].map(|router| Action::HealDiskAndClock(TargetSet::one(Target::Router(router))));
            let [stall, wait] = stall_archivers(rng);
            vec![stall, wait, heal_first, Action::Sleep(random_ms(rng, 0, 4_000)), heal_second, WAIT_HEALTHY]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "power-cut-while-archiving",
        proves: "the power fails while routers write the archive: it stays intact and has all records",
        needs_audit: true,
        may_fail: true,
        round: |rng| {
            let (routers, cluster) = (TargetSet::All(Role::Router), TargetSet::whole_cluster());
            let [stall, wait] = stall_archivers(rng);
            vec![
                stall,
                wait,
                Action::PowerCut(cluster.clone()),
                Action::HealDiskAndClock(routers),
                Action::Start(cluster),
                WAIT_HEALTHY,
            ]
        },
        ..DEFAULTS
    },
];

/// Stalls the archiving router at a random step of an archiving pass, which has about 20 syncs. The other router takes
/// over and stalls too.
fn stall_archivers(rng: &mut StdRng) -> [Action; 2] {
    [
        Action::StallSyncAfter(TargetSet::All(Role::Router), rng.random_range(0..24)),
        Action::Sleep(random_ms(rng, 10_000, 12_000)),
    ]
}
