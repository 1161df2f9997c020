//! The index by number saves reading, and never changes a result.

use dnc_core::audit::Policy;
use dnc_core::catalog::Change;
use dnc_core::tenant::SettingsPatch;
use jiff::civil::Date;

use super::*;
use crate::archive::Scope;

const DAYS: u64 = 20;

/// One block of checks for each of the last days. Only the oldest and the newest have Ann.
async fn indexed() -> Desk {
    let desk = Desk::open().await;
    for age in (1..=DAYS).rev() {
        let others: Vec<String> = (0..200).map(|line| format!("+1312555{:04}", age * 200 + line)).collect();
        let ann = [1, DAYS].contains(&age).then_some(ANN);
        let numbers: Vec<&str> = others.iter().map(String::as_str).chain(ann).collect();
        check_at(&desk.audit, DEFAULT_TENANT_ID, now_ms() - age * DAY_MS, &numbers, clear("federal")).await;
    }
    desk.archive().await;
    assert_eq!(desk.skipped(ANN).await, 0);
    desk.index().await;
    desk
}

impl Desk {
    /// The count of blocks that a search for a number does not read.
    async fn skipped(&self, phone_number: &str) -> u64 {
        let (archiver, scope) =
            (self.audit.archiver().expect("an archiver"), Scope::days("default", Date::MIN..=Date::MAX, None));
        let log = archiver.log().await.expect("a log");
        archiver.blocks_without(&log, &scope, number(phone_number).to_u64()).await.expect("looked up").len() as u64
    }

    fn segments(&self) -> Vec<PathBuf> {
        [files(&self.path("archive/index/default")), files(&self.path("archive/keys/_index/default"))].concat()
    }
}

#[tokio::test]
async fn a_search_skips_the_indexed_blocks_without_its_number_and_reads_newer_ones() {
    let desk = indexed().await;
    assert_eq!((desk.skipped(ANN).await, desk.history(ANN).await.len()), (DAYS - 2, 2));
    check_at(&desk.audit, DEFAULT_TENANT_ID, now_ms() - 5 * DAY_MS, &[ANN], clear("federal")).await;
    assert_eq!(desk.history(ANN).await.len(), 3);
}

#[tokio::test]
async fn a_modified_segment_hides_no_record_is_reported_and_is_rebuilt() {
    let desk = indexed().await;
    for file in desk.segments() {
        std::fs::write(&file, vec![0; std::fs::read(&file).expect("read").len()]).expect("overwritten");
    }
    assert_eq!(desk.history(ANN).await.len(), 2);
    assert!(!desk.verify(&[]).await.intact);
    desk.index().await;
    assert_eq!((desk.verify(&[]).await.faults, desk.skipped(ANN).await), (vec![], DAYS - 2));
}

#[tokio::test]
async fn erasure_and_expiry_delete_the_segments_that_had_their_records() {
    let desk = indexed().await;
    let before = desk.segments();
    let erasure = v1::EraseAuditRequest { phone_number: ANN.into(), ..v1::EraseAuditRequest::default() };
    assert_eq!(desk.audit.erase(DEFAULT_TENANT_ID, erasure).await.expect("erased").records, 2);
    assert_eq!(before.iter().filter(|file| !file.exists()).count(), 4, "two segments and their keys");
    desk.index().await;
    assert!(desk.skipped(ANN).await >= DAYS);

    let audit = Some(Policy { keep_checks: 10, ..Policy::default() });
    desk.fake
        .change(Change::PatchTenant(SettingsPatch { audit, ..SettingsPatch::new(DEFAULT_TENANT_ID, None) }.into()));
    desk.audit.archiver().expect("an archiver").expire(now_ms()).await.expect("expired");
    let oldest = words::day(now_ms() - 10 * DAY_MS).to_string();
    assert!(desk.segments().iter().all(|file| *file.file_name().expect("a name").to_string_lossy() >= *oldest));
}
