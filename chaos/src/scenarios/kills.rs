//! Scenarios in which processes are killed, paused or restarted without losing data.

use std::time::Duration;

use dnc_tests::cluster::{ClusterSize, ProcessRef};
use dnc_tests::process::Role;
use rand::Rng;
use rand::seq::IndexedRandom;

use super::{DEFAULTS, NO_LEASES, Scenario, WAIT_HEALTHY, kill_and_restart, random_ms};
use crate::plan::{Action, Target, TargetSet};

/// The process failure scenarios.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "kill-leader",
        proves: "the node that leads most shards is killed: no check fails, nothing acknowledged is lost",
        smoke: true,
        round: |rng| kill_and_restart(Target::Leader, rng),
        ..DEFAULTS
    },
    Scenario {
        name: "kill-follower-without-leases",
        proves: "like kill-follower, but without lease reads: every check queries a quorum",
        router_settings: NO_LEASES,
        round: |rng| kill_and_restart(Target::Follower, rng),
        ..DEFAULTS
    },
    Scenario {
        name: "kill-follower",
        proves: "the node that leads fewest shards is killed: no check fails, nothing acknowledged is lost",
        round: |rng| kill_and_restart(Target::Follower, rng),
        ..DEFAULTS
    },
    Scenario {
        name: "pause-60s",
        proves: "a leader is paused for a minute and resumes in a later term: no check fails or returns stale data",
        round: |_| {
            let leader = TargetSet::one(Target::Leader);
            vec![
                Action::Pause(leader.clone()),
                Action::Sleep(Duration::from_secs(60)),
                Action::Resume(leader),
                WAIT_HEALTHY,
            ]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "kill-router",
        proves: "a router is killed: clients fail over to the other one, and no check fails",
        round: |rng| kill_and_restart(Target::Router(rng.random_range(0..2)), rng),
        ..DEFAULTS
    },
    Scenario {
        name: "kill-meta-voter",
        proves: "a meta follower is killed: clients are not affected",
        round: |rng| kill_and_restart(Target::MetaFollower, rng),
        ..DEFAULTS
    },
    Scenario {
        name: "kill-meta-leader",
        proves: "the meta leader is killed: clients are not affected",
        round: |rng| kill_and_restart(Target::MetaLeader, rng),
        ..DEFAULTS
    },
    Scenario {
        name: "kill-meta-group",
        proves: "all meta voters are killed: checks and opt-outs continue",
        round: |rng| {
            let voters = TargetSet::All(Role::Meta);
            let downtime = Action::Sleep(random_ms(rng, 5_000, 15_000));
            vec![Action::Kill(voters.clone()), downtime, Action::Start(voters), WAIT_HEALTHY]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "rolling-restart",
        proves: "every process is restarted in turn under load: no check fails",
        round: |_| vec![Action::RollingRestart(TargetSet::whole_cluster()), WAIT_HEALTHY],
        ..DEFAULTS
    },
    Scenario {
        name: "any-process",
        proves: "a random process is killed or paused for a random time: no check fails, and no write is lost",
        round: |rng| {
            let victims = ClusterSize::default().process_refs();
            let victim: ProcessRef = *victims.choose(rng).expect("a cluster has processes");
            if rng.random() {
                return kill_and_restart(Target::Process(victim), rng);
            }
            let paused = TargetSet::one(Target::Process(victim));
            vec![
                Action::Pause(paused.clone()),
                Action::Sleep(random_ms(rng, 200, 15_000)),
                Action::Resume(paused),
                WAIT_HEALTHY,
            ]
        },
        ..DEFAULTS
    },
];
