//! Tests that the phone number index saves reads and never changes a result.

use dnc_core::catalog::Change;
use dnc_core::catalog::audit::TenantAuditPolicy;
use dnc_core::catalog::tenant::SettingsPatch;
use jiff::civil::Date;

use super::*;
use crate::archive::ScanScope;

const DAYS: u64 = 20;

/// Archives and indexes one block of checks for each of the last `DAYS` days. Only the oldest and the newest contain
/// `ANN`.
async fn indexed_fixture() -> AuditFixture {
    let fixture = AuditFixture::open().await;
    for age in (1..=DAYS).rev() {
        // One other number, because each distinct number can be a false positive under the index's random secret.
        let ann = [1, DAYS].contains(&age).then_some(ANN);
        let numbers: Vec<&str> = std::iter::repeat_n("+13125550100", 200).chain(ann).collect();
        record_checks_at(
            &fixture.audit,
            DEFAULT_TENANT_ID,
            now_ms() - age * DAY_MS,
            &numbers,
            clear_evaluation("federal"),
        )
        .await;
    }
    fixture.archive_pending().await;
    assert_eq!(fixture.skipped_blocks(ANN).await, 0);
    fixture.build_index().await;
    fixture
}

impl AuditFixture {
    /// The count of blocks that a search for a number does not read.
    async fn skipped_blocks(&self, phone_number: &str) -> u64 {
        let (archiver, scope) =
            (self.audit.archiver().expect("an archiver"), ScanScope::new("default", Date::MIN..=Date::MAX, None));
        let log = archiver.read_log().await.expect("a log");
        archiver.blocks_without(&log, &scope, number(phone_number).to_u64()).await.expect("looked up").len() as u64
    }

    fn segment_files(&self) -> Vec<PathBuf> {
        [list_files(&self.path("archive/index/default")), list_files(&self.path("archive/keys/_index/default"))]
            .concat()
    }
}

#[tokio::test]
async fn a_search_skips_the_indexed_blocks_without_its_number_and_reads_newer_ones() {
    let fixture = indexed_fixture().await;
    assert_eq!((fixture.skipped_blocks(ANN).await, fixture.history(ANN).await.len()), (DAYS - 2, 2));
    record_checks_at(&fixture.audit, DEFAULT_TENANT_ID, now_ms() - 5 * DAY_MS, &[ANN], clear_evaluation("federal"))
        .await;
    assert_eq!(fixture.history(ANN).await.len(), 3);
}

#[tokio::test]
async fn a_modified_segment_hides_no_record_is_reported_and_is_rebuilt() {
    let fixture = indexed_fixture().await;
    for file in fixture.segment_files() {
        std::fs::write(&file, vec![0; std::fs::read(&file).expect("read").len()]).expect("overwritten");
    }
    assert_eq!(fixture.history(ANN).await.len(), 2);
    assert!(!fixture.verify(&[]).await.intact);
    fixture.build_index().await;
    assert_eq!((fixture.verify(&[]).await.faults, fixture.skipped_blocks(ANN).await), (vec![], DAYS - 2));
}

#[tokio::test]
async fn an_erasure_opens_no_indexed_block_without_its_number() {
    let fixture = indexed_fixture().await;
    let (archive, mut spoiled) = (&fixture.audit.archiver().expect("an archiver").archive, 0);
    for age in 2..DAYS {
        let day = dnc_clock::utc_date(now_ms() - age * DAY_MS);
        for name in archive.blocks("default", day).await.expect("listed").keys() {
            archive.storage.write(&name.path(), "not a block".into()).await.expect("overwritten");
            spoiled += 1;
        }
    }
    let erasure = v1::EraseAuditRequest { phone_number: ANN.into(), ..v1::EraseAuditRequest::default() };
    let erased = fixture.audit.erase(DEFAULT_TENANT_ID, erasure).await.expect("erased");
    assert_eq!((spoiled, erased.records), (DAYS - 2, 2));
}

#[tokio::test]
async fn an_erasure_reads_no_tile_for_the_blocks_that_the_index_rules_out() {
    let fixture = indexed_fixture().await;
    let resumed = |run: u32| dnc_proof::entry::LogEvent::Resumed { run: run.to_string() };
    let archiver = fixture.audit.archiver().expect("an archiver");
    archiver.append_events((0..600).map(resumed).collect()).await.expect("append the events");
    assert_eq!(fixture.history(ANN).await.len(), 2);
    std::fs::remove_file(fixture.path("archive/tile/0/000")).expect("removed");
    let erasure = v1::EraseAuditRequest { phone_number: BOB.into(), ..v1::EraseAuditRequest::default() };
    assert_eq!(fixture.audit.erase(DEFAULT_TENANT_ID, erasure).await.expect("erased").records, 0);
}

#[tokio::test]
async fn erasure_and_expiry_delete_the_segments_that_had_their_records() {
    let fixture = indexed_fixture().await;
    let before = fixture.segment_files();
    let erasure = v1::EraseAuditRequest { phone_number: ANN.into(), ..v1::EraseAuditRequest::default() };
    assert_eq!(fixture.audit.erase(DEFAULT_TENANT_ID, erasure).await.expect("erased").records, 2);
    assert_eq!(before.iter().filter(|file| !file.exists()).count(), 4, "two segments and their keys");
    fixture.build_index().await;
    assert!(fixture.skipped_blocks(ANN).await >= DAYS);

    let audit = Some(TenantAuditPolicy { keep_checks: 10, ..TenantAuditPolicy::default() });
    fixture
        .fake
        .change(Change::PatchTenant(SettingsPatch { audit, ..SettingsPatch::new(DEFAULT_TENANT_ID, None) }.into()));
    fixture.audit.archiver().expect("an archiver").expire(now_ms()).await.expect("expired");
    let oldest = dnc_clock::utc_date(now_ms() - 10 * DAY_MS).to_string();
    assert!(fixture.segment_files().iter().all(|file| *file.file_name().expect("a name").to_string_lossy() >= *oldest));
}
