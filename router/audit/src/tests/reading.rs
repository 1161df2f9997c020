//! Searches, proofs, exports and reports.

use dnc_clock::{time, today};
use dnc_cluster::testing::listed;
use dnc_core::verdict::{Cause, Verdict};
use futures::TryStreamExt;
use parquet::file::reader::{FileReader, SerializedFileReader};

use super::*;

#[tokio::test]
async fn a_record_says_who_asked_and_what_spoke_for_the_answer_and_no_file_names_its_number() {
    let desk = Desk::open().await;
    check_at(&desk.audit, DEFAULT_TENANT_ID, 1_797_000_000_120, &[ANN], listed("federal")).await;
    let [record] = &desk.history(ANN).await[..] else { panic!("not one record") };
    assert_eq!(
        (&*record.at, &*record.verdict, &*record.evidence[0].registry),
        ("2026-12-11T14:40:00.120Z", "LISTED", "federal")
    );
    assert_eq!([&record.key, &record.call_id, &record.checked_by], ["dialer", "call-1", "agent"]);
    assert_eq!(
        (record.latency_us, record.revision, &record.reasons[..]),
        (90, 7, &["federal_dnc_registry".to_owned()][..])
    );
    for file in files(&desk.path("archive")) {
        let bytes = std::fs::read(&file).expect("read");
        assert!(
            !["2015550100", "call-1"].iter().any(|text| String::from_utf8_lossy(&bytes).contains(text)),
            "{file:?}"
        );
    }
}

#[tokio::test]
async fn pages_and_filters_find_each_record_once() {
    let desk = Desk::open().await;
    let noon = 1_797_000_000_000;
    for (at_ms, judgement) in
        [(noon, clear("federal")), (noon + DAY_MS, listed("federal")), (noon + 5_000, listed("federal"))]
    {
        check_at(&desk.audit, DEFAULT_TENANT_ID, at_ms, &[ANN, BOB, ANN], judgement).await;
        desk.archive().await;
    }
    let (mut paged, mut cursor) = (Vec::new(), String::new());
    while paged.is_empty() || !cursor.is_empty() {
        let asked = v1::SearchAuditRequest { filter: Some(of_number(ANN)), limit: 1, cursor };
        let page = desk.audit.search(READER, asked).await.expect("found");
        paged.extend(page.records);
        cursor = page.cursor;
    }
    assert_eq!((paged.len(), &paged), (6, &desk.history(ANN).await));
    let bob = || of_number(BOB);
    for (filter, count) in [
        (v1::AuditFilter { until: "2026-12-11".into(), ..bob() }, 2),
        (v1::AuditFilter { from: "2026-12-11T09:40:01-05:00".into(), ..bob() }, 2),
        (v1::AuditFilter { verdict: "clear".into(), ..bob() }, 1),
        (v1::AuditFilter { call_id: "call-1".into(), ..v1::AuditFilter::default() }, 9),
        (v1::AuditFilter { kind: "calls".into(), ..bob() }, 0),
    ] {
        assert_eq!(desk.search(filter.clone()).await.expect("found").len(), count, "{filter:?}");
    }
    let refused =
        desk.search(v1::AuditFilter { from: "2026-12-11 14:40".into(), ..bob() }).await.expect_err("no offset");
    assert!(refused.to_string().starts_with("from: must be a date"), "{refused}");
}

#[tokio::test]
async fn a_tenant_reads_and_proves_its_own_records_alone() {
    let desk = Desk::open().await;
    let acme = Reader { tenant: desk.fake.tenant("acme"), may_see_cluster: false };
    desk.check(&[ANN]).await;
    let id = desk.history(ANN).await.remove(0).id;
    let asked = |filter| v1::SearchAuditRequest { filter: Some(filter), ..v1::SearchAuditRequest::default() };
    assert_eq!(desk.audit.search(acme, asked(of_number(ANN))).await.expect("found").records, []);
    let of_cluster = asked(v1::AuditFilter { cluster: true, ..v1::AuditFilter::default() });
    assert!(matches!(desk.audit.search(acme, of_cluster).await, Err(Error::NotTheirs)));
    assert!(matches!(
        desk.audit.prove(acme, v1::ProveRecordRequest { id, cluster: false }).await,
        Err(Error::NoRecord)
    ));
}

