//! Stage 2: splits text into rows of cells. A quoted cell may span lines.
//!
//! One stray quote could silently swallow the numbers of many lines. So lines are joined only if the quotes are well
//! formed, the row stays within limits, and the joined lines do not all look like rows themselves.

pub(crate) mod split;

use std::collections::VecDeque;

use memchr::memchr;

use self::split::{Splitter, without_end};
use crate::container::input::Input;
use crate::{LineError, ListFileError};

/// The limits of one row. A spreadsheet cell has up to 32,767 characters.
const MAX_LINES: usize = 1_000;
const MAX_BYTES: usize = 128 << 10;
const MAX_SAMPLED_LINES: usize = 100;

pub(crate) struct RowReader {
    pub splitter: Splitter,
    delimiter: u8,
    text: Vec<u8>,
    /// The row's bytes in the file, if they differ from `text`; otherwise empty.
    original: Vec<u8>,
    /// Lines that were read ahead after a stray quote. Each becomes a row.
    pending: VecDeque<OneLine>,
}

/// A row's position in the file.
#[derive(Clone, Copy)]
pub(crate) struct RowPosition {
    pub offset: u64,
    pub lines: u64,
    /// Whether its last line has a line ending.
    pub ended: bool,
    /// Why it could not be split.
    pub bad: Option<LineError>,
}

struct OneLine {
    offset: u64,
    end: &'static str,
    text: Vec<u8>,
}

/// The state of the quotes at the end of a line.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Quotes {
    Closed,
    Open,
    /// A closing quote is followed by something other than a delimiter.
    Stray,
}

impl RowReader {
    pub fn new(delimiter: u8) -> Self {
        Self {
            splitter: Splitter::new(delimiter, true),
            delimiter,
            text: Vec::new(),
            original: Vec::new(),
            pending: VecDeque::new(),
        }
    }

    /// Stores a line as the current row, without splitting it.
    pub fn keep(&mut self, line: &[u8]) {
        self.text.clear();
        self.text.extend_from_slice(line);
    }

    /// The latest row with its original line breaks.
    pub fn original(&self) -> &[u8] {
        if self.original.is_empty() { &self.text } else { &self.original }
    }

    pub fn text(&self) -> &[u8] {
        &self.text
    }

    /// Splits the next row; `line` is the number of its first line. `as_row` returns `None` for a line that is not a
    /// row, and otherwise whether the row has a number.
    pub fn next(
        &mut self,
        input: &mut Input<'_, '_>,
        line: u64,
        as_row: &mut dyn FnMut(&[u8]) -> Option<bool>,
    ) -> Result<Option<RowPosition>, ListFileError> {
        self.original.clear();
        if let Some(one) = self.pending.pop_front() {
            self.text = one.text;
            return Ok(Some(self.split(one.offset, 1, !one.end.is_empty())));
        }
        let Some(first) = input.line(line)? else { return Ok(None) };
        let (offset, mut end) = (first.offset, first.end);
        self.keep(without_end(first.bytes));
        let mut quotes = Quotes::Closed.after(&self.text, self.delimiter);
        if quotes != Quotes::Open {
            return Ok(Some(self.split(offset, 1, !end.is_empty())));
        }
        let mut bytes = self.text.len();
        while quotes == Quotes::Open && self.pending.len() < MAX_LINES && bytes < MAX_BYTES {
            let Some(next) = next_line(input, line + 1 + self.pending.len() as u64)? else { break };
            quotes = quotes.after(&next.text, self.delimiter);
            bytes += next.text.len() + 1;
            self.pending.push_back(next);
        }
        let mut filled = self.pending.iter().filter(|line| !line.text.trim_ascii().is_empty());
        let are_rows = filled.try_fold(false, |any, line| Some(any | as_row(&line.text)?)) == Some(true);
        if quotes != Quotes::Closed || (are_rows && self.may_swallow_number()) {
            self.splitter.clear();
            return Ok(Some(RowPosition { offset, lines: 1, ended: !end.is_empty(), bad: Some(LineError::OpenQuote) }));
        }
        let lines = 1 + self.pending.len() as u64;
        self.original.extend_from_slice(&self.text);
        for line in self.pending.drain(..) {
            self.text.push(b'\n');
            self.text.extend_from_slice(&line.text);
            self.original.extend_from_slice(std::mem::replace(&mut end, line.end).as_bytes());
            self.original.extend_from_slice(&line.text);
        }
        Ok(Some(self.split(offset, lines, !end.is_empty())))
    }

