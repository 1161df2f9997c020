//! Headers as HTTP/2 compresses them (HPACK, RFC 7541).
//!
//! Only reading takes a table of what was said before: whoever writes may write everything out, and nothing has to be remembered.

mod huffman;
mod table;

use std::mem;

use self::table::Table;

/// Headers that cannot be read. From here on nobody knows what an index stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Damaged;

/// Reads the headers of one connection, in the order in which they came.
pub struct Decoder {
    table: Table,
    /// A field that is written out, while it is read.
    text: Vec<u8>,
}

// === impl Decoder ===

impl Default for Decoder {
    fn default() -> Decoder {
        Decoder { table: Table::new(), text: Vec::new() }
    }
}

impl Decoder {
    /// Shows each field of a header block, name and value.
    pub fn decode(&mut self, block: &[u8], mut each: impl FnMut(&[u8], &[u8])) -> Result<(), Damaged> {
        let mut rest = block;
        while let Some(first) = rest.first() {
            match first {
                0b1000_0000.. => {
                    let (name, value) = self.table.field(integer(&mut rest, 7)?)?;
                    each(name, value);
                }
                0b0100_0000.. => self.written_out(&mut rest, 6, |table, name, value| {
                    each(name, value);
                    table.add(name, value);
                })?,
                0b0010_0000.. => self.table.limit(integer(&mut rest, 5)?)?,
                _ => self.written_out(&mut rest, 4, |_, name, value| each(name, value))?,
            }
        }
        Ok(())
    }

    /// Reads a field whose value, and maybe name, is written out.
    fn written_out(
        &mut self,
        rest: &mut &[u8],
        prefix: u32,
        then: impl FnOnce(&mut Table, &[u8], &[u8]),
    ) -> Result<(), Damaged> {
        let mut text = mem::take(&mut self.text);
        text.clear();
        match integer(rest, prefix)? {
            0 => string(rest, &mut text)?,
            index => text.extend_from_slice(self.table.field(index)?.0),
        }
        let name = text.len();
        string(rest, &mut text)?;
        let (name, value) = text.split_at(name);
        then(&mut self.table, name, value);
        self.text = text;
        Ok(())
    }
}

/// Takes an integer whose first bits are the lowest of the first byte (section 5.1).
fn integer(rest: &mut &[u8], prefix: u32) -> Result<usize, Damaged> {
    let (first, mut bytes) = rest.split_first().ok_or(Damaged)?;
    let most = (1 << prefix) - 1;
    let mut value = usize::from(*first) & most;
    if value == most {
        // Nothing that is said here is as long as four bytes can say.
        for shift in [0, 7, 14, 21] {
            let (byte, after) = bytes.split_first().ok_or(Damaged)?;
            bytes = after;
            value += usize::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                *rest = bytes;
                return Ok(value);
            }
        }
        return Err(Damaged);
    }
    *rest = bytes;
    Ok(value)
}

/// Takes a text (section 5.2).
fn string(rest: &mut &[u8], text: &mut Vec<u8>) -> Result<(), Damaged> {
    let is_coded = rest.first().is_some_and(|first| first & 0x80 != 0);
    let length = integer(rest, 7)?;
    let (written, after) = rest.split_at_checked(length).ok_or(Damaged)?;
    *rest = after;
    if is_coded {
        return huffman::decode(written, text);
    }
    text.extend_from_slice(written);
    Ok(())
}

/// Writes a field out, to be remembered by nobody.
pub fn write(out: &mut Vec<u8>, name: &[u8], value: &[u8]) {
    out.push(0);
    for text in [name, value] {
        write_length(out, text.len());
        out.extend_from_slice(text);
    }
}

