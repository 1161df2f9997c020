//! Tests of erasure, expiry and legal holds.

use dnc_core::catalog::Change;
use dnc_core::catalog::audit::TenantAuditPolicy;
use dnc_core::catalog::tenant::SettingsPatch;

use super::*;

fn erase_request(phone_number: &str, dry_run: bool) -> v1::EraseAuditRequest {
    v1::EraseAuditRequest { phone_number: phone_number.into(), dry_run, ..v1::EraseAuditRequest::default() }
}

/// Sets or clears the legal hold, with a 10-day retention period for checks.
fn set_hold(fixture: &AuditFixture, hold: Option<&str>) {
    let policy = TenantAuditPolicy { keep_checks: 10, hold: hold.map(Into::into), ..TenantAuditPolicy::default() };
    fixture.fake.change(Change::PatchTenant(
        SettingsPatch { audit: Some(policy), ..SettingsPatch::new(DEFAULT_TENANT_ID, None) }.into(),
    ));
}

#[tokio::test]
async fn erasure_survives_block_restore_and_keeps_other_proofs_valid() {
    let fixture = AuditFixture::open().await;
    fixture.record_checks(&[BOB, ANN, BOB]).await;
    fixture.archive_pending().await;
    fixture.record_checks(&[ANN]).await;
    let (ann_records, bob_records) = (fixture.history(ANN).await, fixture.history(BOB).await);
    let earlier_proof = fixture.prove(&bob_records[0].id).await.expect("proven");
    copy_dir(&fixture.path("archive/blocks"), &fixture.path("backup"));
    let first_key = list_files(&fixture.path("archive/keys/default"))
        .into_iter()
        .find(|key| key.to_string_lossy().ends_with(".checks.0"));
    let first_key = first_key.map(|key| (std::fs::read(&key).expect("read"), key)).expect("a key");

    for (dry_run, records) in [(true, 2), (false, 2), (false, 0)] {
        let response = fixture.audit.erase(DEFAULT_TENANT_ID, erase_request(ANN, dry_run)).await.expect("done");
        assert_eq!((response.records, response.blocks), (records, records));
    }
    for file in list_files(&fixture.path("backup")) {
        let restored = fixture
            .path("archive/blocks")
            .join(file.strip_prefix(fixture.path("backup")).expect("the file is under the backup directory"));
        std::fs::copy(file, restored).expect("restored");
    }
    assert_eq!((fixture.history(ANN).await, &fixture.history(BOB).await), (vec![], &bob_records));
    assert!(matches!(fixture.prove(&ann_records[0].id).await, Err(Error::RecordNotFound)));
    for proof in [earlier_proof, fixture.prove(&bob_records[1].id).await.expect("proven")] {
        assert_eq!(
            proof.verify(&fixture.public_key()).expect("the proof should be valid").record.number,
            12_015_550_101
        );
    }
    let keys = list_files(&fixture.path("archive/keys/default"));
    assert!(!keys.iter().any(|key| key.to_string_lossy().ends_with(".checks.0")), "{keys:?}");
    let verification = fixture.audit.verify().await.expect("verified");
    assert_eq!((verification.faults, verification.erased_records), (vec![], 2));

    std::fs::write(first_key.1, first_key.0).expect("restore the old key");
    assert_eq!(fixture.verify(&[]).await.diagnostics[0].code, "audit_erasure_incomplete");
    fixture.audit.erase(DEFAULT_TENANT_ID, erase_request(ANN, /* dry_run */ false)).await.expect("done");
    assert!(fixture.verify(&[]).await.intact);
}

#[tokio::test]
async fn records_expire_after_retention_unless_under_legal_hold() {
    let fixture = AuditFixture::open().await;
    for days in [11, 10] {
        record_checks_at(
            &fixture.audit,
            DEFAULT_TENANT_ID,
            now_ms() - days * DAY_MS,
            &[ANN],
            clear_evaluation("federal"),
        )
        .await;
    }
    set_hold(&fixture, Some("a lawsuit"));
    let (archiver, before) = (fixture.audit.archiver().expect("an archiver"), fixture.history(ANN).await);
    archiver.expire(now_ms()).await.expect("expiry should run");
    assert_eq!(fixture.history(ANN).await.len(), 2);
    assert!(matches!(fixture.audit.erase(DEFAULT_TENANT_ID, erase_request(ANN, false)).await, Err(Error::LegalHold)));

    set_hold(&fixture, None);
    archiver.expire(now_ms()).await.expect("expired");
    assert_eq!(fixture.history(ANN).await, before[1..]);
    assert!(matches!(fixture.prove(&before[0].id).await, Err(Error::RecordNotFound)));
    let verification = fixture.verify(&[]).await;
    assert_eq!((verification.faults, verification.expired_blocks), (vec![], 1));
}

#[tokio::test]
async fn a_clock_that_jumps_ahead_deletes_nothing_until_it_is_confirmed_and_a_week_has_passed() {
    let fixture = AuditFixture::open().await;
    fixture.record_checks(&[ANN]).await;
    fixture.archive_pending().await;
    let (later, archiver) = (now_ms() + 2_200 * DAY_MS, fixture.audit.archiver().expect("an archiver"));
    fixture.fake.change(Change::ObserveClock { now_ms: now_ms(), confirm: false });
    let reports = [(later, false), (later, true)].into_iter().chain((1..=7).map(|day| (later + day * DAY_MS, false)));
    for (now_ms, confirm) in reports {
        assert_eq!(fixture.history(ANN).await.len(), 1);
        fixture.fake.change(Change::ObserveClock { now_ms, confirm });
        archiver.expire(now_ms).await.expect("done");
    }
    assert_eq!(fixture.history(ANN).await, []);
}
