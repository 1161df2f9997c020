//! Tests that a catalog restore is atomic: no part takes effect until the restore finishes, and the result matches the
//! original. The tests compare views, the part of the catalog that checks use.
//!
//! A tenant's *terms* are its list subscriptions and coverage requirements.

use std::collections::BTreeSet;

use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::catalog::tenant::ListTerms;
use dnc_core::catalog::testing::{apply_ok, bootstrapped};
use dnc_core::catalog::view::View;
use dnc_core::catalog::{
    Catalog, CatalogRejection, Change, Decision, LastIds, NewRegistry, NodeAddresses, RestorePart, RestoreRecord,
};
use dnc_core::registry::rule::{Pattern, Rule};
use dnc_core::registry::{ContentSummary, Coverage, ImportReport, RegistryKind, SourceFile};
use jiff::civil::date;

const BACKUP: RequestId = RequestId(77);

/// A catalog with a tenant, registries and a rule. Its active list version has a parent version.
fn populated() -> Catalog {
    let mut catalog = bootstrapped();
    apply_ok(&mut catalog, Change::CreateTenant { name: "acme".into(), terms: ListTerms::everything() });
    apply_ok(&mut catalog, Change::CreateRegistry(NewRegistry::named("federal", RegistryKind::Federal)));
    apply_ok(&mut catalog, Change::CreateRegistry(NewRegistry::named("internal", RegistryKind::Internal)));
    let registry = catalog.registry_named("federal").unwrap().id;
    for import_id in 1..3 {
        let from = catalog.active(registry);
        let Decision::Version { id: version, .. } =
            catalog.apply(Change::BeginVersion { registry, import_id, now_ms: 5 })
        else {
            panic!("expected a new version");
        };
        let source = SourceFile {
            list_date: date(2026, 11, 9),
            file: "a.txt".into(),
            sha256: [3; 32],
            numbers: 5,
            last_change: None,
        };
        let content = ContentSummary {
            coverage: Coverage::Everywhere(source),
            numbers: 5,
            by_area: Default::default(),
            checksum: 9,
            additions: Default::default(),
            unconfirmed: BTreeSet::new(),
            report: ImportReport::default(),
        };
        apply_ok(&mut catalog, Change::SealVersion { registry, version, content });
        apply_ok(&mut catalog, Change::Activate { registry, version, from, now_ms: 6 });
    }
    apply_ok(&mut catalog, Change::AddRule(rule()));
    catalog
}

fn rule() -> Rule {
    Rule {
        id: RequestId(4),
        tenant: Some(TenantId(2)),
        pattern: Pattern::parse("prefix", "201555").unwrap(),
        description: String::new(),
        author: String::new(),
        created_ms: 0,
    }
}

/// Returns the parts of `catalog` that a backup contains.
fn backup_parts(catalog: &Catalog) -> Vec<RestorePart> {
    let registries = catalog.registries.values().cloned().map(|mut registry| {
        registry.versions.retain(|id, _| Some(*id) == registry.active);
        registry.versions.values_mut().for_each(|version| version.ancestry.clear());
        registry.previous = None;
        RestorePart::Registry(Box::new(registry))
    });
    let tenants = catalog.tenants.values().map(|tenant| RestorePart::Tenant(tenant.as_ref().clone()));
    tenants
        .chain(registries)
        .chain(catalog.rules.values().map(|rule| RestorePart::Rule(rule.as_ref().clone())))
        .collect()
}

fn restore_record(last_ids: LastIds) -> RestoreRecord {
    RestoreRecord { backup: BACKUP, cluster: 9, revision: 50, last_ids, at_ms: 7, unconfirmed: true, details: None }
}

