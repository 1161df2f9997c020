//! Names of things that more than one process talks about.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// A node's id: given by the meta group, never used twice.
pub type NodeId = u64;

/// A registry's number in the catalog: never used twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RegistryId(pub u32);

/// A version of one registry: counts up, never used twice within its registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct VersionId(pub u64);

/// A shard: `0..shards`, fixed when the cluster is founded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ShardId(pub u32);

/// A tenant's number: never used twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TenantId(pub u32);

/// Names a write, so that a repeated one is recognised; also the id of the suppression that it made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId(pub u128);

/// Where an entry stands in a Raft log. The greater one is the newer one (Raft, section 5.4.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Position {
    /// Term of the leader that wrote the entry.
    pub term: u64,
    /// Index of the entry.
    pub index: u64,
}

impl RequestId {
    /// An id in a namespace of its own. Replicas store such ids, so the function must never change.
    pub fn within(self, namespace: &[u8]) -> RequestId {
        let digest: [u8; 32] =
            Sha256::new().chain_update(self.0.to_be_bytes()).chain_update(namespace).finalize().into();
        RequestId(digest[..16].iter().fold(0, |id, byte| id << 8 | u128::from(*byte)))
    }
}

// === impl Display, FromStr ===

impl fmt::Display for RegistryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for VersionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for TenantId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// Text that is not a request id.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("a request ID must be a UUID: 32 hexadecimal digits, with or without dashes")]
pub struct BadRequestId;

impl FromStr for RequestId {
    type Err = BadRequestId;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let digits: String = text.chars().filter(|c| *c != '-').collect();
        if digits.len() != 32 || text.len() > 36 || !digits.is_ascii() || digits.starts_with('+') {
            return Err(BadRequestId);
        }
        u128::from_str_radix(&digits, 16).map(RequestId).map_err(|_| BadRequestId)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_id_reads_with_and_without_dashes() {
        let id = RequestId(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef);
        assert_eq!(id.to_string().parse(), Ok(id));
        assert_eq!("01234567-89ab-cdef-0123-456789abcdef".parse(), Ok(id));
        assert_eq!("short".parse::<RequestId>(), Err(BadRequestId));
        assert_eq!("+1234567-89ab-cdef-0123-456789abcdef".parse::<RequestId>(), Err(BadRequestId));
    }
}
