//! What was said of a person goes, and what ended when stays.

use std::ops::ControlFlow;

use dnc_core::command::{Addition, ShardCommand, ShardRefusal, ShardReply};
use dnc_core::erasure::Erased;
use dnc_core::exemption::{Exemption, Ground};
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::query::{By, Search, ShardAnswer, ShardQuery};
use dnc_core::suppression::{Removal, Suppression};
use dnc_proto::internal::{ExemptionDetails, SuppressionDetails};
use jiff::civil::date;
use prost::Message;

use crate::common::Lone;
use crate::making::{TENANT, addition, exemption, grant, number, release, revoke, suppression};

/// 2026-06-01 and 2026-07-01.
const JUNE_MS: u64 = 1_780_272_000_000;
const JULY_MS: u64 = 1_782_864_000_000;

fn erase(dry_run: bool) -> ShardCommand {
    ShardCommand::Erase { number: number(1), tenant: TENANT, dry_run }
}

/// An opt-out with all that may be said of a person.
fn told(id: u128, tenant: TenantId, added_ms: u64) -> ShardCommand {
    let said = SuppressionDetails {
        reason: "Ann asked".into(),
        source: "Ann's mail".into(),
        added_by: "agent".into(),
        consumer_name: "Ann".into(),
        notes: "Ann again".into(),
        metadata: [("who".to_owned(), "Ann".to_owned())].into(),
    };
    let suppression = Suppression { tenant, added_ms, details: said.encode_to_vec(), ..suppression(id) };
    ShardCommand::Suppress(Addition { suppression, ..addition(1, id) })
}

fn found(lone: &Lone, tenant: TenantId, by: By) -> Vec<(Suppression, Option<Removal>)> {
    let search = Search { tenant, by, registry: None, after: None, limit: 10 };
    match lone.ask(&ShardQuery::Search(search)) {
        ShardAnswer::Entries { entries, .. } => entries.into_iter().map(|e| (e.suppression, e.removal)).collect(),
        other => panic!("{other:?}"),
    }
}

fn exemptions(lone: &Lone) -> Vec<(Exemption, Option<Removal>)> {
    match lone.ask(&ShardQuery::Exemptions { tenant: TENANT, number: number(1) }) {
        ShardAnswer::Exemptions(found) => found,
        other => panic!("{other:?}"),
    }
}

