//! Applies random sequences of changes to the catalog, and verifies its invariants after each one.
//!
//! A simple model of shard storage runs alongside, tracking which list version wrote each block (a range of phone
//! numbers) and which blocks are pruned. The contents of every retained version must be unaffected by later changes.
//!
//! To seal a version is to mark it complete. The view is the part of the catalog that checks use. An `edition` is a
//! resource version for optimistic concurrency.
//!
//! A tenant's *terms* are its list subscriptions and coverage requirements.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::base::ids::{RegistryId, RequestId, TenantId, VersionId};
use dnc_core::catalog::tenant::{ListTerms, RequiredCoverage, Subscriptions};
use dnc_core::catalog::testing::{CatalogBuilder, SINGLE_NODE_CONFIG};
use dnc_core::catalog::view::View;
use dnc_core::catalog::{Catalog, Change, Decision, NewRegistry, NodeAddresses};
use dnc_core::number::area::AreaSet;
use dnc_core::registry::rule::{Pattern, Rule};
use dnc_core::registry::{
    ContentSummary, Coverage, ImportReport, RegistryKind, Settings, SourceFile, SyncLease, SyncOutcome, SyncRecord,
    SyncTrigger, VersionState,
};
use jiff::civil::date;
use proptest::collection::vec;
use proptest::prelude::*;

/// The number of blocks per registry in the model.
const BLOCKS: u8 = 3;

/// A random operation. Most `u8` fields select an existing object, or occasionally a nonexistent one. An `edition` of 2
/// selects an outdated one.
#[derive(Clone, Debug)]
enum Op {
    Register(u8),
    CreateRegistry { name: u8, kind: u8, owner: u8 },
    UpdateRegistry { registry: u8, edition: u8, keep: u8, enabled: bool },
    Retire(u8),
    StartVersion { registry: u8, import_id: u8 },
    Stage { registry: u8, version: u8, block: u8 },
    Seal { registry: u8, version: u8, numbers: u8 },
    Activate { registry: u8, version: u8, from_current: bool },
    Preload { registry: u8, version: Option<u8> },
    Discard { registry: u8, version: u8 },
    Prune(u8),
    RemoveDiscarded,
    CreateTenant { name: u8, terms: u8 },
    UpdateTenant { tenant: u8, edition: u8, terms: u8 },
    AddRule { id: u8, area: u8, tenant: u8 },
    RemoveRule(u8),
    SyncLease { registry: u8, sync: u8, since: u8 },
    EndSync { registry: u8, sync: u8, next: Option<u8> },
    Schedule { registry: u8, next: u8 },
}

fn op() -> impl Strategy<Value = Op> {
    let versions = prop_oneof![
        6 => (0..4u8, any::<u8>()).prop_map(|(registry, import_id)| Op::StartVersion { registry, import_id }),
        6 => (0..4u8, any::<u8>(), 0..BLOCKS)
            .prop_map(|(registry, version, block)| Op::Stage { registry, version, block }),
        8 => (0..4u8, any::<u8>(), 0..3u8)
            .prop_map(|(registry, version, numbers)| Op::Seal { registry, version, numbers }),
        8 => (0..4u8, any::<u8>(), prop::bool::weighted(0.8))
            .prop_map(|(registry, version, from_current)| Op::Activate { registry, version, from_current }),
        2 => (0..4u8, proptest::option::of(any::<u8>()))
            .prop_map(|(registry, version)| Op::Preload { registry, version }),
        2 => (0..4u8, any::<u8>()).prop_map(|(registry, version)| Op::Discard { registry, version }),
        3 => (0..4u8).prop_map(Op::Prune),
        3 => Just(Op::RemoveDiscarded),
    ];
    let rest = prop_oneof![
        1 => (0..3u8).prop_map(Op::Register),
        3 => (0..6u8, 0..6u8, 0..4u8).prop_map(|(name, kind, owner)| Op::CreateRegistry { name, kind, owner }),
        3 => (0..4u8, 0..3u8, 1..5u8, any::<bool>())
            .prop_map(|(registry, edition, keep, enabled)| Op::UpdateRegistry { registry, edition, keep, enabled }),
        1 => (0..8u8).prop_map(Op::Retire),
        2 => (0..4u8, 0..5u8).prop_map(|(name, terms)| Op::CreateTenant { name, terms }),
        2 => (0..4u8, 0..3u8, 0..5u8)
            .prop_map(|(tenant, edition, terms)| Op::UpdateTenant { tenant, edition, terms }),
        2 => (0..6u8, 0..3u8, 0..4u8).prop_map(|(id, area, tenant)| Op::AddRule { id, area, tenant }),
        1 => (0..6u8).prop_map(Op::RemoveRule),
        2 => (0..4u8, 0..4u8, 0..20u8).prop_map(|(registry, sync, since)| Op::SyncLease { registry, sync, since }),
        2 => (0..4u8, 0..4u8, proptest::option::of(0..9u8))
            .prop_map(|(registry, sync, next)| Op::EndSync { registry, sync, next }),
        1 => (0..4u8, 0..9u8).prop_map(|(registry, next)| Op::Schedule { registry, next }),
    ];
    prop_oneof![3 => versions, 2 => rest]
}

