//! Readers take the list of blocks from the log.

use dnc_audit::Error;
use dnc_audit::archive::{Omissions, Scope};
use dnc_clock::today;
use dnc_core::audit::Policy;
use dnc_core::catalog::Change;
use dnc_core::tenant::SettingsPatch;
use dnc_proof::entry::{Cause, Gap, Statement};
use futures::TryStreamExt;
use jiff::civil::Date;

use super::*;

fn keep_checks(desk: &Desk, keep_checks: u16) {
    let audit = Some(Policy { keep_checks, ..Policy::default() });
    desk.fake
        .change(Change::PatchTenant(SettingsPatch { audit, ..SettingsPatch::new(DEFAULT_TENANT_ID, None) }.into()));
}

fn erasure(dry_run: bool) -> v1::EraseAuditRequest {
    v1::EraseAuditRequest { phone_number: ANN.into(), dry_run, ..v1::EraseAuditRequest::default() }
}

async fn exported_lines(desk: &Desk) -> Result<usize, Error> {
    let csv = desk.audit.export(READER, of_number(ANN), Format::Csv).await?.pieces.try_concat().await?;
    Ok(String::from_utf8(csv).expect("text").lines().count())
}

async fn omissions(desk: &Desk, first: Date) -> Omissions {
    let log = desk.audit.archiver().expect("an archiver").log().await.expect("a log");
    let mut walk = desk.audit.walk(&log, Scope::days("default", first..=Date::MAX, None)).await.expect("started");
    while walk.next().await.expect("read").is_some() {}
    walk.omissions().clone()
}

/// An archive with one check that is 11 days old and one of today.
async fn filled() -> Desk {
    let desk = Desk::open().await;
    check_at(&desk.audit, DEFAULT_TENANT_ID, now_ms() - 11 * DAY_MS, &[ANN], clear("federal")).await;
    desk.check(&[BOB, ANN]).await;
    desk.archive().await;
    desk
}

#[tokio::test]
async fn no_deleted_file_shortens_any_result_silently() {
    let desk = filled().await;
    check_at(&desk.audit, DEFAULT_TENANT_ID, now_ms(), &[ANN], dnc_cluster::testing::listed("federal")).await;
    let call = v1::MadeCall { phone_number: ANN.into(), called_at: dnc_clock::time(now_ms()), ..Default::default() };
    desk.compliance()
        .report_calls(DEFAULT_TENANT_ID, v1::ReportCallsRequest { calls: vec![call] }, LONG)
        .await
        .expect("recorded");
    desk.archive().await;
    desk.index().await;
    let days = words::day(now_ms() - 11 * DAY_MS)..=today();
    for file in files(&desk.path("archive")) {
        // Reads are logged, which replaces partial tiles.
        let Ok(bytes) = std::fs::read(&file) else { continue };
        std::fs::remove_file(&file).expect("deleted");
        assert!(desk.search(of_number(ANN)).await.ok().is_none_or(|found| found.len() == 4), "{file:?}");
        let report = desk.report(days.clone()).await;
        assert!(!report.complete || (report.checks, report.calls, report.violations) == (4, 1, 1), "{file:?}");
        let request = v1::ListViolationsRequest::default();
        let page = desk.compliance().violations(DEFAULT_TENANT_ID, days.clone(), request).await;
        assert!(page.ok().is_none_or(|page| page.violations.len() == 1), "{file:?}");
        let proofs = |evidence: v1::NumberEvidence| Proof::decode_all(&evidence.proof).expect("proofs").len();
        assert!(desk.evidence(ANN).await.ok().is_none_or(|evidence| proofs(evidence) == 4), "{file:?}");
        assert!(exported_lines(&desk).await.ok().is_none_or(|lines| lines == 5), "{file:?}");
        let counted = desk.audit.erase(DEFAULT_TENANT_ID, erasure(true)).await;
        assert!(counted.ok().is_none_or(|counted| counted.records == 4), "{file:?}");
        if !file.exists() {
            std::fs::create_dir_all(file.parent().expect("a directory")).expect("created");
            std::fs::write(&file, bytes).expect("restored");
        }
    }
    assert_eq!(desk.history(ANN).await.len(), 4);
}

#[tokio::test]
async fn a_block_deleted_with_its_key_fails_readers_even_past_its_retention() {
    let desk = filled().await;
    let oldest = desk.history(ANN).await.remove(0);
    keep_checks(&desk, 10);
    for folder in ["blocks", "keys"] {
        std::fs::remove_dir_all(desk.path(&format!("archive/{folder}/default/{}", &oldest.at[..10]))).expect("deleted");
    }
    assert!(matches!(desk.search(of_number(ANN)).await, Err(Error::Damaged { .. })));
    assert!(matches!(exported_lines(&desk).await, Err(Error::Damaged { .. })));
    assert!(matches!(desk.prove(&oldest.id).await, Err(Error::Damaged { .. })));
    assert!(matches!(desk.audit.erase(DEFAULT_TENANT_ID, erasure(true)).await, Err(Error::Damaged { .. })));
}

#[tokio::test]
async fn a_walk_reports_the_expiries_erasures_and_gaps_of_its_scope() {
    let desk = filled().await;
    let (archiver, from) =
        (desk.audit.archiver().expect("an archiver"), dnc_audit::words::moment(now_ms() - 5 * DAY_MS));
    assert_eq!(omissions(&desk, Date::MIN).await, Omissions::default());
    let yesterday = today().yesterday().expect("a day");
    keep_checks(&desk, 10);
    archiver.expire(now_ms()).await.expect("expired");
    keep_checks(&desk, 100);
    desk.audit.erase(DEFAULT_TENANT_ID, erasure(false)).await.expect("erased");
    let (router, run) = ("router".into(), "run".into());
    let gap = Gap { cause: Cause::Lost, router, run, from, until: Some(from), after: 0, records: Some(1) };
    // Enough entries to span several bundles.
    let filler = (0..600).map(|run: u32| Statement::Resumed { run: run.to_string() });
    archiver.say(filler.chain([Statement::Gap(gap.clone())]).collect()).await.expect("logged");

    let mut all = omissions(&desk, Date::MIN).await;
    assert_eq!((all.expired.len(), all.erased_records, all.notes().len()), (1, 1, 3));
    assert_eq!(omissions(&desk, yesterday).await, Omissions { erased_records: 1, ..Omissions::default() });
    let asked = v1::SearchAuditRequest { filter: Some(of_number(BOB)), ..v1::SearchAuditRequest::default() };
    assert_eq!(desk.audit.search(READER, asked).await.expect("found").diagnostics, all.notes());
    all.merge(&all.clone());
    assert_eq!(all.gaps, [gap]);
}
