//! Frozen copies of the types that release 0.1 (commit 301dcd8) stored. **Never change them**: data directories and
//! logs from that release must stay readable forever.
//!
//! Codec 3 is bincode, which writes fields in order without names, so a value can be decoded only with its exact
//! original layout. These copies have no methods, and are converted to the current types by matching field and variant
//! names. IDs, phone numbers, areas and blocks have not changed, so they are not copied.

mod catalog;
mod shard;

use bincode::config::{Configuration, Limit, LittleEndian, Varint, standard};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{CodecError, StoredType};

/// The first byte of a codec 3 value.
pub(super) const VERSION: u8 = 3;

/// The maximum value size. It bounds the allocation that a corrupt length can cause.
const MAX_BYTES: usize = 64 << 20;

const CONFIG: Configuration<LittleEndian, Varint, Limit<MAX_BYTES>> = standard().with_limit::<MAX_BYTES>();

/// Encodes a value with codec 3. Use this only as hash input: stored hashes were computed over this encoding.
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = vec![VERSION];
    bincode::serde::encode_into_std_write(value, &mut bytes, CONFIG)
        .expect("writing to a Vec succeeds, and hashed values are small and have no unserializable variants");
    bytes
}

/// Decodes the bytes after the version byte.
pub(super) fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, CodecError> {
    let (value, consumed) = bincode::serde::decode_from_slice(body, CONFIG).map_err(CodecError::CorruptCodec3)?;
    if consumed == body.len() { Ok(value) } else { Err(CodecError::TrailingBytes) }
}

/// Implements [`StoredType`] for types whose layout has not changed since release 0.1.
macro_rules! unchanged {
    ($($name:ty),+ $(,)?) => { $(impl StoredType for $name { type Codec3 = $name; })+ };
}

unchanged!(u64, u128, crate::base::ids::VersionId, crate::base::ids::Position);

impl<T: StoredType> StoredType for Option<T> {
    type Codec3 = Option<T::Codec3>;
}

impl<A: StoredType, B: StoredType> StoredType for (A, B) {
    type Codec3 = (A::Codec3, B::Codec3);
}
