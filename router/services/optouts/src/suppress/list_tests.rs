//! Tests of searching, exporting and importing opt-outs across the 16 shards of a fake cluster.
//!
//! In an import's summary, `refused` counts rejected entries, and `ended` counts expired ones.

use std::time::Duration;

use dnc_cluster::testing::FakeCluster;
use dnc_core::base::failure::FailureKind;
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID as TENANT;
use futures::{StreamExt, TryStreamExt};
use prost::bytes::Bytes;

use super::*;

fn new_service(fake: &FakeCluster) -> Suppressions {
    Suppressions::new(fake.shared(), Duration::from_secs(5))
}

fn item(index: usize) -> Addition {
    Addition {
        phone_number: format!("20{}{:03}01{:02}", 1 + index % 2, 222 + index % 77, index % 100),
        reason: format!("reason {}", index % 3),
        added_by: format!("agent {}", index % 5),
        scope: ["tenant", "brand acme", "campaign spring, \"late\""][index % 3].into(),
        notes: "a line\nand \"another\",".into(),
        metadata: [("crm".into(), index.to_string())].into(),
        ..Addition::default()
    }
}

async fn service_with_entries(fake: &FakeCluster, count: usize) -> Suppressions {
    let service = new_service(fake);
    let items = (0..count).map(item).collect();
    let result = service.add_bulk(TENANT, Bulk { items, ..Bulk::default() }).await.expect("added");
    assert!(result.items.iter().all(|item| item.outcome == BulkItemOutcome::Acknowledged));
    service
}

/// Returns the entry IDs from all pages of a search.
async fn search_all(service: &Suppressions, request: &SearchRequest) -> Vec<String> {
    let mut request = request.clone();
    let mut ids = Vec::new();
    loop {
        let page = service.search(TENANT, &request).await.expect("a page");
        assert!(page.suppressions.len() <= request.limit as usize);
        ids.extend(page.suppressions.into_iter().map(|entry| entry.suppression_id));
        if page.cursor.is_empty() {
            return ids;
        }
        request.cursor = page.cursor;
    }
}

#[tokio::test]
async fn any_page_size_returns_every_entry_once_in_order() {
    let fake = FakeCluster::bootstrapped();
    let service = service_with_entries(&fake, 300).await;
    let expected = search_all(&service, &SearchRequest { limit: 1_000, ..SearchRequest::default() }).await;
    assert_eq!(expected.len(), 300);
    for limit in [1, 7, 100, 150, 300] {
        assert_eq!(
            search_all(&service, &SearchRequest { limit, ..SearchRequest::default() }).await,
            expected,
            "page size {limit}"
        );
    }
    let page =
        service.search(TENANT, &SearchRequest { limit: 1_000, ..SearchRequest::default() }).await.expect("a page");
    assert!(page.suppressions.is_sorted_by_key(|entry| entry.phone_number.clone()));
}

#[tokio::test]
async fn search_filters_by_each_field() {
    let fake = FakeCluster::bootstrapped();
    let service = service_with_entries(&fake, 30).await;
    let limit = 4;
    let with_limit = |request: SearchRequest| SearchRequest { limit, ..request };
    let count = async |request: SearchRequest| search_all(&service, &with_limit(request)).await.len();
    assert_eq!(count(SearchRequest { number: item(3).phone_number, ..SearchRequest::default() }).await, 1);
    assert_eq!(count(SearchRequest { prefix: "201".into(), ..SearchRequest::default() }).await, 15);
    assert_eq!(count(SearchRequest { prefix: "+120".into(), ..SearchRequest::default() }).await, 30);
    assert_eq!(count(SearchRequest { prefix: "+442".into(), ..SearchRequest::default() }).await, 0);
    assert_eq!(count(SearchRequest { reason: "reason 1".into(), ..SearchRequest::default() }).await, 10);
    assert_eq!(count(SearchRequest { reason: "reason".into(), ..SearchRequest::default() }).await, 0);
    assert_eq!(count(SearchRequest { added_by: "agent 4".into(), ..SearchRequest::default() }).await, 6);
    assert_eq!(count(SearchRequest { registry: "internal".into(), ..SearchRequest::default() }).await, 30);
    let past = || "2020-01-01T00:00:00Z".to_owned();
    let future = || "2999-01-01T00:00:00Z".to_owned();
    assert_eq!(count(SearchRequest { from: past(), ..SearchRequest::default() }).await, 30);
    assert_eq!(count(SearchRequest { until: past(), ..SearchRequest::default() }).await, 0);
    assert_eq!(
        count(SearchRequest { added_by: "agent 4".into(), from: future(), ..SearchRequest::default() }).await,
        0
    );
    assert_eq!(count(SearchRequest { not_verified_since: future(), ..SearchRequest::default() }).await, 30);
    assert_eq!(count(SearchRequest { not_verified_since: past(), ..SearchRequest::default() }).await, 0);
    let removal = Removal { phone_number: item(3).phone_number, reason: "wrong".into(), ..Removal::default() };
    service.remove(TENANT, removal).await.expect("removed");
    let removed = SearchRequest { removed: true, ..SearchRequest::default() };
    let page = service.search(TENANT, &removed).await.expect("a page");
    assert_eq!(page.suppressions.len(), 1);
    assert_eq!(page.suppressions[0].removal.as_ref().expect("a removal record").reason, "wrong");
    assert_eq!(count(SearchRequest::default()).await, 29);
    assert!(service.search(TenantId(9), &SearchRequest::default()).await.expect("a page").suppressions.is_empty());
}

