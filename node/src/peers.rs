//! Resolves the Raft addresses of other nodes.

use dnc_consensus::Peers;
use dnc_meta_client::CatalogCache;
use dnc_tls::{Role, Tls};

/// Looks up addresses in the current catalog on every call, because they can change.
pub struct CatalogPeers(pub CatalogCache, pub Tls);

impl Peers for CatalogPeers {
    fn address(&self, node: dnc_consensus::NodeId) -> Option<String> {
        let snapshot = self.0.get();
        let address = &snapshot.catalog.nodes.get(&node)?.addresses.raft;
        // The address is empty if another node has taken it over. A retired node is not in the catalog at all.
        (!address.is_empty()).then(|| address.clone())
    }

    fn tls(&self) -> (Tls, Role) {
        (self.1.clone(), Role::Node)
    }
}
