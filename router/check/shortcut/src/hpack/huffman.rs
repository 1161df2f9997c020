//! The code in which texts of headers can be written (RFC 7541, appendix B).
//!
//! It is a canonical code: how long each symbol's code is says all. Codes of one length follow each other in the order of their
//! symbols, and the first of a length follows the last that is shorter.

use super::Damaged;

/// Bits of the longest code.
const LONGEST: usize = 30;
/// Bits of the shortest one.
const SHORTEST: usize = 5;

/// Bits of the code of each byte, and last of what ends a text, which may not occur.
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

/// The codes by their length.
struct Codes {
    /// All symbols in the order of their codes.
    symbols: [u16; LENGTHS.len()],
    by_length: [OfLength; LONGEST + 1],
}

/// The codes of one length.
#[derive(Clone, Copy)]
struct OfLength {
    /// The first of them.
    first: u32,
    /// How many there are.
    count: u32,
    /// Where their symbols begin.
    from: usize,
}

const CODES: Codes = codes();

const fn codes() -> Codes {
    let mut codes =
        Codes { symbols: [0; LENGTHS.len()], by_length: [OfLength { first: 0, count: 0, from: 0 }; LONGEST + 1] };
    let (mut length, mut next, mut place) = (SHORTEST, 0, 0);
    while length <= LONGEST {
        codes.by_length[length] = OfLength { first: next, count: 0, from: place };
        let mut symbol = 0;
        while symbol < LENGTHS.len() {
            if LENGTHS[symbol] as usize == length {
                codes.symbols[place] = symbol as u16;
                codes.by_length[length].count += 1;
                place += 1;
                next += 1;
            }
            symbol += 1;
        }
        next <<= 1;
        length += 1;
    }
    codes
}

/// Adds the text that these bytes are the code of.
pub fn decode(coded: &[u8], text: &mut Vec<u8>) -> Result<(), Damaged> {
    // The lowest `left` bits of `bits` are not read yet.
    let (mut bits, mut left) = (0_u64, 0);
    for byte in coded {
        bits = bits << 8 | u64::from(*byte);
        left += 8;
        while let Some((symbol, length)) = symbol(bits, left) {
            text.push(u8::try_from(symbol).map_err(|_| Damaged)?);
            left -= length;
        }
    }
    // What is left fills the last byte, with the beginning of the end's code: bits that are set.
    let filling = (1 << left) - 1;
    if left < 8 && bits & filling == filling { Ok(()) } else { Err(Damaged) }
}

/// The first symbol of the lowest `left` bits, and how many of them it takes.
#[inline]
fn symbol(bits: u64, left: usize) -> Option<(u16, usize)> {
    (SHORTEST..=left.min(LONGEST)).find_map(|length| {
        let code = (bits >> (left - length)) as u32 & ((1 << length) - 1);
        let of = CODES.by_length[length];
        // No shorter code fitted, so this one is not below the first.
        let at = code.wrapping_sub(of.first);
        (at < of.count).then(|| (CODES.symbols[of.from + at as usize], length))
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A text in the code.
    fn encode(text: &[u8]) -> Vec<u8> {
        let mut bits = String::new();
        for byte in text {
            let length = usize::from(LENGTHS[usize::from(*byte)]);
            let of = CODES.by_length[length];
            let symbols = &CODES.symbols[of.from..of.from + of.count as usize];
            let at = symbols.iter().position(|symbol| *symbol == u16::from(*byte)).expect("it has a code");
            bits += &format!("{:0length$b}", of.first as usize + at);
        }
        while !bits.len().is_multiple_of(8) {
            bits.push('1');
        }
        let bytes = bits.as_bytes().chunks(8).map(|byte| std::str::from_utf8(byte).expect("digits"));
        bytes.map(|byte| u8::from_str_radix(byte, 2).expect("binary")).collect()
    }

    #[test]
    fn the_code_is_complete_and_ends_with_the_end() {
        // RFC 7541, appendix B: '0' is |00000, 'a' |00011, '\\' has nineteen bits, the end is thirty that are set.
        assert_eq!(CODES.by_length[5].first, 0);
        assert_eq!(CODES.symbols[..4], [48, 49, 50, 97]);
        assert_eq!(encode(b"\\"), [0xff, 0xfe, 0x1f]);
        let last = CODES.by_length[LONGEST];
        assert_eq!(last.first + last.count, 1 << LONGEST);
        assert_eq!(CODES.symbols[LENGTHS.len() - 1], 256);
    }

    #[test]
    fn what_is_no_text_is_damaged() {
        // The end itself; a byte more than is to be filled; and one that is filled with zeros.
        for damaged in [&[0xff, 0xff, 0xff, 0xff][..], &[0xff], &[0x1f, 0xff], &[0x18]] {
            assert_eq!(decode(damaged, &mut Vec::new()), Err(Damaged), "{damaged:?}");
        }
    }

    proptest! {
        #[test]
        fn a_text_comes_back(text: Vec<u8>) {
            let mut read = Vec::new();
            prop_assert_eq!(decode(&encode(&text), &mut read), Ok(()));
            prop_assert_eq!(read, text);
        }

        #[test]
        fn any_bytes_are_read_or_refused(bytes: Vec<u8>) {
            let _ = decode(&bytes, &mut Vec::new());
        }
    }
}
