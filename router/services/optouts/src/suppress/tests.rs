//! Tests of single-number opt-out operations against a fake cluster of 16 shards.

use dnc_cluster::testing::{FakeCluster, WriteMode};
use dnc_core::base::failure::{Failure, FailureKind};
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID as TENANT;
use dnc_core::optouts::suppression::{MAX_TEXT_BYTES, Origin};
use dnc_core::shard::command::{self, ShardCommand};

use super::*;

fn addition() -> Addition {
    Addition {
        phone_number: "2015550100".into(),
        reason: "asked".into(),
        added_by: "agent".into(),
        ..Addition::default()
    }
}

fn removal() -> Removal {
    Removal { phone_number: "2015550100".into(), reason: "by mistake".into(), ..Removal::default() }
}

fn new_service(fake: &FakeCluster) -> Suppressions {
    Suppressions::new(fake.shared(), Duration::from_secs(5))
}

/// A version 7 UUID with an old timestamp, and a version 4 UUID, which has no timestamp. The timestamp starts at bit
/// 80, the version at bit 76 and the variant at bit 62.
const OLD_ID: &str = "0123456789ab7def8123456789abcdef";
const UNTIMED_ID: &str = "0123456789ab4def8123456789abcdef";

#[tokio::test]
async fn an_added_entry_carries_the_request_id_and_goes_to_the_numbers_shard() {
    let fake = FakeCluster::bootstrapped();
    let added =
        new_service(&fake).add(TENANT, Addition { request_id: OLD_ID.into(), ..addition() }).await.expect("added");
    assert_eq!(added.id.to_string(), OLD_ID);
    assert_eq!(added.registry, "internal");
    let written = fake.written();
    let [(shard, ShardCommand::Suppress(command::Addition { number, suppression, .. }))] = &written[..] else {
        panic!("expected one Suppress command: {written:?}");
    };
    assert_eq!(shard.0, number.block().shard(16));
    assert_eq!(suppression.id, added.id);
    assert_eq!(suppression.origin, Origin::Consumer);
    assert!(suppression.added_ms > 0);
}

#[tokio::test(start_paused = true)]
async fn a_running_restore_accepts_opt_outs_into_its_registry_but_no_removal() {
    use dnc_core::base::ids::{RegistryId, RequestId};
    use dnc_core::catalog::{Change, RestorePart};
    let (fake, backup) = (FakeCluster::bootstrapped(), RequestId(1));
    let mut internal = fake.snapshot().catalog.registry_named("internal").expect("a registry").clone();
    internal.id = RegistryId(7);
    let mut catalog = fake.snapshot().catalog.clone();
    catalog.registries.clear();
    catalog.restoring = Some(Box::new(dnc_core::catalog::PendingRestore::new(backup)));
    catalog.revision += 1;
    fake.set_catalog(catalog);
    assert!(matches!(new_service(&fake).add(TENANT, addition()).await, Err(Error::Restoring)));
    fake.change(Change::RestorePart { backup, part: RestorePart::Registry(Box::new(internal)) });
    new_service(&fake).add(TENANT, addition()).await.expect("added");
    assert!(matches!(&fake.written()[..], [(_, ShardCommand::Suppress(added))] if added.registry == RegistryId(7)));
    assert!(matches!(new_service(&fake).remove(TENANT, removal()).await, Err(Error::Restoring)));
}

#[tokio::test]
async fn removal_command_lists_the_queried_entry_ids() {
    let fake = FakeCluster::bootstrapped();
    let service = new_service(&fake);
    let first = service.add(TENANT, addition()).await.expect("added").id;
    let second = service.add(TENANT, addition()).await.expect("added").id;
    let removed = service.remove(TENANT, removal()).await.expect("removed");
    assert_eq!(removed.removed, 2);
    let Some((_, ShardCommand::Unsuppress { entries, .. })) = fake.written().pop() else {
        panic!("expected an Unsuppress command");
    };
    assert_eq!(entries, [first, second]);
}

#[tokio::test]
async fn empty_removal_is_written_only_if_it_may_be_a_retry() {
    let fake = FakeCluster::bootstrapped();
    let removed = new_service(&fake).remove(TENANT, removal()).await.expect("a no-op removal");
    assert_eq!((removed.removed, fake.written().len()), (0, 0));
    let retry = Removal { request_id: OLD_ID.into(), ..removal() };
    new_service(&fake).remove(TENANT, retry).await.expect("a no-op removal");
    assert_eq!(fake.written().len(), 1);
}

