//! Scenarios with network partitions, packet loss and delay. A handover is a leadership transfer, which a leader starts
//! on SIGTERM. In a lease read, the leader responds alone, without a quorum.

use rand::Rng;
use rand::rngs::StdRng;

use super::{DEFAULTS, Scenario, WAIT_HEALTHY, random_ms};
use crate::plan::{Action, Target, TargetSet};
use crate::world::LinkFault;

/// The network fault scenarios.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "split",
        proves: "a leader, the meta leader and a router are partitioned: the majority continues, the minority never returns CLEAR",
        smoke: true,
        round: |rng| {
            let minority = vec![Target::Leader, Target::MetaLeader, Target::Router(0)];
            link_fault_round(TargetSet::Only(minority.clone()), TargetSet::AllBut(minority), LinkFault::Cut, true, rng)
        },
        ..DEFAULTS
    },
    Scenario {
        name: "race-for-attempts",
        proves: "64 clients race through kills and a partition: no number has a fourth live reservation",
        round: |rng| {
            let minority = vec![Target::Leader, Target::Router(0)];
            let (from, to) = (TargetSet::Only(minority.clone()), TargetSet::AllBut(minority));
            [
                vec![Action::StartAttempts, Action::Sleep(random_ms(rng, 1_000, 2_000))],
                super::kill_and_restart(Target::Leader, rng),
                super::kill_and_restart(Target::Router(1), rng),
                link_fault_round(from, to, LinkFault::Cut, true, rng),
            ]
            .concat()
        },
        ..DEFAULTS
    },
    Scenario {
        name: "one-way-cut",
        proves: "a leader can receive but not send, or vice versa: other nodes take over, and no check fails",
        smoke: true,
        round: |rng| {
            let (leader, rest) = (TargetSet::one(Target::Leader), TargetSet::AllBut(vec![Target::Leader]));
            let (from, to) = if rng.random() { (leader, rest) } else { (rest, leader) };
            link_fault_round(from, to, LinkFault::Cut, false, rng)
        },
        ..DEFAULTS
    },
    Scenario {
        name: "router-cut-off-from-leader",
        proves: "one router cannot reach a leader: it reads from the other replicas, and no check fails",
        round: |rng| {
            link_fault_round(
                TargetSet::one(Target::Router(0)),
                TargetSet::one(Target::Leader),
                LinkFault::Cut,
                true,
                rng,
            )
        },
        ..DEFAULTS
    },
    Scenario {
        name: "handover-while-cut-off",
        proves: "a leader is partitioned during a leadership transfer: no check fails, and each shard has one leader",
        round: |rng| {
            let (leader, rest) = (TargetSet::one(Target::Leader), TargetSet::AllBut(vec![Target::Leader]));
            let both_ways = rng.random();
            let cut = Action::DropPackets { from: leader.clone(), to: rest, fault: LinkFault::Cut, both_ways };
            let actions = vec![
                Action::Terminate(leader),
                Action::Sleep(random_ms(rng, 0, 150)),
                cut,
                Action::Sleep(random_ms(rng, 3_000, 8_000)),
            ];
            then_heal_and_restart(actions)
        },
        ..DEFAULTS
    },
    Scenario {
        name: "handover-unheard",
        proves: "a leader transfers leadership, but only routers can reach it: it stops serving lease reads",
        round: |rng| {
            let leader = TargetSet::one(Target::Leader);
            let cut = Action::DropPackets {
                from: peers_of_leader(),
                to: leader.clone(),
                fault: LinkFault::Cut,
                both_ways: false,
            };
            then_heal_and_restart(vec![cut, Action::Terminate(leader), Action::Sleep(random_ms(rng, 3_000, 6_000))])
        },
        ..DEFAULTS
    },
    Scenario {
        name: "leader-cut-off-from-nodes",
        proves: "a leader is cut off from nodes but not routers: it stops serving lease reads before a successor leads",
        round: |rng| {
            // One router writes through the new leader while another still reads the same numbers from the old one.
            let cut =
                link_fault_round(TargetSet::one(Target::Leader), peers_of_leader(), LinkFault::Cut, rng.random(), rng);
            [vec![Action::StartExemptions], cut].concat()
        },
        ..DEFAULTS
    },
    Scenario {
        name: "leader-half-cut-off-while-follower-restarts",
        proves: "a leader is cut off from one follower while the other restarts: the lease holds across the restart",
        round: |rng| {
            let (cut, restarted) = (TargetSet::one(Target::Follower), TargetSet::one(Target::ThirdNode));
            vec![
                Action::DropPackets {
                    from: TargetSet::one(Target::Leader),
                    to: cut,
                    fault: LinkFault::Cut,
                    both_ways: true,
                },
                Action::Sleep(random_ms(rng, 1_000, 3_000)),
                Action::Kill(restarted.clone()),
                Action::Start(restarted),
                Action::Sleep(random_ms(rng, 2_000, 5_000)),
                Action::HealNetwork,
                WAIT_HEALTHY,
            ]
        },
        ..DEFAULTS
    },
    Scenario {
        name: "loss",
        proves: "all links lose some packets: responses may be late, but never wrong",
        may_fail: true,
        round: |rng| {
            let percent = rng.random_range(1..=10);
            link_fault_round(
                TargetSet::whole_cluster(),
                TargetSet::whole_cluster(),
                LinkFault::Loss(percent),
                false,
                rng,
            )
        },
        ..DEFAULTS
    },
    Scenario {
        name: "delay",
        proves: "all of a leader's packets are delayed: reads are hedged to other replicas, and no check fails",
        round: |rng| {
            let leader = TargetSet::one(Target::Leader);
            let delay = Action::Delay(leader, random_ms(rng, 5, 400), random_ms(rng, 1, 100));
            vec![delay, Action::Sleep(random_ms(rng, 5_000, 15_000)), Action::HealNetwork, WAIT_HEALTHY]
        },
        ..DEFAULTS
    },
];

/// Every process except the leader and the routers.
fn peers_of_leader() -> TargetSet {
    TargetSet::AllBut(vec![Target::Leader, Target::Router(0), Target::Router(1)])
}

/// Appends actions that heal the network, wait for the terminated leader to exit, and restart it.
fn then_heal_and_restart(mut actions: Vec<Action>) -> Vec<Action> {
    let leader = TargetSet::one(Target::Leader);
    actions.extend([Action::HealNetwork, Action::WaitExited(leader.clone()), Action::Start(leader), WAIT_HEALTHY]);
    actions
}

/// Applies a network fault for longer than any election takes, then heals it.
fn link_fault_round(
    from: TargetSet,
    to: TargetSet,
    fault: LinkFault,
    both_ways: bool,
    rng: &mut StdRng,
) -> Vec<Action> {
    vec![
        Action::DropPackets { from, to, fault, both_ways },
        Action::Sleep(random_ms(rng, 5_000, 20_000)),
        Action::HealNetwork,
        WAIT_HEALTHY,
    ]
}
