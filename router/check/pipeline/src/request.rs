//! What an adapter knows about a request before it reads the body, and why a request can be rejected.

use std::time::Duration;

use dnc_core::failure::{Failure, Invalid, Kind, MAX_ID_BYTES};
use dnc_core::ids::TenantId;
use dnc_core::tenant::{DEFAULT_TENANT, DEFAULT_TENANT_ID};
use dnc_diagnostic::{Diagnose, Reason, reason};
use dnc_meta_client::CatalogSnapshot;
use dnc_proto::endpoint::Endpoint;
use uuid::Uuid;

use crate::{AuthError, Overloaded, Peer};

/// The API that received a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Api {
    /// Unary gRPC.
    Grpc,
    /// A gRPC stream of checks.
    Stream,
    /// REST.
    Rest,
    /// The DNCScrub-compatible endpoints.
    DncScrub,
    /// VICIdial's Dispo Call URL.
    Vicidial,
    /// The one-word check for phone switches.
    Switch,
    /// External authorization for proxies.
    Authz,
    /// The SIP redirect server.
    Sip,
    /// The Redis protocol.
    Resp,
}

/// The headers of a request, in any API. Byte fields are exactly as the client sent them.
pub struct RequestHead<'a> {
    /// The API.
    pub api: Api,
    /// The endpoint. An undeclared one is closed when authentication is required.
    pub endpoint: Option<&'a Endpoint>,
    /// The connection.
    pub peer: &'a Peer,
    /// The API key or JWT.
    pub credential: Option<&'a [u8]>,
    /// The tenant's name.
    pub tenant: Option<&'a [u8]>,
    /// The result of [`request_id`].
    pub request_id: &'a str,
    /// How long the client waits.
    pub timeout: Option<Duration>,
}

/// Why the pipeline gave no result.
#[derive(Debug, thiserror::Error)]
pub enum Rejection {
    /// The key is missing, invalid, revoked or over its rate limit, or lacks the permission.
    #[error(transparent)]
    Auth(#[from] AuthError),
    /// No admission slot is free.
    #[error(transparent)]
    Overloaded(#[from] Overloaded),
    /// The request has no tenant that it may be served for.
    #[error(transparent)]
    Tenant(#[from] TenantError),
    /// The request alone would need more memory than a request may use.
    #[error(transparent)]
    TooLarge(#[from] TooLarge),
    /// A field is invalid.
    #[error(transparent)]
    Invalid(#[from] Invalid),
}

/// A request that has too many items or bytes to be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the request has too many items to decode within the router's max_request_memory_bytes; split it into smaller requests"
)]
pub struct TooLarge;

impl Failure for TooLarge {
    fn kind(&self) -> Kind {
        Kind::Invalid
    }
}

/// Why a request is not served for a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TenantError {
    /// There is none.
    #[error("no tenant has this name")]
    Nobody,
    /// This router cannot say.
    #[error("this router has not loaded the tenants yet; retry shortly")]
    NotYet,
    /// The cluster has no default.
    #[error(
        "this cluster requires every request to name its tenant; send the header x-dnc-tenant, or use a tenant's \
         API key"
    )]
    NotNamed,
    /// The tenant is suspended.
    #[error(
        "this tenant is suspended and can only record opt-outs, revocations and calls; contact the cluster's administrator"
    )]
    Suspended,
}

// === impl Failure for TenantError ===

impl Failure for TenantError {
    fn kind(&self) -> Kind {
        match self {
            TenantError::Nobody => Kind::NotFound,
            TenantError::NotYet => Kind::Unavailable,
            TenantError::NotNamed => Kind::Invalid,
            TenantError::Suspended => Kind::Forbidden,
        }
    }
}

// === impl Failure for Rejection ===

impl Rejection {
    fn cause(&self) -> &dyn Failure {
        match self {
            Self::Auth(why) => why,
            Self::Overloaded(why) => why,
            Self::Tenant(why) => why,
            Self::Invalid(why) => why,
            Self::TooLarge(why) => why,
        }
    }
}

impl Failure for Rejection {
    fn kind(&self) -> Kind {
        self.cause().kind()
    }

    fn retry_after(&self) -> Option<Duration> {
        self.cause().retry_after()
    }

    fn invalid(&self) -> Option<&Invalid> {
        self.cause().invalid()
    }
}

// === impl Api ===

impl Api {
    /// The word for it in metrics and logs.
    pub fn as_str(self) -> &'static str {
        match self {
            Api::Grpc => "grpc",
            Api::Stream => "stream",
            Api::Rest => "rest",
            Api::DncScrub => "dncscrub",
            Api::Vicidial => "vicidial",
            Api::Switch => "switch",
            Api::Authz => "authz",
            Api::Sip => "sip",
            Api::Resp => "resp",
        }
    }
}

/// The tenant that a request names in its metadata or headers; the default one if it names none.
pub fn tenant(known: &CatalogSnapshot, given: Option<&[u8]>) -> Result<TenantId, TenantError> {
    let name = match given {
        None => DEFAULT_TENANT,
        Some(name) => std::str::from_utf8(name).map_err(|_| TenantError::Nobody)?,
    };
    if name == DEFAULT_TENANT {
        // There from the founding on: a router that does not know the catalog yet says so in its answer.
        return Ok(DEFAULT_TENANT_ID);
    }
    let found = known.view.tenant_named(name).map(|tenant| tenant.id);
    found.ok_or(if known.catalog.founding.is_some() { TenantError::Nobody } else { TenantError::NotYet })
}

/// The request's own id if it is printable and not too long, else a new one.
pub fn request_id(given: Option<&[u8]>) -> String {
    given
        .filter(|id| (1..=MAX_ID_BYTES).contains(&id.len()))
        .filter(|id| id.iter().all(u8::is_ascii_graphic))
        .and_then(|id| std::str::from_utf8(id).ok())
        .map_or_else(|| Uuid::now_v7().to_string(), str::to_owned)
}

impl Diagnose for TooLarge {
    fn reason(&self) -> Reason {
        reason!("too_many_items")
    }
}

impl Diagnose for TenantError {
    fn reason(&self) -> Reason {
        match self {
            Self::Nobody => reason!("tenant_not_found"),
            Self::NotYet => reason!("not_ready"),
            Self::NotNamed => reason!("tenant_required"),
            Self::Suspended => reason!("tenant_suspended"),
        }
    }
}

impl Diagnose for Rejection {
    fn reason(&self) -> Reason {
        match self {
            Self::Auth(why) => why.reason(),
            Self::Overloaded(why) => why.reason(),
            Self::Tenant(why) => why.reason(),
            Self::TooLarge(why) => why.reason(),
            Self::Invalid(why) => why.reason(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_id_is_taken_if_it_is_printable_and_short_and_made_otherwise() {
        assert_eq!(request_id(Some(b"abc-1")), "abc-1");
        let longest = "x".repeat(MAX_ID_BYTES);
        assert_eq!(request_id(Some(longest.as_bytes())), longest);
        let too_long = "x".repeat(MAX_ID_BYTES + 1);
        for bad in [&b""[..], b"a b", b"a\n", "é".as_bytes(), too_long.as_bytes()] {
            let made = request_id(Some(bad));
            assert_eq!(Uuid::parse_str(&made).expect("a UUID").get_version_num(), 7);
        }
        assert_ne!(request_id(None), request_id(None));
    }
}
