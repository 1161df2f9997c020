//! The headers of a request, which an API adapter knows before it reads the body, and the reasons for rejecting a
//! request.

use std::time::Duration;

use dnc_core::base::failure::{Failure, InvalidField, MAX_ID_BYTES};
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::tenant::{DEFAULT_TENANT, DEFAULT_TENANT_ID};
use dnc_meta_client::CatalogSnapshot;
use dnc_proto::endpoint::Endpoint;
use uuid::Uuid;

use crate::authentication::RESTORE_RETRY_DELAY;
use crate::{AuthError, Overloaded, PeerState};

/// The API that received a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Api {
    /// Unary gRPC.
    Grpc,
    /// A gRPC stream of checks.
    Stream,
    Rest,
    /// The DNCScrub-compatible endpoints.
    DncScrub,
    /// VICIdial's Dispo Call URL.
    Vicidial,
    /// The plain-text check for phone switches, whose response is a single word.
    Switch,
    /// External authorization for proxies.
    Authz,
    /// Vapi's pre-dial webhook.
    Vapi,
    /// The SIP redirect server.
    Sip,
    /// The Redis protocol.
    Resp,
    /// No request: the router itself checks a lead list again.
    Recheck,
}

/// The headers of a request, in any API. Byte fields are exactly as the client sent them.
pub struct RequestHead<'a> {
    /// The API that received the request.
    pub api: Api,
    /// `None` for an undeclared endpoint, which is rejected when authentication is required.
    pub endpoint: Option<&'a Endpoint>,
    /// The state of the client's connection.
    pub peer: &'a PeerState,
    /// The last `X-Forwarded-For` header.
    pub forwarded_for: Option<&'a [u8]>,
    /// The API key or JWT.
    pub credential: Option<&'a [u8]>,
    /// The tenant name that the client sent, not yet validated.
    pub tenant: Option<&'a [u8]>,
    /// The result of [`request_id`].
    pub request_id: &'a str,
    /// The timeout that the client requested, if any.
    pub timeout: Option<Duration>,
    /// What the client wants omitted from check results, not yet validated.
    pub omit: Option<&'a [u8]>,
}

/// Why the pipeline gave no result.
#[derive(Debug, thiserror::Error, Failure)]
pub enum Rejection {
    /// The key is missing, invalid, revoked or over its rate limit, or lacks the permission.
    #[error(transparent)]
    #[failure(transparent)]
    Auth(#[from] AuthError),
    /// No admission slot is free.
    #[error(transparent)]
    #[failure(transparent)]
    Overloaded(#[from] Overloaded),
    /// The request's tenant is missing, unknown or suspended.
    #[error(transparent)]
    #[failure(transparent)]
    Tenant(#[from] TenantError),
    /// The request alone would need more memory than a request may use.
    #[error(transparent)]
    #[failure(transparent)]
    TooLarge(#[from] RequestTooLarge),
    #[error(transparent)]
    #[failure(transparent)]
    Invalid(#[from] InvalidField),
}

/// A request that has too many items or bytes to be decoded.
///
/// Reference: The request has so many items that it needs more memory than allowed; split it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Failure)]
#[error(
    "the request has too many items to decode within the router's max_request_memory_bytes; split it into smaller requests"
)]
#[failure(kind = Invalid, code = "too_many_items")]
pub struct RequestTooLarge;

/// Why a request's tenant cannot be served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Failure)]
pub enum TenantError {
    #[error("no tenant has this name")]
    #[failure(kind = NotFound, code = "tenant_not_found")]
    NotFound,
    #[error("this router has not loaded the tenants yet; retry shortly")]
    #[failure(kind = Unavailable, code = "not_ready")]
    NotReady,
    #[error("this tenant is unknown, but the cluster's restore from a backup is not finished; retry later")]
    #[failure(kind = Unavailable, code = "restore_pending", retry_after = RESTORE_RETRY_DELAY)]
    AwaitingRestore,
    /// Reference: The cluster requires each request to name its tenant; send `x-dnc-tenant`, or use a tenant's API key.
    #[error(
        "this cluster requires every request to name its tenant; send the header x-dnc-tenant, or use a tenant's \
         API key"
    )]
    #[failure(kind = Invalid, code = "tenant_required")]
    Missing,
    /// Reference: The tenant is suspended, and can only record opt-outs, revocations, reassigned numbers and calls;
    /// contact the cluster's administrator.
    #[error(
        "this tenant is suspended or closed, and can at most record opt-outs, revocations and calls; contact the cluster's administrator"
    )]
    #[failure(kind = Forbidden, code = "tenant_suspended")]
    Suspended,
}

// === impl Api ===

impl Api {
    /// The name in metrics and logs.
    pub fn as_str(self) -> &'static str {
        match self {
            Api::Grpc => "grpc",
            Api::Stream => "stream",
            Api::Rest => "rest",
            Api::DncScrub => "dncscrub",
            Api::Vicidial => "vicidial",
            Api::Switch => "switch",
            Api::Authz => "authz",
            Api::Vapi => "vapi",
            Api::Sip => "sip",
            Api::Resp => "resp",
            Api::Recheck => "recheck",
        }
    }
}

/// Resolves the tenant that a request names in its metadata or headers, or the default tenant if it names none.
pub fn resolve_tenant(snapshot: &CatalogSnapshot, given: Option<&[u8]>) -> Result<TenantId, TenantError> {
    let name = match given {
        None => DEFAULT_TENANT,
        Some(name) => std::str::from_utf8(name).map_err(|_| TenantError::NotFound)?,
    };
    if name == DEFAULT_TENANT {
        // The default tenant exists from bootstrap on. A router without a catalog reports that later, in its response.
        return Ok(DEFAULT_TENANT_ID);
    }
    let id = snapshot.view.tenant_named(name).map(|tenant| tenant.id);
    id.ok_or_else(|| match snapshot.catalog.bootstrap {
        None => TenantError::NotReady,
        Some(_) if snapshot.expects_restore() => TenantError::AwaitingRestore,
        Some(_) => TenantError::NotFound,
    })
}

/// Returns the client's request ID if it is printable and not too long, and otherwise generates one.
pub fn request_id(given: Option<&[u8]>) -> String {
    given
        .filter(|id| (1..=MAX_ID_BYTES).contains(&id.len()))
        .filter(|id| id.iter().all(u8::is_ascii_graphic))
        .and_then(|id| std::str::from_utf8(id).ok())
        .map_or_else(|| Uuid::now_v7().to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_valid_request_id_and_replaces_invalid_one() {
        assert_eq!(request_id(Some(b"abc-1")), "abc-1");
        let longest = "x".repeat(MAX_ID_BYTES);
        assert_eq!(request_id(Some(longest.as_bytes())), longest);
        let too_long = "x".repeat(MAX_ID_BYTES + 1);
        for bad in [&b""[..], b"a b", b"a\n", "é".as_bytes(), too_long.as_bytes()] {
            let generated = request_id(Some(bad));
            assert_eq!(Uuid::parse_str(&generated).expect("a UUID").get_version_num(), 7);
        }
        assert_ne!(request_id(None), request_id(None));
    }
}
