//! Authorizes catalog changes by the proposer's certificate.
//!
//! A node may act only for a data directory that joined from its own host. Routers propose changes on behalf of
//! operators and clients. Recovering a shard that has lost its quorum can lose acknowledged writes, so it requires an
//! operator's certificate instead of a router's.

use dnc_core::catalog::{Catalog, Change};
use dnc_tls::{AuthenticatedPeer, Role};
use tonic::Status;

/// The roles that may propose ordinary changes.
pub const PROPOSE_ROLES: [Role; 3] = [Role::Router, Role::Operator, Role::Meta];
/// The roles that may recover shards, which can lose acknowledged writes.
const RECOVER_ROLES: [Role; 2] = [Role::Operator, Role::Meta];

/// Rejects a change that `peer` is not permitted to propose.
#[allow(clippy::result_large_err)] // tonic's own error type.
pub fn check(change: &Change, catalog: &Catalog, peer: &AuthenticatedPeer) -> Result<(), Status> {
    match change {
        Change::RegisterNode { incarnation, addresses, .. } => {
            require_node_at(peer, &addresses.service)?;
            require_node_at(peer, &addresses.raft)?;
            require_owner(peer, catalog, *incarnation)
        }
        Change::Announce { node, addresses, .. } => {
            require_node_at(peer, &addresses.service)?;
            require_node_at(peer, &addresses.raft)?;
            catalog.nodes.get(node).map_or(Ok(()), |registered| require_node_at(peer, &registered.addresses.service))
        }
        Change::ReportCorruption { incarnation } => require_owner(peer, catalog, *incarnation),
        Change::RecordNodeRepair { old_incarnation, incarnation } => {
            require_owner(peer, catalog, *old_incarnation)?;
            require_owner(peer, catalog, *incarnation)
        }
        Change::Recover { .. } if !RECOVER_ROLES.contains(&peer.identity.role) => Err(Status::permission_denied(
            "recovering shards can lose acknowledged writes, so it requires an operator certificate: see \
             docs/security/certificates.md",
        )),
        _ => dnc_tls::require_role(&PROPOSE_ROLES, Some(peer)),
    }
}

/// Requires `peer` to be the node that is registered with this incarnation (data directory ID), if there is one.
#[allow(clippy::result_large_err)]
fn require_owner(peer: &AuthenticatedPeer, catalog: &Catalog, incarnation: u128) -> Result<(), Status> {
    let registered = catalog.nodes.values().find(|node| node.incarnation == incarnation);
    require_node_at(peer, registered.map_or("", |node| &node.addresses.service))
}

#[allow(clippy::result_large_err)]
fn require_node_at(peer: &AuthenticatedPeer, address: &str) -> Result<(), Status> {
    dnc_tls::require_role(&[Role::Node], Some(peer))?;
    // A node that has left the cluster has no address.
    if address.is_empty() || peer.matches_host(address) {
        return Ok(());
    }
    let identity = &peer.identity;
    Err(Status::permission_denied(format!(
        "{identity} cannot act for the node at {address}: its certificate does not include that host"
    )))
}
