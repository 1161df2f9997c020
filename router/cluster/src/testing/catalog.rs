//! Constructors of the fake cluster, and helpers that add registries and tenants to its catalog.

use std::sync::Arc;

use dnc_core::base::ids::TenantId;
use dnc_core::base::release::{MAX_FEATURE_LEVEL, Release};
use dnc_core::catalog::tenant::ListTerms;
use dnc_core::catalog::{BootstrapConfig, Catalog, Change, Decision, NewRegistry, Node, NodeAddresses, ShardMap};
use dnc_core::registry::{ContentSummary, Coverage, ImportReport, RegistryKind, Settings, SourceFile};
use dnc_meta_client::CatalogCache;

use super::{FakeCluster, SHARDS};

/// Activates a new, empty version of the federal list, dated today.
pub fn activate_empty_federal_list(catalog: &mut Catalog) {
    let registry = catalog.registry_named("federal").expect("the federal registry exists").id;
    let from = catalog.active(registry);
    let import_id = u128::from(catalog.last_ids.version) + 1;
    let started = catalog.apply(Change::BeginVersion { registry, import_id, now_ms: 0 });
    let Decision::Version { id: version, .. } = started else {
        panic!("failed to start a version: {started:?}");
    };
    let list = SourceFile {
        list_date: dnc_clock::today(),
        file: "all.txt".into(),
        sha256: [0; 32],
        numbers: 0,
        last_change: None,
    };
    let content = ContentSummary {
        coverage: Coverage::Everywhere(list),
        numbers: 0,
        by_area: Default::default(),
        checksum: 0,
        additions: Default::default(),
        unconfirmed: Default::default(),
        report: ImportReport::default(),
    };
    catalog.apply(Change::SealVersion { registry, version, content });
    let activated = catalog.apply(Change::Activate { registry, version, from, now_ms: 0 });
    assert!(matches!(activated, Decision::Done { .. }), "{activated:?}");
}

impl FakeCluster {
    /// Creates a cluster that is not bootstrapped.
    pub fn empty() -> Self {
        Self { state: Arc::default(), cache: CatalogCache::new() }
    }

    /// Creates a cluster with 16 shards on 3 nodes, and the registries `federal` and `internal`.
    pub fn bootstrapped() -> Self {
        let fake = Self::empty();
        fake.change(Change::Bootstrap(BootstrapConfig {
            cluster: 1,
            log_key: [1; 32],
            shards: SHARDS,
            replication: 3,
            initial_nodes: 3,
        }));
        for node in 1..=3u128 {
            fake.change(Change::RegisterNode {
                incarnation: node,
                addresses: NodeAddresses { service: format!("n{node}:1"), raft: format!("n{node}:2") },
                zone: String::new(),
                release: Default::default(),
            });
        }
        fake.change(Change::PlaceShards(ShardMap { replicas: vec![vec![1, 2, 3]; SHARDS as usize] }));
        fake.create_registry("federal", RegistryKind::Federal);
        fake.create_registry("internal", RegistryKind::Internal);
        fake
    }

    /// Like [`Self::bootstrapped`], at the newest feature level.
    pub fn at_latest_level() -> Self {
        let fake = Self::bootstrapped();
        let nodes: Vec<_> = fake.snapshot().catalog.nodes.values().cloned().collect();
        for Node { id: node, incarnation, addresses, zone, .. } in nodes {
            fake.change(Change::Announce { node, incarnation, addresses, zone, release: Release::current() });
        }
        (1..=MAX_FEATURE_LEVEL).for_each(|to| _ = fake.change(Change::RaiseLevel { to }));
        assert_eq!(fake.snapshot().catalog.level, MAX_FEATURE_LEVEL);
        fake
    }

    /// Replaces the whole catalog.
    pub fn set_catalog(&self, catalog: Catalog) {
        self.state.lock().catalog = catalog;
        self.change(Change::Read);
    }

    /// Creates a registry with default settings.
    pub fn create_registry(&self, name: &str, kind: RegistryKind) {
        self.change(Change::CreateRegistry(NewRegistry::named(name, kind)));
    }

    /// Creates a tenant with default settings.
    pub fn create_tenant(&self, name: &str) -> TenantId {
        self.change(Change::CreateTenant { name: name.into(), terms: ListTerms::default() });
        self.cache.get().view.tenant_named(name).expect("the tenant was created").id
    }

    /// Creates an internal (opt-out) registry that belongs to `owner`.
    pub fn create_owned_registry(&self, name: &str, owner: TenantId) {
        let registry = NewRegistry { owner: Some(owner), ..NewRegistry::named(name, RegistryKind::Internal) };
        self.change(Change::CreateRegistry(registry));
    }

    /// Disables a registry, or retires it if `retire` is set. `edition` is its resource version, which detects
    /// concurrent updates.
    pub fn close_registry(&self, name: &str, retire: bool) {
        let snapshot = self.cache.get();
        let existing = snapshot.catalog.registry_named(name).expect("a registry");
        let (registry, edition) = (existing.id, existing.edition);
        self.change(if retire {
            Change::RetireRegistry { registry }
        } else {
            let settings = Settings { enabled: false, ..existing.settings.clone() };
            Change::UpdateRegistry { registry, edition, settings }
        });
    }

    /// Applies a change directly to the catalog, without injected faults.
    pub fn change(&self, change: Change) -> Decision {
        let mut state = self.state.lock();
        let decision = state.catalog.apply(change);
        self.cache.offer(state.catalog.clone()).expect("the cluster ID matches");
        decision
    }
}
