//! HTTP/2 header compression (HPACK, RFC 7541).
//!
//! Only the decoder needs a dynamic table. The encoder writes every field as a literal, so it has no state.

mod huffman;
mod table;

use std::mem;

use self::table::Table;

/// A header block is invalid. The dynamic table is then out of sync, so no later block can be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HpackError;

/// Decodes the header blocks of one connection, which must be passed in order.
pub struct Decoder {
    table: Table,
    /// A reusable buffer for the literal field that is being decoded.
    text: Vec<u8>,
}

// === impl Decoder ===

impl Default for Decoder {
    fn default() -> Decoder {
        Decoder { table: Table::new(), text: Vec::new() }
    }
}

impl Decoder {
    /// Calls `on_field` with the name and value of each field in a header block.
    pub fn decode(&mut self, block: &[u8], mut on_field: impl FnMut(&[u8], &[u8])) -> Result<(), HpackError> {
        let mut rest = block;
        while let Some(first) = rest.first() {
            match first {
                0b1000_0000.. => {
                    let (name, value) = self.table.field(read_integer(&mut rest, 7)?)?;
                    on_field(name, value);
                }
                0b0100_0000.. => self.decode_literal(&mut rest, 6, |table, name, value| {
                    on_field(name, value);
                    table.add(name, value);
                })?,
                0b0010_0000.. => self.table.set_limit(read_integer(&mut rest, 5)?)?,
                _ => self.decode_literal(&mut rest, 4, |_, name, value| on_field(name, value))?,
            }
        }
        Ok(())
    }

    /// Decodes a field with a literal value, and a literal or indexed name.
    fn decode_literal(
        &mut self,
        rest: &mut &[u8],
        prefix: u32,
        on_field: impl FnOnce(&mut Table, &[u8], &[u8]),
    ) -> Result<(), HpackError> {
        let mut text = mem::take(&mut self.text);
        text.clear();
        match read_integer(rest, prefix)? {
            0 => read_string(rest, &mut text)?,
            index => text.extend_from_slice(self.table.field(index)?.0),
        }
        let name_len = text.len();
        read_string(rest, &mut text)?;
        let (name, value) = text.split_at(name_len);
        on_field(&mut self.table, name, value);
        self.text = text;
        Ok(())
    }
}

/// Consumes an integer that starts in the lowest `prefix` bits of the first byte (section 5.1).
fn read_integer(rest: &mut &[u8], prefix: u32) -> Result<usize, HpackError> {
    let (first, mut bytes) = rest.split_first().ok_or(HpackError)?;
    let prefix_max = (1 << prefix) - 1;
    let mut value = usize::from(*first) & prefix_max;
    if value == prefix_max {
        // No valid length or index needs more than 4 continuation bytes.
        for shift in [0, 7, 14, 21] {
            let (byte, after) = bytes.split_first().ok_or(HpackError)?;
            bytes = after;
            value += usize::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                *rest = bytes;
                return Ok(value);
            }
        }
        return Err(HpackError);
    }
    *rest = bytes;
    Ok(value)
}

/// Consumes a string literal and appends it to `text` (section 5.2).
fn read_string(rest: &mut &[u8], text: &mut Vec<u8>) -> Result<(), HpackError> {
    let is_huffman = rest.first().is_some_and(|first| first & 0x80 != 0);
    let length = read_integer(rest, 7)?;
    let (encoded, after) = rest.split_at_checked(length).ok_or(HpackError)?;
    *rest = after;
    if is_huffman {
        return huffman::decode(encoded, text);
    }
    text.extend_from_slice(encoded);
    Ok(())
}

/// Encodes a field as a literal without indexing.
pub fn write(out: &mut Vec<u8>, name: &[u8], value: &[u8]) {
    out.push(0);
    for text in [name, value] {
        write_length(out, text.len());
        out.extend_from_slice(text);
    }
}

