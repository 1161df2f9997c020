//! Helpers for the extra characters that people, phones and spreadsheets put around a phone number's digits.
//!
//! Both number parsers use them for input that has more than digits and common separators. The query parser uses them
//! to report a specific error. The list parser uses them to accept the number, because omitting it from the list would
//! make it CLEAR.

const MAX_EXTENSION_DIGITS: usize = 7;
/// The minimum number of digits before an extension.
const MIN_DIGITS: usize = 7;
/// The markers between a number and its extension. The first match wins.
const EXTENSION_MARKERS: [&str; 6] = ["extension", "extn", "ext", "x", "#", ",,"];

/// Replaces Unicode lookalikes with ASCII and removes invisible characters. Returns `None` if any other non-ASCII
/// character is present.
pub fn normalize_to_ascii(text: &str) -> Option<String> {
    let mut normalized = String::with_capacity(text.len());
    for c in text.chars() {
        let ascii = match c {
            _ if c.is_ascii() => c,
            // Direction marks, joiners, embedded byte order marks and variation selectors.
            '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' => continue,
            '\u{2060}'..='\u{206f}' | '\u{20e3}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}' => continue,
            '\u{2010}'..='\u{2015}' | '\u{2212}' | '\u{fe58}' | '\u{fe63}' => '-',
            '\u{b7}' | '\u{2022}' | '\u{2024}' | '\u{2219}' | '\u{22c5}' => '.',
            '\u{2018}' | '\u{2019}' => '\'',
            '\u{201c}' | '\u{201d}' => '"',
            '\u{2044}' => '/',
            // Fullwidth forms of ASCII.
            '\u{ff01}'..='\u{ff5e}' => char::from_u32(c as u32 - 0xfee0)?,
            _ if c.is_whitespace() => ' ',
            _ => return None,
        };
        normalized.push(ascii);
    }
    Some(normalized)
}

/// Returns whether the dot at `index` is a decimal point, as in `201555012.0`. Treating it as a separator would produce
/// a different number.
#[inline]
pub fn is_decimal_point(text: &[u8], index: usize) -> bool {
    match &text[index + 1..] {
        b"0" => true,
        b"00" => text[..index].iter().all(|byte| byte.is_ascii_digit() || *byte == b'+'),
        _ => false,
    }
}

/// Strips the wrappers that spreadsheets and links add to a number: `'2015550123`, `="2015550123"`, `tel:`.
pub fn strip_wrappers(text: &str) -> &str {
    let mut text = text.trim();
    loop {
        let inner = text.trim_matches(['\'', '"']).trim_end_matches([',', ';']).trim();
        let inner = if text.starts_with("=\"") { &inner[1..] } else { inner };
        let is_link = inner.get(..4).is_some_and(|scheme| scheme.eq_ignore_ascii_case("tel:"));
        let inner = if is_link { &inner[4..] } else { inner };
        if inner.len() == text.len() {
            return text;
        }
        text = inner;
    }
}

/// Strips an extension: `201-555-0123 ext. 45` becomes `201-555-0123`. Returns `None` if there is no extension.
pub fn without_extension(text: &str) -> Option<&str> {
    let text = text.trim_end_matches([' ', ')']);
    let prefix = text.trim_end_matches(|c: char| c.is_ascii_digit());
    if !(1..=MAX_EXTENSION_DIGITS).contains(&(text.len() - prefix.len())) {
        return None;
    }
    let prefix = prefix.trim_end_matches([' ', '.', ':', '=', '-']);
    let number = EXTENSION_MARKERS.iter().find_map(|marker| {
        let index = prefix.len().checked_sub(marker.len())?;
        prefix.get(index..)?.eq_ignore_ascii_case(marker).then(|| &prefix[..index])
    })?;
    let number = number.trim_end_matches([' ', ',', ';', '(', '.', '-']);
    (number.bytes().filter(u8::is_ascii_digit).count() >= MIN_DIGITS).then_some(number)
}