/// The catalog under test, with a model of shard storage.
struct Harness {
    catalog: Catalog,
    /// The value that each version wrote to each block.
    store: BTreeMap<(RegistryId, VersionId, u8), u32>,
    /// The expected value of each block in each version.
    expected: BTreeMap<VersionId, BTreeMap<u8, u32>>,
    /// The last prune's registry, the versions that it examined, and those of them that still have blocks.
    last_prune: Option<(RegistryId, BTreeSet<VersionId>, BTreeSet<VersionId>)>,
    /// The highest registry, version and tenant IDs ever assigned.
    max_ids: (u32, u64, u32),
    writes: u32,
}

impl Harness {
    fn bootstrapped() -> Harness {
        let mut catalog = CatalogBuilder::new(SINGLE_NODE_CONFIG).build();
        for (name, kind) in [("a", RegistryKind::Federal), ("b", RegistryKind::State), ("c", RegistryKind::Internal)] {
            catalog.apply(Change::CreateRegistry(NewRegistry::named(name, kind)));
        }
        let max_ids = (catalog.last_ids.registry, catalog.last_ids.version, catalog.last_ids.tenant);
        Harness { catalog, store: BTreeMap::new(), expected: BTreeMap::new(), last_prune: None, max_ids, writes: 0 }
    }

    /// Maps a selector to a registry ID, which usually exists.
    fn registry(&self, selector: u8) -> RegistryId {
        RegistryId(u32::from(selector) + 1)
    }

    /// Maps a selector to one of the registry's versions, or occasionally to an arbitrary ID.
    fn version(&self, registry: RegistryId, selector: u8) -> VersionId {
        let versions = self.catalog.registries.get(&registry).map(|r| r.versions.keys().copied().collect::<Vec<_>>());
        let versions = versions.unwrap_or_default();
        if versions.is_empty() || selector > 250 {
            VersionId(u64::from(selector))
        } else {
            versions[usize::from(selector) % versions.len()]
        }
    }

