//! Exemptions of many numbers at a time, as files say them that come again and again.

use dnc_core::command::{ShardCommand, ShardRefusal, ShardReply};
use dnc_core::exemption::{Exemption, Ground};
use dnc_core::ids::RequestId;
use dnc_core::query::{ExemptionSearch, ShardAnswer, ShardQuery};
use dnc_core::suppression::{Removal, Suppression};
use dnc_proto::internal::ExemptionDetails;
use jiff::civil::{Date, date};
use prost::Message;

use crate::common::Lone;
use crate::making::{TENANT, addition, exemption, grant, number, removal, revoke, suppression};

fn bought(id: u128, since: Date, source: &str) -> Exemption {
    let details = ExemptionDetails { source: source.into(), ..ExemptionDetails::default() }.encode_to_vec();
    Exemption { ground: Ground::Purchase, since, details, ..exemption(id) }
}

/// Grants these, each of a number of its own or not; the ids of those that stand for them.
async fn file(lone: &Lone, grants: Vec<(u64, Exemption)>) -> Vec<Result<u128, ShardRefusal>> {
    let grants = grants.into_iter().map(|(i, exemption)| (number(i), exemption)).collect();
    match lone.write(ShardCommand::GrantMany { grants, restore_withdrawn: false }).await {
        ShardReply::GrantedMany(outcomes) => outcomes.into_iter().map(|outcome| outcome.map(|id| id.0)).collect(),
        other => panic!("{other:?}"),
    }
}