/// Returns whether `text` looks like `2.01556E+09`, a spreadsheet format that usually loses the last digits.
pub fn is_scientific_notation(text: &str) -> bool {
    let Some((number, exponent)) = text.trim().split_once(['e', 'E']) else { return false };
    let exponent = exponent.trim_start_matches(['+', '-']);
    let is_decimal =
        |text: &str| !text.is_empty() && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'.' | b','));
    is_decimal(number) && (1..=3).contains(&exponent.len()) && exponent.bytes().all(|byte| byte.is_ascii_digit())
}

/// Expands `2.015550123E+09` to `2015550123`. Returns `None` if any digits were lost.
pub fn expand_scientific_notation(text: &str) -> Option<String> {
    let (number, exponent) = text.split_once(['e', 'E'])?;
    let (first, rest) = number.split_once('.')?;
    let is_lossless = first.len() == 1 && exponent.trim_start_matches('+').parse() == Ok(rest.len());
    let digits = [first, rest].concat();
    (is_lossless && digits.bytes().all(|byte| byte.is_ascii_digit())).then_some(digits)
}

/// Returns whether `text` is a wildcard pattern such as `202XXXXXXX` or `202-555-****`.
pub fn is_pattern(text: &str) -> bool {
    let is_wildcard = |byte: &u8| matches!(byte, b'x' | b'X' | b'*' | b'?');
    let is_allowed = |byte: u8| is_wildcard(&byte) || byte.is_ascii_digit() || b" +-./()".contains(&byte);
    text.bytes().all(is_allowed)
        && text.bytes().any(|byte| byte.is_ascii_digit())
        && text.as_bytes().iter().filter(|byte| is_wildcard(byte)).count() >= 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normalization_drops_invisibles_and_maps_lookalikes() {
        for (text, expected) in [
            ("\u{202d}+1 (201) 555-0100\u{202c}", Some("+1 (201) 555-0100")),
            ("201\u{a0}555\u{2011}0100\u{200b}", Some("201 555-0100")),
            ("\u{ff12}\u{ff10}\u{ff11}\u{2013}5550100", Some("201-5550100")),
            ("201555010\u{660}", None),
            ("caf\u{e9}", None),
        ] {
            assert_eq!(normalize_to_ascii(text).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn spreadsheet_wrappers_are_stripped() {
        for text in
            ["'2015550100", "=\"2015550100\"", "\"2015550100\"", " tel:2015550100", "2015550100;", "\"'2015550100\""]
        {
            assert_eq!(strip_wrappers(text), "2015550100", "{text}");
        }
        assert_eq!(strip_wrappers("=2015550100"), "=2015550100");
        assert_eq!(strip_wrappers("\""), "");
    }

    #[test]
    fn extension_must_follow_a_complete_number() {
        for text in [
            "2015550100 x45",
            "2015550100x45",
            "2015550100 Ext. 7",
            "2015550100 extension: 7",
            "2015550100,,12",
            "2015550100;ext=8",
            "2015550100 #1",
            "2015550100 (ext 45)",
        ] {
            assert_eq!(without_extension(text), Some("2015550100"), "{text}");
        }
        for text in ["2015550100", "201x5550100", "202XXX1234", "#45", "2015550100,12", "x"] {
            assert_eq!(without_extension(text), None, "{text}");
        }
    }

    #[test]
    fn scientific_notation_and_wildcards_are_recognized() {
        for text in ["2.01556E+09", "2,01556E+09", "2.015550123e9", " 2E+10 "] {
            assert!(is_scientific_notation(text), "{text}");
        }
        for text in ["2015550100", "E", "one", "2.0E", "2E+-1x", "Ext 9"] {
            assert!(!is_scientific_notation(text), "{text}");
        }
        assert_eq!(expand_scientific_notation("2.015550123E+09").as_deref(), Some("2015550123"));
        for text in ["2.01556E+09", "20.15550123E+08", "2E+00", "1.2E+1x"] {
            assert_eq!(expand_scientific_notation(text), None, "{text}");
        }
        for text in ["202XXXXXXX", "202-555-****", "+1 202 ??? ????"] {
            assert!(is_pattern(text), "{text}");
        }
        for text in ["2025550100", "XX", "202 Maxx", "2015550100x1"] {
            assert!(!is_pattern(text), "{text}");
        }
    }
}
