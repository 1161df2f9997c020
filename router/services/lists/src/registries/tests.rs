//! Tests of registry operations against an in-memory cluster with fault injection.
//!
//! An edition is a registry's resource version; an update with edition 0 is unconditional. A barrier confirms a catalog
//! change on all shards. A waiver releases a registry from covering some area codes. `secrets(7)` has a fixed
//! encryption key.

use std::collections::BTreeSet;

use dnc_clock as clock;
use dnc_cluster::testing::{FakeCluster, ProposalLoss};
use dnc_core::base::failure::FailureKind;
use dnc_core::catalog::tenant::{DEFAULT_TENANT_ID, ListTerms, RequiredCoverage};
use dnc_core::catalog::{Change, Decision, NewRegistry};
use dnc_core::number::area::AreaSet;
use dnc_core::registry::{
    ContentSummary, Coverage, FEDERAL_MAX_AGE_DAYS, ImportReport, RegistryKind, Settings, SourceFile, VersionState,
};
use dnc_optouts::suppress::{Addition, Suppressions};
use dnc_proto::v1::{CreateRegistryRequest, RegistrySettings, UpdateRegistryRequest, Waiver, Waivers};

use super::*;
use crate::test_secrets as secrets;

fn create_request(name: &str, kind: &str) -> CreateRegistryRequest {
    CreateRegistryRequest {
        name: name.into(),
        r#type: kind.into(),
        jurisdiction: "TX".into(),
        ..CreateRegistryRequest::default()
    }
}

fn with_key(name: &str, key: &str) -> CreateRegistryRequest {
    let settings = RegistrySettings {
        url: Some("https://lists.example/tx".into()),
        api_key: Some(key.into()),
        ..RegistrySettings::default()
    };
    CreateRegistryRequest { settings: Some(settings), ..create_request(name, "state") }
}

fn update_request(registry: &str, edition: u64, settings: RegistrySettings) -> UpdateRegistryRequest {
    UpdateRegistryRequest { registry: registry.into(), edition, settings: Some(settings), replace: false }
}

fn max_age(days: u32) -> RegistrySettings {
    RegistrySettings { max_age_days: Some(days), ..RegistrySettings::default() }
}

fn service(fake: &FakeCluster) -> Registries {
    Registries::new(fake.shared(), secrets(7))
}

#[tokio::test]
async fn create_is_idempotent() {
    let fake = FakeCluster::bootstrapped();
    let registries = service(&fake);
    let created = registries.create(create_request("tx", "state")).await.expect("created");
    assert_eq!(created.registry().settings, Settings::defaults_for(RegistryKind::State, "TX", &dnc_core::policy::LAW));
    assert_eq!(fake.barriers(), [created.snapshot.catalog.revision]);
    let retried = registries.create(create_request("tx", "state")).await.expect("registry exists");
    assert_eq!(created.registry(), retried.registry());
    let other = registries.create(create_request("tx", "partner")).await;
    assert_eq!(other.expect_err("the name is taken").kind(), FailureKind::Exists);
    assert!(registries.get("tx").await.is_ok());
    assert_eq!(registries.get(&created.id.to_string()).await.expect("registry exists").registry().name, "tx");
}

#[tokio::test]
async fn create_matches_registry_with_legacy_defaults() {
    let fake = FakeCluster::bootstrapped();
    let registries = service(&fake);
    let defaults = Settings::defaults_for(RegistryKind::State, "TX", &dnc_core::policy::LAW);
    assert_ne!(defaults.max_age_days, FEDERAL_MAX_AGE_DAYS);
    let settings = Settings { max_age_days: FEDERAL_MAX_AGE_DAYS, ..defaults };
    let old = NewRegistry { name: "tx".into(), kind: RegistryKind::State, owner: None, settings, now_ms: 1 };
    fake.change(Change::CreateRegistry(old));
    let current = registries.create(create_request("tx", "state")).await.expect("registry exists");
    assert_eq!(current.registry().settings.max_age_days, FEDERAL_MAX_AGE_DAYS);
    let other = CreateRegistryRequest { max_age_days: 40, ..create_request("tx", "state") };
    assert_eq!(registries.create(other).await.expect_err("the settings differ").kind(), FailureKind::Exists);
}

#[tokio::test(start_paused = true)]
async fn unknown_registry_returns_not_found() {
    let registries = service(&FakeCluster::bootstrapped());
    for name_or_id in ["tx", "77", "", "99999999999"] {
        assert_eq!(registries.get(name_or_id).await.expect_err(name_or_id).kind(), FailureKind::NotFound);
    }
}

