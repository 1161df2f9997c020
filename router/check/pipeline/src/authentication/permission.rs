//! Converts an endpoint's declared access rule to the permission that a role must have.

use dnc_core::catalog::access::{Access, AccessScope, Permission};
use dnc_proto::endpoint::{self, Endpoint};

/// Returns the access that a key needs for an endpoint, or `None` if the endpoint is public.
pub fn required_access(endpoint: &Endpoint) -> Option<Access> {
    let endpoint::Access::Guarded(permission, scope) = endpoint.access else { return None };
    let permission = match permission {
        endpoint::Permission::Check => Permission::Check,
        endpoint::Permission::Read => Permission::Read,
        endpoint::Permission::Write => Permission::Write,
        endpoint::Permission::Stream => Permission::Stream,
        endpoint::Permission::Compliance => Permission::Compliance,
        endpoint::Permission::Cluster => Permission::Cluster,
        endpoint::Permission::Keys => Permission::Keys,
        endpoint::Permission::Consent => Permission::Consent,
    };
    let scope = match scope {
        endpoint::Reach::Tenant => AccessScope::Tenant,
        endpoint::Reach::Cluster => AccessScope::Cluster,
    };
    Some(Access { permission, scope })
}
