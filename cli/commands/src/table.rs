//! Text tables. Cells come from routers and files, so every cell is [sanitized](sanitize).

use anyhow::Result;
use console::{Alignment, measure_text_width, pad_str};

use crate::{output, sanitize, wrap};

/// The last column is wrapped only if it keeps this width.
const MIN_WRAPPED_WIDTH: usize = 24;

/// A table with aligned columns and no trailing spaces. By default, an empty cell is shown as `-`.
pub struct Table<'a> {
    header: &'a [&'a str],
    rows: Vec<Vec<String>>,
    keeps_blanks: bool,
    verdict_column: Option<usize>,
    optional_columns: &'a [&'a str],
}

// === impl Table ===

impl<'a> Table<'a> {
    pub fn new(
        header: &'a [&'a str],
        rows: impl IntoIterator<Item = impl IntoIterator<Item = impl Into<String>>>,
    ) -> Self {
        let rows = rows.into_iter().map(|row| row.into_iter().map(Into::into).collect()).collect();
        Self { header, rows, keeps_blanks: false, verdict_column: None, optional_columns: &[] }
    }

    /// Leaves empty cells blank.
    pub fn keep_blanks(self) -> Self {
        Self { keeps_blanks: true, ..self }
    }

    /// Colors the verdicts that start the cells of the column with this name.
    pub fn color_verdicts(self, column: &str) -> Self {
        Self { verdict_column: self.header.iter().position(|name| *name == column), ..self }
    }

    /// Names the columns that a narrow terminal omits, least important first. Piped output has all columns.
    pub fn optional(self, optional_columns: &'a [&'a str]) -> Self {
        Self { optional_columns, ..self }
    }

    /// Prints the table on stdout.
    pub fn print(&self) -> Result<()> {
        output::width()
            .map_or_else(|| self.lines(), |width| self.fitted(width))
            .into_iter()
            .try_for_each(output::verbatim)
    }

    /// Returns the rows as they are shown, without the header.
    pub fn cells(&self) -> Vec<Vec<String>> {
        let format_row =
            |row: &Vec<String>| row.iter().enumerate().map(|(column, text)| self.format_cell(column, text)).collect();
        self.rows.iter().map(format_row).collect()
    }

    /// Returns the display width of each column.
    pub fn widths(&self) -> Vec<usize> {
        let rows = self.cells();
        let widest = |(column, name): (usize, &&str)| {
            rows.iter()
                .filter_map(|row| row.get(column))
                .map(|cell| measure_text_width(cell))
                .fold(name.len(), usize::max)
        };
        self.header.iter().enumerate().map(widest).collect()
    }

    fn lines(&self) -> Vec<String> {
        let widths = self.widths();
        let align = |row: Vec<String>| {
            let cells: Vec<_> =
                row.iter().zip(&widths).map(|(cell, width)| pad_str(cell, *width, Alignment::Left, None)).collect();
            cells.join("  ").trim_end().to_owned()
        };
        let header = self.header.iter().map(|name| name.to_string()).collect();
        std::iter::once(header).chain(self.cells()).map(align).collect()
    }

    /// Omits optional columns and wraps the last one to fit `width`. If that is not enough, each row becomes a block of
    /// fields.
    fn fitted(&self, width: usize) -> Vec<String> {
        let widths = self.widths();
        let Some((last, others)) = widths.split_last() else { return Vec::new() };
        let indent: usize = others.iter().map(|width| width + 2).sum();
        if indent + last <= width || self.rows.is_empty() {
            return self.lines();
        }
        if let [omitted, rest @ ..] = self.optional_columns
            && indent + MIN_WRAPPED_WIDTH > width
        {
            let kept = Vec::from_iter((0..widths.len()).filter(|column| self.header[*column] != *omitted));
            let header = Vec::from_iter(kept.iter().map(|column| self.header[*column]));
            let rows = self.rows.iter().map(|row| kept.iter().filter_map(|column| row.get(*column)));
            return Table { keeps_blanks: self.keeps_blanks, ..Table::new(&header, rows) }.optional(rest).fitted(width);
        }
        if indent + MIN_WRAPPED_WIDTH <= width {
            let wrap_row = |mut row: Vec<String>| {
                let text = if row.len() == widths.len() { row.pop().unwrap_or_default() } else { String::new() };
                let cells = row.iter().zip(others).map(|(cell, width)| pad_str(cell, width + 2, Alignment::Left, None));
                wrap::hanging(&String::from_iter(cells), &text, indent, width).trim_end().to_owned()
            };
            let header = self.header.iter().map(|name| name.to_string()).collect();
            return std::iter::once(header).chain(self.cells()).map(wrap_row).collect();
        }
        let indent = self.header.iter().map(|name| name.len() + 2).max().unwrap_or(0);
        let block = |row: Vec<String>| {
            let fields = self.header.iter().zip(row).filter(|(_, cell)| !["", "-"].contains(&cell.as_str()));
            Vec::from_iter(fields.map(|(name, cell)| wrap::hanging(&format!("{name:indent$}"), &cell, indent, width)))
                .join("\n")
        };
        vec![Vec::from_iter(self.cells().into_iter().map(block)).join("\n\n")]
    }

    fn format_cell(&self, column: usize, text: &str) -> String {
        if text.is_empty() && self.keeps_blanks {
            return String::new();
        }
        // Color last, because colors are control characters too.
        let cell = sanitize(text);
        if self.verdict_column != Some(column) {
            return cell;
        }
        match cell.split_once(' ') {
            Some((verdict, cause)) => format!("{} {cause}", color_verdict(verdict)),
            None => color_verdict(&cell),
        }
    }
}

