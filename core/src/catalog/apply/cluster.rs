//! Applies cluster bootstrap, node registration and the initial shard placement. An *incarnation* is the random ID of a
//! node's data directory.

use std::collections::BTreeSet;

use crate::base::ids::NodeId;
use crate::base::release::Release;
use crate::catalog::tenant::{DEFAULT_TENANT, DEFAULT_TENANT_ID, ListTerms, Tenant};
use crate::catalog::{
    BootstrapConfig, Catalog, CatalogRejection, Decision, MAX_NODES, MAX_SHARDS, Node, NodeAddresses, ShardMap,
};

impl Catalog {
    pub(super) fn apply_bootstrap(&mut self, config: BootstrapConfig) -> Result<Decision, CatalogRejection> {
        if self.bootstrap.is_some() {
            return self.success();
        }
        let is_valid = (1..=MAX_SHARDS).contains(&config.shards)
            && (1..=7).contains(&config.replication)
            && config.initial_nodes >= config.replication
            && config.initial_nodes as usize <= MAX_NODES;
        if !is_valid {
            return Err(CatalogRejection::InvalidBootstrap);
        }
        self.bootstrap = Some(config);
        let tenant = Tenant::new(DEFAULT_TENANT_ID, DEFAULT_TENANT, ListTerms::everything());
        self.last_ids.tenant = tenant.id.0;
        self.tenants.insert(tenant);
        self.bump_view_revision();
        self.success()
    }

    pub(super) fn register_node(
        &mut self,
        incarnation: u128,
        addresses: NodeAddresses,
        zone: String,
        release: Release,
    ) -> Result<Decision, CatalogRejection> {
        if self.bootstrap.is_none() {
            return Err(CatalogRejection::NotBootstrapped);
        }
        if let Some(lost_id) = self.recoveries.lost_node_id(incarnation) {
            return Err(CatalogRejection::NodeLost(lost_id));
        }
        self.check_release(&release)?;
        if let Some(id) = self.node_by_incarnation(incarnation) {
            return self.update_node(id, addresses, zone, release);
        }
        if self.nodes.len() >= MAX_NODES {
            return Err(CatalogRejection::Full("nodes".into()));
        }
        self.last_ids.node += 1;
        self.take_over_addresses(self.last_ids.node, &addresses);
        let id = self.last_ids.node;
        self.nodes.insert(id, Node { id, incarnation, addresses, zone, release });
        let revision = self.bump_revision();
        Ok(Decision::Node { id, revision })
    }

    /// Updates the addresses of a node that already has an ID. Never creates a node, so a decommissioned node cannot
    /// rejoin with its old data.
    pub(super) fn announce(
        &mut self,
        node: NodeId,
        incarnation: u128,
        addresses: NodeAddresses,
        zone: String,
        release: Release,
    ) -> Result<Decision, CatalogRejection> {
        if let Some(lost_id) = self.recoveries.lost_node_id(incarnation) {
            return Err(CatalogRejection::NodeLost(lost_id));
        }
        if self.node_by_incarnation(incarnation) != Some(node) {
            return Err(CatalogRejection::UnknownNode(node));
        }
        self.check_release(&release)?;
        self.update_node(node, addresses, zone, release)
    }

    /// Updates the addresses, zone and software release of an existing node.
    fn update_node(
        &mut self,
        id: NodeId,
        addresses: NodeAddresses,
        zone: String,
        release: Release,
    ) -> Result<Decision, CatalogRejection> {
        let mut changed = self.take_over_addresses(id, &addresses);
        let node = self.nodes.get_mut(&id).ok_or(CatalogRejection::UnknownNode(id))?;
        if node.addresses != addresses || node.zone != zone || node.release != release {
            (node.addresses, node.zone, node.release) = (addresses, zone, release);
            changed = true;
        }
        if changed {
            self.bump_revision();
        }
        Ok(Decision::Node { id, revision: self.revision })
    }

    /// Clears `addresses` from every node but `new_owner`, and returns whether any node had one of them.
    ///
    /// Two nodes cannot listen on one address, so the previous owner is no longer there. It still owns its replicas, so
    /// it stays in the catalog without that address until it announces a new one.
    fn take_over_addresses(&mut self, new_owner: NodeId, addresses: &NodeAddresses) -> bool {
        let taken = |address: &str| !address.is_empty() && (address == addresses.service || address == addresses.raft);
        let mut changed = false;
        for node in self.nodes.values_mut().filter(|node| node.id != new_owner) {
            for address in [&mut node.addresses.service, &mut node.addresses.raft] {
                if taken(address) {
                    address.clear();
                    changed = true;
                }
            }
        }
        changed
    }

