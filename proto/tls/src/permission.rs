//! Role-based authorization of gRPC requests.

use tonic::Status;

use crate::certificate::AuthenticatedPeer;
use crate::identity::Role;

/// Rejects a peer that has none of `roles`. Plaintext connections have no peer identity, and are always allowed.
#[allow(clippy::result_large_err)] // tonic's own error type.
pub fn require_role(roles: &[Role], peer: Option<&AuthenticatedPeer>) -> Result<(), Status> {
    match peer {
        Some(peer) if !roles.contains(&peer.identity.role) => {
            let roles: Vec<&str> = roles.iter().map(|role| role.as_str()).collect();
            let (identity, roles) = (&peer.identity, roles.join(", "));
            Err(Status::permission_denied(format!(
                "this request requires a certificate with one of these roles: {roles}; the client's certificate \
                 identifies it as {identity}"
            )))
        }
        _ => Ok(()),
    }
}
