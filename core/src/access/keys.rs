//! The keys that the catalog holds: who has which, never the keys themselves.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{ApiKey, Principal, Role};
use crate::ids::TenantId;
use crate::shared_map::SharedMap;

/// Names a key where it is shown: in lists, logs and metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct KeyId(pub u64);

/// A key, as the catalog knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRecord {
    /// Its public id: the beginning of the digest.
    pub id: KeyId,
    /// Whose it is, in words for people. A key and its successor have the same.
    pub name: String,
    /// The tenant that it calls for; none if it is one of the whole cluster.
    pub tenant: Option<TenantId>,
    /// What it is for.
    pub role: Role,
    /// HMAC-SHA256 of the key under the cluster's.
    #[serde(with = "serde_bytes")]
    pub digest: [u8; 32],
    /// When it was made, milliseconds since 1970.
    pub created_ms: u64,
    /// When it ends, milliseconds since 1970.
    pub expires_ms: Option<u64>,
    /// When it was revoked, milliseconds since 1970.
    pub revoked_ms: Option<u64>,
    /// Numbers that it may ask about each second, on each router.
    pub numbers_per_s: Option<u32>,
}

/// All keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keys {
    /// The catalog's revision at which one of them changed last.
    pub revision: u64,
    /// By id. There can be thousands.
    pub all: SharedMap<KeyId, Arc<KeyRecord>>,
    /// The secrets of earlier clusters, under which restored keys were hashed; newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub inherited: Vec<[u8; 32]>,
}

// === impl Keys ===

impl Keys {
    /// The record of a key, live or not.
    pub fn find(&self, key: &ApiKey, cluster_key: &[u8; 32]) -> Option<&Arc<KeyRecord>> {
        std::iter::once(cluster_key).chain(&self.inherited).find_map(|secret| {
            let digest = key.digest(secret);
            self.all.get(&ApiKey::id(&digest)).filter(|known| is_same(&known.digest, &digest))
        })
    }
}

/// Compares secrets: it takes the same time wherever the first difference lies.
pub fn is_same(one: &[u8], other: &[u8]) -> bool {
    one.len() == other.len() && one.iter().zip(other).fold(0, |differ, (one, other)| differ | (one ^ other)) == 0
}

// === impl KeyRecord ===

impl KeyRecord {
    /// Whether it is good at this time, milliseconds since 1970.
    pub fn is_live(&self, now_ms: u64) -> bool {
        self.revoked_ms.is_none() && self.expires_ms.is_none_or(|end| end > now_ms)
    }

    /// Whoever has it.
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

/// Text that is no key's id.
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
    fn an_id_is_read_as_it_is_written() {
        let id = KeyId(0x0123_4567_89ab_cdef);
        assert_eq!(id.to_string().parse(), Ok(id));
        for other in ["", "+123456789abcdef", "0123456789abcde", "0123456789abcdeg"] {
            assert_eq!(other.parse::<KeyId>(), Err(ParseKeyIdError));
        }
    }
}
