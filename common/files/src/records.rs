//! The rows of a table, one after the other. A quoted cell may run over several lines.
//!
//! One stray quote would then swallow the numbers of many lines without a word. So a cell runs on only if its quotes are
//! as they must be, within limits, and if not every line that it takes in is a row in its own right.

use std::collections::VecDeque;

use memchr::memchr;

use super::input::Input;
use super::split::{Splitter, without_end};
use super::{LineError, ListFileError};

/// Most lines of one row, and most bytes. A cell of a spreadsheet has up to 32,767 characters.
const MAX_LINES: usize = 1_000;
const MAX_BYTES: usize = 128 << 10;

pub(super) struct Records {
    pub splitter: Splitter,
    delimiter: u8,
    text: Vec<u8>,
    /// Lines behind a stray quote: each is a row.
    behind: VecDeque<OneLine>,
}

/// Where a row stands.
#[derive(Clone, Copy)]
pub(super) struct Record {
    pub offset: u64,
    pub lines: u64,
    /// Whether its last line has an end.
    pub ended: bool,
    /// Why it could not be split.
    pub bad: Option<LineError>,
}

struct OneLine {
    offset: u64,
    ended: bool,
    text: Vec<u8>,
}

/// What the quotes of a text come to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Quotes {
    /// All are closed.
    Closed,
    /// The last one is open.
    Open,
    /// Something follows a closing quote that does not belong there.
    Stray,
}

// === impl Records ===

impl Records {
    pub fn new(delimiter: u8) -> Self {
        Self { splitter: Splitter::new(delimiter, true), delimiter, text: Vec::new(), behind: VecDeque::new() }
    }

    /// Keeps a line that is a row in itself.
    pub fn keep(&mut self, line: &[u8]) {
        self.text.clear();
        self.text.extend_from_slice(line);
    }

    /// The text of the row that was read last.
    pub fn text(&self) -> &[u8] {
        &self.text
    }

    /// Splits the next row; `line` is the number of its first line. `is_row` tells of a line whether it is a row.
    pub fn next(
        &mut self,
        input: &mut Input<'_, '_>,
        line: u64,
        is_row: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<Option<Record>, ListFileError> {
        if let Some(one) = self.behind.pop_front() {
            self.text = one.text;
            return Ok(Some(self.split(one.offset, 1, one.ended)));
        }
        let Some(first) = next_line(input, line)? else { return Ok(None) };
        self.text = first.text;
        let mut quotes = Quotes::Closed.behind(&self.text, self.delimiter);
        if quotes != Quotes::Open {
            return Ok(Some(self.split(first.offset, 1, first.ended)));
        }
        let mut bytes = self.text.len();
        while quotes == Quotes::Open && self.behind.len() < MAX_LINES && bytes < MAX_BYTES {
            let Some(next) = next_line(input, line + 1 + self.behind.len() as u64)? else { break };
            quotes = quotes.behind(&next.text, self.delimiter);
            bytes += next.text.len() + 1;
            self.behind.push_back(next);
        }
        let mut filled = self.behind.iter().filter(|line| !line.text.trim_ascii().is_empty());
        if quotes != Quotes::Closed || filled.all(|line| is_row(&line.text)) {
            self.splitter.clear();
            let (offset, lines, ended) = (first.offset, 1, first.ended);
            return Ok(Some(Record { offset, lines, ended, bad: Some(LineError::OpenQuote) }));
        }
        let lines = 1 + self.behind.len() as u64;
        let ended = self.behind.back().is_some_and(|line| line.ended);
        for line in self.behind.drain(..) {
            self.text.push(b'\n');
            self.text.extend_from_slice(&line.text);
        }
        Ok(Some(self.split(first.offset, lines, ended)))
    }

    fn split(&mut self, offset: u64, lines: u64, ended: bool) -> Record {
        let bad = match self.text.trim_ascii() {
            [] => {
                self.splitter.clear();
                None
            }
            _ => self.splitter.split(&self.text).err(),
        };
        Record { offset, lines, ended, bad }
    }
}

fn next_line(input: &mut Input<'_, '_>, line: u64) -> Result<Option<OneLine>, ListFileError> {
    let line = input.line(line)?;
    Ok(line.map(|line| OneLine {
        offset: line.offset,
        ended: line.bytes.ends_with(b"\n"),
        text: without_end(line.bytes).to_vec(),
    }))
}

// === impl Quotes ===

impl Quotes {
    /// What they come to behind one more line.
    fn behind(self, line: &[u8], delimiter: u8) -> Self {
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
            } else if let Some(behind) = rest.strip_prefix(b"\"") {
                rest = behind;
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
            assert!(Quotes::Closed.behind(line.as_bytes(), b',') == expected, "{line}");
        }
        assert!(Quotes::Open.behind(b"the end\",d", b',') == Quotes::Closed);
        assert!(Quotes::Open.behind(b"2015550100,\"c", b',') == Quotes::Stray);
    }
}