fn write_length(out: &mut Vec<u8>, length: usize) {
    let most = 0x7f;
    let Some(mut rest) = length.checked_sub(most) else {
        // Below 127, so it fits.
        return out.push(length as u8);
    };
    out.push(most as u8);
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

    fn read(decoder: &mut Decoder, block: &[u8]) -> Result<Vec<(String, String)>, Damaged> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let mut fields = Vec::new();
        decoder.decode(block, |name, value| fields.push((text(name), text(value))))?;
        Ok(fields)
    }

    fn bytes(hex: &str) -> Vec<u8> {
        let digits: Vec<u8> = hex.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
        let pair = |two: &[u8]| u8::from_str_radix(std::str::from_utf8(two).expect("digits"), 16).expect("hex");
        digits.chunks(2).map(pair).collect()
    }

    fn fields(of: &[(&str, &str)]) -> Result<Vec<(String, String)>, Damaged> {
        Ok(of.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect())
    }

    /// RFC 7541, appendix C.3 and C.4: three requests on one connection, written out and coded.
    #[test]
    fn the_requests_of_the_rfc_are_read() {
        let plain = [
            "8286 8441 0f77 7777 2e65 7861 6d70 6c65 2e63 6f6d",
            "8286 84be 5808 6e6f 2d63 6163 6865",
            "8287 85bf 400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65",
        ];
        let coded = [
            "8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff",
            "8286 84be 5886 a8eb 1064 9cbf",
            "8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf",
        ];
        for [first, second, third] in [plain, coded] {
            let mut decoder = Decoder::default();
            let begin = [(":method", "GET"), (":scheme", "http"), (":path", "/"), (":authority", "www.example.com")];
            assert_eq!(read(&mut decoder, &bytes(first)), fields(&begin));
            let cached = [&begin[..], &[("cache-control", "no-cache")]].concat();
            assert_eq!(read(&mut decoder, &bytes(second)), fields(&cached));
            let other = [
                (":method", "GET"),
                (":scheme", "https"),
                (":path", "/index.html"),
                (":authority", "www.example.com"),
                ("custom-key", "custom-value"),
            ];
            assert_eq!(read(&mut decoder, &bytes(third)), fields(&other));
        }
    }

    #[test]
    fn the_oldest_fields_make_room_and_their_indexes_move() {
        let mut decoder = Decoder::default();
        // Room for two fields of two bytes each.
        let limit = [0x3f, 68 - 31];
        let say = |name: u8| [0x40, 1, name, 1, b'v'];
        let block = [&limit[..], &say(b'a'), &say(b'b'), &say(b'c'), &[0x80 | 62, 0x80 | 63]].concat();
        let expected = [("a", "v"), ("b", "v"), ("c", "v"), ("c", "v"), ("b", "v")];
        assert_eq!(read(&mut decoder, &block), fields(&expected));
        assert_eq!(read(&mut decoder, &[0x80 | 64]), Err(Damaged));
        // One that is larger than the table empties it.
        let large = [&[0x40, 1, b'd', 40][..], &[b'v'; 40]].concat();
        read(&mut decoder, &large).expect("shown, though not kept");
        assert_eq!(read(&mut decoder, &[0x80 | 62]), Err(Damaged));
    }

    #[test]
    fn what_cannot_be_read_is_damaged() {
        // No index; one that nobody said; a text that is cut off; a length without end; a table that is too large.
        let damaged = [
            &[0x80][..],
            &[0xff, 0],
            &[0x40, 1, b'a', 9, b'v'],
            &[0x7f, 0xff, 0xff, 0xff, 0xff, 0xff],
            &[0x3f, 0xe2, 0x1f],
        ];
        for block in damaged {
            assert_eq!(read(&mut Decoder::default(), block), Err(Damaged), "{block:?}");
        }
    }

    proptest! {
        #[test]
        fn what_is_written_is_read(name: Vec<u8>, value in prop::collection::vec(any::<u8>(), 0..20_000)) {
            let mut block = Vec::new();
            write(&mut block, &name, &value);
            let mut read = None;
            let outcome = Decoder::default().decode(&block, |name, value| read = Some((name.to_vec(), value.to_vec())));
            prop_assert_eq!((outcome, read), (Ok(()), Some((name, value))));
        }

        #[test]
        fn any_bytes_are_read_or_refused(blocks: Vec<Vec<u8>>) {
            let mut decoder = Decoder::default();
            for block in blocks {
                let _ = decoder.decode(&block, |_, _| {});
            }
        }
    }
}
