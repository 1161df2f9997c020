//! From an endpoint's declared access rule to the permissions of roles.

use dnc_core::access::{Access, Permission, Reach};
use dnc_proto::endpoint::{self, Endpoint};

/// What a key needs for an endpoint; `None` if the endpoint is open.
pub fn required(endpoint: &Endpoint) -> Option<Access> {
    let endpoint::Access::Guarded(permission, reach) = endpoint.access else { return None };
    let permission = match permission {
        endpoint::Permission::Check => Permission::Check,
        endpoint::Permission::Read => Permission::Read,
        endpoint::Permission::Write => Permission::Write,
        endpoint::Permission::Stream => Permission::Stream,
        endpoint::Permission::Compliance => Permission::Compliance,
        endpoint::Permission::Cluster => Permission::Cluster,
        endpoint::Permission::Keys => Permission::Keys,
    };
    let reach = match reach {
        endpoint::Reach::Tenant => Reach::Tenant,
        endpoint::Reach::Cluster => Reach::Cluster,
    };
    Some(Access { permission, reach })
}