fn write_length(out: &mut Vec<u8>, length: usize) {
    let prefix_max = 0x7f;
    let Some(mut rest) = length.checked_sub(prefix_max) else {
        // Below 127, so it fits.
        return out.push(length as u8);
    };
    out.push(prefix_max as u8);
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn decode_fields(decoder: &mut Decoder, block: &[u8]) -> Result<Vec<(String, String)>, HpackError> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let mut fields = Vec::new();
        decoder.decode(block, |name, value| fields.push((text(name), text(value))))?;
        Ok(fields)
    }

    fn from_hex(hex: &str) -> Vec<u8> {
        let digits: Vec<u8> = hex.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
        let pair = |two: &[u8]| u8::from_str_radix(std::str::from_utf8(two).expect("digits"), 16).expect("hex");
        digits.chunks(2).map(pair).collect()
    }

    fn fields(pairs: &[(&str, &str)]) -> Result<Vec<(String, String)>, HpackError> {
        Ok(pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect())
    }

    /// RFC 7541, appendices C.3 and C.4: 3 requests on one connection, without and with Huffman coding.
    #[test]
    fn decodes_rfc_examples() {
        let plain = [
            "8286 8441 0f77 7777 2e65 7861 6d70 6c65 2e63 6f6d",
            "8286 84be 5808 6e6f 2d63 6163 6865",
            "8287 85bf 400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65",
        ];
        let huffman = [
            "8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff",
            "8286 84be 5886 a8eb 1064 9cbf",
            "8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf",
        ];
        for [first, second, third] in [plain, huffman] {
            let mut decoder = Decoder::default();
            let common = [(":method", "GET"), (":scheme", "http"), (":path", "/"), (":authority", "www.example.com")];
            assert_eq!(decode_fields(&mut decoder, &from_hex(first)), fields(&common));
            let cached = [&common[..], &[("cache-control", "no-cache")]].concat();
            assert_eq!(decode_fields(&mut decoder, &from_hex(second)), fields(&cached));
            let other = [
                (":method", "GET"),
                (":scheme", "https"),
                (":path", "/index.html"),
                (":authority", "www.example.com"),
                ("custom-key", "custom-value"),
            ];
            assert_eq!(decode_fields(&mut decoder, &from_hex(third)), fields(&other));
        }
    }

    #[test]
    fn evicts_oldest_fields_and_shifts_indexes() {
        let mut decoder = Decoder::default();
        // Limit the table to 2 fields of 2 bytes each.
        let limit = [0x3f, 68 - 31];
        let literal = |name: u8| [0x40, 1, name, 1, b'v'];
        let block = [&limit[..], &literal(b'a'), &literal(b'b'), &literal(b'c'), &[0x80 | 62, 0x80 | 63]].concat();
        let expected = [("a", "v"), ("b", "v"), ("c", "v"), ("c", "v"), ("b", "v")];
        assert_eq!(decode_fields(&mut decoder, &block), fields(&expected));
        assert_eq!(decode_fields(&mut decoder, &[0x80 | 64]), Err(HpackError));
        // A field that is larger than the table empties it.
        let large = [&[0x40, 1, b'd', 40][..], &[b'v'; 40]].concat();
        decode_fields(&mut decoder, &large).expect("the field is decoded but not stored");
        assert_eq!(decode_fields(&mut decoder, &[0x80 | 62]), Err(HpackError));
    }

    #[test]
    fn rejects_invalid_blocks() {
        // Index 0, an unknown index, a truncated string, an unterminated integer, and an oversized table.
        let invalid = [
            &[0x80][..],
            &[0xff, 0],
            &[0x40, 1, b'a', 9, b'v'],
            &[0x7f, 0xff, 0xff, 0xff, 0xff, 0xff],
            &[0x3f, 0xe2, 0x1f],
        ];
        for block in invalid {
            assert_eq!(decode_fields(&mut Decoder::default(), block), Err(HpackError), "{block:?}");
        }
    }

    proptest! {
        #[test]
        fn literal_fields_round_trip(name: Vec<u8>, value in prop::collection::vec(any::<u8>(), 0..20_000)) {
            let mut block = Vec::new();
            write(&mut block, &name, &value);
            let mut read = None;
            let outcome = Decoder::default().decode(&block, |name, value| read = Some((name.to_vec(), value.to_vec())));
            prop_assert_eq!((outcome, read), (Ok(()), Some((name, value))));
        }

        #[test]
        fn arbitrary_input_does_not_panic(blocks: Vec<Vec<u8>>) {
            let mut decoder = Decoder::default();
            for block in blocks {
                let _ = decoder.decode(&block, |_, _| {});
            }
        }
    }
}