#[tokio::test]
async fn prefix_search_pages_across_number_lengths() {
    let fake = FakeCluster::bootstrapped();
    let service = new_service(&fake);
    let numbers = ["+442079460000", "+44207946", "+4420794600", "+442079460001", "+4930123456"];
    let items = numbers.map(|number| Addition { phone_number: number.into(), ..Addition::default() }).to_vec();
    service.add_bulk(TENANT, Bulk { items, ..Bulk::default() }).await.expect("added");
    for limit in 1..6 {
        let ids =
            search_all(&service, &SearchRequest { prefix: "+442".into(), limit, ..SearchRequest::default() }).await;
        assert_eq!(ids.len(), 4, "page size {limit}");
    }
}

#[tokio::test]
async fn search_by_number_queries_one_shard() {
    let fake = FakeCluster::bootstrapped();
    let service = service_with_entries(&fake, 30).await;
    let before = fake.query_count();
    search_all(&service, &SearchRequest { number: "2015550100".into(), limit: 10, ..SearchRequest::default() }).await;
    assert_eq!(fake.query_count() - before, 1);
}

#[tokio::test]
async fn invalid_search_is_rejected_with_field_name() {
    let fake = FakeCluster::bootstrapped();
    let service = service_with_entries(&fake, 20).await;
    let base = SearchRequest::default;
    let page = service.search(TENANT, &SearchRequest { limit: 5, ..base() }).await.expect("a page");
    for (field, request) in [
        ("search", SearchRequest { number: "2015550100".into(), removed: true, ..base() }),
        ("number", SearchRequest { number: "911".into(), ..base() }),
        ("prefix", SearchRequest { prefix: "20".into(), ..base() }),
        ("from", SearchRequest { from: "yesterday".into(), ..base() }),
        ("from", SearchRequest { prefix: "201".into(), from: "2026-01-01T00:00:00Z".into(), ..base() }),
        ("from", SearchRequest { from: "2026-01-02T00:00:00Z".into(), until: "2026-01-01T00:00:00Z".into(), ..base() }),
        ("limit", SearchRequest { limit: 1_001, ..base() }),
        ("cursor", SearchRequest { cursor: "AAAA".into(), ..base() }),
        ("cursor", SearchRequest { cursor: page.cursor.clone(), prefix: "201".into(), ..base() }),
    ] {
        let error = service.search(TENANT, &request).await.expect_err(field);
        assert!(matches!(&error, Error::Invalid(invalid) if invalid.field == field), "{error}");
    }
    let other_tenant = service.search(TenantId(7), &SearchRequest { cursor: page.cursor, ..base() }).await;
    assert!(matches!(other_tenant, Err(Error::Invalid(invalid)) if invalid.field == "cursor"));
}

#[tokio::test]
async fn unresponsive_shard_returns_an_error_instead_of_a_partial_page() {
    let fake = FakeCluster::bootstrapped();
    let service = service_with_entries(&fake, 20).await;
    fake.fail_queries_after(10);
    let error = service.search(TENANT, &SearchRequest::default()).await.expect_err("a shard does not respond");
    assert_eq!(dnc_core::base::failure::Failure::kind(&error), FailureKind::Unavailable);
}

async fn export_text(service: &Suppressions, format: Format) -> Vec<u8> {
    let export = service.export(TENANT, format, "").await.expect("an export");
    let chunks: Vec<Bytes> = export.into_stream().try_collect().await.expect("a complete export");
    chunks.concat()
}

async fn import_text(
    service: &Suppressions,
    format: Format,
    text: &[u8],
    chunk_size: usize,
) -> Result<ImportSummary, Error> {
    let chunks: Vec<_> = text.chunks(chunk_size).map(|chunk| Ok(Bytes::copy_from_slice(chunk))).collect();
    service.import(TENANT, format, "", futures::stream::iter(chunks)).await
}

