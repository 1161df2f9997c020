//! What an opt-out ends besides the calls, and what a request was said to be about.

use std::collections::BTreeMap;

use dnc_core::codec::{self, codec3};
use dnc_core::command::{Addition, ShardCommand, ShardRefusal, ShardReply};
use dnc_core::exemption::{Exemption, Ground};
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::query::{ShardAnswer, ShardQuery};
use dnc_core::record::Record;
use dnc_core::suppression::{Origin, Removal, Scope, Suppression};
use jiff::civil::date;
use serde::Serialize;

use crate::common::{LIMIT, Lone};
use crate::making::{
    INTERNAL, TENANT, addition, details, exemption, grant, number, release, removal, revoke, suppress, suppressed,
    suppression,
};

/// A day's opt-out for one brand.
fn opt_out(i: u64, id: u128, added_ms: u64) -> ShardCommand {
    let scope = Scope::Brand("acme".into());
    let details = details("asked", "agent");
    ShardCommand::Suppress(Addition {
        suppression: Suppression { scope, added_ms, details, ..suppression(id) },
        ..addition(i, id)
    })
}

fn history(lone: &Lone, i: u64, tenant: TenantId) -> Vec<(u128, Option<Removal>)> {
    let answer = lone.ask(&ShardQuery::Exemptions { tenant, number: number(i) });
    let ShardAnswer::Exemptions(found) = answer else { panic!("{answer:?}") };
    found.into_iter().map(|(exemption, removal)| (exemption.id.0, removal)).collect()
}

