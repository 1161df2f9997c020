//! Masks phone numbers that clients embed in IDs and names, to keep them out of logs and traces.

use std::borrow::Cow;
use std::fmt::Write;
use std::ops::Range;

use crate::number::PhoneNumber;
use crate::number::log_key::LogKey;

/// A run of at least this many digits may be a phone number.
const MIN_MASKED_DIGITS: usize = 7;

/// Replaces every possible phone number in `text` with its pseudonym under `key`, or with `<digits>` if there is no
/// key.
///
/// The same digits always get the same pseudonym, so a call can still be traced through the logs.
pub fn masked(text: &str, key: Option<LogKey>) -> Cow<'_, str> {
    replace(text, if is_uuid(text) { digit_groups(text) } else { digit_runs(text) }, key)
}

/// Like [`masked`], but replaces only valid phone numbers, because an account ID must stay readable.
pub fn masked_account(id: &str, key: Option<LogKey>) -> Cow<'_, str> {
    let is_number = |run: &Range<usize>| {
        let digits: String = id[run.clone()].chars().filter(char::is_ascii_digit).collect();
        let is_international = digits.len() > 10 || id[..run.start].ends_with('+');
        PhoneNumber::parse(&digits).is_ok() || (is_international && PhoneNumber::parse(&format!("+{digits}")).is_ok())
    };
    replace(id, digit_runs(id).into_iter().filter(|run| !is_uuid(id) && is_number(run)).collect(), key)
}

fn replace(text: &str, runs: Vec<Range<usize>>, key: Option<LogKey>) -> Cow<'_, str> {
    if runs.is_empty() {
        return Cow::Borrowed(text);
    }
    let mut masked = String::with_capacity(text.len());
    let mut from = 0;
    for run in runs {
        masked.push_str(&text[from..run.start]);
        let digits: String = text[run.clone()].chars().filter(char::is_ascii_digit).collect();
        match key {
            Some(key) => {
                write!(masked, "<{}>", key.pseudonym_for_digits(&digits)).expect("writing to a String cannot fail")
            }
            None => masked.push_str("<digits>"),
        }
        from = run.end;
    }
    masked.push_str(&text[from..]);
    Cow::Owned(masked)
}

/// Finds digit runs long enough to be a phone number, allowing up to 3 separators between digits.
fn digit_runs(text: &str) -> Vec<Range<usize>> {
    let bytes = text.as_bytes();
    let mut runs = Vec::new();
    let mut index = 0;
    while index < bytes.len() {
        if !bytes[index].is_ascii_digit() {
            index += 1;
            continue;
        }
        let (start, mut last, mut digits, mut next) = (index, index, 0, index);
        while next < bytes.len() && (bytes[next].is_ascii_digit() || (is_separator(bytes[next]) && next - last <= 3)) {
            if bytes[next].is_ascii_digit() {
                (last, digits) = (next, digits + 1);
            }
            next += 1;
        }
        if digits >= MIN_MASKED_DIGITS {
            runs.push(start..last + 1);
        }
        index = last + 1;
    }
    runs
}

fn is_separator(byte: u8) -> bool {
    b" -.()/_".contains(&byte)
}

/// Matches 8-4-4-4-12 hex digits. Most request IDs are UUIDs, whose groups should not be joined into one number.
fn is_uuid(text: &str) -> bool {
    text.len() == 36
        && text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-')
}

/// Returns the groups of a UUID that are all digits and long enough to be a phone number.
fn digit_groups(text: &str) -> Vec<Range<usize>> {
    [0..8, 24..36].into_iter().filter(|group| text[group.clone()].bytes().all(|byte| byte.is_ascii_digit())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn possible_numbers_are_masked_in_any_format() {
        for text in [
            "2015550100",
            "+12015550100",
            "call-2015550100-7",
            "(201) 555-0100",
            "201.555.0100",
            "201 - 555 - 0100",
            "5550100",
            "00000000-0000-4000-8000-012015550100",
        ] {
            let masked = masked(text, None);
            assert!(masked.contains("<digits>"), "{text}: {masked}");
            assert!(!masked.contains("5550100") && !masked.contains("0100"), "{text}: {masked}");
        }
    }

    #[test]
    fn text_without_numbers_is_unchanged() {
        for text in ["", "r-1", "agent 47", "0192f0c1-70a3-7000-8abc-a00000000007", "a1b2c3d4e5f6g7h8", "555-010"] {
            assert_eq!(masked(text, None), text);
        }
    }

    #[test]
    fn pseudonyms_are_stable_and_distinct() {
        let key = Some(LogKey([1; 32]));
        let pseudonym = masked("2015550100", key);
        assert_eq!(masked("+1 (201) 555-0100", key).trim_start_matches('+'), pseudonym);
        assert_ne!(masked("2015550101", key), pseudonym);
        assert_eq!(masked("x2015550100y", key), format!("x{pseudonym}y"));
    }

    #[test]
    fn masking_respects_char_boundaries() {
        assert_eq!(masked("né 2015550100 é", None), "né <digits> é");
    }
}