    /// Whether joining the pending lines would put as many digits as a number has into a multiline cell.
    fn may_swallow_number(&mut self) -> bool {
        let lines: Vec<&[u8]> =
            [&self.text].into_iter().chain(self.pending.iter().map(|line| &line.text)).map(Vec::as_slice).collect();
        let may_hide =
            |cell: &[u8]| cell.contains(&b'\n') && cell.iter().filter(|byte| byte.is_ascii_digit()).count() >= 7;
        self.splitter.split(&lines.join(&b'\n')).is_err() || self.splitter.fields().any(may_hide)
    }

    fn split(&mut self, offset: u64, lines: u64, ended: bool) -> RowPosition {
        let bad = match self.text.trim_ascii() {
            [] => {
                self.splitter.clear();
                None
            }
            _ => self.splitter.split(&self.text).err(),
        };
        RowPosition { offset, lines, ended, bad }
    }
}

/// The rows of a text, for a sample. A quoted cell may span lines.
pub(crate) fn rows_of(text: &[u8], delimiter: u8) -> impl Iterator<Item = &[u8]> {
    let mut rest = text;
    std::iter::from_fn(move || {
        let (mut quotes, mut length) = (Quotes::Closed, 0);
        for line in rest.split_inclusive(|&byte| byte == b'\n').take(MAX_SAMPLED_LINES) {
            quotes = quotes.after(without_end(line), delimiter);
            length += line.len();
            if quotes != Quotes::Open {
                break;
            }
        }
        if quotes != Quotes::Closed {
            length = memchr(b'\n', rest).map_or(rest.len(), |end| end + 1);
        }
        let row;
        (row, rest) = rest.split_at(length);
        (length > 0).then(|| without_end(row))
    })
}

fn next_line(input: &mut Input<'_, '_>, line: u64) -> Result<Option<OneLine>, ListFileError> {
    let line = input.line(line)?;
    Ok(line.map(|line| OneLine { offset: line.offset, end: line.end, text: without_end(line.bytes).to_vec() }))
}

impl Quotes {
    /// Returns the state after one more line.
    fn after(self, line: &[u8], delimiter: u8) -> Self {
        let mut open = self == Self::Open;
        if !open && memchr(b'"', line).is_none() {
            return Self::Closed;
        }
        let mut rest = line;
        loop {
            if open {
                let Some(at) = memchr(b'"', rest) else { return Self::Open };
                rest = &rest[at + 1..];
                match rest.first() {
                    None => return Self::Closed,
                    Some(b'"') => rest = &rest[1..],
                    Some(&next) if next == delimiter => {
                        rest = &rest[1..];
                        open = false;
                    }
                    Some(_) => return Self::Stray,
                }
            } else if let Some(after) = rest.strip_prefix(b"\"") {
                rest = after;
                open = true;
            } else {
                let Some(at) = memchr(delimiter, rest) else { return Self::Closed };
                rest = &rest[at + 1..];
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_are_open_closed_or_stray() {
        for (line, expected) in [
            ("a,b", Quotes::Closed),
            ("a,\"b,\"\"c\"\"\",d", Quotes::Closed),
            ("a,5\" pipe", Quotes::Closed),
            ("a,\"b", Quotes::Open),
            ("a,\"b\"\"", Quotes::Open),
            ("a,\"b\" c", Quotes::Stray),
        ] {
            assert!(Quotes::Closed.after(line.as_bytes(), b',') == expected, "{line}");
        }
        assert!(Quotes::Open.after(b"the end\",d", b',') == Quotes::Closed);
        assert!(Quotes::Open.after(b"2015550100,\"c", b',') == Quotes::Stray);
    }
}
