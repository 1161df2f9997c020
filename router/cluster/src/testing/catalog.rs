//! The catalog of the fake: founded, and filled with registries and tenants.

use std::sync::Arc;

use dnc_core::catalog::{Catalog, Change, Decision, Founding, NewRegistry, Node, NodeAddresses, ShardMap};
use dnc_core::ids::TenantId;
use dnc_core::registry::{Content, Coverage, LoadReport, RegistryKind, Settings, Source};
use dnc_core::release::{LEVEL, Release};
use dnc_core::tenant::Terms;
use dnc_meta_client::CatalogCache;

use super::{Fake, SHARDS};

/// Loads and activates one more federal list, of today.
pub fn activate(catalog: &mut Catalog) {
    let registry = catalog.registry_named("federal").expect("made").id;
    let from = catalog.active(registry);
    let load = u128::from(catalog.next.version) + 1;
    let begun = catalog.apply(Change::BeginVersion { registry, load, now_ms: 0 });
    let Decision::Version { id: version, .. } = begun else {
        panic!("not begun: {begun:?}");
    };
    let list =
        Source { list_date: dnc_clock::today(), file: "all.txt".into(), sha256: [0; 32], numbers: 0, changed: None };
    let content = Content {
        coverage: Coverage::Everywhere(list),
        numbers: 0,
        by_area: Default::default(),
        checksum: 0,
        additions: Default::default(),
        unconfirmed: Default::default(),
        report: LoadReport::default(),
    };
    catalog.apply(Change::SealVersion { registry, version, content });
    let activated = catalog.apply(Change::Activate { registry, version, from, now_ms: 0 });
    assert!(matches!(activated, Decision::Done { .. }), "{activated:?}");
}

impl Fake {
    /// Knows no catalog.
    pub fn empty() -> Self {
        Self { state: Arc::default(), cache: CatalogCache::new() }
    }

    /// Sixteen shards on three nodes, with the registries `federal` and `internal`.
    pub fn founded() -> Self {
        let fake = Self::empty();
        fake.change(Change::Found(Founding {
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
                runs: Default::default(),
            });
        }
        fake.change(Change::PlaceShards(ShardMap { replicas: vec![vec![1, 2, 3]; SHARDS as usize] }));
        fake.registry("federal", RegistryKind::Federal);
        fake.registry("internal", RegistryKind::Internal);
        fake
    }

    /// The same at the newest feature level.
    pub fn upgraded() -> Self {
        let fake = Self::founded();
        let nodes: Vec<_> = fake.known().catalog.nodes.values().cloned().collect();
        for Node { id: node, incarnation, addresses, zone, .. } in nodes {
            fake.change(Change::Announce { node, incarnation, addresses, zone, runs: Release::ours() });
        }
        (1..=LEVEL).for_each(|to| _ = fake.change(Change::RaiseLevel { to }));
        assert_eq!(fake.known().catalog.level, LEVEL);
        fake
    }

    /// Knows this catalog from now on.
    pub fn begin_with(&self, catalog: Catalog) {
        self.state.lock().catalog = catalog;
        self.change(Change::Read);
    }

    /// Makes a registry.
    pub fn registry(&self, name: &str, kind: RegistryKind) {
        self.change(Change::CreateRegistry(NewRegistry::named(name, kind)));
    }

    /// Makes a tenant.
    pub fn tenant(&self, name: &str) -> TenantId {
        self.change(Change::CreateTenant { name: name.into(), terms: Terms::default() });
        self.cache.get().view.tenant_named(name).expect("it was made").id
    }

    /// Makes a live registry of this tenant's own.
    pub fn own_registry(&self, name: &str, owner: TenantId) {
        let registry = NewRegistry { owner: Some(owner), ..NewRegistry::named(name, RegistryKind::Internal) };
        self.change(Change::CreateRegistry(registry));
    }

    /// Disables a registry, or gives it up.
    pub fn close(&self, name: &str, retire: bool) {
        let known = self.cache.get();
        let found = known.catalog.registry_named(name).expect("a registry");
        let (registry, edition) = (found.id, found.edition);
        self.change(if retire {
            Change::RetireRegistry { registry }
        } else {
            let settings = Settings { enabled: false, ..found.settings.clone() };
            Change::UpdateRegistry { registry, edition, settings }
        });
    }

    /// Changes the catalog.
    pub fn change(&self, change: Change) -> Decision {
        let mut state = self.state.lock();
        let decision = state.catalog.apply(change);
        self.cache.offer(state.catalog.clone()).expect("one cluster");
        decision
    }
}