fn of_number() -> By {
    By::Number { first: number(1).to_u64(), last: number(1).to_u64() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_said_of_a_person_goes_and_the_opt_out_stays() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    let theirs = TenantId(7);
    lone.write(grant(1, exemption(1))).await;
    lone.write(told(2, TENANT, JULY_MS)).await;
    lone.write(release(1, 3, &[2])).await;
    lone.write(told(4, TENANT, JUNE_MS)).await;
    lone.write(told(5, theirs, JUNE_MS)).await;

    let would = Erased {
        opt_outs: 1,
        removed_opt_outs: 1,
        ended_exemptions: 1,
        standing_opt_outs: 1,
        standing_exemptions: 0,
        past: 2,
    };
    assert_eq!(lone.write(erase(true)).await, ShardReply::Erased(would));
    assert_eq!(lone.write(erase(false)).await, ShardReply::Erased(would), "the dry run changed nothing");
    let again = Erased { opt_outs: 0, removed_opt_outs: 0, ended_exemptions: 0, ..would };
    assert_eq!(lone.write(erase(false)).await, ShardReply::Erased(again));

    // As it is on disk, and as it is loaded anew.
    for _ in 0..2 {
        let standing = found(&lone, TENANT, of_number());
        let (left, _) = &standing[0];
        assert_eq!((standing.len(), left.id, left.added_ms), (1, RequestId(4), JUNE_MS));
        let said = SuppressionDetails::decode(left.details.as_slice()).expect("details");
        let reason = "the person asked not to be called";
        assert_eq!(said, SuppressionDetails { reason: reason.into(), ..SuppressionDetails::default() });
        let all = |reason: &str| By::Reason { reason: reason.into(), from_ms: 0, until_ms: u64::MAX };
        assert_eq!((found(&lone, TENANT, all("Ann asked")).len(), found(&lone, TENANT, all(reason)).len()), (0, 1));
        let by = By::AddedBy { added_by: "agent".into(), from_ms: 0, until_ms: u64::MAX };
        assert!(found(&lone, TENANT, by).is_empty());
        let past = found(&lone, TENANT, By::Removed { from_ms: 0, until_ms: u64::MAX });
        let (left, removal) = &past[0];
        assert_eq!((past.len(), left.id, left.added_ms), (1, RequestId(2), JULY_MS));
        assert_eq!(removal.as_ref().map(|removal| removal.reason.as_str()), Some("erased"));
        assert!(!format!("{past:?} {:?}", exemptions(&lone)).contains("Ann"));
        assert!(!String::from_utf8_lossy(&left.details).contains("Ann"));
        assert_eq!(found(&lone, theirs, of_number())[0].0.added_ms, JUNE_MS, "another tenant's stays");
        assert_eq!(found(&lone, theirs, all("Ann asked")).len(), 1);
        let live = lone.shard.answer(&[number(1)], None, 0).expect("answers").live;
        assert_eq!(live.len(), 2, "checks find both");
        lone.reload();
    }
    lone.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_had_ended_before_an_erasure_does_not_come_back_by_a_file_nor_by_a_request_that_comes_again() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    let of = |id, since| Exemption { since, ..exemption(id) };
    lone.write(told(1, TENANT, JUNE_MS)).await;
    lone.write(release(1, 2, &[1])).await;
    lone.write(grant(1, of(3, date(2026, 6, 2)))).await;
    let by_hand =
        Removal { request: Some(RequestId(4)), reason: "asked".into(), removed_by: "Ann".into(), removed_ms: JULY_MS };
    let ShardCommand::Revoke { request, number, tenant, exemptions: named, .. } = revoke(1, 4, &[3]) else { panic!() };
    lone.write(ShardCommand::Revoke { request, number, tenant, exemptions: named, removal: by_hand }).await;
    lone.write(erase(false)).await;

    for _ in 0..2 {
        let ended = ShardReply::Refused(ShardRefusal::Ended);
        assert_eq!(lone.write(told(1, TENANT, JUNE_MS)).await, ended, "an opt-out that comes again was removed");
        assert_eq!(lone.write(grant(1, of(3, date(2026, 6, 2)))).await, ended);
        let revoked = ShardReply::Refused(ShardRefusal::Revoked(date(2026, 7, 1)));
        assert_eq!(lone.write(grant(1, of(5, date(2026, 7, 1)))).await, revoked);
        assert!(lone.shard.answer(&[number], None, 0).expect("answers").live.is_empty());
        lone.reload();
    }
    assert_eq!(lone.write(grant(1, of(6, date(2026, 7, 2)))).await, ShardReply::Granted { id: RequestId(6) });
    lone.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_revokes_an_erased_exemption_ends_what_its_file_says_later() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    let bought = |id, month| {
        let said =
            ExemptionDetails { source: "shop".into(), proof: "Ann's order".into(), ..ExemptionDetails::default() };
        let since = date(2026, month, 1);
        (number(1), Exemption { ground: Ground::Purchase, since, details: said.encode_to_vec(), ..exemption(id) })
    };
    lone.write(ShardCommand::GrantMany { grants: vec![bought(1, 5)], restore_withdrawn: false }).await;
    let left_out = Removal { request: None, reason: "left out".into(), removed_by: "Ann".into(), removed_ms: 9 };
    let exemptions_named = vec![(number(1), RequestId(1))];
    lone.write(ShardCommand::RevokeMany { tenant: TENANT, exemptions: exemptions_named, removal: left_out }).await;
    let erased = Erased { ended_exemptions: 1, past: 1, ..Erased::default() };
    assert_eq!(lone.write(erase(false)).await, ShardReply::Erased(erased));
    let (left, removal) = &exemptions(&lone)[0];
    assert!(!String::from_utf8_lossy(&left.details).contains("Ann"));
    assert_eq!(removal.as_ref().map(|removal| removal.removed_by.as_str()), Some(""));

    // The customer is back in the file, twice; whoever read the first exemption means all that it says.
    for again in [bought(2, 6), bought(3, 7)] {
        lone.write(ShardCommand::GrantMany { grants: vec![again], restore_withdrawn: false }).await;
    }
    let erased = Erased { ended_exemptions: 1, past: 2, standing_exemptions: 1, ..Erased::default() };
    assert_eq!(lone.write(erase(false)).await, ShardReply::Erased(erased), "one that stands keeps its proof");
    assert_eq!(lone.write(revoke(1, 5, &[2])).await, ShardReply::Revoked { removed: 1 });
    lone.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_that_was_said_of_a_person_stays_with_the_others_of_their_file() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    let name = |i: u64| format!("person {i}");
    let row = |i: u64| {
        let said = SuppressionDetails { reason: "asked".into(), consumer_name: name(i), ..Default::default() };
        let suppression = Suppression { id: RequestId(i.into()), details: said.encode_to_vec(), ..suppression(1) };
        Addition { suppression, ..addition(i, 0) }
    };
    let mut rows = [1, 2, 3];
    rows.sort_by_key(|i| number(*i));
    lone.write(ShardCommand::SuppressMany { request: RequestId(9), additions: rows.map(row).into() }).await;
    let is_stored = |text: &str| {
        let mut found = false;
        let look = |_: &[u8], value: &[u8]| {
            found |= String::from_utf8_lossy(value).contains(text);
            ControlFlow::Continue(())
        };
        lone.group.keyspace().scan(b"", look).expect("reads");
        found
    };
    for i in rows {
        assert!(is_stored(&name(i)));
        lone.write(ShardCommand::Erase { number: number(i), tenant: TENANT, dry_run: false }).await;
        assert!(!is_stored(&name(i)), "{}", name(i));
    }
    lone.stop().await;
}
