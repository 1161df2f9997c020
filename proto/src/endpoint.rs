//! The access rule and the weight (scheduling class) of every gRPC method and REST route that a router serves.
//!
//! The table is generated from `option (operation)` in the .proto files. When authentication is required, a router
//! denies every request to an endpoint that is not in it. An admission slot is one unit of the router's limit on
//! concurrent requests.

use std::collections::HashMap;
use std::sync::LazyLock;

use crate::shape::{self, Shape};

/// A gRPC method or a REST route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The HTTP method; `POST` for gRPC.
    pub method: &'static str,
    /// The gRPC path, or the REST route with its `{parameters}`.
    pub path: &'static str,
    /// Who may call it.
    pub access: Access,
    /// How its requests are admitted and scheduled.
    pub weight: Weight,
    /// Whether a request is for one tenant.
    pub takes_tenant: bool,
    /// Whether a suspended tenant may call it.
    pub while_suspended: bool,
    /// Whether the request is a stream or a file, as opposed to one message.
    pub is_upload: bool,
    /// The repeated fields of its gRPC request.
    pub request: &'static Shape,
}

/// Who may call an endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Any client, without a key.
    Open,
    /// A client whose key has this permission and reach.
    Guarded(Permission, Reach),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// `dnc:check`
    Check,
    /// `dnc:read`
    Read,
    /// `dnc:write`
    Write,
    /// `dnc:stream`
    Stream,
    /// `compliance:read`
    Compliance,
    /// `cluster:admin`
    Cluster,
    /// `keys:admin`
    Keys,
    /// `consent:write`
    Consent,
}

/// The scope of the data that an endpoint accesses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// One tenant's data.
    Tenant,
    /// Cluster-wide data. A tenant's key is denied.
    Cluster,
}

/// How requests are admitted and scheduled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Weight {
    /// A phone number check. It is served by the shards, which know every acknowledged catalog revision.
    Check,
    /// A number lookup at a list provider. It counts as a check for rate limits, because all tenants share the
    /// provider's quota.
    Lookup,
    /// An ordinary request.
    Light,
    /// Handles thousands of entries, and runs off the threads that serve checks.
    Heavy,
    /// Stays open for days, has its own limit, and takes no admission slot.
    Subscription,
    /// Health and metrics. Takes no admission slot.
    Probe,
    /// An inbound webhook or a sign-in. Takes no admission slot, which stalled clients without a key could hold. Its
    /// handler has a limit of its own.
    SelfLimited,
}

include!(concat!(env!("OUT_DIR"), "/endpoints.rs"));

