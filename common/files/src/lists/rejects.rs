//! The invalid lines of a list, as a table that can be corrected and imported again.

use crate::spreadsheet::harmless;

/// The last column of a reject file. Imports ignore it.
pub const REASON_COLUMN: &str = "rejected_because";
/// The columns that a call log's reject file adds: the import that rejected a row, its line in that import, and the reason.
pub const REJECT_COLUMNS: [&str; 3] = ["rejected_in_import", "rejected_on_line", REASON_COLUMN];
/// The column name for a file without a header.
const ONLY_COLUMN: &str = "phone_number";

/// Rejected lines as CSV. They contain phone numbers, so only the client that sent the file may get them.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Rejects {
    pub text: String,
    pub rows: u64,
    /// The count of rejected lines that exceed the size limit or have other columns.
    pub left_out: u64,
    /// The length of the header in `text`.
    header_bytes: usize,
}

/// A row's column names and cells. A plain line is one unnamed cell.
pub(crate) type Cells<'a> = Vec<(&'a str, String)>;

/// A reject file's header and one of its rows, with line endings.
pub(crate) type RejectedLine = (String, String);

pub(crate) fn with_reason(mut cells: Cells<'_>, reason: String) -> RejectedLine {
    cells.retain(|(name, _)| *name != REASON_COLUMN);
    cells.push((REASON_COLUMN, reason));
    let header = line(cells.iter().map(|(name, _)| if name.is_empty() { ONLY_COLUMN } else { *name }));
    (header, line(cells.iter().map(|(_, cell)| cell.as_str())))
}

impl Rejects {
    /// Adds the rejected lines of another file.
    pub fn extend(&mut self, other: &Self, max: usize) {
        self.left_out += other.left_out;
        if let Some((head, rows)) = other.text.split_at_checked(other.header_bytes).filter(|_| other.rows > 0) {
            self.append(head, rows, other.rows, max);
        }
    }

    /// Adds rows, unless the table would exceed `max` bytes or has other columns.
    pub(crate) fn append(&mut self, head: &str, rows: &str, count: u64, max: usize) {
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
    /// Hides the lines, so that they cannot reach a log.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Rejects").field("rows", &self.rows).field("left_out", &self.left_out).finish_non_exhaustive()
    }
}

/// Formats a line of CSV, with formulas escaped.
pub(crate) fn line<'a>(cells: impl Iterator<Item = &'a str>) -> String {
    let cells = cells.map(|cell| match harmless(cell) {
        cell if cell.contains(['"', ',', ';', '\n', '\r']) => format!("\"{}\"", cell.replace('"', "\"\"")),
        cell => cell.into_owned(),
    });
    cells.collect::<Vec<_>>().join(",") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LineError;

    fn add(rejects: &mut Rejects, cells: Cells<'_>, error: LineError) {
        let (header, row) = with_reason(cells, error.to_string());
        rejects.append(&header, &row, 1, 200);
    }

    #[test]
    fn rejected_rows_are_under_one_header_with_their_reason() {
        let mut rejects = Rejects::default();
        let row = |phone: &str| vec![("Name", "=Ada, B.".to_owned()), ("Phone", phone.to_owned())];
        add(&mut rejects, row("+2015550100"), LineError::TooFewDigits);
        add(&mut rejects, vec![("", "x".into())], LineError::NotDigits);
        let mut again = row("'+1");
        again.push((REASON_COLUMN, "an old reason".into()));
        add(&mut rejects, again, LineError::TooFewDigits);
        let expected = "Name,Phone,rejected_because\n\"'=Ada, B.\",'+2015550100,too few digits\n\"'=Ada, B.\",''+1,too few digits\n";
        assert_eq!((rejects.text.as_str(), rejects.rows, rejects.left_out), (expected, 2, 1));
        add(&mut rejects, row(&"1".repeat(200)), LineError::TooManyDigits);
        assert_eq!(rejects.left_out, 2);
        let mut all = Rejects::default();
        all.extend(&rejects, 1_000);
        all.extend(&rejects, 1_000);
        assert_eq!((all.rows, all.left_out, all.text.matches("Name").count()), (4, 4, 1));
        assert!(!format!("{rejects:?}").contains("2015550100"));
    }
}