#[test]
fn restore_is_atomic_and_reproduces_the_view() {
    let old = populated();
    let mut new = bootstrapped();
    let empty = View::from_catalog(&new);
    // Every cluster creates empty registries at bootstrap. A restore replaces them.
    apply_ok(&mut new, Change::CreateRegistry(NewRegistry::named("internal", RegistryKind::Internal)));
    apply_ok(&mut new, Change::BeginRestore { backup: BACKUP });
    // Run twice, because an interrupted restore starts over.
    for _ in 0..2 {
        apply_ok(&mut new, Change::BeginRestore { backup: BACKUP });
        for part in backup_parts(&old) {
            apply_ok(&mut new, Change::RestorePart { backup: BACKUP, part });
            assert_eq!(View { revision: empty.revision, ..View::from_catalog(&new) }, empty);
        }
    }
    let addresses = NodeAddresses { service: "a:1".into(), raft: "a:2".into() };
    apply_ok(
        &mut new,
        Change::RegisterNode { incarnation: 5, addresses, zone: String::new(), release: Default::default() },
    );
    // Like node registration, node repair is allowed during a restore.
    new.apply(Change::ReportCorruption { incarnation: 5 });
    apply_ok(&mut new, Change::GrantRepair { node: 1 });
    let addresses = NodeAddresses { service: "b:1".into(), raft: "b:2".into() };
    new.apply(Change::RegisterNode { incarnation: 6, addresses, zone: String::new(), release: Default::default() });
    apply_ok(&mut new, Change::RecordNodeRepair { old_incarnation: 5, incarnation: 6 });
    let other = new.apply(Change::CreateRegistry(NewRegistry::named("x", RegistryKind::State)));
    assert_eq!(other, Decision::Rejected(CatalogRejection::Restoring));
    assert_eq!(
        new.apply(Change::BeginRestore { backup: RequestId(1) }),
        Decision::Rejected(CatalogRejection::Restoring)
    );
    apply_ok(&mut new, Change::FinishRestore(restore_record(old.last_ids)));
    let revision = new.revision;
    assert_eq!(View { revision, restore_unconfirmed: true, ..View::from_catalog(&old) }, View::from_catalog(&new));
    assert_eq!((new.last_ids.registry, new.last_ids.version, new.last_ids.tenant), (2, 2, 2));
    assert_eq!((new.last_ids.node, new.nodes.len()), (2, 2));
    // Retries change nothing.
    apply_ok(&mut new, Change::FinishRestore(restore_record(old.last_ids)));
    apply_ok(&mut new, Change::BeginRestore { backup: BACKUP });
    assert_eq!((new.revision, new.restoring.is_some()), (revision, false));
    // The view matches fully once an operator confirms that the opt-outs since the backup have been resent.
    for _ in 0..2 {
        apply_ok(&mut new, Change::ConfirmRestore);
        assert_eq!(View { revision: revision + 1, ..View::from_catalog(&old) }, View::from_catalog(&new));
    }
    assert_eq!(bootstrapped().apply(Change::ConfirmRestore), Decision::Rejected(CatalogRejection::NotRestored));
}

#[test]
fn read_returns_the_revision_without_changes() {
    let mut catalog = populated();
    let before = catalog.clone();
    assert_eq!(catalog.apply(Change::Read), Decision::Done { revision: before.revision });
    assert_eq!(catalog, before);
}

#[test]
fn non_empty_cluster_rejects_restore() {
    let mut non_empty = Vec::new();
    let mut add_case = |change| {
        let mut catalog = bootstrapped();
        apply_ok(&mut catalog, change);
        non_empty.push(catalog);
    };
    add_case(Change::CreateRegistry(NewRegistry { now_ms: 5, ..NewRegistry::named("x", RegistryKind::State) }));
    add_case(Change::CreateTenant { name: "acme".into(), terms: ListTerms::default() });
    add_case(Change::UpdateTenant { tenant: TenantId(1), edition: 1, terms: ListTerms::default() });
    add_case(Change::AddRule(Rule { tenant: None, ..rule() }));
    for mut catalog in non_empty {
        let decision = catalog.apply(Change::BeginRestore { backup: BACKUP });
        assert!(matches!(decision, Decision::Rejected(CatalogRejection::NotEmpty(_))), "{decision:?}");
    }
}

#[test]
fn invalid_restore_is_rejected() {
    let old = populated();
    let mut new = bootstrapped();
    let part = RestorePart::Rule(rule());
    let early = new.apply(Change::RestorePart { backup: BACKUP, part: part.clone() });
    assert_eq!(early, Decision::Rejected(CatalogRejection::NoRestore));
    apply_ok(&mut new, Change::BeginRestore { backup: BACKUP });
    let other = new.apply(Change::RestorePart { backup: RequestId(1), part });
    assert_eq!(other, Decision::Rejected(CatalogRejection::NoRestore));
    let with_history = RestorePart::Registry(Box::new(old.registry_named("federal").unwrap().clone()));
    let decision = new.apply(Change::RestorePart { backup: BACKUP, part: with_history });
    assert!(matches!(decision, Decision::Rejected(CatalogRejection::InvalidRestore(_))), "{decision:?}");
    // Reject ID counters that would reuse restored IDs.
    for part in backup_parts(&old) {
        apply_ok(&mut new, Change::RestorePart { backup: BACKUP, part });
    }
    for last_ids in [LastIds::default(), LastIds { version: 1, ..old.last_ids }, LastIds { tenant: 1, ..old.last_ids }]
    {
        let decision = new.apply(Change::FinishRestore(restore_record(last_ids)));
        assert!(matches!(decision, Decision::Rejected(CatalogRejection::InvalidRestore(_))), "{decision:?}");
    }
    apply_ok(&mut new, Change::FinishRestore(restore_record(old.last_ids)));
}
