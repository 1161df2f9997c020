//! `Idempotency-Key`: a write that is retried with the same key is applied only once.

use std::fmt;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method};
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::{RequestId, TenantId};
use sha2::{Digest, Sha256};
use uuid::Builder;

use super::extract::call;
use super::problem::Problem;

/// The header's name, in the lowercase form that HTTP libraries use.
pub const IDEMPOTENCY_KEY: &str = "idempotency-key";

const MAX_KEY_BYTES: usize = 128;

/// The request ID derived from the `Idempotency-Key` header, or `None` without that header.
///
/// The same key, tenant, method and path give the same ID on every router, so the shard recognizes a retry. The same
/// key with another tenant, method or path gives a different ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WriteId(pub Option<RequestId>);

// === impl WriteId ===

impl WriteId {
    fn from_key(tenant: TenantId, method: &Method, path: &str, key: &[u8]) -> Self {
        let mut hash = Sha256::new();
        hash.update(b"dnc idempotency key 1");
        hash.update(tenant.0.to_be_bytes());
        // No part can contain a zero byte, so the concatenation is unambiguous.
        for part in [method.as_str().as_bytes(), path.as_bytes(), key] {
            hash.update(part);
            hash.update([0]);
        }
        let digest: [u8; 32] = hash.finalize().into();
        let mut id = [0; 16];
        id.copy_from_slice(&digest[..16]);
        Self(Some(RequestId(Builder::from_custom_bytes(id).into_uuid().as_u128())))
    }

    /// Like [`Self::or_explicit`], in the string form that services take: empty if there is no ID.
    pub fn into_request_id(self, request_id: &str) -> Result<String, InvalidField> {
        self.or_explicit(request_id).map(|id| WriteId(id).to_string())
    }

    /// The ID of a request that can also have an explicit `request_id` in its body or parameters. If it has both, they
    /// must be equal.
    pub fn or_explicit(self, request_id: &str) -> Result<Option<RequestId>, InvalidField> {
        if request_id.is_empty() {
            return Ok(self.0);
        }
        let explicit = request_id.parse().map_err(|error| InvalidField::new("request_id", format!("{error}")))?;
        match self.0 {
            Some(derived) if derived != explicit => {
                Err(InvalidField::new("request_id", "conflicts with the Idempotency-Key header; send only one of them"))
            }
            _ => Ok(Some(explicit)),
        }
    }
}

impl fmt::Display for WriteId {
    /// Writes nothing if there is no ID.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.map_or(Ok(()), |id| id.fmt(f))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for WriteId {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let mut keys = parts.headers.get_all(IDEMPOTENCY_KEY).iter().map(HeaderValue::as_bytes);
        let Some(key) = keys.next().map(<[u8]>::to_vec) else {
            return Ok(Self(None));
        };
        let is_valid = (1..=MAX_KEY_BYTES).contains(&key.len()) && key.iter().all(u8::is_ascii_graphic);
        if !is_valid || keys.next().is_some() {
            let error = format!("must be a single key of 1 to {MAX_KEY_BYTES} visible ASCII characters");
            return Err(Problem::field("Idempotency-Key", &InvalidField::new("Idempotency-Key", error)));
        }
        let tenant = call(parts).ticket.tenant_or_default().map_err(|error| Problem::from_failure(&error))?;
        Ok(Self::from_key(tenant, &parts.method, parts.uri.path(), &key))
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    fn id(tenant: u32, method: &Method, path: &str, key: &str) -> WriteId {
        WriteId::from_key(TenantId(tenant), method, path, key.as_bytes())
    }

    #[test]
    fn id_depends_on_tenant_method_path_and_key() {
        let first = id(1, &Method::POST, "/a", "k");
        assert_eq!(first, id(1, &Method::POST, "/a", "k"));
        for other in [
            id(2, &Method::POST, "/a", "k"),
            id(1, &Method::DELETE, "/a", "k"),
            id(1, &Method::POST, "/b", "k"),
            id(1, &Method::POST, "/a", "l"),
            id(1, &Method::POST, "/ak", ""),
        ] {
            assert_ne!(first, other);
        }
    }

    /// The derivation must never change: a retry may reach a router of another release.
    #[test]
    fn derived_id_is_stable() {
        let WriteId(derived) = id(1, &Method::POST, "/api/v1/dnc/internal", "order-17");
        let uuid = Uuid::from_u128(derived.expect("a derived ID").0);
        assert_eq!(uuid.get_version_num(), 8);
        assert_eq!(uuid.to_string(), "94b11a17-f0f5-823b-8750-c8e6dbd4a55f");
    }

    #[test]
    fn key_and_explicit_id_must_agree() {
        let derived = id(1, &Method::POST, "/a", "k");
        assert_eq!(derived.or_explicit("").expect("only the header"), derived.0);
        assert_eq!(derived.or_explicit(&derived.to_string()).expect("equal IDs"), derived.0);
        let other = RequestId(7);
        assert_eq!(WriteId(None).or_explicit(&other.to_string()).expect("only the explicit ID"), Some(other));
        assert_eq!(WriteId(None).or_explicit("").expect("none"), None);
        assert_eq!(derived.or_explicit(&other.to_string()).expect_err("conflicting IDs").field, "request_id");
        assert_eq!(derived.or_explicit("x").expect_err("a malformed ID").field, "request_id");
    }
}
