//! Erasure, expiry and holds.

use dnc_core::audit::Policy;
use dnc_core::catalog::Change;
use dnc_core::tenant::SettingsPatch;

use super::*;

fn erasure(phone_number: &str, dry_run: bool) -> v1::EraseAuditRequest {
    v1::EraseAuditRequest { phone_number: phone_number.into(), dry_run, ..v1::EraseAuditRequest::default() }
}

/// Keeps checks for 10 days.
fn set_hold(desk: &Desk, hold: Option<&str>) {
    let policy = Policy { keep_checks: 10, hold: hold.map(Into::into), ..Policy::default() };
    desk.fake.change(Change::PatchTenant(
        SettingsPatch { audit: Some(policy), ..SettingsPatch::new(DEFAULT_TENANT_ID, None) }.into(),
    ));
}

#[tokio::test]
async fn an_erased_person_is_in_no_copy_of_the_blocks_and_all_other_proofs_hold() {
    let desk = Desk::open().await;
    desk.check(&[BOB, ANN, BOB]).await;
    desk.archive().await;
    desk.check(&[ANN]).await;
    let (of_ann, of_bob) = (desk.history(ANN).await, desk.history(BOB).await);
    let earlier = desk.prove(&of_bob[0].id).await.expect("proven");
    copy(&desk.path("archive/blocks"), &desk.path("backup"));
    let first_key =
        files(&desk.path("archive/keys/default")).into_iter().find(|key| key.to_string_lossy().ends_with(".checks.0"));
    let first_key = first_key.map(|key| (std::fs::read(&key).expect("read"), key)).expect("a key");

    for (dry_run, records) in [(true, 2), (false, 2), (false, 0)] {
        let done = desk.audit.erase(DEFAULT_TENANT_ID, erasure(ANN, dry_run)).await.expect("done");
        assert_eq!((done.records, done.blocks), (records, records));
    }
    for file in files(&desk.path("backup")) {
        let restored = desk.path("archive/blocks").join(file.strip_prefix(desk.path("backup")).expect("below it"));
        std::fs::copy(file, restored).expect("restored");
    }
    assert_eq!((desk.history(ANN).await, &desk.history(BOB).await), (vec![], &of_bob));
    assert!(matches!(desk.prove(&of_ann[0].id).await, Err(Error::NoRecord)));
    for proof in [earlier, desk.prove(&of_bob[1].id).await.expect("proven")] {
        assert_eq!(proof.verify(&desk.key()).expect("it holds").record.number, 12_015_550_101);
    }
    let keys = files(&desk.path("archive/keys/default"));
    assert!(!keys.iter().any(|key| key.to_string_lossy().ends_with(".checks.0")), "{keys:?}");
    let found = desk.audit.verify().await.expect("verified");
    assert_eq!((found.faults, found.erased_records), (vec![], 2));

    std::fs::write(first_key.1, first_key.0).expect("a copy of the keys comes back");
    assert_eq!(desk.verify(&[]).await.diagnostics[0].code, "audit_erasure_incomplete");
    desk.audit.erase(DEFAULT_TENANT_ID, erasure(ANN, false)).await.expect("done");
    assert!(desk.verify(&[]).await.intact);
}

#[tokio::test]
async fn records_expire_by_kind_after_their_days_and_not_under_a_hold() {
    let desk = Desk::open().await;
    for days in [11, 10] {
        check_at(&desk.audit, DEFAULT_TENANT_ID, now_ms() - days * DAY_MS, &[ANN], clear("federal")).await;
    }
    set_hold(&desk, Some("a lawsuit"));
    let (archiver, before) = (desk.audit.archiver().expect("it has one"), desk.history(ANN).await);
    archiver.expire(now_ms()).await.expect("looked");
    assert_eq!(desk.history(ANN).await.len(), 2);
    assert!(matches!(desk.audit.erase(DEFAULT_TENANT_ID, erasure(ANN, false)).await, Err(Error::Held)));

    set_hold(&desk, None);
    archiver.expire(now_ms()).await.expect("expired");
    assert_eq!(desk.history(ANN).await, before[1..]);
    assert!(matches!(desk.prove(&before[0].id).await, Err(Error::NoRecord)));
    let found = desk.verify(&[]).await;
    assert_eq!((found.faults, found.expired_blocks), (vec![], 1));
}

#[tokio::test]
async fn a_clock_that_jumps_ahead_deletes_nothing_until_it_is_confirmed_and_a_week_has_passed() {
    let desk = Desk::open().await;
    desk.check(&[ANN]).await;
    desk.archive().await;
    let (later, archiver) = (now_ms() + 2_200 * DAY_MS, desk.audit.archiver().expect("an archiver"));
    desk.fake.change(Change::ObserveClock { now_ms: now_ms(), confirm: false });
    let reports = [(later, false), (later, true)].into_iter().chain((1..=7).map(|day| (later + day * DAY_MS, false)));
    for (now_ms, confirm) in reports {
        assert_eq!(desk.history(ANN).await.len(), 1);
        desk.fake.change(Change::ObserveClock { now_ms, confirm });
        archiver.expire(now_ms).await.expect("done");
    }
    assert_eq!(desk.history(ANN).await, []);
}