/// The exemptions that lift something.
fn lifting(lone: &Lone, i: u64) -> Vec<u128> {
    let found = lone.shard.answer(&[number(i)], None, 0).expect("answers");
    found.exemptions.iter().map(|hit| hit.exemption.id.0).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_one_source_the_latest_day_counts_and_what_a_person_ended_stays_so() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    let (may, june, july) = (date(2026, 5, 1), date(2026, 6, 1), date(2026, 7, 1));

    // The same file twice, a number twice in one of them, and an older file behind a newer one.
    assert_eq!(file(&lone, vec![(1, bought(1, may, "shop")), (1, bought(2, june, "shop"))]).await, [Ok(1), Ok(2)]);
    assert_eq!(lifting(&lone, 1), [2]);
    assert_eq!(
        file(&lone, vec![(1, bought(3, june, "shop")), (1, bought(4, may, "shop"))]).await,
        [Ok(2), Err(ShardRefusal::Later(june))]
    );
    assert_eq!(file(&lone, vec![(1, bought(5, may, "fair"))]).await, [Ok(5)], "another source speaks for itself");
    lone.write(grant(1, exemption(6))).await;
    assert_eq!(lifting(&lone, 1), [2, 5, 6]);

    // What the file left out may come again.
    let revoke_many = |id, removal| {
        let exemptions = vec![(number(1), RequestId(id)), (number(1), RequestId(99))];
        ShardCommand::RevokeMany { tenant: TENANT, exemptions, removal }
    };
    let left_out = Removal { request: None, ..removal(7, 9) };
    assert_eq!(lone.write(revoke_many(2, left_out.clone())).await, ShardReply::Revoked { removed: 1 });
    assert_eq!(lone.write(revoke_many(2, left_out)).await, ShardReply::Revoked { removed: 0 });
    assert_eq!(file(&lone, vec![(1, bought(2, june, "shop"))]).await, [Err(ShardRefusal::Ended)], "a late repetition");
    assert_eq!(file(&lone, vec![(1, bought(8, june, "shop"))]).await, [Ok(8)]);

    // What was revoked may not, whatever else rests on that day or an earlier one, and whoever says it.
    let day = date(2026, 6, 15);
    let exemptions = vec![(number(1), RequestId(8))];
    let removal = removal(10, 1_781_481_600_000);
    lone.write(ShardCommand::RevokeMany { tenant: TENANT, exemptions, removal }).await;
    let again = vec![(1, bought(11, day, "web")), (1, bought(12, may, "fair")), (1, bought(13, july, "shop"))];
    assert_eq!(file(&lone, again).await, [Err(ShardRefusal::Revoked(day)), Ok(5), Ok(13)]);
    let one = |id, force| ShardCommand::Grant { number: number(1), exemption: bought(id, day, ""), force };
    assert_eq!(lone.write(one(18, false)).await, ShardReply::Refused(ShardRefusal::Revoked(day)));
    assert_eq!(lone.write(one(19, true)).await, ShardReply::Granted { id: RequestId(19) });
    assert_eq!(lifting(&lone, 1), [5, 6, 13, 19]);

    // An opt-out ends all of them, and what rests on a day up to its own.
    let asked = Suppression { added_ms: 1_782_864_000_000, ..suppression(14) };
    lone.write(ShardCommand::Suppress(dnc_core::command::Addition { suppression: asked, ..addition(1, 14) })).await;
    assert!(lifting(&lone, 1).is_empty());
    let behind =
        vec![(1, bought(15, july, "shop")), (2, bought(16, july, "shop")), (1, bought(17, date(2026, 7, 2), "shop"))];
    assert_eq!(file(&lone, behind).await, [Err(ShardRefusal::OptedOut(july)), Ok(16), Ok(17)]);
    assert_eq!((lifting(&lone, 1), lifting(&lone, 2)), (vec![17], vec![16]));
    lone.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revocation_ends_what_a_file_brought_in_since_and_bars_the_days_up_to_its_own() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    let (may, june, july) = (date(2026, 5, 1), date(2026, 6, 1), date(2026, 7, 1));
    // 2026-06-01, 12:00 UTC: where it is latest, the next day has begun.
    let (noon, day) = (1_780_315_200_000, date(2026, 6, 2));
    let revoke = |i, request, named: &[u128]| ShardCommand::Revoke {
        request: RequestId(request),
        number: number(i),
        tenant: TENANT,
        exemptions: named.iter().copied().map(RequestId).collect(),
        removal: removal(request, noon),
    };
    let many = |i, id, request| ShardCommand::RevokeMany {
        tenant: TENANT,
        exemptions: vec![(number(i), RequestId(id))],
        removal: removal(request, noon),
    };
    let refused = |since| move |outcome: &Result<u128, ShardRefusal>| *outcome == Err(ShardRefusal::Revoked(since));

    // Both were read before the file renewed them.
    for i in [1, 2] {
        let id = u128::from(i) * 10;
        file(&lone, vec![(i, bought(id, may, "shop")), (i, bought(id + 1, june, "shop"))]).await;
        file(&lone, vec![(i, bought(id + 2, may, "fair"))]).await;
    }
    assert_eq!(lone.write(revoke(1, 100, &[10])).await, ShardReply::Revoked { removed: 1 });
    assert_eq!(lone.write(many(2, 20, 101)).await, ShardReply::Revoked { removed: 1 });
    assert_eq!((lifting(&lone, 1), lifting(&lone, 2)), (vec![12], vec![22]));
    // All of them: those that nobody has read, too.
    assert_eq!(lone.write(revoke(1, 102, &[])).await, ShardReply::Revoked { removed: 1 });
    assert_eq!(lone.write(revoke(1, 102, &[])).await, ShardReply::Revoked { removed: 1 });
    assert!(lifting(&lone, 1).is_empty());

    // Where none stands, a revocation comes before the file that says the purchase.
    assert_eq!(lone.write(revoke(3, 103, &[])).await, ShardReply::Revoked { removed: 0 });
    assert_eq!(lone.write(many(4, 99, 104)).await, ShardReply::Revoked { removed: 0 });
    for i in [1, 2, 3, 4] {
        let id = u128::from(i) * 1_000;
        let late = file(&lone, vec![(i, bought(id, june, "web")), (i, bought(id + 1, day, "web"))]).await;
        assert!(late.iter().all(refused(day)), "{i}: {late:?}");
        assert_eq!(file(&lone, vec![(i, bought(id + 2, july, "web"))]).await, [Ok(id + 2)]);
    }
    assert_eq!(file(&lone, vec![(5, bought(5_000, june, "shop"))]).await, [Ok(5_000)]);
    assert_eq!(lone.write(revoke(5, 5_000, &[7])).await, ShardReply::Refused(ShardRefusal::RequestReused));
    lone.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_opt_out_that_is_taken_in_from_elsewhere_bars_no_later_purchase() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    let (may, june) = (date(2026, 5, 1), date(2026, 6, 1));
    let granted = |id| Exemption { granted_ms: 1_790_000_000_000, ..bought(id, june, "shop") };
    file(&lone, vec![(1, granted(1))]).await;
    // 2026-05-01.
    let old = Suppression { added_ms: 1_777_593_600_000, ..suppression(2) };
    lone.write(ShardCommand::Suppress(dnc_core::command::Addition { suppression: old, ..addition(1, 2) })).await;
    assert!(lifting(&lone, 1).is_empty());
    let again = file(&lone, vec![(1, bought(3, may, "shop")), (1, granted(4))]).await;
    assert_eq!(again, [Err(ShardRefusal::OptedOut(may)), Ok(4)]);
    lone.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exemptions_are_found_in_the_order_of_their_numbers() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    let of = |i: u64| if i.is_multiple_of(3) { "fair" } else { "shop" };
    let grants = (0..12).map(|i| (i, bought(u128::from(i) + 1, date(2026, 5, 1), of(i)))).collect();
    assert!(file(&lone, grants).await.iter().all(Result::is_ok));
    lone.write(revoke(5, 50, &[6])).await;
    let search = |source: Option<&str>, ended, after, limit| {
        let source = source.map(str::to_owned);
        let search =
            ExemptionSearch { tenant: TENANT, first: 0, last: u64::MAX, source, ground: None, ended, after, limit };
        match lone.ask(&ShardQuery::SearchExemptions(search)) {
            ShardAnswer::FoundExemptions { found, more } => (found, more),
            other => panic!("{other:?}"),
        }
    };
    let (first, more) = search(Some("shop"), false, None, 5);
    assert_eq!((first.len(), more), (5, true));
    let (rest, more) = search(Some("shop"), false, Some(first[4].place.clone()), 5);
    assert_eq!((rest.len(), more), (2, false));
    let all: Vec<_> = first.iter().chain(&rest).map(|found| found.number).collect();
    assert!(all.is_sorted() && !all.contains(&number(5)) && !all.contains(&number(3)), "{all:?}");
    let (ended, _) = search(None, true, None, 5);
    assert_eq!(ended.iter().map(|found| found.number).collect::<Vec<_>>(), [number(5)]);
    lone.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revocation_ends_what_came_after_a_file_had_left_the_named_one_out() {
    let folder = tempfile::tempdir().expect("folder");
    let lone = Lone::start(folder.path()).await;
    let many = |i, id, removal| {
        let exemptions = vec![(number(i), RequestId(id))];
        ShardCommand::RevokeMany { tenant: TENANT, exemptions, removal }
    };
    for i in [1, 2] {
        let id = u128::from(i) * 10;
        file(&lone, vec![(i, bought(id, date(2026, 6, 1), "shop"))]).await;
        // The file was wrong about the day, and says an earlier one now.
        lone.write(many(i, id, Removal { request: None, ..removal(7, 9) })).await;
        assert_eq!(file(&lone, vec![(i, bought(id + 1, date(2026, 5, 1), "shop"))]).await, [Ok(id + 1)]);
    }
    assert_eq!(lone.write(many(2, 20, removal(8, 10))).await, ShardReply::Revoked { removed: 1 });
    let revoke = ShardCommand::Revoke {
        request: RequestId(9),
        number: number(1),
        tenant: TENANT,
        exemptions: vec![RequestId(10)],
        removal: removal(9, 10),
    };
    assert_eq!(lone.write(revoke).await, ShardReply::Revoked { removed: 1 });
    assert!(lifting(&lone, 1).is_empty() && lifting(&lone, 2).is_empty());
    lone.stop().await;
}