#[tokio::test(start_paused = true)]
async fn error_names_the_invalid_field() {
    let registries = service(&FakeCluster::bootstrapped());
    for (field, request) in [
        ("name", create_request("Bad Name", "state")),
        ("type", create_request("tx", "county")),
        ("jurisdiction", CreateRegistryRequest { jurisdiction: "x".repeat(65), ..create_request("tx", "state") }),
        ("max_age_days", CreateRegistryRequest { max_age_days: 367, ..create_request("tx", "state") }),
        ("owner", CreateRegistryRequest { owner: "nobody".into(), ..create_request("tx", "state") }),
    ] {
        let error = registries.create(request).await.expect_err(field);
        assert!(matches!(&error, Error::Invalid(invalid) if invalid.field == field), "{error}");
    }
}

#[tokio::test]
async fn lost_proposal_is_unavailable_and_can_be_retried() {
    let fake = FakeCluster::bootstrapped();
    fake.lose_next_proposals(1);
    let registries = service(&fake);
    let error = registries.create(create_request("tx", "state")).await;
    assert_eq!(error.expect_err("the proposal was lost").kind(), FailureKind::Unavailable);
    registries.create(create_request("tx", "state")).await.expect("created");
}

#[tokio::test]
async fn api_key_is_encrypted_and_compared_on_retry() {
    let fake = FakeCluster::bootstrapped();
    let registries = service(&fake);
    let created = registries.create(with_key("tx", "hush")).await.expect("created");
    let encrypted = |current: &RegistryRef| {
        current.registry().settings.fetch.clone().expect("fetch settings").key.expect("stored key")
    };
    assert_eq!(secrets(7).open(created.id, &encrypted(&created)).as_deref(), Ok("hush"));
    let retried = registries.create(with_key("tx", "hush")).await.expect("registry exists");
    assert_eq!(created.registry(), retried.registry());
    let other = registries.create(with_key("tx", "loud")).await;
    assert_eq!(other.expect_err("the key differs").kind(), FailureKind::Exists);
    assert!(!format!("{:?}", fake.snapshot().catalog).contains("hush"));
}

#[tokio::test]
async fn retried_create_stores_the_missing_api_key() {
    let fake = FakeCluster::bootstrapped();
    fake.lose_proposals(|change| matches!(change, Change::UpdateRegistry { .. }).then_some(ProposalLoss::Request));
    let registries = service(&fake);
    registries.create(with_key("tx", "hush")).await.expect_err("the proposal was lost");
    fake.lose_proposals(|_| None);
    let created = registries.create(with_key("tx", "hush")).await.expect("created");
    assert!(created.registry().settings.fetch.as_ref().is_some_and(|fetch| fetch.key.is_some()));
}

#[tokio::test]
async fn api_key_is_rejected_without_an_encryption_key() {
    let fake = FakeCluster::bootstrapped();
    let registries = Registries::new(fake.shared(), Secrets::default());
    let error = registries.create(with_key("tx", "hush")).await.expect_err("no encryption key");
    assert!(matches!(&error, Error::Invalid(invalid) if invalid.field == "api_key"), "{error}");
    assert!(fake.snapshot().catalog.registry_named("tx").is_none());
}

#[tokio::test]
async fn changing_the_host_requires_the_api_key_again() {
    let registries = service(&FakeCluster::bootstrapped());
    registries.create(with_key("tx", "hush")).await.expect("created");
    let moved = RegistrySettings { url: Some("https://other.example/tx".into()), ..RegistrySettings::default() };
    let error = registries.update(update_request("tx", 0, moved.clone())).await.expect_err("host change");
    assert!(matches!(&error, Error::Invalid(invalid) if invalid.field == "api_key"), "{error}");
    let with_new_key = RegistrySettings { api_key: Some("new".into()), ..moved };
    let current = registries.update(update_request("tx", 0, with_new_key)).await.expect("host change");
    let encrypted = current.registry().settings.fetch.clone().expect("fetch settings").key.expect("stored key");
    assert_eq!(secrets(7).open(current.id, &encrypted).as_deref(), Ok("new"));
}

#[tokio::test]
async fn update_is_partial_and_idempotent() {
    let fake = FakeCluster::bootstrapped();
    let registries = service(&fake);
    let before = registries.create(with_key("tx", "hush")).await.expect("created").registry().clone();
    let after = registries.update(update_request("tx", before.edition, max_age(28))).await.expect("changed");
    let mut expected = before.settings.clone();
    expected.max_age_days = 28;
    assert_eq!(after.registry().settings, expected);
    assert_eq!(fake.barriers().last(), Some(&after.snapshot.catalog.revision));
    let retried =
        registries.update(update_request("tx", before.edition, max_age(28))).await.expect("the retry should succeed");
    assert_eq!(retried.registry(), after.registry());
    let conflict = registries.update(update_request("tx", before.edition, max_age(21))).await;
    assert_eq!(conflict.expect_err("stale edition").kind(), FailureKind::Aborted);
    let unconditional = registries.update(update_request("tx", 0, max_age(21))).await.expect("changed");
    assert_eq!(unconditional.registry().settings.max_age_days, 21);
}

