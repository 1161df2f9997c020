//! The first rows of a table, which show what its columns contain whatever they are called.

use super::decode::text_of;
use super::field::Country;
use super::records::rows_of;
use super::split::{Splitter, is_blank};
use super::{cell, time};
use dnc_core::number::PhoneNumber;

/// The most rows in a sample.
const MAX_ROWS: usize = 1_000;
/// The longest cell that is a number with a remark, rather than a message that mentions one.
pub(super) const MAX_ANNOTATED: usize = 40;

/// Rows that are not blank and can be split.
pub(super) struct Sample {
    pub rows: Vec<Vec<Vec<u8>>>,
    country: Country,
}

/// The filled cells of a column.
pub(super) struct Content<'a> {
    pub cells: Vec<&'a [u8]>,
    /// How many of them are phone numbers.
    pub phones: usize,
    /// How many others contain one among words, such as `201-555-0100 (wife)`.
    pub mentions: usize,
}

/// Whether a whole cell is one or more numbers that can be dialed. `scratch` saves an allocation per call.
pub(super) fn is_phone(cell: &[u8], country: Country, scratch: &mut Vec<PhoneNumber>) -> bool {
    if !has_enough_digits(cell, country) {
        return false;
    }
    let is_time = cell[4..].contains(&b':') || (cell[4] == b'-' && time::iso(cell).is_some());
    if is_time || cell.iter().filter(|byte| byte.is_ascii_alphabetic()).count() > "extension".len() {
        return false;
    }
    scratch.clear();
    cell::numbers(cell, &|text| country.separated_number(text), scratch).is_ok()
        && scratch.iter().all(|number| PhoneNumber::from_u64_strict(number.to_u64()).is_ok())
}

/// Whether a cell is a phone number with a short remark.
pub(super) fn is_annotated_phone(cell: &[u8], country: Country, scratch: &mut Vec<PhoneNumber>) -> bool {
    has_enough_digits(cell, country) && cell.len() <= MAX_ANNOTATED && mentions_phone(&text_of(cell), country, scratch)
}

/// These tests run on most cells of a file, so text, dates and amounts must be ruled out quickly.
fn has_enough_digits(cell: &[u8], country: Country) -> bool {
    let least = if country.is_nanp() { 10 } else { 8 };
    cell.len() >= least && cell.iter().filter(|byte| byte.is_ascii_digit()).count() >= least
}

/// Whether a cell has a phone number among its words, and is not one itself.
fn mentions_phone(cell: &str, country: Country, scratch: &mut Vec<PhoneNumber>) -> bool {
    if cell.bytes().filter(u8::is_ascii_digit).count() < 8 || is_phone(cell.as_bytes(), country, scratch) {
        return false;
    }
    let words: Vec<&str> = cell.split([' ', ':', ',', ';']).collect();
    let is_text = |word: &&str| word.bytes().any(|byte| !byte.is_ascii_digit() && !b"()+-.".contains(&byte));
    words.split(is_text).any(|run| is_phone(run.join(" ").trim_matches([' ', '.', '-']).as_bytes(), country, scratch))
}

// === impl Sample ===

impl Sample {
    /// Samples the start of a file, below its first `skip` lines.
    pub fn new(head: &[u8], skip: u64, delimiter: u8, country: Country) -> Self {
        let start = head.split_inclusive(|&byte| byte == b'\n').take(skip as usize).map(<[u8]>::len).sum();
        let mut splitter = Splitter::new(delimiter, true);
        let rows = rows_of(&head[start..], delimiter).filter(|row| !is_blank(row)).take(MAX_ROWS);
        let rows = rows.filter_map(|row| {
            splitter.split(row).ok()?;
            Some(splitter.fields().map(<[u8]>::to_vec).collect())
        });
        Self { rows: rows.collect(), country }
    }

    pub fn content(&self, column: usize) -> Content<'_> {
        let cells = self.rows.iter().filter_map(|row| row.get(column)).map(Vec::as_slice);
        let cells: Vec<_> = cells.filter(|cell| !is_blank(cell)).collect();
        let mut scratch = Vec::new();
        let phones = cells.iter().filter(|cell| is_phone(cell, self.country, &mut scratch)).count();
        let mentions = cells.iter().filter(|cell| mentions_phone(&text_of(cell), self.country, &mut scratch)).count();
        Content { cells, phones, mentions }
    }
}

// === impl Content ===

impl Content<'_> {
    /// Whether at least half of the cells are phone numbers.
    pub fn is_phones(&self) -> bool {
        self.phones > 0 && self.phones * 2 >= self.cells.len()
    }

    /// Whether at least half of the cells are phone numbers or contain one.
    pub fn is_about_phones(&self) -> bool {
        self.mentions > 0 && (self.phones + self.mentions) * 2 >= self.cells.len()
    }

    /// Whether one value repeats in every row, as a company's own number does.
    pub fn is_constant(&self) -> bool {
        self.cells.len() >= 3 && self.cells.iter().all(|cell| *cell == self.cells[0])
    }

    /// Whether there are cells, and all of them pass a test.
    pub fn all(&self, test: impl Fn(&str) -> bool) -> bool {
        !self.cells.is_empty() && self.cells.iter().all(|cell| test(&text_of(cell)))
    }

    pub fn any(&self, test: impl Fn(&str) -> bool) -> bool {
        self.cells.iter().any(|cell| test(&text_of(cell)))
    }
}
