//! The Huffman code for HPACK strings (RFC 7541, appendix B).
//!
//! The code is canonical, so the code lengths define it completely. Codes of one length are consecutive, in symbol
//! order, and the first code of a length follows the last shorter one.

use super::HpackError;

const MAX_CODE_BITS: usize = 30;
const MIN_CODE_BITS: usize = 5;

/// The code length in bits of each byte value. The last entry is for EOS (end of string), which must not appear in a
/// string.
const LENGTHS: [u8; 257] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28,
    28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12,
    10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6,
    5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22,
    22, 23, 22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20,
    22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23,
    26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28,
    27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28,
    27, 27, 27, 27, 27, 26, 30,
];

/// The decoding table, grouped by code length.
struct Codes {
    /// All symbols in the order of their codes.
    symbols: [u16; LENGTHS.len()],
    by_length: [CodeRange; MAX_CODE_BITS + 1],
}

/// The consecutive codes of one length.
#[derive(Clone, Copy)]
struct CodeRange {
    first: u32,
    count: u32,
    /// The index of the first code's symbol in `symbols`.
    start: usize,
}

const CODES: Codes = build_codes();

const fn build_codes() -> Codes {
    let mut codes = Codes {
        symbols: [0; LENGTHS.len()],
        by_length: [CodeRange { first: 0, count: 0, start: 0 }; MAX_CODE_BITS + 1],
    };
    let (mut length, mut next, mut index) = (MIN_CODE_BITS, 0, 0);
    while length <= MAX_CODE_BITS {
        codes.by_length[length] = CodeRange { first: next, count: 0, start: index };
        let mut symbol = 0;
        while symbol < LENGTHS.len() {
            if LENGTHS[symbol] as usize == length {
                codes.symbols[index] = symbol as u16;
                codes.by_length[length].count += 1;
                index += 1;
                next += 1;
            }
            symbol += 1;
        }
        next <<= 1;
        length += 1;
    }
    codes
}

/// Decodes `encoded` and appends the result to `text`.
pub fn decode(encoded: &[u8], text: &mut Vec<u8>) -> Result<(), HpackError> {
    // The lowest `remaining` bits of `bits` are not decoded yet.
    let (mut bits, mut remaining) = (0_u64, 0);
    for byte in encoded {
        bits = bits << 8 | u64::from(*byte);
        remaining += 8;
        while let Some((symbol, length)) = decode_symbol(bits, remaining) {
            text.push(u8::try_from(symbol).map_err(|_| HpackError)?);
            remaining -= length;
        }
    }
    // The remaining bits pad the last byte, and must be a prefix of EOS: all ones.
    let padding = (1 << remaining) - 1;
    if remaining < 8 && bits & padding == padding { Ok(()) } else { Err(HpackError) }
}

/// Decodes the first symbol in the lowest `remaining` bits. Returns it with its code length.
#[inline]
fn decode_symbol(bits: u64, remaining: usize) -> Option<(u16, usize)> {
    (MIN_CODE_BITS..=remaining.min(MAX_CODE_BITS)).find_map(|length| {
        let code = (bits >> (remaining - length)) as u32 & ((1 << length) - 1);
        let range = CODES.by_length[length];
        // No shorter code matched, so `code` is not below the first one of this length.
        let offset = code.wrapping_sub(range.first);
        (offset < range.count).then(|| (CODES.symbols[range.start + offset as usize], length))
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn encode(text: &[u8]) -> Vec<u8> {
        let mut bits = String::new();
        for byte in text {
            let length = usize::from(LENGTHS[usize::from(*byte)]);
            let range = CODES.by_length[length];
            let symbols = &CODES.symbols[range.start..range.start + range.count as usize];
            let offset = symbols.iter().position(|symbol| *symbol == u16::from(*byte)).expect("every byte has a code");
            bits += &format!("{:0length$b}", range.first as usize + offset);
        }
        while !bits.len().is_multiple_of(8) {
            bits.push('1');
        }
        let bytes = bits.as_bytes().chunks(8).map(|byte| std::str::from_utf8(byte).expect("digits"));
        bytes.map(|byte| u8::from_str_radix(byte, 2).expect("binary")).collect()
    }

    #[test]
    fn code_is_complete_and_ends_with_eos() {
        // RFC 7541, appendix B: '0' is |00000, 'a' is |00011, '\\' has 19 bits, and EOS is 30 ones.
        assert_eq!(CODES.by_length[5].first, 0);
        assert_eq!(CODES.symbols[..4], [48, 49, 50, 97]);
        assert_eq!(encode(b"\\"), [0xff, 0xfe, 0x1f]);
        let last = CODES.by_length[MAX_CODE_BITS];
        assert_eq!(last.first + last.count, 1 << MAX_CODE_BITS);
        assert_eq!(CODES.symbols[LENGTHS.len() - 1], 256);
    }

    #[test]
    fn rejects_eos_and_invalid_padding() {
        // EOS itself, padding of a byte or more (twice), and padding with zeros.
        for invalid in [&[0xff, 0xff, 0xff, 0xff][..], &[0xff], &[0x1f, 0xff], &[0x18]] {
            assert_eq!(decode(invalid, &mut Vec::new()), Err(HpackError), "{invalid:?}");
        }
    }

    proptest! {
        #[test]
        fn strings_round_trip(text: Vec<u8>) {
            let mut decoded = Vec::new();
            prop_assert_eq!(decode(&encode(&text), &mut decoded), Ok(()));
            prop_assert_eq!(decoded, text);
        }

        #[test]
        fn arbitrary_input_does_not_panic(bytes: Vec<u8>) {
            let _ = decode(&bytes, &mut Vec::new());
        }
    }
}
