//! What people, phones and spreadsheets put around the digits of a phone number.
//!
//! Both readers of numbers come here when a text is more than digits and their usual separators: that of queries, which
//! then says what is wrong, and that of lists, which takes such numbers, for a list that lacks them makes them clear.

/// Digits that an extension has at most.
const MAX_EXTENSION: usize = 7;
/// Digits without which there is no number in front of an extension.
const MIN_DIGITS: usize = 7;
/// What stands between a number and its extension. The longest first, where one ends as another does.
const EXTENSIONS: [&str; 6] = ["extension", "extn", "ext", "x", "#", ",,"];

/// The text with the usual characters in the place of those that look like them, and without those that nobody sees.
/// `None` if it holds others.
pub fn plain(text: &str) -> Option<String> {
    let mut plain = String::with_capacity(text.len());
    for c in text.chars() {
        let usual = match c {
            _ if c.is_ascii() => c,
            // Marks of direction, joiners, a byte order mark within the text, variants of the character in front.
            '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' => continue,
            '\u{2060}'..='\u{206f}' | '\u{20e3}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}' => continue,
            '\u{2010}'..='\u{2015}' | '\u{2212}' | '\u{fe58}' | '\u{fe63}' => '-',
            '\u{b7}' | '\u{2022}' | '\u{2024}' | '\u{2219}' | '\u{22c5}' => '.',
            '\u{2018}' | '\u{2019}' => '\'',
            '\u{201c}' | '\u{201d}' => '"',
            '\u{2044}' => '/',
            // The wide forms of ASCII.
            '\u{ff01}'..='\u{ff5e}' => char::from_u32(c as u32 - 0xfee0)?,
            _ if c.is_whitespace() => ' ',
            _ => return None,
        };
        plain.push(usual);
    }
    Some(plain)
}

/// Whether the dot at this place makes a decimal number of the digits in front of it, as in `201555012.0`. Read as a
/// separator, it would make another number.
#[inline]
pub fn is_decimal_point(text: &[u8], at: usize) -> bool {
    match &text[at + 1..] {
        b"0" => true,
        b"00" => text[..at].iter().all(|byte| byte.is_ascii_digit() || *byte == b'+'),
        _ => false,
    }
}

/// The text without what spreadsheets and links write around a number: `'2015550123`, `="2015550123"`, `tel:`.
pub fn unwrapped(text: &str) -> &str {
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

/// What stands in front of an extension: `201-555-0123` of `201-555-0123 ext. 45`. `None` if there is none.
pub fn without_extension(text: &str) -> Option<&str> {
    let text = text.trim_end_matches([' ', ')']);
    let front = text.trim_end_matches(|c: char| c.is_ascii_digit());
    if !(1..=MAX_EXTENSION).contains(&(text.len() - front.len())) {
        return None;
    }
    let front = front.trim_end_matches([' ', '.', ':', '=', '-']);
    let number = EXTENSIONS.iter().find_map(|word| {
        let at = front.len().checked_sub(word.len())?;
        front.get(at..)?.eq_ignore_ascii_case(word).then(|| &front[..at])
    })?;
    let number = number.trim_end_matches([' ', ',', ';', '(', '.', '-']);
    (number.bytes().filter(u8::is_ascii_digit).count() >= MIN_DIGITS).then_some(number)
}

/// Whether a spreadsheet has written a number in its short form, `2.01556E+09`: the last digits are gone.
pub fn is_shortened(text: &str) -> bool {
    let Some((number, exponent)) = text.trim().split_once(['e', 'E']) else { return false };
    let exponent = exponent.trim_start_matches(['+', '-']);
    let is_decimal =
        |text: &str| !text.is_empty() && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'.' | b','));
    is_decimal(number) && (1..=3).contains(&exponent.len()) && exponent.bytes().all(|byte| byte.is_ascii_digit())
}

/// The digits of a number in its short form, if that has lost none of them: `2015550123` of `2.015550123E+09`.
pub fn written_out(text: &str) -> Option<String> {
    let (number, exponent) = text.split_once(['e', 'E'])?;
    let (first, rest) = number.split_once('.')?;
    let is_whole = first.len() == 1 && exponent.trim_start_matches('+').parse() == Ok(rest.len());
    let digits = [first, rest].concat();
    (is_whole && digits.bytes().all(|byte| byte.is_ascii_digit())).then_some(digits)
}

/// Whether a text stands for many numbers: `202XXXXXXX`, `202-555-****`.
pub fn is_pattern(text: &str) -> bool {
    let is_wild = |byte: &u8| matches!(byte, b'x' | b'X' | b'*' | b'?');
    let is_part = |byte: u8| is_wild(&byte) || byte.is_ascii_digit() || b" +-./()".contains(&byte);
    text.bytes().all(is_part)
        && text.bytes().any(|byte| byte.is_ascii_digit())
        && text.as_bytes().iter().filter(|byte| is_wild(byte)).count() >= 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_nobody_sees_is_left_out_and_lookalikes_become_plain() {
        for (text, expected) in [
            ("\u{202d}+1 (201) 555-0100\u{202c}", Some("+1 (201) 555-0100")),
            ("201\u{a0}555\u{2011}0100\u{200b}", Some("201 555-0100")),
            ("\u{ff12}\u{ff10}\u{ff11}\u{2013}5550100", Some("201-5550100")),
            ("201555010\u{660}", None),
            ("caf\u{e9}", None),
        ] {
            assert_eq!(plain(text).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn what_spreadsheets_write_around_a_number_is_taken_off() {
        for text in
            ["'2015550100", "=\"2015550100\"", "\"2015550100\"", " tel:2015550100", "2015550100;", "\"'2015550100\""]
        {
            assert_eq!(unwrapped(text), "2015550100", "{text}");
        }
        assert_eq!(unwrapped("=2015550100"), "=2015550100");
        assert_eq!(unwrapped("\""), "");
    }

    #[test]
    fn extensions_stand_behind_a_whole_number() {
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
    fn short_forms_and_patterns_are_known() {
        for text in ["2.01556E+09", "2,01556E+09", "2.015550123e9", " 2E+10 "] {
            assert!(is_shortened(text), "{text}");
        }
        for text in ["2015550100", "E", "one", "2.0E", "2E+-1x", "Ext 9"] {
            assert!(!is_shortened(text), "{text}");
        }
        assert_eq!(written_out("2.015550123E+09").as_deref(), Some("2015550123"));
        for text in ["2.01556E+09", "20.15550123E+08", "2E+00", "1.2E+1x"] {
            assert_eq!(written_out(text), None, "{text}");
        }
        for text in ["202XXXXXXX", "202-555-****", "+1 202 ??? ????"] {
            assert!(is_pattern(text), "{text}");
        }
        for text in ["2025550100", "XX", "202 Maxx", "2015550100x1"] {
            assert!(!is_pattern(text), "{text}");
        }
    }
}
