//! Tests of bulk exemption writes and searches against a fake cluster.
//!
//! In the API, `ground` is an exemption's basis, and `source` is the system that supplied it.

use dnc_cluster::testing::{FakeCluster, WriteMode};
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID as TENANT;
use dnc_proto::v1::{BulkGrantExemptionsRequest, BulkRevokeExemptionsRequest, NamedExemption, SearchExemptionsRequest};

use super::*;
use crate::suppress::{BulkItemOutcome, BulkWriteResult, Error};

fn new_service(fake: &FakeCluster) -> Exemptions {
    Exemptions::new(fake.shared(), Duration::from_secs(5))
}

fn customer(index: u32) -> Grant {
    Grant {
        phone_number: format!("201{:07}", 5_550_000 + index * 10_007),
        ground: "purchase".into(),
        since: "2026-01-31".into(),
        granted_by: "crm".into(),
        ..Grant::default()
    }
}

fn bulk_request(items: Vec<Grant>) -> BulkGrantExemptionsRequest {
    BulkGrantExemptionsRequest { items, source: "shop".into(), ..BulkGrantExemptionsRequest::default() }
}

fn outcomes(result: &BulkWriteResult) -> Vec<&BulkItemOutcome> {
    result.items.iter().map(|item| &item.outcome).collect()
}

#[tokio::test]
async fn reimport_neither_duplicates_grants_nor_undoes_revocations() {
    let fake = FakeCluster::bootstrapped();
    let service = new_service(&fake);
    let customers = || bulk_request((0..40).map(customer).collect());
    let first = service.grant_bulk(TENANT, customers()).await.expect("a bulk result");
    assert_eq!(first.acknowledged(), 40);
    let manual = Revocation { phone_number: customer(7).phone_number, reason: "asked".into(), ..Default::default() };
    service.revoke(TENANT, manual).await.expect("revoked");
    let again = service.grant_bulk(TENANT, customers()).await.expect("a bulk result");
    assert!(matches!(again.items[7].outcome, BulkItemOutcome::Rejected(_)), "{:?}", again.items[7]);
    assert_eq!(again.acknowledged(), 39);
    assert_eq!(again.items[8].id, first.items[8].id, "the existing exemption should be returned");
}

#[tokio::test]
async fn malformed_item_or_missing_source_rejects_the_request() {
    let fake = FakeCluster::bootstrapped();
    let service = new_service(&fake);
    let items = vec![
        customer(1),
        Grant { since: "yesterday".into(), ..customer(2) },
        Grant { force: true, ..customer(3) },
        Grant { request_id: "0123456789abcdef0123456789abcdef".into(), ..customer(4) },
    ];
    let error = service.grant_bulk(TENANT, bulk_request(items)).await.expect_err("malformed");
    let Error::InvalidItems(item_errors) = error else { panic!("{error}") };
    let fields: Vec<_> = item_errors.iter().map(|item| (item.position, item.error.field)).collect();
    assert_eq!(fields, [(1, "since"), (2, "force"), (3, "request_id")]);
    let no_source = BulkGrantExemptionsRequest { source: " ".into(), ..bulk_request(vec![customer(1)]) };
    let error = service.grant_bulk(TENANT, no_source).await.expect_err("no source");
    assert!(matches!(&error, Error::Invalid(invalid) if invalid.field == "source"), "{error}");
    assert!(service.grant_bulk(TENANT, bulk_request(Vec::new())).await.is_err(), "an empty request should be rejected");
    assert!(fake.written().is_empty());
}

#[tokio::test]
async fn unconfirmed_items_have_unknown_outcome() {
    let fake = FakeCluster::bootstrapped();
    let service = new_service(&fake);
    fake.set_write_mode(WriteMode::Fail);
    let result = service.grant_bulk(TENANT, bulk_request(vec![customer(1), customer(2)])).await.expect("a bulk result");
    assert_eq!(outcomes(&result), [&BulkItemOutcome::Unknown, &BulkItemOutcome::Unknown]);
}

#[tokio::test]
async fn search_pages_through_exemptions_in_number_order() {
    let fake = FakeCluster::bootstrapped();
    let service = new_service(&fake);
    let other = Grant { source: "fair".into(), ground: "inquiry".into(), ..customer(41) };
    let items = (0..40).map(customer).chain([other]).collect();
    let result = service.grant_bulk(TENANT, bulk_request(items)).await.expect("a bulk result");
    let mut request = SearchExemptionsRequest { source: "shop".into(), limit: 9, ..Default::default() };
    let mut found = Vec::new();
    loop {
        let page = service.search(TENANT, &request).await.expect("a page");
        found.extend(page.exemptions);
        if page.cursor.is_empty() {
            break;
        }
        request.cursor = page.cursor;
    }
    assert_eq!(found.len(), 40);
    assert!(found.is_sorted_by_key(|exemption| exemption.phone_number.clone()));
    let inquiries = SearchExemptionsRequest { ground: "inquiry".into(), ..Default::default() };
    assert_eq!(service.search(TENANT, &inquiries).await.expect("a page").exemptions.len(), 1);
    assert!(service.search(TenantId(7), &inquiries).await.expect("a page").exemptions.is_empty());

    // Below feature level 5, an exemption that is withdrawn because a file omits it (`left_out`) can be granted again.
    let to_item = |exemption: &v1::Exemption| NamedExemption {
        phone_number: exemption.phone_number.clone(),
        exemption_id: exemption.exemption_id.clone(),
    };
    let withdrawal = BulkRevokeExemptionsRequest {
        items: found[..3].iter().map(to_item).collect(),
        reason: "not in the file any more".into(),
        left_out: true,
        ..Default::default()
    };
    assert_eq!(service.revoke_bulk(TENANT, withdrawal).await.expect("a bulk result").acknowledged(), 3);
    let ended = SearchExemptionsRequest { ended: true, ..Default::default() };
    let ended = service.search(TENANT, &ended).await.expect("a page").exemptions;
    assert_eq!(ended.len(), 3);
    assert!(
        ended.iter().all(|exemption| exemption.removal.as_ref().is_some_and(|removal| removal.request_id.is_empty()))
    );
    let again = service.grant_bulk(TENANT, bulk_request((0..40).map(customer).collect())).await.expect("a bulk result");
    assert_eq!((again.acknowledged(), result.acknowledged()), (40, 41));
}
