//! Creating tenants and changing their settings.

use std::collections::BTreeMap;

use dnc_cluster::testing::Fake;
use dnc_core::tenant::Holds;
use dnc_proto::v1::{CreateTenantRequest, RegistryAreas, UpdateTenantRequest};

use super::*;

fn admin() -> Principal {
    Principal::admin("test")
}

fn some(registry: &str, areas: &[&str]) -> RegistryAreas {
    let areas = areas.iter().map(|area| area.to_string()).collect();
    RegistryAreas { registry: registry.into(), all: false, areas }
}

fn holds(registries: Vec<RegistryAreas>) -> Option<v1::Holds> {
    Some(v1::Holds { everything: false, registries })
}

fn requires(registries: Vec<RegistryAreas>) -> Option<v1::Requires> {
    Some(v1::Requires { federal: None, registries })
}

fn new(name: &str, holds: Option<v1::Holds>) -> CreateTenantRequest {
    CreateTenantRequest { name: name.into(), holds, requires: None }
}

#[tokio::test]
async fn a_tenant_is_made_once_and_holds_what_it_is_given() {
    let fake = Fake::founded();
    let tenants = Tenants::new(fake.shared());
    let asked = new("acme", holds(vec![some("federal", &["201", "202", "201"])]));
    let made = tenants.create(&admin(), asked.clone()).await.expect("made");
    let terms = &made.tenant().terms;
    let federal = made.known.catalog.registry_named("federal").expect("a registry").id;
    assert!(terms.holds(federal, "201".parse().expect("an area")));
    assert!(!terms.holds(federal, "203".parse().expect("an area")));
    assert!(terms.requires.federal);
    assert!(fake.barriers().is_empty(), "nobody judges for a tenant that they do not know");
    assert_eq!(tenants.create(&admin(), asked.clone()).await.expect("found").tenant(), made.tenant());
    let change = UpdateTenantRequest { name: "acme".into(), holds: holds(Vec::new()), ..Default::default() };
    tenants.update(&admin(), change).await.expect("changed");
    let back = UpdateTenantRequest { name: "acme".into(), holds: asked.holds.clone(), ..Default::default() };
    tenants.update(&admin(), back).await.expect("changed back");
    let again = tenants.create(&admin(), asked).await.expect("found");
    assert_eq!(fake.barriers().len(), 3, "one that was changed is confirmed");
    assert_eq!(fake.barriers().last(), Some(&again.known.catalog.revision));
    let other = tenants.create(&admin(), new("acme", None)).await.expect_err("taken");
    assert_eq!(other.kind(), Kind::Exists);
}

#[tokio::test]
async fn countries_and_states_stand_for_their_areas() {
    let fake = Fake::founded();
    fake.registry("tx", dnc_core::registry::RegistryKind::State);
    let tenants = Tenants::new(fake.shared());
    let request = CreateTenantRequest {
        requires: requires(vec![some("federal", &["US"]), some("tx", &["tx", "+44"])]),
        ..new("acme", holds(vec![some("federal", &["us"]), some("tx", &["US-TX", "800"])]))
    };
    let made = tenants.create(&admin(), request).await.expect("made");
    let terms = &made.tenant().terms;
    let id = |name: &str| made.known.catalog.registry_named(name).expect("a registry").id;
    let area = |text: &str| text.parse().expect("an area");
    assert!(terms.holds(id("federal"), area("999")), "all of a list of its own country");
    assert!(terms.holds(id("tx"), area("214")) && !terms.holds(id("tx"), area("212")));
    let required = |name: &str, text: &str| terms.requires.registries[&id(name)].contains(area(text));
    assert!(required("federal", "212") && !required("federal", "604") && !required("federal", "+44"));
    assert!(required("tx", "512") && required("tx", "+44") && !required("tx", "212"));
    let elsewhere = new("other", holds(vec![some("federal", &["CA"])]));
    let refused =
        tenants.create(&admin(), elsewhere).await.expect_err("Canada is not in the American list").to_string();
    assert!(refused.contains("outside this registry's jurisdiction, US") && refused.contains("US-CA"), "{refused}");
}

#[tokio::test]
async fn an_update_changes_what_it_gives_and_a_late_one_nothing() {
    let fake = Fake::founded();
    let tenants = Tenants::new(fake.shared());
    let made = tenants.create(&admin(), new("acme", None)).await.expect("made").tenant().clone();
    let everything = Some(v1::Holds { everything: true, registries: Vec::new() });
    let asked = UpdateTenantRequest {
        name: "acme".into(),
        edition: made.edition,
        holds: everything,
        ..UpdateTenantRequest::default()
    };
    let changed = tenants.update(&admin(), asked.clone()).await.expect("changed");
    assert_eq!(changed.tenant().terms, Terms { holds: Holds::Everything, requires: made.terms.requires });
    assert_eq!(fake.barriers().last(), Some(&changed.known.catalog.revision));
    assert_eq!(tenants.update(&admin(), asked.clone()).await.expect("the same").tenant(), changed.tenant());
    let late = UpdateTenantRequest { holds: holds(Vec::new()), ..asked };
    assert_eq!(tenants.update(&admin(), late.clone()).await.expect_err("late").kind(), Kind::Aborted);
    let anyhow = tenants.update(&admin(), UpdateTenantRequest { edition: 0, ..late }).await.expect("changed");
    assert_eq!(anyhow.tenant().terms.holds, Holds::These(BTreeMap::new()));
}

