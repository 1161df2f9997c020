//! Searches, proofs, exports and reports.

use dnc_cluster::testing::listed;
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