    pub(super) fn place_shards(&mut self, map: ShardMap) -> Result<Decision, CatalogRejection> {
        let config = self.bootstrap.as_ref().ok_or(CatalogRejection::NotBootstrapped)?;
        if self.shard_map == map {
            return self.success();
        }
        if !self.shard_map.replicas.is_empty() {
            return Err(CatalogRejection::AlreadyPlaced);
        }
        let is_valid = map.replicas.len() == config.shards as usize
            && map.replicas.iter().all(|replicas| {
                let distinct: BTreeSet<_> = replicas.iter().collect();
                distinct.len() == config.replication as usize
                    && distinct.len() == replicas.len()
                    && distinct.iter().all(|id| self.nodes.get(id).is_some_and(Node::has_addresses))
            });
        if !is_valid {
            return Err(CatalogRejection::InvalidShardMap);
        }
        self.shard_map = map;
        self.bump_revision();
        self.success()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::testing::bootstrapped;
    use crate::catalog::{Change, NodeMode};

    fn addresses_on(host: &str) -> NodeAddresses {
        NodeAddresses { service: format!("{host}:1"), raft: format!("{host}:2") }
    }

    fn join(catalog: &mut Catalog, incarnation: u128, addresses: NodeAddresses) -> NodeId {
        match catalog.apply(Change::RegisterNode {
            incarnation,
            addresses,
            zone: String::new(),
            release: Default::default(),
        }) {
            Decision::Node { id, .. } => id,
            other => panic!("not registered: {other:?}"),
        }
    }

    #[test]
    fn new_incarnation_takes_over_address() {
        let mut catalog = bootstrapped();
        let old = join(&mut catalog, 1, addresses_on("a"));
        let new = join(&mut catalog, 2, addresses_on("a"));
        assert_ne!(old, new);
        assert_eq!(catalog.nodes[&new].addresses, addresses_on("a"));
        let old_node = &catalog.nodes[&old];
        assert_eq!((old_node.addresses.service.as_str(), old_node.addresses.raft.as_str()), ("", ""));
        assert!(!old_node.has_addresses());
        // If the old node turns out to be alive at another address, it keeps its ID.
        assert_eq!(join(&mut catalog, 1, addresses_on("b")), old);
        assert!(catalog.nodes[&old].has_addresses());
        assert!(catalog.nodes[&new].has_addresses());
    }

    #[test]
    fn swapped_addresses_are_never_shared() {
        let mut catalog = bootstrapped();
        let (a, b) = (join(&mut catalog, 1, addresses_on("a")), join(&mut catalog, 2, addresses_on("b")));
        join(&mut catalog, 1, addresses_on("b"));
        assert!(!catalog.nodes[&b].has_addresses());
        join(&mut catalog, 2, addresses_on("a"));
        assert_eq!(
            (catalog.nodes[&a].addresses.clone(), catalog.nodes[&b].addresses.clone()),
            (addresses_on("b"), addresses_on("a"))
        );
    }

    #[test]
    fn raft_address_can_be_taken_over_as_service_address() {
        let mut catalog = bootstrapped();
        let old = join(&mut catalog, 1, addresses_on("a"));
        join(&mut catalog, 2, NodeAddresses { service: "a:2".into(), raft: "a:3".into() });
        assert_eq!(catalog.nodes[&old].addresses, NodeAddresses { service: "a:1".into(), raft: String::new() });
        assert!(!catalog.nodes[&old].has_addresses());
    }

    #[test]
    fn registration_is_idempotent() {
        let mut catalog = bootstrapped();
        join(&mut catalog, 1, addresses_on("a"));
        join(&mut catalog, 2, addresses_on("a"));
        let before = catalog.clone();
        join(&mut catalog, 2, addresses_on("a"));
        assert_eq!(catalog, before);
    }

    #[test]
    fn announce_updates_nodes_but_never_creates_one() {
        let mut catalog = bootstrapped();
        let (a, b) = (join(&mut catalog, 1, addresses_on("a")), join(&mut catalog, 2, addresses_on("b")));
        let announce = |catalog: &mut Catalog, node, incarnation, host| {
            let zone = String::from("z");
            catalog.apply(Change::Announce {
                node,
                incarnation,
                addresses: addresses_on(host),
                zone,
                release: Default::default(),
            })
        };
        assert!(matches!(announce(&mut catalog, a, 1, "b"), Decision::Node { id, .. } if id == a));
        assert_eq!((catalog.nodes[&a].addresses.clone(), catalog.nodes[&a].zone.as_str()), (addresses_on("b"), "z"));
        assert!(!catalog.nodes[&b].has_addresses(), "two nodes must not share an address");
        let before = catalog.clone();
        announce(&mut catalog, a, 1, "b");
        assert_eq!(catalog, before, "a retry should change nothing");

        catalog.apply(Change::SetNodeMode { node: a, mode: NodeMode::Lost });
        catalog.apply(Change::RetireNode { node: a });
        let before = catalog.clone();
        for (node, incarnation) in [(a, 1), (b, 1), (b, 7)] {
            let decision = announce(&mut catalog, node, incarnation, "c");
            assert_eq!(decision, Decision::Rejected(CatalogRejection::UnknownNode(node)));
        }
        assert_eq!(catalog, before, "an unknown incarnation must not create or update a node");
    }

    #[test]
    fn shards_are_not_placed_on_a_node_whose_address_was_taken_over() {
        let mut catalog = bootstrapped();
        for (incarnation, host) in [(1, "a"), (2, "b"), (3, "c"), (4, "c")] {
            join(&mut catalog, incarnation, addresses_on(host));
        }
        let place_on = |nodes: [NodeId; 3]| Change::PlaceShards(ShardMap { replicas: vec![nodes.to_vec(); 2] });
        assert_eq!(catalog.apply(place_on([1, 2, 3])), Decision::Rejected(CatalogRejection::InvalidShardMap));
        assert!(matches!(catalog.apply(place_on([1, 2, 4])), Decision::Done { .. }));
    }
}
