//! Who may do what: servers say which roles a call is for.

use tonic::Status;

use crate::certificate::Peer;
use crate::identity::Role;

/// Refuses whoever has none of these roles. In the clear nobody has to say who he is, and nobody is refused.
#[allow(clippy::result_large_err)] // tonic's own error type.
pub fn only(roles: &[Role], peer: Option<&Peer>) -> Result<(), Status> {
    match peer {
        Some(peer) if !roles.contains(&peer.identity.role) => {
            let roles: Vec<&str> = roles.iter().map(|role| role.word()).collect();
            let (who, roles) = (&peer.identity, roles.join(", "));
            Err(Status::permission_denied(format!(
                "this request requires a certificate with one of these roles: {roles}; the client's certificate \
                 identifies it as {who}"
            )))
        }
        _ => Ok(()),
    }
}
