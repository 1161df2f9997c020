//! The lines that did not load, as a table with the reason in its last column: to be mended and sent again.

use serde::{Deserialize, Serialize};

use super::LineError;
use crate::spreadsheet::harmless;

/// The column that says why a line was rejected. It does not disturb when the table is read again.
pub const REASON_COLUMN: &str = "rejected_because";
/// The column of lines that have none.
const ONLY_COLUMN: &str = "phone_number";

/// Rejected lines as CSV under a header. They are for whoever sent the file, and for nobody else.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejects {
    /// The table; empty if there is none.
    pub text: String,
    /// Its rows.
    pub rows: u64,
    /// Rejected lines that it lacks: beyond its size, or of files with other columns.
    pub left_out: u64,
    /// How many bytes in front of the rows are their header.
    #[serde(default)]
    header_bytes: usize,
}

/// The names of a row's columns and their cells; of a plain line, the line as the only cell.
pub(super) type Cells<'a> = Vec<(&'a str, String)>;

/// A rejected line in a form that can be read again.
pub(super) trait GivenBack {
    /// What stands in front of such lines, and the line with the reason at its end. Both have line ends.
    fn with(self, reason: &str) -> (String, String);
}

impl GivenBack for Cells<'_> {
    fn with(self, reason: &str) -> (String, String) {
        let own = |name: &str| name != REASON_COLUMN;
        let reason = (REASON_COLUMN, reason.to_owned());
        let cells: Cells<'_> = self.into_iter().filter(|(name, _)| own(name)).chain([reason]).collect();
        let head = line(cells.iter().map(|(name, _)| if name.is_empty() { ONLY_COLUMN } else { *name }));
        (head, line(cells.iter().map(|(_, cell)| cell.as_str())))
    }
}

impl Rejects {
    /// Adds a line, if there is room for it within `max` bytes and its columns are those of the others.
    pub(super) fn add(&mut self, rejected: impl GivenBack, why: LineError, max: usize) {
        let (head, row) = rejected.with(&why.to_string());
        self.append(&head, &row, 1, max);
    }

    /// Adds those of another file.
    pub fn extend(&mut self, other: &Self, max: usize) {
        self.left_out += other.left_out;
        if let Some((head, rows)) = other.text.split_at_checked(other.header_bytes).filter(|_| other.rows > 0) {
            self.append(head, rows, other.rows, max);
        }
    }

    fn append(&mut self, head: &str, rows: &str, count: u64, max: usize) {
        let is_first = self.text.is_empty();
        let fits = self.text.len() + rows.len() + if is_first { head.len() } else { 0 } <= max;
        if !fits || !(is_first || self.text.get(..self.header_bytes) == Some(head)) {
            self.left_out += count;
            return;
        }
        if is_first {
            self.text.push_str(head);
            self.header_bytes = head.len();
        }
        self.text.push_str(rows);
        self.rows += count;
    }
}

impl std::fmt::Debug for Rejects {
    /// Hides what stands in the lines: logs print values with `Debug`.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Rejects").field("rows", &self.rows).field("left_out", &self.left_out).finish_non_exhaustive()
    }
}

/// A line of CSV whose cells no spreadsheet runs.
pub(super) fn line<'a>(cells: impl Iterator<Item = &'a str>) -> String {
    let cells = cells.map(|cell| match harmless(cell) {
        cell if cell.contains(['"', ',', ';', '\n', '\r']) => format!("\"{}\"", cell.replace('"', "\"\"")),
        cell => cell.into_owned(),
    });
    cells.collect::<Vec<_>>().join(",") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejected_rows_stand_under_one_header_with_their_reason() {
        let mut rejects = Rejects::default();
        let row = |phone: &str| vec![("Name", "=Ada, B.".to_owned()), ("Phone", phone.to_owned())];
        rejects.add(row("+2015550100"), LineError::TooFewDigits, 200);
        rejects.add(vec![("", "x".into())], LineError::NotDigits, 200);
        let mut again = row("'+1");
        again.push((REASON_COLUMN, "an old reason".into()));
        rejects.add(again, LineError::TooFewDigits, 200);
        let expected = "Name,Phone,rejected_because\n\"'=Ada, B.\",'+2015550100,too few digits\n\"'=Ada, B.\",''+1,too few digits\n";
        assert_eq!((rejects.text.as_str(), rejects.rows, rejects.left_out), (expected, 2, 1));
        rejects.add(row(&"1".repeat(200)), LineError::TooManyDigits, 200);
        assert_eq!(rejects.left_out, 2);
        let mut all = Rejects::default();
        all.extend(&rejects, 1_000);
        all.extend(&rejects, 1_000);
        assert_eq!((all.rows, all.left_out, all.text.matches("Name").count()), (4, 4, 1));
        assert!(!format!("{rejects:?}").contains("2015550100"));
    }
}
