//! The owner of a data directory that has no owner file, read from its store.

use std::path::Path;

use dnc_consensus::{ClusterId, Store};
use dnc_core::codec;
use dnc_data_dir::{Found, NODE_IDENTITY, NodeIdentity, Owner};

use crate::bootstrap::{BOOTSTRAP, Bootstrap, IDENTITY, Identity};

/// By what a voter and a node keep in their store. One that was used by both is either's if both joined a cluster with it.
pub(super) fn owners(folder: &Path) -> Vec<Found> {
    let Ok([voter, agreed, node]) = Store::peek(folder, [IDENTITY, BOOTSTRAP, NODE_IDENTITY]) else {
        // Damaged, perhaps: whoever opens it sees to that.
        return Vec::new();
    };
    let voter = voter.and_then(|bytes| codec::open::<Identity>(&bytes).ok());
    let agreed = agreed.and_then(|bytes| codec::open::<Bootstrap>(&bytes).ok());
    let node = node.and_then(|bytes| codec::open::<NodeIdentity>(&bytes).ok());
    let voter = voter
        .map(|voter| Found { owner: Owner::Voter(voter.voter), cluster: agreed.map(|agreed| agreed.cluster_id()) });
    let node = node.map(|NodeIdentity { cluster, node }| Found {
        owner: Owner::Node(Some(node)),
        cluster: Some(ClusterId(cluster)),
    });
    let mut found: Vec<Found> = voter.into_iter().chain(node).collect();
    if found.iter().any(|found| found.cluster.is_some()) {
        found.retain(|found| found.cluster.is_some());
    }
    found
}
