//! Scenarios in which a quorum, a zone or the whole cluster is lost. The "printed window" is the period whose writes a
//! restore or a recovery reports as possibly missing.

use std::time::Duration;

use dnc_tests::cluster::ProcessRef;
use dnc_tests::process::Role;

use super::{DEFAULTS, Scenario, WAIT_HEALTHY, random_ms};
use crate::plan::{Action, Target, TargetSet};

/// The defaults of the scenarios that need the backup.
const DATA_LOSS: Scenario = Scenario { may_fail: true, single_round: true, uses_backup: true, ..DEFAULTS };

/// The disaster recovery scenarios.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "lose-everything",
        proves: "all data directories are deleted: the new cluster never returns CLEAR, and after a restore and a resend of the printed \
            window, which is under a minute, nothing is lost",
        needs_audit: true,
        round: |rng| {
            let router = TargetSet::one(Target::Router(0));
            let before = vec![
                Action::WaitBackedUp,
                Action::Kill(router.clone()),
                Action::Sleep(random_ms(rng, 15_000, 25_000)),
                Action::Start(router),
                Action::Sleep(random_ms(rng, 1_000, 6_000)),
            ];
            [before, lose_and_restore()].concat()
        },
        ..DATA_LOSS
    },
    Scenario {
        name: "lose-everything-without-archive",
        proves: "the same without an audit archive, so that only the backup location shows that there was a cluster before",
        round: |rng| {
            [vec![Action::WaitBackedUp, Action::Sleep(random_ms(rng, 1_000, 6_000))], lose_and_restore()].concat()
        },
        ..DATA_LOSS
    },
    Scenario {
        name: "lose-everything-after-clock-change",
        proves: "a backup is created with all clocks 2 hours ahead, which are then corrected: a restore still loses nothing",
        needs_audit: true,
        round: |rng| {
            let cluster = TargetSet::whole_cluster();
            let before = vec![
                Action::WaitBackedUp,
                Action::SkewClock(cluster.clone(), 7_200),
                Action::CreateBackup,
                Action::HealDiskAndClock(cluster),
                Action::Sleep(random_ms(rng, 15_000, 20_000)),
            ];
            [before, lose_and_restore()].concat()
        },
        ..DATA_LOSS
    },
    Scenario {
        name: "replaced-cluster-returns",
        proves: "a cluster starts again after its successor has accepted opt-outs: it returns no CLEAR and accepts no write",
        needs_audit: true,
        round: |rng| {
            let cluster = TargetSet::whole_cluster();
            let swap = || vec![Action::Kill(cluster.clone()), Action::SwapDisks, Action::Start(cluster.clone())];
            [
                vec![Action::WaitBackedUp],
                swap(),
                vec![Action::RunListJob, Action::Restore, Action::Sleep(random_ms(rng, 3_000, 6_000))],
                swap(),
                vec![Action::Sleep(random_ms(rng, 15_000, 20_000))],
                swap(),
                vec![WAIT_HEALTHY],
            ]
            .concat()
        },
        ..DATA_LOSS
    },
    Scenario {
        name: "recover-stale-replica",
        proves: "shards are recovered from a node that missed many opt-outs: none is CLEAR, and after a resend of the printed window, \
            nothing is lost",
        round: |rng| {
            let (stale, lost) =
                (TargetSet::one(Target::Follower), TargetSet::Only(vec![Target::Leader, Target::ThirdNode]));
            vec![
                Action::WaitBackedUp,
                Action::Kill(stale.clone()),
                Action::Sleep(random_ms(rng, 15_000, 25_000)),
                Action::Kill(lost.clone()),
                Action::Wipe(lost.clone()),
                Action::Start(stale),
                Action::RecoverShards,
                Action::Start(lost),
                WAIT_HEALTHY,
            ]
        },
        ..DATA_LOSS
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

/// Deletes all data, runs the usual list job on the empty cluster, and restores it.
fn lose_and_restore() -> Vec<Action> {
    vec![
        Action::Kill(TargetSet::whole_cluster()),
        Action::Wipe(TargetSet::All(Role::Meta)),
        Action::Wipe(TargetSet::All(Role::Node)),
        Action::Start(TargetSet::whole_cluster()),
        Action::RunListJob,
        Action::Sleep(Duration::from_secs(3)),
        Action::Restore,
        WAIT_HEALTHY,
    ]
}

fn zone(voter: usize, nodes: &[usize]) -> TargetSet {
    let nodes = nodes.iter().map(|index| ProcessRef { role: Role::Node, index: *index });
    TargetSet::Only(nodes.chain([ProcessRef { role: Role::Meta, index: voter }]).map(Target::Process).collect())
}
