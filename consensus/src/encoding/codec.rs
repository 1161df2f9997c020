//! The encoding of stored values: a version byte, then the value.
//!
//! | version | body |
//! | --- | --- |
//! | 1 | the encoding of release 0.1 (see `first_format`), which is read but never written |
//! | 2 | a protobuf message from `proto/dnc/raft/v1` |
//!
//! Adding a field to a message needs no new version. A new version is for data that older releases must not touch, and
//! also requires incrementing the store's format version (see `format`).

use prost::Message;
use serde::Deserialize;

use crate::encoding::first_format;
use crate::encoding::messages::MissingField;

/// The encoding version that this release writes.
const VERSION: u8 = 2;

/// An error decoding a stored value.
#[derive(Debug, thiserror::Error)]
pub enum CodecError {
    /// The value is empty or has version 0, which no release has written.
    #[error("the data does not start with an encoding version")]
    Unversioned,
    /// A newer release wrote the value. This is not corruption.
    #[error("written by a newer release, in encoding version {0}: this release supports up to version {VERSION}")]
    NewerVersion(u8),
    /// A value from release 0.1 does not match the expected type.
    #[error("failed to decode a value written by release 0.1")]
    MalformedV1(#[source] bincode::error::DecodeError),
    /// A value from release 0.1 is followed by this number of extra bytes.
    #[error("{0} trailing bytes after the value")]
    TrailingBytes(usize),
    /// The bytes are not a valid protobuf message of the expected type.
    #[error("failed to decode a message")]
    Malformed(#[from] prost::DecodeError),
    /// The message lacks a required field.
    #[error(transparent)]
    MissingField(#[from] MissingField),
}

/// A value that can be stored on disk.
pub(crate) trait StoredValue: Sized {
    /// The protobuf message that represents the value.
    type Message: Message + Default;
    /// The representation that release 0.1 stored.
    type V1<'a>: Deserialize<'a>;

    fn to_message(&self) -> Self::Message;
    fn from_message(message: Self::Message) -> Result<Self, MissingField>;
    fn from_v1(value: Self::V1<'_>) -> Result<Self, MissingField>;
}

/// Encodes a value in the current encoding version.
pub(crate) fn encode<T: StoredValue>(value: &T) -> Vec<u8> {
    let message = value.to_message();
    let mut bytes = Vec::with_capacity(1 + message.encoded_len());
    bytes.push(VERSION);
    message.encode(&mut bytes).expect("a Vec grows as needed");
    bytes
}

/// Decodes the output of [`encode`] from this release or an earlier one.
pub(crate) fn decode<T: StoredValue>(bytes: &[u8]) -> Result<T, CodecError> {
    match bytes {
        [] | [0, ..] => Err(CodecError::Unversioned),
        [first_format::VERSION, body @ ..] => {
            let (value, consumed) = first_format::decode(body).map_err(CodecError::MalformedV1)?;
            if consumed != body.len() {
                return Err(CodecError::TrailingBytes(body.len() - consumed));
            }
            Ok(T::from_v1(value)?)
        }
        [VERSION, body @ ..] => Ok(T::from_message(T::Message::decode(body)?)?),
        [newer, ..] => Err(CodecError::NewerVersion(*newer)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::wire;
    use crate::raft::raft_types::{Entry, Vote};

    #[test]
    fn unknown_fields_are_ignored() {
        let vote = Vote::new(300, 7);
        // Append an unknown varint field, number 900. Its position in the message does not matter.
        let mut bytes = encode(&vote);
        bytes.extend([0xa0, 0x38, 5]);
        assert_eq!(decode::<Vote>(&bytes).expect("decode"), vote);
    }

    #[test]
    fn newer_encoding_is_not_reported_as_corruption() {
        let error = decode::<Vote>(&[3, 1, 2]).expect_err("newer");
        assert!(matches!(error, CodecError::NewerVersion(3)), "{error:?}");
        assert!(error.to_string().starts_with("written by a newer release"), "{error}");
    }

    #[test]
    fn unknown_entry_kind_is_rejected() {
        let entry = wire::Entry { at: Some(wire::LogPosition { term: 1, index: 2 }), payload: None };
        let mut bytes = vec![VERSION];
        entry.encode(&mut bytes).expect("encode");
        // Field 9 stands in for a payload kind from a later release.
        bytes.extend([0x4a, 0]);
        let error = decode::<Entry>(&bytes).expect_err("skipping the entry would make the replica diverge");
        assert!(matches!(error, CodecError::MissingField(_)), "{error:?}");
    }

    #[test]
    fn corrupt_bytes_are_rejected() {
        let valid = encode(&Vote::new(1, 1));
        assert!(matches!(decode::<Vote>(&[]), Err(CodecError::Unversioned)));
        assert!(matches!(decode::<Vote>(&[0, 1]), Err(CodecError::Unversioned)));
        assert!(matches!(decode::<Vote>(&valid[..valid.len() - 1]), Err(CodecError::Malformed(_))));
        assert!(matches!(decode::<Vote>(&[VERSION]), Err(CodecError::MissingField(_))));
        // The encoding of release 0.1: first truncated, then with a trailing byte.
        assert!(matches!(decode::<Vote>(&[1, 7]), Err(CodecError::MalformedV1(_))));
        assert!(matches!(decode::<Vote>(&[1, 7, 1, 3, 0, 9]), Err(CodecError::TrailingBytes(1))));
    }

    #[test]
    fn forged_length_is_rejected_before_allocating() {
        // A release 0.1 entry at term 1, index 1, whose command claims to be 2^46 bytes long.
        let mut forged = vec![first_format::VERSION, 1, 1, 1, 253];
        forged.extend_from_slice(&(1u64 << 46).to_le_bytes());
        assert!(matches!(decode::<Entry>(&forged), Err(CodecError::MalformedV1(_))));
        // The same length in field 3 of an entry in the current encoding.
        let forged = [VERSION, 0x1a, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x10];
        assert!(matches!(decode::<Entry>(&forged), Err(CodecError::Malformed(_))));
    }
}
