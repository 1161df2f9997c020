//! Tests of creating tenants and changing their settings.
//!
//! `holds` is the API's name for subscriptions, `keep_held` adds to them, and `edition` is a resource version. A
//! barrier is the write that makes every shard confirm a catalog revision.
//! A tenant's `terms` are its list subscriptions and required coverage.

use std::collections::BTreeMap;

use dnc_cluster::testing::FakeCluster;
use dnc_core::base::failure::FailureKind;
use dnc_core::catalog::tenant::Subscriptions;
use dnc_proto::v1::{CreateTenantRequest, RegistryAreas, UpdateTenantRequest};

use super::*;

fn admin() -> Principal {
    Principal::admin("test")
}

fn registry_areas(registry: &str, areas: &[&str]) -> RegistryAreas {
    let areas = areas.iter().map(|area| area.to_string()).collect();
    RegistryAreas { registry: registry.into(), all: false, areas }
}

fn subscribe_to(registries: Vec<RegistryAreas>) -> Option<v1::Holds> {
    Some(v1::Holds { everything: false, registries })
}

fn requires(registries: Vec<RegistryAreas>) -> Option<v1::Requires> {
    Some(v1::Requires { federal: None, registries })
}

fn create_request(name: &str, subscriptions: Option<v1::Holds>) -> CreateTenantRequest {
    CreateTenantRequest { name: name.into(), holds: subscriptions, requires: None }
}

#[tokio::test]
async fn create_is_idempotent_and_sets_subscriptions() {
    let fake = FakeCluster::bootstrapped();
    let tenants = Tenants::new(fake.shared());
    let request = create_request("acme", subscribe_to(vec![registry_areas("federal", &["201", "202", "201"])]));
    let created = tenants.create(&admin(), request.clone()).await.expect("create should succeed");
    let terms = &created.tenant().terms;
    let federal = created.snapshot.catalog.registry_named("federal").expect("a registry").id;
    assert!(terms.is_subscribed(federal, "201".parse().expect("an area")));
    assert!(!terms.is_subscribed(federal, "203".parse().expect("an area")));
    assert!(terms.requires.federal);
    assert!(fake.barriers().is_empty(), "a new tenant needs no barrier");
    assert_eq!(
        tenants.create(&admin(), request.clone()).await.expect("create should be idempotent").tenant(),
        created.tenant()
    );
    let change = UpdateTenantRequest { name: "acme".into(), holds: subscribe_to(Vec::new()), ..Default::default() };
    tenants.update(&admin(), change).await.expect("the update should succeed");
    let revert = UpdateTenantRequest { name: "acme".into(), holds: request.holds.clone(), ..Default::default() };
    tenants.update(&admin(), revert).await.expect("the revert should succeed");
    let again = tenants.create(&admin(), request).await.expect("create should be idempotent");
    assert_eq!(fake.barriers().len(), 3, "creating an already updated tenant should send a barrier");
    assert_eq!(fake.barriers().last(), Some(&again.snapshot.catalog.revision));
    let error = tenants.create(&admin(), create_request("acme", None)).await.expect_err("the name is taken");
    assert_eq!(error.kind(), FailureKind::Exists);
}

#[tokio::test]
async fn countries_and_states_expand_to_area_codes() {
    let fake = FakeCluster::bootstrapped();
    fake.create_registry("tx", dnc_core::registry::RegistryKind::State);
    let tenants = Tenants::new(fake.shared());
    let request = CreateTenantRequest {
        requires: requires(vec![registry_areas("federal", &["US"]), registry_areas("tx", &["tx", "+44"])]),
        ..create_request(
            "acme",
            subscribe_to(vec![registry_areas("federal", &["us"]), registry_areas("tx", &["US-TX", "800"])]),
        )
    };
    let created = tenants.create(&admin(), request).await.expect("create should succeed");
    let terms = &created.tenant().terms;
    let id = |name: &str| created.snapshot.catalog.registry_named(name).expect("a registry").id;
    let area = |text: &str| text.parse().expect("an area");
    assert!(terms.is_subscribed(id("federal"), area("999")), "a registry's own country should select all area codes");
    assert!(terms.is_subscribed(id("tx"), area("214")) && !terms.is_subscribed(id("tx"), area("212")));
    let required = |name: &str, text: &str| terms.requires.registries[&id(name)].contains(area(text));
    assert!(required("federal", "212") && !required("federal", "604") && !required("federal", "+44"));
    assert!(required("tx", "512") && required("tx", "+44") && !required("tx", "212"));
    let elsewhere = create_request("other", subscribe_to(vec![registry_areas("federal", &["CA"])]));
    let error = tenants.create(&admin(), elsewhere).await.expect_err("Canada is not in the American list").to_string();
    assert!(error.contains("outside this registry's jurisdiction, US") && error.contains("US-CA"), "{error}");
}

