//! The owner of a data directory that has no owner file, read from its store.

use std::path::Path;

use dnc_consensus::{ClusterId, Store};
use dnc_core::codec;
use dnc_data_dir::{NODE_IDENTITY, NodeIdentity, Owner, Ownership};

use crate::bootstrap::{BOOTSTRAP_KEY, Bootstrap, IDENTITY_KEY, Identity};

/// Reads the voter and node identities in the store. An identity that never joined a cluster is ignored if the other
/// one did.
pub(super) fn owners(dir: &Path) -> Vec<Ownership> {
    let Ok([voter, bootstrap, node]) = Store::peek(dir, [IDENTITY_KEY, BOOTSTRAP_KEY, NODE_IDENTITY]) else {
        // The store may be corrupt, which is handled when it is opened.
        return Vec::new();
    };
    let voter = voter.and_then(|bytes| codec::decode_stored::<Identity>(&bytes).ok());
    let bootstrap = bootstrap.and_then(|bytes| codec::decode_stored::<Bootstrap>(&bytes).ok());
    let node = node.and_then(|bytes| codec::decode_stored::<NodeIdentity>(&bytes).ok());
    let voter = voter.map(|voter| Ownership {
        owner: Owner::Voter(voter.voter),
        cluster: bootstrap.map(|bootstrap| bootstrap.cluster_id()),
    });
    let node = node.map(|NodeIdentity { cluster, node }| Ownership {
        owner: Owner::Node(Some(node)),
        cluster: Some(ClusterId(cluster)),
    });
    let mut recorded: Vec<Ownership> = voter.into_iter().chain(node).collect();
    if recorded.iter().any(|recorded| recorded.cluster.is_some()) {
        recorded.retain(|recorded| recorded.cluster.is_some());
    }
    recorded
}
