//! The one place where values become bytes for logs, disks and messages between processes, and grow without a break.
//!
//! A value is written as MessagePack in which fields and variants go by their names. So a release reads what an earlier one
//! wrote, and, while a cluster is upgraded node by node, what a later one writes:
//!
//! - A new field has `#[serde(default)]`, and its default means what was meant before there was such a field. Who does not know a
//!   field passes over it. It may be set only once all members know it ([`crate::catalog::Catalog::level`]), for who does not
//!   know it would write the value back without it.
//! - A new variant of an enum is written only once all members know it, likewise.
//! - A field or a variant keeps its name for good (`#[serde(rename)]`, if the code's name changes) and its type.
//! - Where that is not enough, a type names its predecessor: `#[serde(from = "...")]`.
//!
//! Golden bytes of every type are in `core/tests/golden/`: a change that breaks one of these rules breaks a test.
//!
//! The first byte says how the rest is written. [`codec3`] reads what release 0.1 stored.
//!
//! The generic functions are `#[inline(never)]`, which lets a crate reuse the instances that its dependencies have compiled.

pub mod codec3;

use std::io::ErrorKind;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

/// First byte of what this module writes. It would change only with the encoding itself.
const VERSION: u8 = 4;

/// Bytes that are not a value of the expected type.
#[derive(Debug, thiserror::Error)]
pub enum CodecError {
    /// Nothing to read.
    #[error("encoded value is empty")]
    Empty,
    /// Written by a release that encodes otherwise.
    #[error(
        "encoded value has version {0}, but this release supports versions up to {VERSION}: a newer release wrote it"
    )]
    Newer(u8),
    /// Of an encoding that values of this type never had.
    #[error("encoded value has version {0}, which is invalid for this type")]
    UnknownVersion(u8),
    /// The bytes do not make a value.
    #[error("encoded value is damaged or requires a newer release")]
    Damaged(#[source] rmp_serde::decode::Error),
    /// The bytes do not make a value of codec 3.
    #[error("encoded value of codec 3 is damaged")]
    Damaged3(#[source] bincode::error::DecodeError),
    /// The value was followed by bytes that do not belong to it.
    #[error("encoded value has trailing bytes")]
    Trailing,
}

/// A type of which release 0.1 has stored values, by codec 3.
pub trait Stored: DeserializeOwned {
    /// What it was then. Its fields and variants have the names of today's, or it is serialized as today's type.
    type Codec3: Serialize + DeserializeOwned;
}

/// Encodes a value. Equal values give equal bytes as long as they hold no hash maps.
#[inline(never)]
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = vec![VERSION];
    value
        .serialize(&mut rmp_serde::Serializer::new(&mut bytes).with_struct_map())
        .expect("memory takes every byte, and our types have no unserializable variants");
    bytes
}

/// Decodes what [`encode`] wrote, here or in another release.
#[inline(never)]
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    match bytes.split_first() {
        None => Err(CodecError::Empty),
        Some((&VERSION, body)) => named(body),
        Some((&version, _)) if version > VERSION => Err(CodecError::Newer(version)),
        Some((&version, _)) => Err(CodecError::UnknownVersion(version)),
    }
}

/// Decodes what was stored, by [`encode`] or by release 0.1.
#[inline(never)]
pub fn open<T: Stored>(bytes: &[u8]) -> Result<T, CodecError> {
    match bytes.split_first() {
        Some((&codec3::VERSION, body)) => {
            let then: T::Codec3 = codec3::decode(body)?;
            decode(&encode(&then))
        }
        _ => decode(bytes),
    }
}

/// Whether release 0.1 wrote this. What it wrote into logs is carried out as it did that.
pub fn is_codec3(bytes: &[u8]) -> bool {
    bytes.first() == Some(&codec3::VERSION)
}

fn named<T: DeserializeOwned>(body: &[u8]) -> Result<T, CodecError> {
    let mut reader = rmp_serde::Deserializer::from_read_ref(body);
    let value = T::deserialize(&mut reader).map_err(CodecError::Damaged)?;
    match IgnoredAny::deserialize(&mut reader) {
        Err(rmp_serde::decode::Error::InvalidMarkerRead(end)) if end.kind() == ErrorKind::UnexpectedEof => Ok(value),
        _ => Err(CodecError::Trailing),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Earlier {
        name: String,
        size: u128,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Later {
        #[serde(default)]
        colour: Option<String>,
        size: u128,
        name: String,
    }

    #[test]
    fn a_value_survives_the_round_trip() {
        let value = (u128::MAX, 7u128, Some(String::from("x")), BTreeMap::from([(5u64, vec![1u16, 2, 3])]));
        type Value = (u128, u128, Option<String>, BTreeMap<u64, Vec<u16>>);
        assert_eq!(decode::<Value>(&encode(&value)).expect("decodes"), value);
    }

    #[test]
    fn releases_with_and_without_a_field_read_each_other() {
        let later = Later { colour: Some("red".into()), size: 7, name: "x".into() };
        assert_eq!(decode::<Earlier>(&encode(&later)).expect("passes over it"), Earlier { name: "x".into(), size: 7 });
        let earlier = Earlier { name: "x".into(), size: 7 };
        assert_eq!(decode::<Later>(&encode(&earlier)).expect("does without"), Later { colour: None, ..later });
    }

    #[test]
    fn damage_is_an_error_and_not_a_panic() {
        let bytes = encode(&vec![1u64, 2, 3]);
        assert!(matches!(decode::<Vec<u64>>(&[]), Err(CodecError::Empty)));
        assert!(matches!(decode::<Vec<u64>>(&[9, 1]), Err(CodecError::Newer(9))));
        assert!(matches!(decode::<Vec<u64>>(&[3, 1]), Err(CodecError::UnknownVersion(3))));
        assert!(matches!(decode::<Vec<u64>>(&bytes[..bytes.len() - 1]), Err(CodecError::Damaged(_))));
        let mut longer = bytes.clone();
        longer.push(0);
        assert!(matches!(decode::<Vec<u64>>(&longer), Err(CodecError::Trailing)));
    }

    #[test]
    fn a_damaged_length_does_not_allocate() {
        // A text, a run of bytes and a list that claim to have 2^32 - 1 of them.
        for marker in [0xdb, 0xc6, 0xdd] {
            let bytes = [VERSION, marker, 255, 255, 255, 255, 1];
            assert!(matches!(decode::<String>(&bytes), Err(CodecError::Damaged(_))));
            assert!(matches!(decode::<Vec<u64>>(&bytes), Err(CodecError::Damaged(_))));
        }
    }
}