#[tokio::test]
async fn a_registry_that_was_retired_is_no_obstacle_to_changing_a_tenant_that_held_it() {
    let fake = Fake::founded();
    fake.registry("tx", dnc_core::registry::RegistryKind::State);
    let tenants = Tenants::new(fake.shared());
    let asked = new("acme", holds(vec![some("federal", &["201"]), some("tx", &["512"])]));
    tenants.create(&admin(), asked).await.expect("made");
    let tx = fake.known().catalog.registry_named("tx").expect("a registry").id;
    fake.change(Change::RetireRegistry { registry: tx });
    let requires = requires(vec![some("federal", &["201"])]);
    let asked = UpdateTenantRequest { name: "acme".into(), requires, ..UpdateTenantRequest::default() };
    let changed = tenants.update(&admin(), asked).await.expect("changed");
    assert!(matches!(&changed.tenant().terms.holds, Holds::These(held) if held.len() == 1 && !held.contains_key(&tx)));
}

#[tokio::test]
async fn what_is_held_is_kept_or_dropped_as_the_request_says() {
    let fake = Fake::founded();
    fake.registry("tx", dnc_core::registry::RegistryKind::State);
    let tenants = Tenants::new(fake.shared());
    tenants.create(&admin(), new("acme", holds(vec![some("federal", &["201"])]))).await.expect("made");
    let id = |name: &str| fake.known().catalog.registry_named(name).expect("a registry").id;
    let (federal, tx) = (id("federal"), id("tx"));
    let update = |holds, keep_held, drops: &[&str]| UpdateTenantRequest {
        name: "acme".into(),
        holds,
        keep_held,
        drops: drops.iter().map(|name| name.to_string()).collect(),
        ..UpdateTenantRequest::default()
    };
    let held = async |request| tenants.update(&admin(), request).await.expect("changed").tenant().terms.clone();
    let more = holds(vec![some("federal", &["202"]), some("tx", &["512"])]);
    let terms = held(update(more, true, &[])).await;
    for (registry, area) in [(federal, "201"), (federal, "202"), (tx, "512")] {
        assert!(terms.holds(registry, area.parse().expect("an area")), "{registry} {area}");
    }
    let terms = held(update(None, false, &["tx"])).await;
    assert!(matches!(&terms.holds, Holds::These(held) if held.keys().eq([&federal])));
    let terms = held(update(holds(vec![some("tx", &["512"])]), false, &[])).await;
    assert!(matches!(&terms.holds, Holds::These(held) if held.keys().eq([&tx])));
    let everything = Some(v1::Holds { everything: true, registries: Vec::new() });
    assert_eq!(held(update(everything, true, &[])).await.holds, Holds::Everything);
    let error = tenants.update(&admin(), update(None, false, &["tx"])).await.expect_err("everything");
    assert!(matches!(&error, Error::Invalid(why) if why.field == "drops"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn what_cannot_be_held_or_required_is_refused() {
    let tenants = Tenants::new(Fake::founded().into());
    for (field, given) in [
        ("holds", vec![some("nowhere", &["201"])]),
        ("holds", vec![some("federal", &["2"])]),
        ("holds", vec![some("federal", &[])]),
        ("holds", vec![some("federal", &["201"]), some("federal", &["202"])]),
        ("holds", vec![RegistryAreas { all: true, ..some("federal", &["201"]) }]),
    ] {
        let error = tenants.create(&admin(), new("acme", holds(given))).await.expect_err(field);
        assert!(matches!(&error, Error::Invalid(why) if why.field == field), "{error}");
    }
    let live = CreateTenantRequest {
        requires: requires(vec![RegistryAreas { all: true, ..some("internal", &[]) }]),
        ..new("acme", None)
    };
    assert_eq!(tenants.create(&admin(), live).await.expect_err("covers nothing").kind(), Kind::Precondition);
    let bad = tenants.create(&admin(), new("A b", None)).await.expect_err("a name");
    assert!(bad.to_string().contains("name: a name may contain only"), "{bad}");
    assert_eq!(tenants.get("acme").await.expect_err("none").kind(), Kind::NotFound);
}

#[tokio::test]
async fn a_legal_hold_rejects_shorter_retention_and_turning_recording_off() {
    let fake = Fake::upgraded();
    fake.change(dnc_core::catalog::Change::OpenAudit { key: "key".into() });
    let tenants = Tenants::new(fake.into());
    let set = async |audit| {
        let asked = v1::TenantSettingsPatch { audit: Some(audit), ..Default::default() };
        tenants.patch(&admin(), dnc_core::tenant::DEFAULT_TENANT_ID, &asked).await
    };
    let hold = |reason: &str| v1::SetAuditPolicyRequest { hold: Some(reason.into()), ..Default::default() };
    let recording = |mode: &str| v1::SetAuditPolicyRequest { recording: mode.into(), ..Default::default() };
    let keep = |days| v1::SetAuditPolicyRequest { keep_calls_days: days, shorten: true, ..Default::default() };
    set(hold("demand letter")).await.expect("held");
    set(recording("strict")).await.expect("more recording is allowed");
    set(keep(30_000)).await.expect("longer retention is allowed");
    for asked in [keep(1), recording("off")] {
        assert!(matches!(set(asked).await, Err(Error::Held)));
    }
    set(hold("")).await.expect("released");
    for asked in [keep(1), recording("off")] {
        set(asked).await.expect("allowed without a hold");
    }
}
