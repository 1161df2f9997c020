//! Scenarios with faults while replicas move to another node.

use std::time::Duration;

use dnc_tests::cluster::ProcessRef;
use dnc_tests::process::Role;
use rand::Rng;

use super::{DEFAULTS, Scenario, WAIT_HEALTHY, random_ms};
use crate::plan::{Action, Target, TargetSet};
use crate::world::LinkFault;

/// The node that these scenarios add.
const NEW_NODE: Target = Target::Process(ProcessRef { role: Role::Node, index: 3 });

/// The replica move scenarios.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "drain-while-another-is-killed",
        proves: "a node is drained to a new one while another is killed: no check fails, and the drain completes",
        single_round: true,
        round: |rng| {
            let killed = TargetSet::one(Target::Leader);
            vec![
                Action::AddNode,
                Action::DrainNode { node: Target::Follower, router: 0 },
                Action::WaitMoves(rng.random_range(1..=3)),
                Action::Kill(killed.clone()),
                Action::Sleep(random_ms(rng, 2_000, 6_000)),
                Action::Start(killed),
                Action::WaitRebalanced,
                WAIT_HEALTHY,
            ]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "repair-target-dies",
        proves: "the node that receives a lost node's replicas is lost too: the repair finishes on a spare without an operator, and no check fails",
        single_round: true,
        // With fewer shards, all moves could finish before the target is killed.
        meta_settings: &[("DNC_SHARDS", "16")],
        round: |rng| {
            // Each time the process starts without its data, it joins as a new node.
            let (node, machine) = (Target::Follower, TargetSet::one(Target::Follower));
            vec![
                Action::Kill(machine.clone()),
                Action::Wipe(machine.clone()),
                Action::Start(machine.clone()),
                Action::ReplaceNode { node, router: 0 },
                Action::WaitMoves(rng.random_range(1..=4)),
                Action::Kill(machine.clone()),
                Action::Wipe(machine.clone()),
                Action::AddNode,
                Action::WaitReplanned,
                // The replicas that had already reached the target were lost with it.
                Action::Start(machine),
                Action::ReplaceNode { node, router: 1 },
                Action::WaitRebalanced,
                WAIT_HEALTHY,
            ]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "moved-away",
        proves: "a router that missed a move queries the drained node and a lagging one: it never returns CLEAR",
        may_fail: true,
        single_round: true,
        round: |rng| {
            // Partition the drained node, a lagging node and one router from the new quorum and all other processes.
            let (router, drained, lagging) = (Target::Router(0), Target::Leader, Target::ThirdNode);
            let all_but = |excluded: &[Target]| TargetSet::AllBut(excluded.to_vec());
            let cut = |from: TargetSet, to: TargetSet| Action::DropPackets {
                from,
                to,
                fault: LinkFault::Cut,
                both_ways: true,
            };
            vec![
                Action::AddNode,
                cut(TargetSet::one(router), all_but(&[router, drained, lagging])),
                cut(TargetSet::one(drained), all_but(&[drained, router])),
                cut(TargetSet::Only(vec![router, drained]), TargetSet::one(NEW_NODE)),
                Action::DrainNode { node: drained, router: 1 },
                cut(TargetSet::one(lagging), all_but(&[lagging, drained, Target::Follower, router])),
                Action::WaitMoves(1),
                Action::Sleep(Duration::from_secs(4)),
                cut(TargetSet::one(lagging), TargetSet::Only(vec![Target::Follower, NEW_NODE])),
                Action::Sleep(random_ms(rng, 4_000, 6_000)),
                Action::HealNetwork,
                Action::WaitRebalanced,
                WAIT_HEALTHY,
            ]
        },
        ..DEFAULTS
    },
];
