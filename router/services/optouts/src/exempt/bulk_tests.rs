//! Many exemptions at a time, and their search, against a cluster that fails on demand.

use dnc_cluster::testing::{Fake, Written};
use dnc_core::tenant::DEFAULT_TENANT_ID as TENANT;
use dnc_proto::v1::{BulkGrantExemptionsRequest, BulkRevokeExemptionsRequest, NamedExemption, SearchExemptionsRequest};

use super::*;
use crate::suppress::{BulkAnswer, Error as BulkError, Outcome};

fn rooms(fake: &Fake) -> Exemptions {
    Exemptions::new(fake.shared(), Duration::from_secs(5))
}

fn customer(number: u32) -> Grant {
    Grant {
        phone_number: format!("201{:07}", 5_550_000 + number * 10_007),
        ground: "purchase".into(),
        since: "2026-01-31".into(),
        granted_by: "crm".into(),
        ..Grant::default()
    }
}

fn bulk(items: Vec<Grant>) -> BulkGrantExemptionsRequest {
    BulkGrantExemptionsRequest { items, source: "shop".into(), ..BulkGrantExemptionsRequest::default() }
}

fn outcomes(answer: &BulkAnswer) -> Vec<&Outcome> {
    answer.items.iter().map(|item| &item.outcome).collect()
}

#[tokio::test]
async fn a_file_that_comes_again_grants_nothing_twice_and_does_not_undo_a_revocation() {
    let fake = Fake::founded();
    let rooms = rooms(&fake);
    let customers = || bulk((0..40).map(customer).collect());
    let first = rooms.grant_bulk(TENANT, customers()).await.expect("done");
    assert_eq!(first.acknowledged(), 40);
    let by_hand = Revocation { phone_number: customer(7).phone_number, reason: "asked".into(), ..Default::default() };
    rooms.revoke(TENANT, by_hand).await.expect("revoked");
    let again = rooms.grant_bulk(TENANT, customers()).await.expect("done");
    assert!(matches!(again.items[7].outcome, Outcome::Refused(_)), "{:?}", again.items[7]);
    assert_eq!(again.acknowledged(), 39);
    assert_eq!(again.items[8].id, first.items[8].id, "the one that stands");
}

#[tokio::test]
async fn a_malformed_item_or_a_missing_source_refuses_the_whole_bulk() {
    let fake = Fake::founded();
    let rooms = rooms(&fake);
    let items = vec![
        customer(1),
        Grant { since: "yesterday".into(), ..customer(2) },
        Grant { force: true, ..customer(3) },
        Grant { request_id: "0123456789abcdef0123456789abcdef".into(), ..customer(4) },
    ];
    let error = rooms.grant_bulk(TENANT, bulk(items)).await.expect_err("malformed");
    let BulkError::Malformed(faults) = error else { panic!("{error}") };
    let found: Vec<_> = faults.iter().map(|fault| (fault.position, fault.why.field)).collect();
    assert_eq!(found, [(1, "since"), (2, "force"), (3, "request_id")]);
    let nameless = BulkGrantExemptionsRequest { source: " ".into(), ..bulk(vec![customer(1)]) };
    let error = rooms.grant_bulk(TENANT, nameless).await.expect_err("no source");
    assert!(matches!(&error, BulkError::Invalid(why) if why.field == "source"), "{error}");
    assert!(rooms.grant_bulk(TENANT, bulk(Vec::new())).await.is_err(), "none at all");
    assert!(fake.written().is_empty());
}

#[tokio::test]
async fn what_is_not_confirmed_is_not_acknowledged() {
    let fake = Fake::founded();
    let rooms = rooms(&fake);
    fake.answer_writes(Written::Fail);
    let done = rooms.grant_bulk(TENANT, bulk(vec![customer(1), customer(2)])).await.expect("answered");
    assert_eq!(outcomes(&done), [&Outcome::Unknown, &Outcome::Unknown]);
}

#[tokio::test]
async fn exemptions_are_found_page_by_page_in_the_order_of_their_numbers() {
    let fake = Fake::founded();
    let rooms = rooms(&fake);
    let other = Grant { source: "fair".into(), ground: "inquiry".into(), ..customer(41) };
    let items = (0..40).map(customer).chain([other]).collect();
    let done = rooms.grant_bulk(TENANT, bulk(items)).await.expect("done");
    let mut question = SearchExemptionsRequest { source: "shop".into(), limit: 9, ..Default::default() };
    let mut found = Vec::new();
    loop {
        let page = rooms.search(TENANT, &question).await.expect("a page");
        found.extend(page.exemptions);
        if page.cursor.is_empty() {
            break;
        }
        question.cursor = page.cursor;
    }
    assert_eq!(found.len(), 40);
    assert!(found.is_sorted_by_key(|one| one.phone_number.clone()));
    let inquiries = SearchExemptionsRequest { ground: "inquiry".into(), ..Default::default() };
    assert_eq!(rooms.search(TENANT, &inquiries).await.expect("found").exemptions.len(), 1);
    assert!(rooms.search(TenantId(7), &inquiries).await.expect("found").exemptions.is_empty());

    // Left out of the file: ended, and free to come again.
    let named = |one: &v1::Exemption| NamedExemption {
        phone_number: one.phone_number.clone(),
        exemption_id: one.exemption_id.clone(),
    };
    let gone = BulkRevokeExemptionsRequest {
        items: found[..3].iter().map(named).collect(),
        reason: "not in the file any more".into(),
        left_out: true,
        ..Default::default()
    };
    assert_eq!(rooms.revoke_bulk(TENANT, gone).await.expect("done").acknowledged(), 3);
    let ended = SearchExemptionsRequest { ended: true, ..Default::default() };
    let ended = rooms.search(TENANT, &ended).await.expect("found").exemptions;
    assert_eq!(ended.len(), 3);
    assert!(ended.iter().all(|one| one.removal.as_ref().is_some_and(|removal| removal.request_id.is_empty())));
    let again = rooms.grant_bulk(TENANT, bulk((0..40).map(customer).collect())).await.expect("done");
    assert_eq!((again.acknowledged(), done.acknowledged()), (40, 41));
}