#[tokio::test]
async fn a_block_without_its_key_is_an_error_and_not_a_shorter_history() {
    let desk = Desk::open().await;
    desk.check(&[ANN]).await;
    desk.archive().await;
    std::fs::remove_dir_all(desk.path("archive/keys/default")).expect("deleted");
    assert!(matches!(desk.search(of_number(ANN)).await, Err(Error::Damaged { .. })));
}

#[tokio::test]
async fn both_exports_hold_every_record() {
    let desk = Desk::open().await;
    desk.check(&vec![ANN; 17_000]).await;
    let export = async |format| {
        let export = desk.audit.export(READER, of_number(ANN), format).await.expect("begun");
        export.pieces.try_concat().await.expect("whole")
    };
    let csv = String::from_utf8(export(Format::Csv).await).expect("text");
    assert!(csv.starts_with("id,at,event,phone_number,verdict,") && csv.lines().count() == 17_001);
    std::fs::write(desk.path("records.parquet"), export(Format::Parquet).await).expect("written");
    let file =
        SerializedFileReader::new(std::fs::File::open(desk.path("records.parquet")).expect("there")).expect("Parquet");
    assert_eq!((file.num_row_groups(), file.metadata().file_metadata().num_rows()), (2, 17_000));
    let last = file.get_row_group(1).expect("a group").get_row_iter(None).expect("rows").last();
    let last = last.expect("a row").expect("read").to_string();
    assert!(last.contains(":16999\"") && last.contains(ANN) && last.contains("latency_us: 90"), "{last}");
}

#[tokio::test]
async fn a_report_counts_records_and_names_the_calls_without_a_fitting_check() {
    let desk = violations::with_history().await;
    let (called, third, fourth) = (words::midnight(today()) - DAY_MS, "+12015550102", "+12015550103");
    let unknown = Judgement { verdict: Verdict::Unknown(Cause::Stale), ..clear("federal") };
    for (at_ms, number, judgement) in [
        (called - DAY_MS, ANN, Judgement { evidence: vec![], ..clear("federal") }),
        (called, BOB, listed("federal")),
        (called, third, unknown),
    ] {
        check_at(&desk.audit, DEFAULT_TENANT_ID, at_ms, &[number], judgement).await;
    }
    let call = |number: &str| v1::MadeCall {
        phone_number: number.into(),
        called_at: time(called + 9_000),
        ..v1::MadeCall::default()
    };
    for _ in 0..2 {
        let calls = v1::ReportCallsRequest { calls: [ANN, BOB, third, fourth].map(call).into() };
        desk.audit.report_calls(DEFAULT_TENANT_ID, calls, LONG).await.expect("recorded");
    }
    let day = words::day(called).to_string();
    let period = Some(v1::Period { start_date: day.clone(), end_date: day, days: 1 });
    let counted = v1::ComplianceReport { period, total_checks: 2, ..v1::ComplianceReport::default() };
    let report = desk.audit.report(DEFAULT_TENANT_ID, &counted, LONG).await.expect("it has the archive");
    assert_eq!((report.complete, report.checks, report.listed, report.calls), (true, 2, 1, 4), "{report:?}");
    let named: Vec<_> = report.first_violations.iter().map(|one| (&*one.phone_number, &*one.kind)).collect();
    assert_eq!(named, [(BOB, "listed"), (third, "unknown"), (fourth, "unchecked")]);
    let states: Vec<_> = report.safe_harbor.iter().map(|one| one.state.as_str()).collect();
    assert_eq!(states, ["met", "not_met", "met", "met"]);
    desk.prove(&report.first_violations[0].check_record).await.expect("proven");

    let early = v1::ReportCallsRequest {
        calls: vec![call(ANN), v1::MadeCall { called_at: time(now_ms() + DAY_MS), ..call(BOB) }],
    };
    let refused = desk.audit.report_calls(DEFAULT_TENANT_ID, early, LONG).await.expect_err("refused");
    assert_eq!(refused.to_string(), "calls: call 1: called_at: must not be in the future");
}