/// Colors a verdict, if the terminal supports color and `NO_COLOR` is not set.
fn color_verdict(name: &str) -> String {
    let name = match name {
        "CLEAR" => console::style(name).green(),
        "LISTED" => console::style(name).red(),
        "UNKNOWN" => console::style(name).yellow(),
        _ => return name.into(),
    };
    name.bold().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_never_reach_the_terminal() {
        let table = || Table::new(&["NAME", "NOTE"], [["a\x1b[2Jb", "one\r\ntwo"]]);
        for table in [table(), table().keep_blanks(), table().color_verdicts("NAME")] {
            assert_eq!(table.lines(), ["NAME    NOTE", "a [2Jb  one  two"]);
        }
    }

    #[test]
    fn a_wide_table_wraps_its_last_column_or_becomes_blocks() {
        let table = Table::new(&["ID", "BY", "WHY"], [["7", "", "asked on a call not to be called again"]]);
        assert_eq!(table.fitted(100), table.lines());
        assert_eq!(table.fitted(32), ["ID  BY  WHY", "7   -   asked on a call not to\n        be called again"]);
        assert_eq!(table.fitted(31), ["ID   7\nWHY  asked on a call not to be\n     called again"]);
    }

    #[test]
    fn only_a_narrow_terminal_omits_optional_columns() {
        let table = Table::new(&["ID", "BY", "WHY"], [["0123456789", "agent-7", "asked"]]).optional(&["ID", "BY"]);
        assert_eq!(table.fitted(26), table.lines());
        assert_eq!(table.fitted(25), ["BY       WHY", "agent-7  asked"]);
    }

    #[test]
    fn empty_cell_is_a_dash_unless_blanks_are_kept() {
        let table = Table::new(&["A", "B", "C"], [["", "x", ""]]);
        assert_eq!(table.lines(), ["A  B  C", "-  x  -"]);
        assert_eq!(table.keep_blanks().lines(), ["A  B  C", "   x"]);
    }

    #[test]
    fn coloring_keeps_the_cause_and_the_alignment() {
        let table = Table::new(&["VERDICT", "BY"], [["UNKNOWN stale", "a"], ["CLEAR", "b"]]).color_verdicts("VERDICT");
        let lines: Vec<String> =
            table.lines().iter().map(|line| console::strip_ansi_codes(line).into_owned()).collect();
        assert_eq!(lines, ["VERDICT        BY", "UNKNOWN stale  a", "CLEAR          b"]);
    }
}