#[tokio::test]
async fn update_changes_given_fields_and_rejects_stale_edition() {
    let fake = FakeCluster::bootstrapped();
    let tenants = Tenants::new(fake.shared());
    let created =
        tenants.create(&admin(), create_request("acme", None)).await.expect("create should succeed").tenant().clone();
    let everything = Some(v1::Holds { everything: true, registries: Vec::new() });
    let request = UpdateTenantRequest {
        name: "acme".into(),
        edition: created.edition,
        holds: everything,
        ..UpdateTenantRequest::default()
    };
    let changed = tenants.update(&admin(), request.clone()).await.expect("the update should succeed");
    assert_eq!(
        changed.tenant().terms,
        ListTerms { subscriptions: Subscriptions::Everything, requires: created.terms.requires }
    );
    assert_eq!(fake.barriers().last(), Some(&changed.snapshot.catalog.revision));
    assert_eq!(
        tenants.update(&admin(), request.clone()).await.expect("a retry should succeed").tenant(),
        changed.tenant()
    );
    let stale = UpdateTenantRequest { holds: subscribe_to(Vec::new()), ..request };
    assert_eq!(
        tenants.update(&admin(), stale.clone()).await.expect_err("the edition is stale").kind(),
        FailureKind::Aborted
    );
    let unconditional =
        tenants.update(&admin(), UpdateTenantRequest { edition: 0, ..stale }).await.expect("the update should succeed");
    assert_eq!(unconditional.tenant().terms.subscriptions, Subscriptions::Only(BTreeMap::new()));
}

#[tokio::test]
async fn retired_subscription_does_not_block_update() {
    let fake = FakeCluster::bootstrapped();
    fake.create_registry("tx", dnc_core::registry::RegistryKind::State);
    let tenants = Tenants::new(fake.shared());
    let request =
        create_request("acme", subscribe_to(vec![registry_areas("federal", &["201"]), registry_areas("tx", &["512"])]));
    tenants.create(&admin(), request).await.expect("create should succeed");
    let tx = fake.snapshot().catalog.registry_named("tx").expect("a registry").id;
    fake.change(Change::RetireRegistry { registry: tx });
    let requires = requires(vec![registry_areas("federal", &["201"])]);
    let request = UpdateTenantRequest { name: "acme".into(), requires, ..UpdateTenantRequest::default() };
    let changed = tenants.update(&admin(), request).await.expect("the update should succeed");
    assert!(
        matches!(&changed.tenant().terms.subscriptions, Subscriptions::Only(subscribed) if subscribed.len() == 1 && !subscribed.contains_key(&tx))
    );
}

