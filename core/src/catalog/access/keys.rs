//! API key records in the catalog. They contain each key's owner and digest, never the secret.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{ApiKey, Principal, Role};
use crate::base::ids::TenantId;
use crate::base::shared_map::SharedMap;

/// The public ID of an API key, shown in listings, logs and metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct KeyId(pub u64);

/// The stored metadata of an API key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRecord {
    /// The public ID: the first 8 bytes of the digest.
    pub id: KeyId,
    /// A human-readable name for the key's owner. A rotated key and its replacement share it.
    pub name: String,
    /// The tenant that the key is restricted to, or `None` for a cluster-wide key.
    pub tenant: Option<TenantId>,
    /// Determines the key's permissions.
    pub role: Role,
    /// HMAC-SHA256 of the API key, keyed with the cluster key.
    #[serde(with = "serde_bytes")]
    pub digest: [u8; 32],
    /// Creation time, in Unix milliseconds.
    pub created_ms: u64,
    /// Expiration time, in Unix milliseconds.
    pub expires_ms: Option<u64>,
    /// Revocation time, in Unix milliseconds.
    pub revoked_ms: Option<u64>,
    /// Rate limit in phone numbers per second, enforced separately on each router.
    pub numbers_per_s: Option<u32>,
    /// The key or user that created it. Empty below feature level 7.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub created_by: String,
}

/// All API keys and users of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keys {
    /// The catalog revision of the last change to any key or user. From feature level 7, sessions do not count.
    pub revision: u64,
    /// The records by ID. There can be thousands.
    pub all: SharedMap<KeyId, Arc<KeyRecord>>,
    /// The HMAC keys of earlier clusters, newest first. API keys restored from a backup were hashed with one of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "inherited")]
    pub inherited_secrets: Vec<[u8; 32]>,
    /// By name. Empty below feature level 6.
    #[serde(default, skip_serializing_if = "SharedMap::is_empty")]
    pub users: SharedMap<String, Arc<super::users::User>>,
}

// === impl Keys ===

impl Keys {
    /// Looks up the record of `key`, even if it is expired or revoked.
    pub fn find(&self, key: &ApiKey, cluster_key: &[u8; 32]) -> Option<&Arc<KeyRecord>> {
        std::iter::once(cluster_key).chain(&self.inherited_secrets).find_map(|secret| {
            let digest = key.digest(secret);
            self.all.get(&ApiKey::id(&digest)).filter(|record| constant_time_eq(&record.digest, &digest))
        })
    }
}

/// Compares secrets in a time that does not depend on where they differ.
pub fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len() && a.iter().zip(b).fold(0, |diff, (a, b)| diff | (a ^ b)) == 0
}

// === impl KeyRecord ===

impl KeyRecord {
    /// Whether the key is neither revoked nor expired at `now_ms` (Unix milliseconds).
    pub fn is_active(&self, now_ms: u64) -> bool {
        self.revoked_ms.is_none() && self.expires_ms.is_none_or(|expires_ms| expires_ms > now_ms)
    }

    /// The principal that this key authenticates.
    pub fn principal(&self) -> Principal {
        Principal {
            key: Some(self.id),
            name: self.name.clone(),
            tenant: self.tenant,
            role: self.role,
            other_roles: Vec::new(),
        }
    }
}

// === impl KeyId ===

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a key ID (16 hexadecimal digits, as shown by `dnc key list`), not the key itself")]
pub struct ParseKeyIdError;

impl FromStr for KeyId {
    type Err = ParseKeyIdError;

    fn from_str(text: &str) -> Result<KeyId, ParseKeyIdError> {
        if text.len() != 16 || !text.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return Err(ParseKeyIdError);
        }
        u64::from_str_radix(text, 16).map(KeyId).map_err(|_| ParseKeyIdError)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_id_round_trips() {
        let id = KeyId(0x0123_4567_89ab_cdef);
        assert_eq!(id.to_string().parse(), Ok(id));
        for invalid in ["", "+123456789abcdef", "0123456789abcde", "0123456789abcdeg"] {
            assert_eq!(invalid.parse::<KeyId>(), Err(ParseKeyIdError));
        }
    }
}
