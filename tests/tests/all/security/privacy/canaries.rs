//! Canary phone numbers, which must not leak into logs or errors, and a scanner that finds them with or without
//! separators.

use std::collections::BTreeSet;
use std::ops::Range;

use anyhow::Result;
use dnc_core::number::PhoneNumber;
use dnc_tests::numbers::{covered, number};
use regex::bytes::Regex;

/// Each area code has 100 canary numbers.
const AREA_CODE_COUNT: usize = 10;
const LINES: Range<u16> = 100..200;
/// Matches up to 3 separators between the parts of a number: non-alphanumeric characters or percent-encoded bytes.
const SEPARATOR: &str = r"(?:%[0-9A-Fa-f]{2}|[^0-9A-Za-z\n]){0,3}";
/// A match with more adjacent digits than this is a coincidence inside a longer number.
const MAX_ADJACENT_DIGITS: usize = 5;

/// The 1,000 canary numbers and the pattern that finds them.
pub struct Canaries {
    pub areas: Vec<u16>,
    pub numbers: Vec<PhoneNumber>,
    pattern: Regex,
}

// === impl Canaries ===

impl Canaries {
    pub fn new() -> Result<Canaries> {
        let areas: Vec<u16> = covered().take(AREA_CODE_COUNT).collect();
        let numbers = LINES.flat_map(|line| areas.iter().map(move |area| number(*area, line))).collect();
        let codes = areas.iter().map(u16::to_string).collect::<Vec<_>>().join("|");
        let pattern = Regex::new(&format!("(?-u)({codes}){SEPARATOR}(555){SEPARATOR}(01[0-9]{{2}})"))?;
        Ok(Canaries { areas, numbers, pattern })
    }

    /// Returns each canary number in `text` with its surrounding context.
    pub fn find_all(&self, text: &[u8]) -> Vec<(PhoneNumber, String)> {
        let mut matches = Vec::new();
        for parts in self.pattern.captures_iter(text) {
            let span = parts.get(0).expect("group 0 always exists").range();
            let adjacent =
                count_leading_digits(text[..span.start].iter().rev()) + count_leading_digits(text[span.end..].iter());
            let national: String = (1..4).map(|part| String::from_utf8_lossy(&parts[part]).into_owned()).collect();
            if adjacent <= MAX_ADJACENT_DIGITS
                && let Ok(number) = PhoneNumber::parse(&national)
            {
                let context = span.start.saturating_sub(300)..(span.end + 100).min(text.len());
                matches.push((number, String::from_utf8_lossy(&text[context]).into_owned()));
            }
        }
        matches
    }

    /// Returns the canary numbers in `text` other than `requested`.
    pub fn find_others(&self, text: &str, requested: PhoneNumber) -> BTreeSet<PhoneNumber> {
        self.find_all(text.as_bytes())
            .into_iter()
            .map(|(number, _)| number)
            .filter(|number| *number != requested)
            .collect()
    }
}

fn count_leading_digits<'a>(bytes: impl Iterator<Item = &'a u8>) -> usize {
    bytes.take_while(|byte| byte.is_ascii_digit()).count()
}

/// Formats `number` in one of 7 common styles.
pub fn well_formed(number: PhoneNumber, style: usize) -> String {
    let national = number.to_string()[2..].to_owned();
    let (area, exchange, line) = (&national[..3], &national[3..6], &national[6..]);
    match style % 7 {
        0 => number.to_string(),
        1 => national,
        2 => format!("{area}-{exchange}-{line}"),
        3 => format!("({area}) {exchange}-{line}"),
        4 => format!("{area}.{exchange}.{line}"),
        5 => format!("1 {area} {exchange} {line}"),
        _ => format!("+1 ({area}) {exchange} {line}"),
    }
}

/// Returns a string that contains `number` but is not a valid phone number.
pub fn malformed(number: PhoneNumber, style: usize) -> String {
    let text = well_formed(number, style);
    match style % 5 {
        0 => format!("{text}x"),
        1 => format!("{text} ext. 5"),
        2 => format!("{text}00"),
        3 => format!("call {text}"),
        _ => format!("{text}\u{0}"),
    }
}

/// Percent-encodes every byte that is not alphanumeric.
pub fn url_encode(text: &str) -> String {
    let byte =
        |byte: u8| if byte.is_ascii_alphanumeric() { char::from(byte).to_string() } else { format!("%{byte:02X}") };
    text.bytes().map(byte).collect()
}

#[test]
fn finds_canaries_in_any_format_but_not_inside_longer_numbers() {
    let canaries = Canaries::new().expect("the regex should compile");
    assert_eq!(canaries.numbers.len(), 1_000);
    for (style, number) in canaries.numbers.iter().enumerate() {
        for text in [well_formed(*number, style), malformed(*number, style)] {
            for text in [url_encode(&text), text] {
                let matches = canaries.find_all(format!("{{\"x\":\"{text}\"}}").as_bytes());
                assert_eq!(matches.first().map(|(number, _)| number), Some(number), "{text}");
            }
        }
    }
    let number = &canaries.numbers[0].to_string()[2..];
    assert!(canaries.find_all(format!("177{number}4930001").as_bytes()).is_empty());
}
