//! Text that stays text in a spreadsheet.
//!
//! A spreadsheet takes a cell of CSV that begins with an equals sign, a plus, a minus or an at sign for a formula, and
//! runs it. An apostrophe in front makes it text. What was written so is read as it was.

use std::borrow::Cow;

/// The text as a cell of CSV that no spreadsheet runs.
pub fn harmless(text: &str) -> Cow<'_, str> {
    if is_run(text) { Cow::Owned(format!("'{text}")) } else { Cow::Borrowed(text) }
}

/// The text that [`harmless`] has made this cell of.
pub fn original(cell: &str) -> &str {
    match cell.strip_prefix('\'') {
        Some(text) if is_run(text) => text,
        _ => cell,
    }
}

/// Whether a text begins as formulas do, behind apostrophes of its own: those are text too, and must be told apart.
fn is_run(text: &str) -> bool {
    text.trim_start_matches('\'').starts_with(['=', '+', '-', '@', '\t', '\r'])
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