    fn change(&self, op: &Op) -> Option<Change> {
        let catalog = &self.catalog;
        Some(match *op {
            Op::Register(node) => Change::RegisterNode {
                incarnation: node.into(),
                addresses: NodeAddresses { service: "s".into(), raft: "r".into() },
                zone: String::new(),
                release: Default::default(),
            },
            Op::CreateRegistry { name, kind, owner } => Change::CreateRegistry(NewRegistry {
                owner: (owner > 0).then_some(TenantId(owner.into())),
                ..NewRegistry::named(
                    ["a", "b", "d", "e", "f", "Bad Name"][usize::from(name)],
                    RegistryKind::ALL[usize::from(kind)],
                )
            }),
            Op::UpdateRegistry { registry, edition, keep, enabled } => {
                let registry = self.registry(registry);
                let current_edition = catalog.registries.get(&registry).map_or(0, |r| r.edition);
                let settings = Settings { keep_versions: keep, enabled, ..Settings::default() };
                Change::UpdateRegistry {
                    registry,
                    edition: current_edition.saturating_sub(u64::from(edition / 2)),
                    settings,
                }
            }
            Op::Retire(registry) => Change::RetireRegistry { registry: self.registry(registry) },
            Op::StartVersion { registry, import_id } => {
                Change::BeginVersion { registry: self.registry(registry), import_id: import_id.into(), now_ms: 1 }
            }
            Op::Seal { registry, version, numbers } => {
                let registry = self.registry(registry);
                Change::SealVersion { registry, version: self.version(registry, version), content: content(numbers) }
            }
            Op::Activate { registry, version, from_current } => {
                let registry = self.registry(registry);
                let from = if from_current { catalog.active(registry) } else { Some(VersionId(2)) };
                Change::Activate { registry, version: self.version(registry, version), from, now_ms: 2 }
            }
            Op::Preload { registry, version } => {
                let registry = self.registry(registry);
                Change::Preload { registry, version: version.map(|version| self.version(registry, version)) }
            }
            Op::Discard { registry, version } => {
                let registry = self.registry(registry);
                Change::Discard { registry, version: self.version(registry, version) }
            }
            Op::RemoveDiscarded => {
                let (registry, versions, still_stored) = self.last_prune.clone()?;
                Change::RemoveDiscarded { registry, versions, still_stored }
            }
            Op::CreateTenant { name, terms } => Change::CreateTenant {
                name: ["default", "t", "u", "No Name"][usize::from(name)].into(),
                terms: self::terms(terms),
            },
            Op::UpdateTenant { tenant, edition, terms } => {
                let tenant = TenantId(u32::from(tenant));
                let current_edition = catalog.tenants.get(&tenant).map_or(0, |t| t.edition);
                Change::UpdateTenant {
                    tenant,
                    edition: current_edition.saturating_sub(u64::from(edition / 2)),
                    terms: self::terms(terms),
                }
            }
            Op::AddRule { id, area, tenant } => Change::AddRule(Rule {
                id: RequestId(id.into()),
                tenant: (tenant > 0).then_some(TenantId(tenant.into())),
                pattern: Pattern::parse("area_code", ["201", "202", "203"][usize::from(area)]).unwrap(),
                description: String::new(),
                author: String::new(),
                created_ms: 0,
            }),
            Op::RemoveRule(id) => Change::RemoveRule { rule: RequestId(id.into()) },
            Op::SyncLease { registry, sync, since } => Change::LeaseSync {
                registry: self.registry(registry),
                lease: SyncLease {
                    sync: sync.into(),
                    router: String::new(),
                    started_ms: since.into(),
                    expires_ms: u64::from(since) + 5,
                },
            },
            Op::EndSync { registry, sync, next } => Change::EndSync {
                registry: self.registry(registry),
                record: SyncRecord {
                    sync: sync.into(),
                    trigger: SyncTrigger::Request,
                    started_ms: 0,
                    completed_ms: 1,
                    outcome: SyncOutcome::Done,
                    version: None,
                    added: 0,
                    removed: 0,
                    unchanged: 0,
                    message: String::new(),
                },
                next_ms: next.map(u64::from),
            },
            Op::Schedule { registry, next } => {
                Change::ScheduleSync { registry: self.registry(registry), next_ms: next.into() }
            }
            Op::Stage { .. } | Op::Prune(_) => return None,
        })
    }

    /// Applies `op` and verifies the invariants.
    fn run(&mut self, op: &Op) {
        match *op {
            Op::Stage { registry, version, block } => self.stage(self.registry(registry), version, block),
            Op::Prune(registry) => self.prune(self.registry(registry)),
            _ => {
                if let Some(change) = self.change(op) {
                    self.propose(&change);
                }
            }
        }
        self.check_invariants();
    }

