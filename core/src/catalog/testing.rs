//! Small catalogs for the tests of this crate and of others. Start at [`CatalogBuilder`].

use super::{BootstrapConfig, Catalog, Change, Decision, NodeAddresses, ShardMap};
use crate::base::ids::NodeId;

/// The default test cluster: 2 shards with 3 replicas each.
pub const CONFIG: BootstrapConfig =
    BootstrapConfig { cluster: 1, log_key: [0; 32], shards: 2, replication: 3, initial_nodes: 3 };

/// A test cluster with 1 shard on 1 node.
pub const SINGLE_NODE_CONFIG: BootstrapConfig =
    BootstrapConfig { shards: 1, replication: 1, initial_nodes: 1, ..CONFIG };

/// Builds a catalog by applying changes, and panics if one is rejected. The default is bootstrapped with [`CONFIG`].
pub struct CatalogBuilder {
    catalog: Catalog,
}

/// Returns a catalog that is bootstrapped with [`CONFIG`] and has no nodes.
pub fn bootstrapped() -> Catalog {
    CatalogBuilder::default().build()
}

/// Applies a change, and panics if it is rejected.
#[track_caller]
pub fn apply_ok(catalog: &mut Catalog, change: Change) -> Decision {
    let decision = catalog.apply(change);
    assert!(!matches!(decision, Decision::Rejected(_)), "{decision:?}");
    decision
}

/// The change that registers the node with incarnation N, at the addresses `nN:1` and `nN:2`.
pub fn register_node(incarnation: u128, zone: &str) -> Change {
    Change::RegisterNode {
        incarnation,
        addresses: NodeAddresses { service: format!("n{incarnation}:1"), raft: format!("n{incarnation}:2") },
        zone: zone.into(),
        release: Default::default(),
    }
}

// === impl CatalogBuilder ===

impl Default for CatalogBuilder {
    fn default() -> Self {
        Self::new(CONFIG)
    }
}

impl CatalogBuilder {
    /// Bootstraps a catalog.
    pub fn new(config: BootstrapConfig) -> Self {
        let mut catalog = Catalog::default();
        apply_ok(&mut catalog, Change::Bootstrap(config));
        Self { catalog }
    }

    /// Registers `count` nodes without a zone.
    pub fn nodes(self, count: usize) -> Self {
        self.nodes_in_zones(&vec![""; count])
    }

    /// Registers one node for each item of `zones`. Node IDs count from 1, and equal the incarnations.
    pub fn nodes_in_zones(mut self, zones: &[&str]) -> Self {
        for zone in zones {
            let incarnation = self.catalog.nodes.len() as u128 + 1;
            apply_ok(&mut self.catalog, register_node(incarnation, zone));
        }
        self
    }

    /// Places the shards. Each item has the nodes of one shard.
    pub fn place_shards(mut self, replicas: &[[NodeId; 3]]) -> Self {
        let replicas = replicas.iter().map(|nodes| nodes.to_vec()).collect();
        apply_ok(&mut self.catalog, Change::PlaceShards(ShardMap { replicas }));
        self
    }

    pub fn build(self) -> Catalog {
        self.catalog
    }
}
