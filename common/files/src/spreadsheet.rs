//! Prevents CSV injection. A spreadsheet runs a cell that starts with `=`, `+`, `-` or `@` as a formula, unless it has
//! a leading apostrophe.

use std::borrow::Cow;

/// Escapes a cell that a spreadsheet would run.
pub fn harmless(text: &str) -> Cow<'_, str> {
    if is_run(text) { Cow::Owned(format!("'{text}")) } else { Cow::Borrowed(text) }
}

/// Reverses [`harmless`].
pub fn original(cell: &str) -> &str {
    match cell.strip_prefix('\'') {
        Some(text) if is_run(text) => text,
        _ => cell,
    }
}

/// Whether a text needs escaping. Leading apostrophes are skipped, so that escaping is reversible.
fn is_run(text: &str) -> bool {
    starts_formula(text.trim_start_matches('\'').as_bytes())
}

/// Whether a cell starts with one of the characters that OWASP lists for CSV injection.
pub fn starts_formula(cell: &[u8]) -> bool {
    match cell {
        [b'=' | b'+' | b'-' | b'@' | b'\t' | b'\r' | b'\n', ..] => true,
        // The full-width forms of + - = and @, in UTF-8.
        [0xef, 0xbc, 0x8b | 0x8d | 0x9d | 0xa0, ..] => true,
        _ => false,
    }
}

/// Whether text in the middle of a cell would be a formula that does something, if a spreadsheet split the cell there.
/// A list item or a phone number would not.
pub fn starts_inner_formula(text: &[u8]) -> bool {
    let calls = |rest: &[u8]| {
        let name =
            rest.iter().take(64).take_while(|byte| byte.is_ascii_alphanumeric() || b"+-*.".contains(byte)).count();
        rest[..name].last().is_some_and(u8::is_ascii_alphabetic) && matches!(rest.get(name), Some(b'(' | b'|'))
    };
    match text {
        [b'=', ..] | [0xef, 0xbc, 0x9d, ..] => true,
        [b'+' | b'-' | b'@', rest @ ..] => calls(rest),
        _ => false,
    }
}

/// One line of CSV.
pub fn csv_line(cells: impl Iterator<Item = impl AsRef<[u8]>>) -> Vec<u8> {
    let mut writer = ::csv::WriterBuilder::new().buffer_capacity(512).from_writer(Vec::new());
    writer.write_record(cells).expect("memory takes all, and there is one line");
    writer.into_inner().expect("memory takes all")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn what_a_spreadsheet_would_run_gets_an_apostrophe() {
        for (text, cell) in
            [("=1+1", "'=1+1"), ("'=1", "''=1"), ("@home", "'@home"), ("asked", "asked"), ("'s", "'s"), ("", "")]
        {
            assert_eq!((&*harmless(text), original(cell)), (cell, text));
        }
    }

    proptest! {
        #[test]
        fn every_text_comes_back(text in "['=+@a-]{0,6}\\PC{0,4}") {
            let cell = harmless(&text);
            prop_assert!(!cell.starts_with(['=', '+', '-', '@']));
            prop_assert_eq!(original(&cell), text.as_str());
        }
    }
}