#[tokio::test]
async fn replace_resets_omitted_settings_but_keeps_the_key() {
    let registries = service(&FakeCluster::bootstrapped());
    let created = registries.create(with_key("tx", "hush")).await.expect("created").registry().clone();
    registries.update(update_request("tx", 0, max_age(7))).await.expect("changed");
    let url = RegistrySettings { url: Some("https://lists.example/tx".into()), ..RegistrySettings::default() };
    let replacement = UpdateRegistryRequest { replace: true, ..update_request("tx", 0, url) };
    let changed = registries.update(replacement).await.expect("changed");
    let settings = &changed.registry().settings;
    assert_eq!((settings.max_age_days, settings.jurisdiction.as_str()), (FEDERAL_MAX_AGE_DAYS, ""));
    assert_eq!(settings.fetch, created.settings.fetch);
}

#[tokio::test(start_paused = true)]
async fn update_is_not_applied_to_an_older_edition() {
    let registries = service(&FakeCluster::bootstrapped());
    registries.create(create_request("tx", "state")).await.expect("created");
    let conflict = registries.update(update_request("tx", 9, max_age(7))).await;
    assert_eq!(conflict.expect_err("the edition is newer than the catalog's").kind(), FailureKind::Aborted);
}

#[tokio::test]
async fn nonempty_or_required_registry_cannot_be_retired() {
    let fake = FakeCluster::bootstrapped();
    let registries = service(&fake);
    let suppressions = Suppressions::new(fake.shared(), std::time::Duration::from_secs(1));
    let addition = Addition { phone_number: "2015550100".into(), reason: "r".into(), ..Addition::default() };
    suppressions.add(DEFAULT_TENANT_ID, addition).await.expect("added");
    let error = registries.retire("internal").await.expect_err("the registry has an opt-out");
    assert!(matches!(error, Error::HasOptOuts(1)) && error.kind() == FailureKind::Precondition, "{error}");

    let created = registries.create(create_request("tx", "state")).await.expect("created");
    let requires = RequiredCoverage { registries: [(created.id, AreaSet::All)].into(), ..RequiredCoverage::default() };
    fake.change(Change::CreateTenant { name: "acme".into(), terms: ListTerms { requires, ..ListTerms::everything() } });
    let error = registries.retire("tx").await.expect_err("required");
    assert_eq!(error.kind(), FailureKind::Precondition);
    assert!(error.to_string().contains("acme"), "{error}");
    assert!(!registries.get("tx").await.expect("registry exists").registry().retired);
}

#[tokio::test]
async fn retire_is_idempotent_and_blocks_updates() {
    let fake = FakeCluster::bootstrapped();
    fake.create_registry("opt-outs", RegistryKind::Internal);
    let registries = service(&fake);
    let retired = registries.retire("opt-outs").await.expect("retired");
    assert!(retired.registry().retired);
    assert_eq!(fake.barriers().last(), Some(&retired.snapshot.catalog.revision));
    let retried = registries.retire("opt-outs").await.expect("the retry should succeed");
    assert_eq!(retried.registry(), retired.registry());
    let error = registries.update(update_request("opt-outs", 0, max_age(7))).await.expect_err("retired");
    assert_eq!(error.kind(), FailureKind::Precondition);
}

#[tokio::test]
async fn retire_fails_if_opt_outs_cannot_be_counted() {
    let fake = FakeCluster::bootstrapped();
    fake.fail_queries();
    let registries = service(&fake);
    let error = registries.retire("internal").await.expect_err("the count should fail");
    assert_eq!(error.kind(), FailureKind::Unavailable);
    assert!(!fake.snapshot().catalog.registry_named("internal").expect("registry exists").retired);
}

#[tokio::test]
async fn unconfirmed_change_is_reported_and_confirmed_on_retry() {
    let fake = FakeCluster::bootstrapped();
    fake.fail_barriers();
    let registries = service(&fake);
    let error = registries.create(create_request("tx", "state")).await.expect_err("the barrier should fail");
    assert!(error.to_string().contains("decided") && error.kind() == FailureKind::Unavailable, "{error}");
    assert!(fake.snapshot().catalog.registry_named("tx").is_some());
    fake.restore_barriers();
    let created = registries.create(create_request("tx", "state")).await.expect("confirmed");
    assert_eq!(fake.barriers(), [created.snapshot.catalog.revision]);
}

