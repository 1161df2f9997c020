//! Scenarios in which a whole zone or the whole cluster is lost. The "printed window" is the period whose writes a
//! restore reports as possibly missing.

use std::time::Duration;

use dnc_tests::cluster::ProcessRef;
use dnc_tests::process::Role;

use super::{DEFAULTS, Scenario, WAIT_HEALTHY, random_ms};
use crate::plan::{Action, Target, TargetSet};

/// The disaster recovery scenarios.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "lose-everything",
        proves: "all data directories are deleted: the new cluster never returns CLEAR, and after a restore and a resend of the printed \
            window, which is under a minute, nothing is lost",
        may_fail: true,
        single_round: true,
        needs_audit: true,
        loses_cluster: true,
        round: |rng| {
            let (cluster, router) = (TargetSet::whole_cluster(), TargetSet::one(Target::Router(0)));
            vec![
                Action::WaitBackedUp,
                Action::Kill(router.clone()),
                Action::Sleep(random_ms(rng, 15_000, 25_000)),
                Action::Start(router),
                Action::Sleep(random_ms(rng, 1_000, 6_000)),
                Action::Kill(cluster.clone()),
                Action::Wipe(TargetSet::All(Role::Meta)),
                Action::Wipe(TargetSet::All(Role::Node)),
                Action::Start(cluster),
                Action::RunListJob,
                Action::Sleep(Duration::from_secs(3)),
                Action::Restore,
                WAIT_HEALTHY,
            ]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "lose-zones",
        proves: "a zone is lost until its replicas are rebuilt in another, and returns; then that other zone is lost: no check fails",
        single_round: true,
        meta_settings: &[("DNC_REPLACE_AFTER_S", "10")],
        round: |rng| {
            // The fourth node joins zone 0.
            let (first, second) = (zone(2, &[2]), zone(0, &[0, 3]));
            vec![
                Action::AddNodeInZone(0),
                Action::Kill(first.clone()),
                Action::WaitZoneRebuilt,
                Action::Start(first),
                Action::WaitZoneTolerant,
                Action::Kill(second.clone()),
                Action::Sleep(random_ms(rng, 4_000, 8_000)),
                Action::Start(second),
                WAIT_HEALTHY,
            ]
        },
        ..DEFAULTS
    },
];

fn zone(voter: usize, nodes: &[usize]) -> TargetSet {
    let nodes = nodes.iter().map(|index| ProcessRef { role: Role::Node, index: *index });
    TargetSet::Only(nodes.chain([ProcessRef { role: Role::Meta, index: voter }]).map(Target::Process).collect())
}
