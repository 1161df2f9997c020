//! The text encodings used by signed notes (base64 and decimal), and serde adapters for base64.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serializer};

pub fn encode(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

pub fn decode(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).ok()
}

/// Decodes base64 into exactly `N` bytes.
pub fn decode_array<const N: usize>(text: &str) -> Option<[u8; N]> {
    decode(text)?.try_into().ok()
}

/// Parses a canonical decimal number: no sign and no leading zeros.
pub fn parse_decimal(text: &str) -> Option<u64> {
    text.parse().ok().filter(|number: &u64| number.to_string() == text)
}

pub fn serialize<S: Serializer, const N: usize>(bytes: &[u8; N], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&encode(bytes))
}

pub fn deserialize<'de, D: Deserializer<'de>, const N: usize>(deserializer: D) -> Result<[u8; N], D::Error> {
    decode_array(&String::deserialize(deserializer)?)
        .ok_or_else(|| D::Error::custom(format!("expected {N} bytes in base64")))
}

/// Serializes a Merkle path as a list of base64 hashes.
pub mod path {
    use super::*;
    use crate::merkle::Hash;

    pub fn serialize<S: Serializer>(path: &[Hash], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(path.iter().map(|hash| encode(hash)))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Hash>, D::Error> {
        let hashes: Option<_> =
            Vec::<String>::deserialize(deserializer)?.iter().map(|hash| decode_array(hash)).collect();
        hashes.ok_or_else(|| D::Error::custom("expected hashes in base64"))
    }
}
