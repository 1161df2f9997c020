//! A fast decoder for packed check requests, which copies all numbers in one pass.
//!
//! A *packed* check is a bulk check whose phone numbers are encoded as 64-bit integers.

use prost::bytes::{Buf, BufMut};
use prost::encoding::{DecodeContext, WireType, decode_varint};
use prost::{DecodeError, Message};

use crate::v1;

/// The protobuf field number of `numbers`.
const NUMBERS_TAG: u32 = 1;
const BYTES_PER_NUMBER: usize = 8;

/// A [`v1::PackedCheckRequest`] with a faster decoder, for servers. The generated decoder reads a packed field one
/// element at a time, which for some numbers costs more than the lookup.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PackedRequest(pub v1::PackedCheckRequest);

// === impl PackedRequest ===

impl PackedRequest {
    fn append_numbers(&mut self, numbers: &[u8]) {
        self.0.numbers.extend(numbers.as_chunks::<BYTES_PER_NUMBER>().0.iter().map(|bytes| u64::from_le_bytes(*bytes)));
    }
}

impl Message for PackedRequest {
    fn encode_raw(&self, buffer: &mut impl BufMut) {
        self.0.encode_raw(buffer);
    }

    fn encoded_len(&self) -> usize {
        self.0.encoded_len()
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buffer: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError> {
        if tag != NUMBERS_TAG || wire_type != WireType::LengthDelimited {
            return self.0.merge_field(tag, wire_type, buffer, context);
        }
        let length = decode_varint(buffer)?;
        let is_valid = |length: &usize| length.is_multiple_of(BYTES_PER_NUMBER) && *length <= buffer.remaining();
        let length = usize::try_from(length).ok().filter(is_valid).ok_or_else(malformed)?;
        if let Some(bytes) = buffer.chunk().get(..length) {
            self.append_numbers(bytes);
            buffer.advance(length);
        } else {
            self.append_numbers(&buffer.copy_to_bytes(length));
        }
        Ok(())
    }

    fn clear(&mut self) {
        self.0.clear();
    }
}

/// Returns the generated decoder's error for a truncated `numbers` field. `0x0a` is the key of field 1,
/// length-delimited.
fn malformed() -> DecodeError {
    let truncated: &[u8] = &[0x0a, 1, 0];
    v1::PackedCheckRequest::decode(truncated).expect_err("a number needs 8 bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Encodes a `numbers` field with this payload.
    fn numbers_field(bytes: &[u8]) -> Vec<u8> {
        let length = u8::try_from(bytes.len()).expect("the length should fit in a byte");
        [&[0x0a, length], bytes].concat()
    }

    #[test]
    fn matches_generated_decoder() {
        let packed = v1::PackedCheckRequest {
            numbers: vec![12_015_550_100, 0, u64::MAX],
            call_id: "c".into(),
            ..v1::PackedCheckRequest::default()
        };
        // A repeated field may also be split into several parts, or sent unpacked (`0x09` is field 1 as a single
        // fixed64).
        let unpacked = [&[0x09], &7u64.to_le_bytes()[..]].concat();
        let parts = [numbers_field(&1u64.to_le_bytes()), unpacked, numbers_field(&[]), packed.encode_to_vec()].concat();
        for encoded in [packed.encode_to_vec(), parts, vec![]] {
            let decoded = PackedRequest::decode(&*encoded).expect("the request should decode");
            assert_eq!(Ok(decoded.0.clone()), v1::PackedCheckRequest::decode(&*encoded));
            assert_eq!(decoded.encode_to_vec().len(), decoded.encoded_len());
        }
    }

    #[test]
    fn truncated_input_is_rejected() {
        let truncated =
            [vec![0x0a, 16, 1, 2, 3], numbers_field(&[0; 12]), vec![0x0a], vec![0x0a, 0xff, 0xff, 0xff, 0xff, 0x0f]];
        for encoded in truncated {
            assert!(v1::PackedCheckRequest::decode(&*encoded).is_err());
            assert!(PackedRequest::decode(&*encoded).is_err());
        }
    }
}
