//! Scenarios with power, disk and clock faults.

use dnc_tests::cluster::ProcessRef;
use dnc_tests::process::Role;
use rand::Rng;

use super::{DEFAULTS, Scenario, WAIT_HEALTHY, WAIT_TWO_REPLICAS, random_ms};
use crate::disk::corrupt::FileKind;
use crate::plan::{Action, Target, TargetSet};
use crate::world::LinkFault;

const SMALL_DISK_NODE: ProcessRef = ProcessRef { role: Role::Node, index: 1 };

/// The power, disk and clock scenarios.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "power-cut",
        proves: "all processes lose power and their unsynced data: no acknowledged write is lost",
        may_fail: true,
        smoke: true,
        round: |rng| {
            let cluster = TargetSet::whole_cluster();
            let outage = Action::Sleep(random_ms(rng, 200, 2_000));
            vec![Action::PowerCut(cluster.clone()), outage, Action::Start(cluster), WAIT_HEALTHY]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "lost-volume",
        proves: "a node loses its data directory and rejoins with a new ID: the other replicas suffice",
        single_round: true,
        round: |rng| {
            let node = TargetSet::one(Target::Leader);
            let downtime = Action::Sleep(random_ms(rng, 500, 3_000));
            vec![
                Action::Kill(node.clone()),
                Action::Wipe(node.clone()),
                downtime,
                Action::Start(node),
                WAIT_TWO_REPLICAS,
            ]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "lost-volume-while-another-is-behind",
        proves: "a node loses its data while another lags: it does not vote under its old ID, and nothing is lost",
        may_fail: true,
        single_round: true,
        round: |rng| {
            let (ahead, lost) = (TargetSet::one(Target::Leader), TargetSet::one(Target::ThirdNode));
            let both = TargetSet::Only(vec![Target::Leader, Target::ThirdNode]);
            vec![
                Action::DropPackets {
                    from: TargetSet::one(Target::Follower),
                    to: both.clone(),
                    fault: LinkFault::Cut,
                    both_ways: true,
                },
                Action::Sleep(random_ms(rng, 3_000, 5_000)),
                Action::Kill(both),
                Action::Wipe(lost.clone()),
                Action::HealNetwork,
                Action::Start(lost),
                Action::Sleep(random_ms(rng, 6_000, 8_000)),
                Action::Start(ahead),
                WAIT_TWO_REPLICAS,
            ]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "full-disk",
        proves: "a node's disk fills up: it steps down and acknowledges nothing until space is freed, and no check fails",
        small_disk: Some(SMALL_DISK_NODE),
        round: |rng| {
            let step_down = Action::WaitSteppedDown(TargetSet::one(Target::Process(SMALL_DISK_NODE)));
            vec![
                Action::FillDisk,
                step_down,
                Action::Sleep(random_ms(rng, 3_000, 10_000)),
                Action::FreeDisk,
                WAIT_HEALTHY,
            ]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "torn-log",
        proves: "a leader loses power during a write: it restarts with all synced data",
        round: |rng| {
            let leader = TargetSet::one(Target::Leader);
            let (cut, start) = (Action::PowerCut(leader.clone()), Action::Start(leader.clone()));
            vec![
                cut,
                Action::AppendPartialRecord(leader, rng.random_range(1..=300)),
                Action::Sleep(random_ms(rng, 0, 2_000)),
                start,
                WAIT_HEALTHY,
            ]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "flipped-log",
        proves: "a bit flips in each write-ahead log of a node: it detects this and is rebuilt under a new ID",
        single_round: true,
        round: |rng| {
            let leader = TargetSet::one(Target::Leader);
            let flip = Action::FlipBits(leader.clone(), FileKind::Log, rng.random_range(100..900));
            let start = Action::Start(leader.clone());
            vec![Action::Kill(leader.clone()), flip, start, Action::WaitRepaired(leader), WAIT_HEALTHY]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "flipped-table",
        proves: "a bit flips in each SST file of a node: it detects this and is rebuilt under a new ID",
        single_round: true,
        round: |rng| {
            let leader = TargetSet::one(Target::Leader);
            let (kill, start) = (Action::Kill(leader.clone()), Action::Start(leader.clone()));
            let flip = Action::FlipBits(leader.clone(), FileKind::Table, rng.random_range(100..900));
            // The first restart flushes the write-ahead log, so that there are SST files to corrupt.
            vec![
                kill.clone(),
                start.clone(),
                WAIT_HEALTHY,
                kill,
                flip,
                start,
                Action::WaitRepaired(leader),
                WAIT_HEALTHY,
            ]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "stalled-fsync",
        proves: "fsync hangs on a leader: other nodes soon take over its shards, and no check fails",
        round: |rng| {
            let leader = TargetSet::one(Target::Leader);
            let wait = Action::Sleep(random_ms(rng, 1_000, 8_000));
            let step_down = Action::WaitSteppedDown(leader.clone());
            vec![Action::StallSync(leader.clone()), step_down, wait, Action::HealDiskAndClock(leader), WAIT_HEALTHY]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "failing-fsync",
        proves: "every fsync fails on a leader: it acknowledges nothing, and recovers after a restart",
        round: |rng| {
            let leader = TargetSet::one(Target::Leader);
            let wait = Action::Sleep(random_ms(rng, 2_000, 8_000));
            let (fail, heal) = (Action::FailSync(leader.clone()), Action::HealDiskAndClock(leader.clone()));
            vec![fail, wait, heal, Action::PowerCut(leader.clone()), Action::Start(leader), WAIT_HEALTHY]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "clock",
        proves: "a leader's clock is an hour ahead or behind: no verdict changes",
        round: |rng| {
            let leader = TargetSet::one(Target::Leader);
            let ahead_s = if rng.random() { 3_600 } else { -3_600 };
            let wait = Action::Sleep(random_ms(rng, 5_000, 15_000));
            vec![Action::SkewClock(leader.clone(), ahead_s), wait, Action::HealDiskAndClock(leader), WAIT_HEALTHY]
        },
        ..DEFAULTS
    },
];