#[tokio::test]
async fn removal_requires_a_scope_if_several_exist() {
    let fake = FakeCluster::bootstrapped();
    let service = new_service(&fake);
    let removal_in = |scope: &str| Removal { scope: scope.into(), ..removal() };
    for scope in ["brand Acme Inc", "brand ACME  inc", "campaign spring", "tenant"] {
        service.add(TENANT, Addition { scope: scope.into(), ..addition() }).await.expect("added");
    }
    let error = service.remove(TENANT, removal()).await.expect_err("the scope is ambiguous");
    assert_eq!(error.kind(), FailureKind::Precondition);
    assert!(
        matches!(&error, Error::SeveralScopes(listed) if listed[..] == ["brand Acme Inc", "campaign spring", "tenant"]),
        "{error}"
    );
    assert_eq!(service.remove(TENANT, removal_in("Brand acmeINC")).await.expect("both spellings").removed, 2);
    assert_eq!(service.remove(TENANT, removal_in("tenant")).await.expect("removed").removed, 1);
    // Only one scope remains, so the removal does not need to specify it.
    assert_eq!(service.remove(TENANT, removal()).await.expect("removed").removed, 1);
    for scope in ["brand a", "brand b"] {
        service.add(TENANT, Addition { scope: scope.into(), ..addition() }).await.expect("added");
    }
    let by_id_and_scope = Removal { entry_ids: vec![OLD_ID.into()], ..removal_in("brand a") };
    assert!(
        matches!(service.remove(TENANT, by_id_and_scope).await, Err(Error::Invalid(error)) if error.field == "scope")
    );
    assert_eq!(service.remove(TENANT, removal_in("all")).await.expect("removed").removed, 2);
}

#[tokio::test]
async fn unconfirmed_write_reports_unknown_outcome_and_request_id() {
    let fake = FakeCluster::bootstrapped();
    fake.set_write_mode(WriteMode::Fail);
    let error = new_service(&fake)
        .add(TENANT, Addition { request_id: OLD_ID.into(), ..addition() })
        .await
        .expect_err("not confirmed");
    assert_eq!(error.kind(), FailureKind::Unavailable);
    assert!(error.to_string().contains(OLD_ID), "{error}");
    assert!(error.to_string().contains("may have been applied"), "{error}");
}

#[tokio::test]
async fn invalid_fields_are_rejected_without_writing() {
    let fake = FakeCluster::bootstrapped();
    let service = new_service(&fake);
    let too_long = "x".repeat(MAX_TEXT_BYTES + 1);
    let cases = [
        ("phone_number", Addition { phone_number: "911".into(), ..addition() }),
        ("reason", Addition { reason: too_long.clone(), ..addition() }),
        ("added_by", Addition { added_by: "x".repeat(129), ..addition() }),
        ("origin", Addition { origin: "robot".into(), ..addition() }),
        ("request_id", Addition { request_id: "7".into(), ..addition() }),
    ];
    for (field, addition) in cases {
        let error = service.add(TENANT, addition).await.expect_err(field);
        assert!(matches!(&error, Error::Invalid(invalid) if invalid.field == field), "{error}");
    }
    let cases = [
        ("reason", Removal { reason: " ".into(), ..removal() }),
        ("reason", Removal { reason: too_long, ..removal() }),
        ("removed_by", Removal { removed_by: "x".repeat(129), ..removal() }),
    ];
    for (field, removal) in cases {
        let error = service.remove(TENANT, removal).await.expect_err(field);
        assert!(matches!(&error, Error::Invalid(invalid) if invalid.field == field), "{error}");
    }
    assert!(fake.written().is_empty());
}

#[tokio::test(start_paused = true)]
async fn only_existing_internal_registries_accept_entries() {
    let fake = FakeCluster::bootstrapped();
    let service = new_service(&fake);
    let addition_to = |registry: &str| Addition { registry: registry.into(), ..addition() };
    let unknown = service.add(TENANT, addition_to("nowhere")).await.expect_err("unknown");
    assert_eq!(unknown.kind(), FailureKind::NotFound);
    let imported = service.add(TENANT, addition_to("federal")).await.expect_err("not an internal registry");
    assert_eq!(imported.kind(), FailureKind::Precondition);
    let empty = Suppressions::new(FakeCluster::empty().into(), Duration::from_secs(5));
    let not_ready = empty.add(TENANT, addition()).await.expect_err("no catalog");
    assert_eq!(not_ready.kind(), FailureKind::Unavailable);
}