#[tokio::test]
async fn export_round_trips_byte_for_byte_through_another_cluster() {
    let fake = FakeCluster::bootstrapped();
    let service = service_with_entries(&fake, 400).await;
    let second_entry = Addition { expires_in: Some(3_600), force: true, ..item(7) };
    service.add(TENANT, second_entry).await.expect("added");
    for format in [Format::Csv, Format::JsonLines] {
        let text = export_text(&service, format).await;
        let other_cluster = FakeCluster::bootstrapped();
        let target = Suppressions::new(other_cluster.shared(), Duration::from_secs(5));
        let summary = import_text(&target, format, &text, 1_000).await.expect("imported");
        assert_eq!((summary.entries, summary.added, summary.unchanged, summary.refused), (401, 401, 0, 0));
        assert_eq!(export_text(&target, format).await, text);
        let again = import_text(&target, format, &text, 77).await.expect("imported");
        assert_eq!((again.entries, again.added, again.unchanged), (401, 0, 401));
        assert_eq!(export_text(&target, format).await, text);
    }
}

#[tokio::test]
async fn empty_export_has_only_a_header() {
    let service = new_service(&FakeCluster::bootstrapped());
    assert_eq!(export_text(&service, Format::JsonLines).await, b"");
    let header = export_text(&service, Format::Csv).await;
    assert_eq!(header, Format::Csv.header());
    assert_eq!(import_text(&service, Format::Csv, &header, 9).await.expect("an empty import").entries, 0);
}

#[tokio::test]
async fn interrupted_export_ends_with_an_error() {
    let fake = FakeCluster::bootstrapped();
    // Put more than one page of entries on a single shard.
    let service = new_service(&fake);
    let items = |from: usize| {
        (from..from + 5_000).map(|index| Addition { phone_number: format!("201555{index:04}"), ..Addition::default() })
    };
    for from in [0, 5_000] {
        let items = items(from).collect();
        service.add_bulk(TENANT, Bulk { items, ..Bulk::default() }).await.expect("added");
    }
    fake.fail_queries_after(16);
    let export = service.export(TENANT, Format::JsonLines, "").await.expect("the export should start");
    let chunks: Vec<_> = export.into_stream().collect().await;
    assert!(matches!(chunks.last(), Some(Err(Error::ExportIncomplete(_)))));
}

#[tokio::test]
async fn import_error_has_line_number_but_not_content() {
    let fake = FakeCluster::bootstrapped();
    let service = service_with_entries(&fake, 3).await;
    let text = String::from_utf8(export_text(&service, Format::JsonLines).await).expect("text");
    let lines: Vec<&str> = text.lines().collect();
    let cases = [
        (format!("{}\n{{\"phone_number\":\"2015550100\"}}\n", lines[0]), 2),
        (lines[0].replace("+120", "+100"), 1),
        (lines[0].replace("internal", "nowhere"), 1),
        (lines[0].replace("internal", "federal"), 1),
        (format!("\n\n{}", lines[0].replace("\"added_at\":\"20", "\"added_at\":\"30")), 3),
    ];
    for (text, expected) in cases {
        let error = import_text(&service, Format::JsonLines, text.as_bytes(), 50).await.expect_err("invalid line");
        assert!(matches!(&error, Error::InvalidLine { line, .. } if *line == expected), "{error}");
        assert!(!error.to_string().contains("2015550100"), "{error}");
    }
    let error = import_text(&service, Format::Csv, b"phone\n2015550100\n", 50).await.expect_err("invalid header");
    assert!(matches!(&error, Error::InvalidLine { line: 1, .. }), "{error}");
}

#[tokio::test]
async fn import_skips_expired_entries() {
    let fake = FakeCluster::bootstrapped();
    let service = new_service(&fake);
    service.add(TENANT, Addition { expires_in: Some(3_600), force: true, ..item(1) }).await.expect("added");
    let text = String::from_utf8(export_text(&service, Format::JsonLines).await).expect("text");
    let index = text.find("\"expires_at\":\"20").expect("an expiry") + "\"expires_at\":\"".len();
    let expired = format!("{}2001{}", &text[..index], &text[index + 4..]);
    let target = self::new_service(&FakeCluster::bootstrapped());
    let summary = import_text(&target, Format::JsonLines, expired.as_bytes(), 99).await.expect("imported");
    assert_eq!((summary.entries, summary.added, summary.ended), (1, 0, 1));
}

#[tokio::test]
async fn failed_import_reports_its_progress() {
    let fake = FakeCluster::bootstrapped();
    let service = service_with_entries(&fake, 10).await;
    let text = export_text(&service, Format::Csv).await;
    fake.set_write_mode(dnc_cluster::testing::WriteMode::Fail);
    let error = import_text(&service, Format::Csv, &text, 99).await.expect_err("not written");
    assert!(matches!(error, Error::ImportStopped { imported: 0, .. }), "{error}");
}
