//! The versioned serialization format for Raft logs, storage and messages between processes.
//!
//! Values are encoded as MessagePack with named fields and variants. A release can therefore read data from earlier
//! releases and, during a rolling upgrade, from later ones, as long as these rules are followed:
//!
//! - A new field has `#[serde(default)]`, and its default preserves the old behavior. Older releases skip the field.
//! - A new field may be set only once all members support it ([`crate::catalog::Catalog::level`]), because an older
//!   member would write the value back without it.
//! - Likewise, a new enum variant is written only once all members support it.
//! - The serialized name and type of a field or variant never change. Use `#[serde(rename)]` when renaming one in code.
//! - For any other change, convert from the old type with `#[serde(from = "...")]`.
//!
//! `core/tests/golden/` has golden bytes for every type, so breaking one of these rules fails a test.
//!
//! The first byte is the codec version. [`codec3`] reads data stored by release 0.1.
//!
//! The generic functions are `#[inline(never)]`, which lets a crate reuse the instances that its dependencies have
//! compiled.

pub mod codec3;

use std::io::ErrorKind;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

/// The first byte of every encoded value. It changes only if the encoding itself does.
const VERSION: u8 = 4;

/// The bytes cannot be decoded as the expected type.
#[derive(Debug, thiserror::Error)]
pub enum CodecError {
    #[error("encoded value is empty")]
    Empty,
    #[error(
        "encoded value has version {0}, but this release supports versions up to {VERSION}: a newer release wrote it"
    )]
    NewerVersion(u8),
    /// The value claims a codec version that was never used for this type.
    #[error("encoded value has version {0}, which is invalid for this type")]
    UnknownVersion(u8),
    /// MessagePack decoding failed.
    #[error("encoded value is damaged or requires a newer release")]
    Corrupt(#[source] rmp_serde::decode::Error),
    #[error("encoded value of codec 3 is damaged")]
    CorruptCodec3(#[source] bincode::error::DecodeError),
    /// Extra bytes follow the value.
    #[error("encoded value has trailing bytes")]
    TrailingBytes,
}

/// For `skip_serializing_if`, so that an unused field leaves the encoding as earlier releases wrote it.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A type that release 0.1 may have stored with codec 3.
pub trait StoredType: DeserializeOwned {
    /// The type's layout in release 0.1. It must have the same serialized field and variant names as the current type,
    /// or serialize as the current type.
    type Codec3: Serialize + DeserializeOwned;
}

/// Encodes a value. Equal values produce equal bytes, unless they contain hash maps.
#[inline(never)]
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = vec![VERSION];
    value
        .serialize(&mut rmp_serde::Serializer::new(&mut bytes).with_struct_map())
        .expect("writing to a Vec succeeds, and our types have no unserializable variants");
    bytes
}

/// Decodes the output of [`encode`] from this or another release.
#[inline(never)]
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    match bytes.split_first() {
        None => Err(CodecError::Empty),
        Some((&VERSION, body)) => decode_msgpack(body),
        Some((&version, _)) if version > VERSION => Err(CodecError::NewerVersion(version)),
        Some((&version, _)) => Err(CodecError::UnknownVersion(version)),
    }
}

/// Like [`decode`], but also accepts values stored by release 0.1.
#[inline(never)]
pub fn decode_stored<T: StoredType>(bytes: &[u8]) -> Result<T, CodecError> {
    match bytes.split_first() {
        Some((&codec3::VERSION, body)) => {
            let legacy: T::Codec3 = codec3::decode(body)?;
            decode(&encode(&legacy))
        }
        _ => decode(bytes),
    }
}

/// Whether release 0.1 wrote these bytes. Its log entries must be applied with that release's semantics.
pub fn is_codec3(bytes: &[u8]) -> bool {
    bytes.first() == Some(&codec3::VERSION)
}

fn decode_msgpack<T: DeserializeOwned>(body: &[u8]) -> Result<T, CodecError> {
    let mut reader = rmp_serde::Deserializer::from_read_ref(body);
    let value = T::deserialize(&mut reader).map_err(CodecError::Corrupt)?;
    match IgnoredAny::deserialize(&mut reader) {
        Err(rmp_serde::decode::Error::InvalidMarkerRead(error)) if error.kind() == ErrorKind::UnexpectedEof => {
            Ok(value)
        }
        _ => Err(CodecError::TrailingBytes),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct OldSchema {
        name: String,
        size: u128,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct NewSchema {
        #[serde(default)]
        colour: Option<String>,
        size: u128,
        name: String,
    }

    #[test]
    fn value_round_trips() {
        let value = (u128::MAX, 7u128, Some(String::from("x")), BTreeMap::from([(5u64, vec![1u16, 2, 3])]));
        type Value = (u128, u128, Option<String>, BTreeMap<u64, Vec<u16>>);
        assert_eq!(decode::<Value>(&encode(&value)).expect("decodes"), value);
    }

    #[test]
    fn added_field_is_compatible_in_both_directions() {
        let new = NewSchema { colour: Some("red".into()), size: 7, name: "x".into() };
        assert_eq!(
            decode::<OldSchema>(&encode(&new)).expect("skips the unknown field"),
            OldSchema { name: "x".into(), size: 7 }
        );
        let old = OldSchema { name: "x".into(), size: 7 };
        assert_eq!(
            decode::<NewSchema>(&encode(&old)).expect("defaults the missing field"),
            NewSchema { colour: None, ..new }
        );
    }

    #[test]
    fn corrupt_input_returns_error() {
        let bytes = encode(&vec![1u64, 2, 3]);
        assert!(matches!(decode::<Vec<u64>>(&[]), Err(CodecError::Empty)));
        assert!(matches!(decode::<Vec<u64>>(&[9, 1]), Err(CodecError::NewerVersion(9))));
        assert!(matches!(decode::<Vec<u64>>(&[3, 1]), Err(CodecError::UnknownVersion(3))));
        assert!(matches!(decode::<Vec<u64>>(&bytes[..bytes.len() - 1]), Err(CodecError::Corrupt(_))));
        let mut longer = bytes.clone();
        longer.push(0);
        assert!(matches!(decode::<Vec<u64>>(&longer), Err(CodecError::TrailingBytes)));
    }

    #[test]
    fn corrupt_length_does_not_allocate() {
        // A string, a byte array and an array that each claim a length of 2^32 - 1.
        for marker in [0xdb, 0xc6, 0xdd] {
            let bytes = [VERSION, marker, 255, 255, 255, 255, 1];
            assert!(matches!(decode::<String>(&bytes), Err(CodecError::Corrupt(_))));
            assert!(matches!(decode::<Vec<u64>>(&bytes), Err(CodecError::Corrupt(_))));
        }
    }
}