    fn propose(&mut self, change: &Change) {
        let before = self.catalog.clone();
        let decision = self.catalog.apply(change.clone());
        let after = &self.catalog;
        // A rejected or no-op change leaves the catalog untouched. Any other change increments the revision by 1.
        if matches!(decision, Decision::Rejected(_)) || after.revision == before.revision {
            assert_eq!(after, &before, "{change:?} {decision:?}");
        } else {
            assert_eq!(after.revision, before.revision + 1);
        }
        assert!(after.view_revision == before.view_revision || after.view_revision == after.revision);
        // Any change that can affect a verdict must advance the view revision.
        let (old, new) = (View::from_catalog(&before), View::from_catalog(after));
        if (&old.registries, &old.tenants, &old.rules) != (&new.registries, &new.tenants, &new.rules) {
            assert_eq!(after.view_revision, after.revision, "{change:?}");
        }
        // Changes are idempotent: a retry has no effect, and either returns the same decision or is rejected.
        let mut retried = after.clone();
        let retry_decision = retried.apply(change.clone());
        assert_eq!(&retried, after, "{change:?} {retry_decision:?}");
        if !matches!(retry_decision, Decision::Rejected(_)) {
            assert_eq!(retry_decision, decision, "{change:?}");
        }
        match (change, &decision) {
            (Change::Activate { registry, version, .. }, Decision::Done { .. }) => {
                let entry = &before.registries[registry].versions[version];
                assert!(matches!(entry.state, VersionState::Sealed(_)), "{entry:?} became active");
                assert!(
                    before.registries[registry].retained_versions().contains(version),
                    "{entry:?} was not retained"
                );
            }
            (Change::BeginVersion { registry, .. }, Decision::Version { id, parent, .. })
                if !before.registries[registry].versions.contains_key(id) =>
            {
                let inherited = parent.and_then(|parent| self.expected.get(&parent)).cloned();
                self.expected.insert(*id, inherited.unwrap_or_default());
            }
            _ => {}
        }
        self.check_ids(&before);
    }

    fn stage(&mut self, registry: RegistryId, version: u8, block: u8) {
        let version = self.version(registry, version);
        let entry = self.catalog.registries.get(&registry).and_then(|r| r.versions.get(&version));
        if entry.is_some_and(|entry| entry.state == VersionState::Staging) {
            self.writes += 1;
            self.store.insert((registry, version, block), self.writes);
            self.expected.entry(version).or_default().insert(block, self.writes);
        }
    }

    /// Prunes as a shard does: keeps a block only if a retained version reads it.
    fn prune(&mut self, registry: RegistryId) {
        let Some(entry) = self.catalog.registries.get(&registry) else { return };
        let mut needed = BTreeSet::new();
        for id in entry.retained_versions() {
            for block in 0..BLOCKS {
                needed.extend(self.resolve_block(registry, id, block));
            }
        }
        self.store.retain(|key, _| key.0 != registry || needed.contains(key));
        let discarded = entry.versions.values().filter(|v| v.state == VersionState::Discarded).map(|v| v.id);
        let ancestors = entry.versions.values().flat_map(|v| v.ancestry.iter().copied());
        let examined: BTreeSet<VersionId> = discarded.chain(ancestors).collect();
        let still_stored = self.store.keys().filter(|key| key.0 == registry).map(|key| key.1);
        let still_stored = still_stored.filter(|id| examined.contains(id)).collect();
        self.last_prune = Some((registry, examined, still_stored));
    }

    /// Returns the storage key that version `id` reads `block` from, which may belong to an ancestor.
    fn resolve_block(&self, registry: RegistryId, id: VersionId, block: u8) -> Option<(RegistryId, VersionId, u8)> {
        let version = self.catalog.registries.get(&registry)?.versions.get(&id)?;
        let lineage = version.lineage().into_iter().map(|id| (registry, id, block));
        lineage.into_iter().find(|key| self.store.contains_key(key))
    }