/// Activates a version that covers one area.
fn activate_list(fake: &FakeCluster, registry: RegistryId, area: &str) {
    let Decision::Version { id: version, .. } = fake.change(Change::BeginVersion { registry, import_id: 1, now_ms: 5 })
    else {
        panic!("expected a new version");
    };
    let source = SourceFile {
        list_date: clock::now().today,
        file: "x.txt".into(),
        sha256: [1; 32],
        numbers: 5,
        last_change: None,
    };
    let content = ContentSummary {
        coverage: Coverage::Areas([(area.parse().expect("valid area code"), source)].into()),
        numbers: 5,
        by_area: Default::default(),
        checksum: 0,
        additions: Default::default(),
        unconfirmed: BTreeSet::new(),
        report: ImportReport::default(),
    };
    fake.change(Change::SealVersion { registry, version, content });
    fake.change(Change::Activate { registry, version, from: None, now_ms: 9 });
}

fn notes(current: &RegistryRef) -> Vec<String> {
    let (catalog, registry) = (&current.snapshot.catalog, current.registry());
    dnc_api::messages::legacy_notes(&gaps::notes(registry, &gaps::uncovered(catalog, registry), clock::now().today))
}

#[tokio::test]
async fn the_note_on_an_expired_list_names_only_the_expired_area_codes() {
    let fake = FakeCluster::bootstrapped();
    let registries = service(&fake);
    let created = registries.create(create_request("tx", "state")).await.expect("created");
    activate_list(&fake, created.id, "512");
    let mut registry = registries.get("tx").await.expect("registry exists").registry().clone();
    let today = clock::now().today;
    assert!(dnc_api::messages::legacy_notes(&gaps::notes(&registry, &[], today)).is_empty());
    let version = registry.versions.values_mut().next_back().expect("a version");
    let VersionState::Sealed(content) = &mut version.state else { panic!("not sealed") };
    let Coverage::Areas(areas) = &mut content.coverage else { panic!("no areas") };
    let current = areas.values().next().expect("a source").clone();
    areas.insert(
        "214".parse().expect("valid area code"),
        SourceFile { list_date: jiff::civil::date(2020, 1, 1), ..current },
    );
    let notes = dnc_api::messages::legacy_notes(&gaps::notes(&registry, &[], today)).concat();
    assert!(notes.contains("2020-01-01: numbers in 214 are UNKNOWN"), "{notes}");
}

#[tokio::test]
async fn registry_changes_report_coverage_gaps() {
    let fake = FakeCluster::bootstrapped();
    let registries = service(&fake);
    let created = registries.create(create_request("tx", "state")).await.expect("created");
    let [note] = &notes(&created)[..] else { panic!("expected exactly 1 note") };
    assert!(note.contains("numbers in US-TX") && note.contains("dnc import --registry tx"), "{note}");
    activate_list(&fake, created.id, "512");
    let current = registries.get("tx").await.expect("registry exists");
    assert!(
        !gaps::uncovered(&current.snapshot.catalog, current.registry())
            .contains(&"512".parse().expect("valid area code"))
    );
    let disable = RegistrySettings { enabled: Some(false), ..RegistrySettings::default() };
    let disabled = registries.update(update_request("tx", 0, disable)).await.expect("disabled");
    assert!(notes(&disabled)[0].contains("--enabled true"), "{:?}", notes(&disabled));
    assert!(notes(&registries.retire("tx").await.expect("retired")).is_empty());
}

#[tokio::test]
async fn enabling_revokes_waivers_for_covered_areas() {
    let fake = FakeCluster::bootstrapped();
    let registries = service(&fake);
    let created = registries.create(create_request("partners", "partner")).await.expect("created");
    activate_list(&fake, created.id, "512");
    let waiver = Waiver {
        all: false,
        areas: vec!["512".into(), "214".into()],
        except: Vec::new(),
        because: "no calls there".into(),
    };
    let disable = RegistrySettings {
        enabled: Some(false),
        waivers: Some(Waivers { waivers: vec![waiver] }),
        ..RegistrySettings::default()
    };
    let waived = |current: &RegistryRef, area: &str| {
        let area = area.parse().expect("valid area code");
        current.registry().settings.waivers.iter().any(|waiver| waiver.contains(area))
    };
    let disabled = registries.update(update_request("partners", 0, disable)).await.expect("disabled");
    assert!(waived(&disabled, "512") && waived(&disabled, "214") && notes(&disabled).is_empty());
    let enable = RegistrySettings { enabled: Some(true), ..RegistrySettings::default() };
    let enabled = registries.update(update_request("partners", 0, enable)).await.expect("enabled");
    assert!(!waived(&enabled, "512") && waived(&enabled, "214"));
}
