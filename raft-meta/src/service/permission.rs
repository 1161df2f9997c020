//! Which changes of the catalog a certificate permits.
//!
//! A node speaks for itself alone: for the data folder that joined from its host, and for no other. Routers decide what operators and
//! callers ask of them. To go on with a shard that has lost its majority can lose what was acknowledged, so a router cannot decide it:
//! a person's certificate is needed.

use dnc_core::catalog::{Catalog, Change};
use dnc_tls::{Peer, Role};
use tonic::Status;

/// Those who have the meta group decide.
pub const DECIDE: [Role; 3] = [Role::Router, Role::Operator, Role::Meta];
/// Those who may give up what was acknowledged.
const RECOVER: [Role; 2] = [Role::Operator, Role::Meta];

/// Refuses a change that whoever proposes it may not.
#[allow(clippy::result_large_err)] // tonic's own error type.
pub fn check(change: &Change, catalog: &Catalog, peer: &Peer) -> Result<(), Status> {
    match change {
        Change::RegisterNode { incarnation, addresses, .. } => {
            is_at(peer, &addresses.service)?;
            is_at(peer, &addresses.raft)?;
            speaks_for(peer, catalog, *incarnation)
        }
        Change::Announce { node, addresses, .. } => {
            is_at(peer, &addresses.service)?;
            is_at(peer, &addresses.raft)?;
            catalog.nodes.get(node).map_or(Ok(()), |known| is_at(peer, &known.addresses.service))
        }
        Change::ReportDamage { incarnation } => speaks_for(peer, catalog, *incarnation),
        Change::Succeed { damaged, incarnation } => {
            speaks_for(peer, catalog, *damaged)?;
            speaks_for(peer, catalog, *incarnation)
        }
        Change::Recover { .. } if !RECOVER.contains(&peer.identity.role) => Err(Status::permission_denied(
            "recovering shards can lose acknowledged writes, so it requires an operator certificate: see \
             docs/security/certificates.md",
        )),
        _ => dnc_tls::only(&DECIDE, Some(peer)),
    }
}

/// The node of this data folder, if there is one, is the caller.
#[allow(clippy::result_large_err)]
fn speaks_for(peer: &Peer, catalog: &Catalog, incarnation: u128) -> Result<(), Status> {
    let known = catalog.nodes.values().find(|node| node.incarnation == incarnation);
    known.map_or(Ok(()), |node| is_at(peer, &node.addresses.service))
}

#[allow(clippy::result_large_err)]
fn is_at(peer: &Peer, address: &str) -> Result<(), Status> {
    dnc_tls::only(&[Role::Node], Some(peer))?;
    // A node that has left has no address any more.
    if address.is_empty() || peer.is_at(address) {
        return Ok(());
    }
    let who = &peer.identity;
    Err(Status::permission_denied(format!(
        "{who} cannot act for the node at {address}: its certificate does not include that host"
    )))
}
