//! How values are stored: a byte that names their encoding, then the value.
//!
//! | byte | what follows |
//! | --- | --- |
//! | 1 | what release 0.1 wrote, see `first_format`: read, and never written |
//! | 2 | a message of `proto/dnc/raft/v1` |
//!
//! A message grows by fields without another byte. A new byte is for what a release that does not know it must not touch;
//! the format of the whole folder is then counted up too (see `format`).

use prost::Message;
use serde::Deserialize;

use crate::first_format;
use crate::messages::MissingField;

/// The encoding that is written.
const VERSION: u8 = 2;

/// Bytes that are not a value of the expected kind.
#[derive(Debug, thiserror::Error)]
pub enum CodecError {
    /// There is nothing, or nothing that any release has written.
    #[error("the data does not start with an encoding version")]
    Unversioned,
    /// Not damage: this program is too old for it.
    #[error("written by a newer release, in encoding version {0}: this release supports up to version {VERSION}")]
    Newer(u8),
    /// Written by release 0.1, and the bytes do not fit the type.
    #[error("failed to decode a value written by release 0.1")]
    First(#[source] bincode::error::DecodeError),
    /// Written by release 0.1, and bytes are left over after the value.
    #[error("{0} trailing bytes after the value")]
    Trailing(usize),
    /// The bytes are no message of the type.
    #[error("failed to decode a message")]
    Malformed(#[from] prost::DecodeError),
    /// The message does not say all that it must.
    #[error(transparent)]
    MissingField(#[from] MissingField),
}

/// A value that is kept on disk.
pub(crate) trait Stored: Sized {
    /// What it is kept as.
    type Message: Message + Default;
    /// What release 0.1 kept in its place.
    type First<'a>: Deserialize<'a>;

    fn to_message(&self) -> Self::Message;
    fn from_message(message: Self::Message) -> Result<Self, MissingField>;
    fn from_first(first: Self::First<'_>) -> Result<Self, MissingField>;
}

/// Encodes a value.
pub(crate) fn encode<T: Stored>(value: &T) -> Vec<u8> {
    let message = value.to_message();
    let mut bytes = Vec::with_capacity(1 + message.encoded_len());
    bytes.push(VERSION);
    message.encode(&mut bytes).expect("a vector takes every byte");
    bytes
}

/// Decodes what [`encode`] made, in this release or an earlier one.
pub(crate) fn decode<T: Stored>(bytes: &[u8]) -> Result<T, CodecError> {
    match bytes {
        [] | [0, ..] => Err(CodecError::Unversioned),
        [first_format::VERSION, body @ ..] => {
            let (value, used) = first_format::decode(body).map_err(CodecError::First)?;
            if used != body.len() {
                return Err(CodecError::Trailing(body.len() - used));
            }
            Ok(T::from_first(value)?)
        }
        [VERSION, body @ ..] => Ok(T::from_message(T::Message::decode(body)?)?),
        [newer, ..] => Err(CodecError::Newer(*newer)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft_types::{Entry, Vote};
    use crate::wire;

    #[test]
    fn fields_of_a_later_release_are_passed_over() {
        let vote = Vote::new(300, 7);
        // Field 900, a varint, behind the message; it could as well be inside.
        let mut later = encode(&vote);
        later.extend([0xa0, 0x38, 5]);
        assert_eq!(decode::<Vote>(&later).expect("decode"), vote);
    }

    #[test]
    fn a_newer_encoding_is_refused_as_one_and_not_as_damage() {
        let refused = decode::<Vote>(&[3, 1, 2]).expect_err("newer");
        assert!(matches!(refused, CodecError::Newer(3)), "{refused:?}");
        assert!(refused.to_string().starts_with("written by a newer release"), "{refused}");
    }

    #[test]
    fn an_entry_of_a_kind_that_is_not_known_is_refused() {
        let entry = wire::Entry { at: Some(wire::LogPosition { term: 1, index: 2 }), payload: None };
        let mut bytes = vec![VERSION];
        entry.encode(&mut bytes).expect("encode");
        // Field 9, as a later release may have it.
        bytes.extend([0x4a, 0]);
        let refused = decode::<Entry>(&bytes).expect_err("it would make the replica differ from others");
        assert!(matches!(refused, CodecError::MissingField(_)), "{refused:?}");
    }

    #[test]
    fn damaged_bytes_are_refused() {
        let good = encode(&Vote::new(1, 1));
        assert!(matches!(decode::<Vote>(&[]), Err(CodecError::Unversioned)));
        assert!(matches!(decode::<Vote>(&[0, 1]), Err(CodecError::Unversioned)));
        assert!(matches!(decode::<Vote>(&good[..good.len() - 1]), Err(CodecError::Malformed(_))));
        assert!(matches!(decode::<Vote>(&[VERSION]), Err(CodecError::MissingField(_))));
        // As release 0.1 would have written them: cut, and with something behind.
        assert!(matches!(decode::<Vote>(&[1, 7]), Err(CodecError::First(_))));
        assert!(matches!(decode::<Vote>(&[1, 7, 1, 3, 0, 9]), Err(CodecError::Trailing(1))));
    }

    #[test]
    fn a_forged_length_is_refused_before_memory_is_asked_for() {
        // An entry of release 0.1 at 1.1, with a command that claims to have 2^46 bytes.
        let mut forged = vec![first_format::VERSION, 1, 1, 1, 253];
        forged.extend_from_slice(&(1u64 << 46).to_le_bytes());
        assert!(matches!(decode::<Entry>(&forged), Err(CodecError::First(_))));
        // The same in field 3 of an entry of today.
        let forged = [VERSION, 0x1a, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x10];
        assert!(matches!(decode::<Entry>(&forged), Err(CodecError::Malformed(_))));
    }
}