/// The exemptions that lift something.
fn lifting(lone: &Lone, i: u64) -> Vec<u128> {
    let found = lone.shard.answer(&[number(i)], None, 0).expect("answers");
    found.exemptions.iter().map(|hit| hit.exemption.id.0).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_request_leaves_later_exemptions_alone_from_level_5() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    // Requested on 2026-01-01, and entered on 2026-06-01.
    let old = |i, id| {
        let suppression =
            Suppression { requested_ms: Some(1_767_225_600_000), added_ms: 1_780_272_000_000, ..suppression(id) };
        ShardCommand::Suppress(Addition { suppression, ..addition(i, id) })
    };
    let of = |id, since| Exemption { since, ..exemption(id) };
    for (i, first) in [(1, 10), (2, 20)] {
        lone.write(grant(i, of(first, date(2026, 1, 1)))).await;
        lone.write(grant(i, of(first + 1, date(2026, 1, 2)))).await;
    }
    lone.write(ShardCommand::Level5(Box::new(old(1, 8)))).await;
    lone.write(ShardCommand::Sweep { now_ms: 1, limit: 100 }).await;
    assert_eq!(lifting(&lone, 1), [11]);
    lone.write(grant(1, of(12, date(2026, 3, 1)))).await;
    assert_eq!(lifting(&lone, 1), [11, 12]);
    let refused = ShardReply::Refused(ShardRefusal::OptedOut(date(2026, 1, 1)));
    assert_eq!(lone.write(grant(1, of(13, date(2025, 12, 1)))).await, refused);
    // Before level 5, a replica must reach the same state as one that does not know the field.
    lone.write(old(2, 9)).await;
    assert!(lifting(&lone, 2).is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_opt_out_ends_every_exemption_before_it_and_for_good() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    let theirs = Exemption { tenant: TenantId(7), ..exemption(3) };
    for granted in [exemption(1), exemption(2), theirs] {
        lone.write(grant(1, granted)).await;
    }
    // The company's own entry is nobody's request.
    let own = Suppression { origin: Origin::Company, ..suppression(8) };
    assert_eq!(
        lone.write(ShardCommand::Suppress(Addition { suppression: own, ..addition(1, 8) })).await,
        suppressed(8)
    );
    assert_eq!(lifting(&lone, 1), [1, 2, 3]);

    // 2026-06-01.
    let asked_ms = 1_780_272_000_000;
    let ended = ShardReply::Suppressed { id: RequestId(9), exemptions_ended: 2 };
    for _ in 0..2 {
        assert_eq!(lone.write(opt_out(1, 9, asked_ms)).await, ended);
    }
    assert_eq!(lifting(&lone, 1), [3], "another tenant's stays");
    let history = history(&lone, 1, TENANT);
    assert_eq!(history.len(), 2);
    for (_, removal) in history {
        let removal = removal.expect("it ended");
        assert_eq!((removal.request, removal.removed_ms), (Some(RequestId(9)), asked_ms));
        assert_eq!(
            (removal.reason.as_str(), removal.removed_by.as_str()),
            ("the person asked not to be called", "agent")
        );
    }

    // The entry goes, what it ended does not come back, and neither does what rests on the time before.
    lone.write(release(1, 10, &[9])).await;
    assert_eq!(lifting(&lone, 1), [3]);
    let of = |id, since| Exemption { since, ..exemption(id) };
    let refused = ShardReply::Refused(ShardRefusal::OptedOut(date(2026, 6, 1)));
    for since in [date(2026, 1, 31), date(2026, 6, 1)] {
        assert_eq!(lone.write(grant(1, of(11, since))).await, refused);
    }
    assert_eq!(lone.write(grant(1, of(12, date(2026, 6, 2)))).await, ShardReply::Granted { id: RequestId(12) });
    let forced = ShardCommand::Grant { number: number(1), exemption: of(13, date(2026, 6, 1)), force: true };
    assert_eq!(lone.write(forced).await, ShardReply::Granted { id: RequestId(13) });
    assert_eq!(lifting(&lone, 1), [12, 13, 3]);
    lone.stop().await;
}

/// As release 0.1 wrote them into logs: fields one after the other.
fn granted_then(i: u64, id: u128, granted_ms: u64) -> Vec<u8> {
    let details = ("form", "", "", "agent");
    let since = date(2026, 1, 31);
    codec3::encode(&(4u32, number(i), (id, TENANT, Ground::Consent, since, None::<u64>, details, granted_ms)))
}

pub fn addition_then(i: u64, id: u128, added_ms: u64) -> impl Serialize {
    let said = ("asked", "", "agent", added_ms, "", "", None::<u64>, added_ms, BTreeMap::<String, String>::new());
    (number(i), INTERNAL, (id, TENANT, Scope::Tenant, Origin::Consumer, said))
}

fn suppressed_then(i: u64, id: u128, added_ms: u64) -> Vec<u8> {
    codec3::encode(&(0u32, addition_then(i, id, added_ms)))
}

/// Sweeps, one exemption at a time, until nothing is due.
async fn sweep(lone: &Lone) -> u64 {
    let mut all = 0;
    loop {
        let reply = lone.write(ShardCommand::Sweep { now_ms: 0, limit: 1 }).await;
        let ShardReply::Swept { ended, more } = reply else { panic!("{reply:?}") };
        all += ended;
        if !more {
            return all;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_an_earlier_release_left_standing_behind_an_opt_out_is_ended_once_after_the_upgrade() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    // 1 has an opt-out that stands, 2 one that was removed, 3 one from before the exemption, 4 none.
    let log = [
        granted_then(1, 1, 10),
        granted_then(2, 2, 10),
        granted_then(3, 3, 30),
        granted_then(4, 4, 10),
        suppressed_then(1, 11, 20),
        suppressed_then(2, 12, 20),
        suppressed_then(3, 13, 20),
    ];
    for command in log {
        let (_, reply) = lone.group.write(command, LIMIT).await.expect("written");
        let reply = codec::decode::<ShardReply>(&reply).expect("a reply");
        assert!(
            matches!(reply, ShardReply::Granted { .. } | ShardReply::Suppressed { exemptions_ended: 0, .. }),
            "{reply:?}"
        );
    }
    lone.write(release(2, 20, &[12])).await;
    // As on the replicas that had applied the same entries before they were upgraded.
    assert_eq!([1, 2, 3, 4].map(|i| lifting(&lone, i)), [[1], [2], [3], [4]]);
    assert_eq!(lone.shard.due_ms().expect("due"), Some(1));
    assert_eq!(sweep(&lone).await, 2);
    assert_eq!([1, 2, 3, 4].map(|i| lifting(&lone, i)), [vec![], vec![], vec![3], vec![4]]);
    assert_eq!(lone.shard.due_ms().expect("due"), None);
    assert_eq!(history(&lone, 2, TENANT)[0].1.as_ref().expect("it ended").request, Some(RequestId(12)));

    // The same out of a backup, whatever comes first.
    let removed = Suppression { added_ms: 20, ..suppression(14) };
    let record = Record::Suppression {
        number: number(4),
        registry: INTERNAL,
        suppression: removed,
        removal: Some(removal(15, 25)),
    };
    lone.write(ShardCommand::Restore { records: vec![record] }).await;
    assert_eq!(sweep(&lone).await, 1);
    assert_eq!([3, 4].map(|i| lifting(&lone, i)), [vec![3], vec![]]);
    lone.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revocation_that_an_earlier_release_wrote_ends_what_it_names_and_bars_nothing() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    lone.write(grant(1, exemption(1))).await;
    lone.write(grant(1, exemption(2))).await;
    for (named, removed, left) in [(&[][..], 0, &[1, 2][..]), (&[9], 0, &[1, 2]), (&[1], 1, &[2])] {
        let command = codec3::encode(&revoke(1, 10 + named.iter().sum::<u128>(), named));
        let (_, reply) = lone.group.write(command, LIMIT).await.expect("written");
        assert_eq!(codec::decode::<ShardReply>(&reply).expect("a reply"), ShardReply::Revoked { removed });
        assert_eq!(lifting(&lone, 1), left);
        assert_eq!(history(&lone, 1, TENANT).len(), 2);
    }
    lone.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_is_about_one_thing_until_it_is_taken_back() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    let claim = |content| ShardCommand::Claim { request: RequestId(1), content };
    assert_eq!(lone.write(claim(7)).await, ShardReply::Claimed { first: true });
    assert_eq!(lone.write(claim(7)).await, ShardReply::Claimed { first: false });
    lone.stop().await;
    let lone = Lone::start(folder.path()).await;
    assert_eq!(lone.write(claim(8)).await, ShardReply::Refused(ShardRefusal::RequestReused));
    for _ in 0..2 {
        assert_eq!(lone.write(ShardCommand::Unclaim { request: RequestId(1) }).await, ShardReply::Done);
    }
    assert_eq!(lone.write(claim(8)).await, ShardReply::Claimed { first: true });
    assert_eq!(lone.write(suppress(1, 2)).await, suppressed(2));
    lone.stop().await;
}
