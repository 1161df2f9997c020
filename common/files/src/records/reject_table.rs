//! The rows of a file that were not applied, as CSV that can be corrected and sent again.

use crate::REASON_COLUMN;
use crate::spreadsheet::{csv_line, harmless, original};

/// Rejected rows under their header, with the reason in the last column.
#[derive(Debug, Default)]
pub struct RejectTable {
    text: Vec<u8>,
    pub max_bytes: usize,
    header: Vec<u8>,
    /// How many rows were added.
    pub rows: u64,
    /// Whether rows were left out to stay within the limit.
    pub is_truncated: bool,
}

impl RejectTable {
    /// A table that holds about this many bytes at most.
    pub fn new(max_bytes: usize) -> Self {
        Self { max_bytes, ..Self::default() }
    }

    /// Adds a row, given as pairs of column name and cell. A row of another sheet starts with its own header.
    pub fn add<'a>(&mut self, cells: impl Iterator<Item = (&'a str, &'a str)> + Clone, why: &str) {
        self.rows += 1;
        if self.text.len() >= self.max_bytes {
            self.is_truncated = true;
            return;
        }
        let cells = cells.filter(|(name, _)| *name != REASON_COLUMN);
        let is_bare = cells.clone().count() == 1;
        let names = cells.clone().map(|(name, _)| if name.is_empty() && is_bare { "phone_number" } else { name });
        let line = |cells: Vec<&str>, last: &str| {
            // A cell that was escaped before is not escaped twice.
            csv_line(cells.into_iter().map(|cell| harmless(original(cell)).into_owned()).chain([last.to_owned()]))
        };
        let header = line(names.collect(), REASON_COLUMN);
        if header != self.header {
            self.text.extend(&header);
            self.header = header;
        }
        self.text.extend(line(cells.map(|(_, cell)| cell).collect(), why));
    }

    /// The text that was added since the last call.
    pub fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.text)
    }
}