    fn check_ids(&mut self, before: &Catalog) {
        let catalog = &self.catalog;
        for id in catalog.registries.keys().filter(|id| !before.registries.contains_key(id)) {
            assert!(id.0 > self.max_ids.0, "registry ID {id} was reused");
            self.max_ids.0 = id.0;
        }
        let versions = |catalog: &Catalog| -> BTreeSet<VersionId> {
            catalog.registries.values().flat_map(|registry| registry.versions.keys().copied()).collect()
        };
        for id in versions(catalog).difference(&versions(before)) {
            assert!(id.0 > self.max_ids.1, "version ID {id} was reused");
            self.max_ids.1 = id.0;
        }
        for id in catalog.tenants.keys().filter(|id| !before.tenants.contains_key(id)) {
            assert!(id.0 > self.max_ids.2, "tenant ID {id} was reused");
            self.max_ids.2 = id.0;
        }
        assert!(before.registries.keys().all(|id| catalog.registries.contains_key(id)));
        assert!(before.tenants.keys().all(|id| catalog.tenants.contains_key(id)));
    }

    fn check_invariants(&self) {
        let catalog = &self.catalog;
        let names: BTreeSet<&str> = catalog.registries.values().map(|r| r.name.as_str()).collect();
        assert_eq!(names.len(), catalog.registries.len(), "names of registries are unique");
        let names: BTreeSet<&str> = catalog.tenants.values().map(|t| t.name.as_str()).collect();
        assert_eq!(names.len(), catalog.tenants.len(), "names of tenants are unique");
        for registry in catalog.registries.values() {
            let retained = registry.retained_versions();
            let serving = registry.active.into_iter().chain(registry.previous);
            let staging = registry.versions.values().filter(|v| v.state == VersionState::Staging);
            let parents = staging.filter_map(|v| v.parent());
            for id in serving.clone().chain(parents) {
                assert!(retained.contains(&id), "{id} is needed but not retained");
            }
            for id in serving.chain(registry.preloading) {
                let entry = &registry.versions[&id];
                assert!(entry.content().is_some(), "{entry:?} is serving or preloading but has no content");
            }
            for version in registry.versions.values().filter(|v| v.content().is_some()) {
                assert!(retained.contains(&version.id), "{version:?} can become active but is not retained");
            }
            for id in retained.iter().filter(|id| registry.versions.contains_key(id)) {
                let actual: BTreeMap<u8, u32> = (0..BLOCKS)
                    .filter_map(|block| Some((block, self.store[&self.resolve_block(registry.id, *id, block)?])))
                    .collect();
                assert_eq!(actual, self.expected[id], "version {id} differs from what was written");
            }
        }
        for tenant in catalog.tenants.values() {
            for id in tenant.terms.requires.registries.keys() {
                assert!(!catalog.registries[id].retired, "{} requires a retired registry", tenant.name);
            }
        }
    }
}

fn content(numbers: u8) -> ContentSummary {
    let source = SourceFile {
        list_date: date(2026, 1, 1),
        file: "f".into(),
        sha256: [0; 32],
        numbers: u64::from(numbers),
        // The time of the last change applied on top of the full list.
        last_change: None,
    };
    ContentSummary {
        coverage: Coverage::Everywhere(source),
        numbers: numbers.into(),
        by_area: BTreeMap::new(),
        checksum: 0,
        // Numbers added manually to a litigation list.
        additions: Default::default(),
        // Areas without numbers that no operator has confirmed as empty.
        unconfirmed: BTreeSet::new(),
        report: ImportReport::default(),
    }
}

fn terms(selector: u8) -> ListTerms {
    let registry = |id: u32| BTreeMap::from([(RegistryId(id), AreaSet::All)]);
    match selector {
        0 => ListTerms::everything(),
        1 => ListTerms::default(),
        2 => ListTerms { subscriptions: Subscriptions::Only(registry(4)), ..ListTerms::default() },
        n => ListTerms {
            requires: RequiredCoverage { federal: true, registries: registry(n.into()) },
            ..ListTerms::default()
        },
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 512, ..ProptestConfig::default() })]

    #[test]
    fn random_changes_preserve_invariants(ops in vec(op(), 1..120)) {
        let mut harness = Harness::bootstrapped();
        for op in &ops {
            harness.run(op);
        }
    }
}
