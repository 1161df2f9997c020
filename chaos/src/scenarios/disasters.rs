//! A whole zone or the whole cluster is lost.

use std::time::Duration;

use dnc_tests::cluster::Victim;
use dnc_tests::process::Role;

use super::{PLAIN, Scenario, WHOLE, ms};
use crate::plan::{Act, Group, Who};

/// All scenarios of this kind.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "lose-everything",
        proves: "all data directories are deleted: the new cluster clears nobody, and after a restore and a resend of the printed \
            window, which is under a minute, nothing is lost",
        may_fail: true,
        once: true,
        needs_audit: true,
        loses_cluster: true,
        round: |dice| {
            let (everybody, router) = (Group::everybody(), Group::one(Who::Router(0)));
            vec![
                Act::BackedUp,
                Act::Kill(router.clone()),
                Act::Hold(ms(dice, 15_000, 25_000)),
                Act::Start(router),
                Act::Hold(ms(dice, 1_000, 6_000)),
                Act::Kill(everybody.clone()),
                Act::Wipe(Group::All(Role::Meta)),
                Act::Wipe(Group::All(Role::Node)),
                Act::Start(everybody),
                Act::ListJob,
                Act::Hold(Duration::from_secs(3)),
                Act::Restore,
                WHOLE,
            ]
        },
        ..PLAIN
    },
    Scenario {
        name: "lose-zones",
        proves: "a zone is lost until its replicas are rebuilt in another, and returns; then that other zone is lost: no check fails",
        once: true,
        meta_settings: &[("DNC_REPLACE_AFTER_S", "10")],
        round: |dice| {
            // The fourth node joins zone 0.
            let (first, second) = (zone(2, &[2]), zone(0, &[0, 3]));
            vec![
                Act::JoinZone(0),
                Act::Kill(first.clone()),
                Act::Rebuilt,
                Act::Start(first),
                Act::Spread,
                Act::Kill(second.clone()),
                Act::Hold(ms(dice, 4_000, 8_000)),
                Act::Start(second),
                WHOLE,
            ]
        },
        ..PLAIN
    },
];

fn zone(voter: usize, nodes: &[usize]) -> Group {
    let nodes = nodes.iter().map(|index| Victim { role: Role::Node, index: *index });
    Group::These(nodes.chain([Victim { role: Role::Meta, index: voter }]).map(Who::The).collect())
}