/// Endpoints that belong to no RPC of `dnc.v1`.
const OTHERS: &[Endpoint] = &[
    unauthenticated("POST", "/grpc.health.v1.Health/Check", Weight::Probe),
    unauthenticated("POST", "/grpc.health.v1.Health/Watch", Weight::Subscription),
    Endpoint {
        is_upload: true,
        ..unauthenticated("POST", "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", Weight::Light)
    },
    Endpoint {
        is_upload: true,
        ..unauthenticated("POST", "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", Weight::Light)
    },
    unauthenticated("GET", "/healthz", Weight::Probe),
    unauthenticated("GET", "/readyz", Weight::Probe),
    unauthenticated("GET", "/api/v1/openapi.json", Weight::Light),
    unauthenticated("GET", "/api/v1/docs", Weight::Light),
    // These validate the key, or pass a code or a refresh token to the identity provider.
    unauthenticated("GET", "/api/v1/session", Weight::SelfLimited),
    unauthenticated("GET", "/api/v1/session/provider", Weight::SelfLimited),
    unauthenticated("POST", "/api/v1/session/token", Weight::SelfLimited),
    unauthenticated("POST", "/api/v1/session/refresh", Weight::SelfLimited),
    unauthenticated("POST", "/api/v1/session/revoke", Weight::SelfLimited),
    // These validate a password, or the token of a link or a session.
    unauthenticated("POST", "/api/v1/session/sign-in", Weight::SelfLimited),
    unauthenticated("POST", "/api/v1/session/password", Weight::SelfLimited),
    unauthenticated("POST", "/api/v1/session/password-change", Weight::SelfLimited),
    unauthenticated("POST", "/api/v1/session/password-reset", Weight::SelfLimited),
    unauthenticated("POST", "/api/v1/session/second-factor-secret", Weight::SelfLimited),
    unauthenticated("POST", "/api/v1/session/second-factor", Weight::SelfLimited),
    unauthenticated("POST", "/api/v1/session/second-factor-removal", Weight::SelfLimited),
    unauthenticated("POST", "/api/v1/session/email", Weight::SelfLimited),
    unauthenticated("POST", "/api/v1/session/email-verification", Weight::SelfLimited),
    unauthenticated("POST", "/api/v1/session/account", Weight::SelfLimited),
    unauthenticated("POST", "/api/v1/session/extend", Weight::SelfLimited),
    unauthenticated("POST", "/api/v1/session/sign-out", Weight::SelfLimited),
    unauthenticated("POST", "/api/v1/setup", Weight::SelfLimited),
    // Each request is encrypted with the backup key.
    unauthenticated("POST", "/api/v1/setup/lineage", Weight::SelfLimited),
    // Each request is signed with its webhook's secret.
    unauthenticated("POST", "/api/v1/dnc/inbound/{tenant}/{name}", Weight::SelfLimited),
    Endpoint {
        access: Access::Guarded(Permission::Read, Reach::Cluster),
        ..unauthenticated("GET", "/metrics", Weight::Probe)
    },
];

/// The placeholder for unrouted paths, which have nothing to protect, and for `OPTIONS` requests, which browsers send
/// without an API key.
pub const NO_HANDLER: Endpoint = unauthenticated("", "", Weight::Probe);

static BY_PATH: LazyLock<HashMap<(&str, &str), &Endpoint>> =
    LazyLock::new(|| all().map(|endpoint| ((endpoint.method, endpoint.path), endpoint)).collect());

const fn unauthenticated(method: &'static str, path: &'static str, weight: Weight) -> Endpoint {
    Endpoint {
        method,
        path,
        access: Access::Open,
        weight,
        takes_tenant: false,
        while_suspended: false,
        is_upload: false,
        request: &Shape(&[]),
    }
}

pub fn all() -> impl Iterator<Item = &'static Endpoint> {
    DECLARED.iter().chain(OTHERS)
}

/// The endpoint with this gRPC path or REST route. `HEAD` is treated as `GET`.
pub fn find(method: &str, path: &str) -> Option<&'static Endpoint> {
    BY_PATH.get(&(if method == "HEAD" { "GET" } else { method }, path)).copied()
}

/// The methods of a REST route, as a value of the `Allow` header.
pub fn methods(route: &str) -> String {
    let mut methods: Vec<_> = all().filter(|endpoint| endpoint.path == route).map(|endpoint| endpoint.method).collect();
    methods.sort_unstable();
    methods.join(",")
}

impl Weight {
    /// Whether rate limits count a request as a check.
    pub fn counts_as_check(self) -> bool {
        matches!(self, Weight::Check | Weight::Lookup)
    }

    /// Whether a request takes an admission slot.
    pub fn takes_slot(self) -> bool {
        !matches!(self, Weight::Subscription | Weight::Probe | Weight::SelfLimited)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_endpoint_is_declared_twice() {
        assert_eq!(BY_PATH.len(), all().count());
    }

    #[test]
    fn only_declared_methods_of_a_route_are_found() {
        let route = "/api/v1/dnc/tenants/{name}";
        assert_eq!(
            find("HEAD", route).map(|endpoint| endpoint.access),
            Some(Access::Guarded(Permission::Read, Reach::Cluster))
        );
        assert_eq!(find("DELETE", route), None);
        assert_eq!(methods(route), "GET,PATCH");
    }
}
