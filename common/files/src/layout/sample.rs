//! The first rows of a table, which show what its columns contain.

use super::vocabulary::{Phrase, Terms};
use crate::cells::{PhoneParser, TimeParser};
use crate::header::Header;
use crate::rows::split::is_blank;

const MAX_ROWS: usize = 1_000;

/// A column's name, and its filled cells in the sample.
pub(super) struct ColumnSample {
    pub name: Phrase,
    pub cells: Vec<String>,
    /// The count of cells that are phone numbers.
    pub phones: usize,
    /// The count of other cells that contain one, such as `201-555-0100 (wife)`.
    pub mentions: usize,
}

pub(super) fn sample(head: &[u8], header: &Header, parser: PhoneParser) -> Vec<ColumnSample> {
    let is_data = |row: &Vec<String>| *row != header.names && (row.len() > 1 || header.names.len() == 1);
    let rows: Vec<_> = header.rows_below(head).filter(is_data).take(MAX_ROWS).collect();
    let column = |(index, name): (usize, &String)| {
        let cells = rows.iter().filter_map(|row| row.get(index)).filter(|cell| !is_blank(cell.as_bytes()));
        let (phones, others): (Vec<_>, Vec<_>) = cells.clone().partition(|cell| parser.is_phone(cell.as_bytes()));
        let mentions = others.iter().filter(|cell| parser.mentions_phone(cell.as_bytes())).count();
        ColumnSample { name: Phrase::of_column(name), cells: cells.cloned().collect(), phones: phones.len(), mentions }
    };
    header.names.iter().enumerate().map(column).collect()
}

impl ColumnSample {
    pub fn is_named(&self, terms: &Terms) -> bool {
        self.name.has(terms)
    }

    /// Whether at least half of the cells are phone numbers.
    pub fn is_phones(&self) -> bool {
        self.phones > 0 && self.phones * 2 >= self.cells.len()
    }

    pub fn is_dates(&self) -> bool {
        self.all(TimeParser::is_date)
    }

    /// Whether the cells are answers. A count, an initial or a province alone does not make them so.
    pub fn is_yes_or_no(&self) -> bool {
        let is_clear = |cell: &str| !["0", "1", "t", "f", "on"].contains(&Phrase::new(cell).key.as_str());
        self.all(|cell| Phrase::new(cell).approves().is_some()) && (self.any(is_clear) || self.has_yes_and_no())
    }

    pub fn has_yes_and_no(&self) -> bool {
        [true, false].into_iter().all(|answer| self.any(|cell| Phrase::new(cell).approves() == Some(answer)))
    }

    /// Whether one value repeats in every row, as a company's own number does.
    pub fn is_constant(&self) -> bool {
        self.cells.len() >= 3 && self.all(|cell| cell == self.cells[0])
    }

    /// Whether there are cells, and all of them pass a test.
    pub fn all(&self, test: impl Fn(&str) -> bool) -> bool {
        !self.cells.is_empty() && self.cells.iter().all(|cell| test(cell))
    }

    pub fn any(&self, test: impl Fn(&str) -> bool) -> bool {
        self.cells.iter().any(|cell| test(cell))
    }
}
