//! Tests of single-number exemption operations against a fake cluster. In the API, `ground` is an exemption's basis,
//! and `since` is the date of the purchase, inquiry or consent.

use super::*;
use dnc_cluster::testing::{FakeCluster, WriteMode};
use dnc_core::base::failure::{Failure, FailureKind};
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID as TENANT;

fn new_service(fake: &FakeCluster) -> Exemptions {
    Exemptions::new(fake.shared(), Duration::from_secs(5))
}

fn grant() -> Grant {
    Grant {
        phone_number: "2015550100".into(),
        ground: "purchase".into(),
        since: "2026-01-31".into(),
        proof: "order 7".into(),
        proof_sha256: "AB".repeat(32),
        granted_by: "agent".into(),
        ..Grant::default()
    }
}

fn revocation() -> Revocation {
    Revocation { phone_number: "2015550100".into(), reason: "they asked".into(), ..Revocation::default() }
}

#[tokio::test]
async fn revoked_exemption_is_listed_with_its_removal_record() {
    let fake = FakeCluster::bootstrapped();
    let service = new_service(&fake);
    let granted = service.grant(TENANT, grant()).await.expect("granted");
    assert_eq!(granted.proof_sha256, "ab".repeat(32));
    let (number, listed) = service.list(TENANT, "2015550100").await.expect("listed");
    assert_eq!((number.to_string().as_str(), &listed), ("+12015550100", &vec![granted]));
    assert_eq!(service.revoke(TENANT, revocation()).await.expect("revoked").revoked, 1);
    let (_, listed) = service.list(TENANT, "2015550100").await.expect("listed");
    assert_eq!(listed[0].removal.as_ref().expect("a removal record").reason, "they asked");
    assert_eq!(service.revoke(TENANT, revocation()).await.expect("a no-op revocation").revoked, 0);
}

#[tokio::test]
async fn grant_is_idempotent_and_revocation_by_id_keeps_the_others() {
    let fake = FakeCluster::bootstrapped();
    let service = new_service(&fake);
    let id = "0123456789abcdef0123456789abcdef";
    for _ in 0..2 {
        let granted = service.grant(TENANT, Grant { request_id: id.into(), ..grant() }).await.expect("granted");
        assert_eq!(granted.exemption_id, id);
    }
    service.grant(TENANT, Grant { ground: "consent".into(), ..grant() }).await.expect("granted");
    assert_eq!(service.list(TENANT, "2015550100").await.expect("listed").1.len(), 2);
    let by_id = Revocation { exemption_ids: vec![id.into()], ..revocation() };
    assert_eq!(service.revoke(TENANT, by_id).await.expect("revoked").revoked, 1);
    let (_, listed) = service.list(TENANT, "2015550100").await.expect("listed");
    assert_eq!(listed.iter().filter(|exemption| exemption.removal.is_none()).count(), 1);
}

#[tokio::test]
async fn tenant_cannot_see_or_revoke_another_tenants_exemptions() {
    let fake = FakeCluster::bootstrapped();
    let service = new_service(&fake);
    let granted = service.grant(TENANT, grant()).await.expect("granted");
    let other = TenantId(7);
    assert!(service.list(other, "2015550100").await.expect("listed").1.is_empty());
    let by_id = Revocation { exemption_ids: vec![granted.exemption_id], ..revocation() };
    assert_eq!(service.revoke(other, by_id).await.expect("a no-op revocation").revoked, 0);
}

#[tokio::test]
async fn invalid_fields_are_rejected_without_writing() {
    let fake = FakeCluster::bootstrapped();
    let service = new_service(&fake);
    for (field, grant) in [
        ("phone_number", Grant { phone_number: "911".into(), ..grant() }),
        ("ground", Grant { ground: "friendship".into(), ..grant() }),
        ("since", Grant { since: "yesterday".into(), ..grant() }),
        ("since", Grant { since: "2999-01-01".into(), ..grant() }),
        ("expires_at", Grant { expires_at: "2001-01-01T00:00:00Z".into(), ..grant() }),
        ("proof", Grant { proof: "x".repeat(1_025), ..grant() }),
        ("proof_sha256", Grant { proof_sha256: "abc".into(), ..grant() }),
        ("granted_by", Grant { granted_by: " ".into(), ..grant() }),
        ("request_id", Grant { request_id: "7".into(), ..grant() }),
    ] {
        let error = service.grant(TENANT, grant).await.expect_err(field);
        assert!(matches!(&error, Error::Invalid(invalid) if invalid.field == field), "{error}");
    }
    let no_reason = Revocation { reason: String::new(), ..revocation() };
    assert!(
        matches!(service.revoke(TENANT, no_reason).await, Err(Error::Invalid(invalid)) if invalid.field == "reason")
    );
    let invalid_id = Revocation { exemption_ids: vec!["7".into()], ..revocation() };
    assert!(
        matches!(service.revoke(TENANT, invalid_id).await, Err(Error::Invalid(invalid)) if invalid.field == "exemption_ids")
    );
    assert!(fake.written().is_empty());
}

#[tokio::test]
async fn unconfirmed_revocation_is_not_acknowledged() {
    let fake = FakeCluster::bootstrapped();
    let service = new_service(&fake);
    service.grant(TENANT, grant()).await.expect("granted");
    fake.set_write_mode(WriteMode::Fail);
    let error = service.revoke(TENANT, revocation()).await.expect_err("not confirmed");
    assert!(matches!(error, Error::OutcomeUnknown { .. }), "{error}");
    assert_eq!(error.kind(), FailureKind::Unavailable);
}
