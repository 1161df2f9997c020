//! The table of [`dnc_proto::endpoint`], in the types of `dnc_core::access`.

use dnc_core::access::{Access, Permission, Reach};
use dnc_proto::endpoint::{self, Weight};

/// What an endpoint requires of its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Door {
    /// Nothing.
    Open,
    /// A key with this access.
    Guarded(Access),
}

/// The gRPC path of a single check.
pub const CHECK: &str = "/dnc.v1.CheckService/Check";

impl From<endpoint::Access> for Door {
    fn from(access: endpoint::Access) -> Self {
        let endpoint::Access::Guarded(permission, reach) = access else { return Door::Open };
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
        Door::Guarded(Access { permission, reach })
    }
}

/// The requirement of this gRPC path or REST route, if it is declared.
pub fn find(method: &str, path: &str) -> Option<Door> {
    endpoint::find(method, path).map(|endpoint| endpoint.access.into())
}

pub use endpoint::methods;

/// Checks and lookups have one method for each path.
fn weight(path: &str) -> Option<Weight> {
    endpoint::find("POST", path).or_else(|| endpoint::find("GET", path)).map(|endpoint| endpoint.weight)
}

/// Whether the shards answer requests to this path.
pub fn asks_shards(path: &str) -> bool {
    weight(path) == Some(Weight::Check)
}

/// Whether rate limits count a request to this path as a check.
pub fn counts_as_check(path: &str) -> bool {
    weight(path).is_some_and(Weight::counts_as_check)
}

/// The method, path and requirement of every endpoint.
#[cfg(test)]
pub fn all() -> impl Iterator<Item = (&'static str, &'static str, Door)> {
    endpoint::all().map(|endpoint| (endpoint.method, endpoint.path, endpoint.access.into()))
}