#[tokio::test(start_paused = true)]
async fn other_tenants_registry_is_hidden_and_inactive_one_rejects_additions() {
    let fake = FakeCluster::bootstrapped();
    fake.create_owned_registry("theirs", fake.create_tenant("them"));
    fake.create_owned_registry("ours", TENANT);
    let service = new_service(&fake);
    let addition_to = |registry: &str| Addition { registry: registry.into(), ..addition() };
    assert!(matches!(service.add(TENANT, addition_to("theirs")).await, Err(Error::UnknownRegistry)));
    service.add(TENANT, addition_to("ours")).await.expect("the tenant owns the registry");
    for (state, retire) in [("disabled", false), ("retired", true)] {
        fake.close_registry("ours", retire);
        let error = service.add(TENANT, addition_to("ours")).await.expect_err(state);
        assert!(matches!(error, Error::RegistryInactive(actual) if actual == state), "{error}");
        assert_eq!(error.kind(), FailureKind::Precondition);
        let verification =
            Verification { phone_number: "2015550100".into(), registry: "ours".into(), ..Verification::default() };
        assert_eq!(service.verify(TENANT, verification).await.expect("the entry should remain").entries, 1);
    }
    let removed = service.remove(TENANT, Removal { registry: "ours".into(), ..removal() }).await.expect("removed");
    assert_eq!(removed.removed, 1);
}

#[tokio::test]
async fn retried_removal_keeps_entries_newer_than_its_id() {
    let fake = FakeCluster::bootstrapped();
    let service = new_service(&fake);
    service.add(TENANT, addition()).await.expect("added");
    // An old request that arrives only now keeps the entries added since.
    let late = Removal { request_id: OLD_ID.into(), ..removal() };
    let removed = service.remove(TENANT, late.clone()).await.expect("a removal result");
    assert_eq!((removed.removed, removed.kept), (0, 1));
    // This request ID is newer than the entry.
    let fresh = Removal { request_id: uuid::Uuid::now_v7().to_string(), ..removal() };
    let removed = service.remove(TENANT, fresh).await.expect("a removal result");
    assert_eq!((removed.removed, removed.kept), (1, 0));
}

#[tokio::test]
async fn untimed_id_removes_active_entries_and_future_id_is_rejected() {
    let fake = FakeCluster::bootstrapped();
    let service = new_service(&fake);
    service.add(TENANT, addition()).await.expect("added");
    let future_id = ids::for_item(TENANT, RequestId(u128::from(u64::MAX) << 80 | 7 << 76 | 0b10 << 62), 0).to_string();
    let error = service.remove(TENANT, Removal { request_id: future_id, ..removal() }).await.expect_err("a future ID");
    assert!(matches!(&error, Error::Invalid(invalid) if invalid.field == "request_id"), "{error}");
    let other = service.add(TENANT, addition()).await.expect("added");
    // Clear the UUID's version bits, so that it has no timestamp.
    let untimed = Removal { request_id: RequestId(other.id.0 ^ 7 << 76).to_string(), ..removal() };
    assert_eq!(service.remove(TENANT, untimed).await.expect("removed").removed, 2);
    let entry = service.add(TENANT, addition()).await.expect("added").id.to_string();
    let by_id = Removal { request_id: UNTIMED_ID.into(), entry_ids: vec![entry], ..removal() };
    assert_eq!(service.remove(TENANT, by_id).await.expect("removed").removed, 1);
}

#[tokio::test]
async fn removal_keeps_other_tenants_entries() {
    let fake = FakeCluster::bootstrapped();
    let service = new_service(&fake);
    let other_entry = service.add(TenantId(7), addition()).await.expect("added").id.to_string();
    let removed = service.remove(TENANT, removal()).await.expect("a no-op removal");
    assert_eq!(removed.removed, 0);
    let by_id = Removal { entry_ids: vec![other_entry], ..removal() };
    assert_eq!(service.remove(TENANT, by_id.clone()).await.expect("a no-op removal").removed, 0);
    assert_eq!(service.remove(TenantId(7), by_id).await.expect("removed").removed, 1);
}

#[tokio::test]
async fn a_legal_hold_rejects_erasure_before_anything_is_written() {
    let fake = FakeCluster::at_latest_level();
    let policy =
        dnc_core::catalog::audit::TenantAuditPolicy { hold: Some("demand letter".into()), ..Default::default() };
    fake.change(dnc_core::catalog::Change::SetAuditPolicy { tenant: TENANT, edition: 1, policy });
    for dry_run in [true, false] {
        let request = Erasure { phone_number: "2015550100".into(), dry_run };
        let error = new_service(&fake).erase(TENANT, request).await.expect_err("legal hold");
        assert!(matches!(error, Error::LegalHold), "{error}");
        assert_eq!(error.kind(), FailureKind::Precondition);
    }
    assert!(fake.written().is_empty());
}