#[tokio::test]
async fn update_merges_drops_or_replaces_subscriptions() {
    let fake = FakeCluster::bootstrapped();
    fake.create_registry("tx", dnc_core::registry::RegistryKind::State);
    let tenants = Tenants::new(fake.shared());
    tenants
        .create(&admin(), create_request("acme", subscribe_to(vec![registry_areas("federal", &["201"])])))
        .await
        .expect("create should succeed");
    let id = |name: &str| fake.snapshot().catalog.registry_named(name).expect("a registry").id;
    let (federal, tx) = (id("federal"), id("tx"));
    let update = |subscriptions, keep_held, drops: &[&str]| UpdateTenantRequest {
        name: "acme".into(),
        holds: subscriptions,
        keep_held,
        drops: drops.iter().map(|name| name.to_string()).collect(),
        ..UpdateTenantRequest::default()
    };
    let subscribed = async |request| {
        tenants.update(&admin(), request).await.expect("the update should succeed").tenant().terms.clone()
    };
    let more = subscribe_to(vec![registry_areas("federal", &["202"]), registry_areas("tx", &["512"])]);
    let terms = subscribed(update(more, true, &[])).await;
    for (registry, area) in [(federal, "201"), (federal, "202"), (tx, "512")] {
        assert!(terms.is_subscribed(registry, area.parse().expect("an area")), "{registry} {area}");
    }
    let terms = subscribed(update(None, false, &["tx"])).await;
    assert!(matches!(&terms.subscriptions, Subscriptions::Only(subscribed) if subscribed.keys().eq([&federal])));
    let terms = subscribed(update(subscribe_to(vec![registry_areas("tx", &["512"])]), false, &[])).await;
    assert!(matches!(&terms.subscriptions, Subscriptions::Only(subscribed) if subscribed.keys().eq([&tx])));
    let everything = Some(v1::Holds { everything: true, registries: Vec::new() });
    assert_eq!(subscribed(update(everything, true, &[])).await.subscriptions, Subscriptions::Everything);
    let error = tenants
        .update(&admin(), update(None, false, &["tx"]))
        .await
        .expect_err("cannot drop from a subscription to all registries");
    assert!(matches!(&error, Error::Invalid(invalid) if invalid.field == "drops"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn invalid_subscriptions_and_requirements_are_rejected() {
    let tenants = Tenants::new(FakeCluster::bootstrapped().into());
    for (field, registries) in [
        ("holds", vec![registry_areas("nowhere", &["201"])]),
        ("holds", vec![registry_areas("federal", &["2"])]),
        ("holds", vec![registry_areas("federal", &[])]),
        ("holds", vec![registry_areas("federal", &["201"]), registry_areas("federal", &["202"])]),
        ("holds", vec![RegistryAreas { all: true, ..registry_areas("federal", &["201"]) }]),
    ] {
        let error = tenants.create(&admin(), create_request("acme", subscribe_to(registries))).await.expect_err(field);
        assert!(matches!(&error, Error::Invalid(invalid) if invalid.field == field), "{error}");
    }
    let requires_internal = CreateTenantRequest {
        requires: requires(vec![RegistryAreas { all: true, ..registry_areas("internal", &[]) }]),
        ..create_request("acme", None)
    };
    assert_eq!(
        tenants.create(&admin(), requires_internal).await.expect_err("an opt-out registry has no coverage").kind(),
        FailureKind::Precondition
    );
    let error = tenants.create(&admin(), create_request("A b", None)).await.expect_err("the name is invalid");
    assert!(error.to_string().contains("name: a name may contain only"), "{error}");
    assert_eq!(tenants.get_by_name("acme").await.expect_err("no tenant was created").kind(), FailureKind::NotFound);
}

#[tokio::test]
async fn a_legal_hold_rejects_shorter_retention_and_turning_recording_off() {
    let fake = FakeCluster::at_latest_level();
    fake.change(dnc_core::catalog::Change::OpenAudit { key: "key".into() });
    let tenants = Tenants::new(fake.into());
    let set = async |audit| {
        let request = v1::TenantSettingsPatch { audit: Some(audit), ..Default::default() };
        tenants.patch(&admin(), dnc_core::catalog::tenant::DEFAULT_TENANT_ID, &request).await
    };
    let hold = |reason: &str| v1::SetAuditPolicyRequest { hold: Some(reason.into()), ..Default::default() };
    let recording = |mode: &str| v1::SetAuditPolicyRequest { recording: mode.into(), ..Default::default() };
    let keep = |days| v1::SetAuditPolicyRequest { keep_calls_days: days, shorten: true, ..Default::default() };
    set(hold("demand letter")).await.expect("the hold should be set");
    set(recording("strict")).await.expect("more recording is allowed");
    set(keep(30_000)).await.expect("longer retention is allowed");
    for request in [keep(1), recording("off")] {
        assert!(matches!(set(request).await, Err(Error::LegalHold)));
    }
    set(hold("")).await.expect("the hold should be removed");
    for request in [keep(1), recording("off")] {
        set(request).await.expect("allowed without a hold");
    }
}

#[tokio::test(start_paused = true)]
async fn a_policy_change_waits_for_the_feature_level_of_a_new_cluster() {
    let (mut catalog, fake) = (FakeCluster::at_latest_level().snapshot().catalog.clone(), FakeCluster::empty());
    catalog.level = LEVEL_5;
    fake.set_catalog(catalog);
    let tenants = Tenants::new(fake.shared());
    let request = v1::PoliciesPatch { attempts: "enforce".into(), ..Default::default() };
    let error = tenants.patch_policies(DEFAULT_TENANT_ID, &request).await.expect_err("the level does not rise");
    assert!(matches!(error, Error::Change(ChangeError::Rejected(CatalogRejection::LevelTooLow { .. }))), "{error}");

    let mut change = std::pin::pin!(tenants.patch_policies(DEFAULT_TENANT_ID, &request));
    tokio::time::timeout(std::time::Duration::from_secs(1), &mut change).await.expect_err("the change should wait");
    fake.change(Change::RaiseLevel { to: dnc_core::base::release::LEVEL_6 });
    change.await.expect("the level has risen");
}

#[tokio::test]
async fn a_change_that_is_invalid_for_all_tenants_is_rejected() {
    let tenants = Tenants::new(FakeCluster::bootstrapped().shared());
    tenants.create(&admin(), create_request("acme", None)).await.expect("create should succeed");
    let settings = v1::TenantSettingsPatch { time_zone: Some("Mars/Olympus".into()), ..Default::default() };
    let request = v1::AllTenantsPatch { settings: Some(settings), policies: None };
    assert!(matches!(tenants.patch_all(&admin(), &request).await, Err(Error::Invalid(_))));
}
