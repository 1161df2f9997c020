//! The national registry's change list: lines of `number,time,A|D`.
//!
//! No real file of this kind was available, so every common form of number and time is accepted, including those of a
//! spreadsheet that saved the file again. Ambiguous lines are rejected.

use super::rejects::{Cells, REASON_COLUMN};
use super::tally::Tally;
use crate::cells::Precision;
use crate::cells::digits::{PhoneParser, local_number, not_digits, with_zeros};
use crate::cells::{TimeParser, count_digits};
use crate::container::encoding::text_of;
use crate::container::input::{Input, Line};
use crate::header::DELIMITERS;
use crate::rows::split::{Splitter, is_blank};
use crate::{Action, LineError, ListChange, ListFileError, Options, ReadAs};

/// The columns of a reject file.
const COLUMNS: [&str; 3] = ["phone_number", "changed_at", "action"];
/// A line with this many digits is not a title.
const NUMBER_DIGITS: usize = 7;

/// The detected format of a file's lines.
struct Form {
    columns: Columns,
    dates: TimeParser,
    country: PhoneParser,
}

struct Columns {
    splitter: Splitter,
    /// Whether this is a reject file, which has the reason in a fourth column.
    is_reject_file: bool,
}

struct Fields<'a> {
    /// The area code, if it has a column of its own.
    area_code: Option<&'a [u8]>,
    number: &'a [u8],
    time: &'a [u8],
    action: &'a [u8],
}

pub(crate) fn read(input: &mut Input<'_, '_>, options: &Options, tally: &mut Tally<'_>) -> Result<(), ListFileError> {
    let mut form = Form::of(input.whole_lines(), PhoneParser::new(options)?);
    let (mut previous_length, mut titles) = (0, 0);
    while let Some(Line { bytes, offset, end }) = input.line(tally.line())? {
        let line = bytes.trim_ascii();
        if previous_length == 0 && is_title(line) {
            titles += u64::from(!is_blank(line));
        } else if !is_blank(line) {
            match form.change(line) {
                Ok((change, form)) => tally.accept_change(change, form, offset)?,
                // The action is last, so a truncated line has none.
                Err(why) if end.is_empty() && !why.is_fatal() && line.len() < previous_length => {
                    tally.reject(offset, LineError::CutOff)?;
                }
                Err(why) => tally.reject(offset, why)?,
            }
            tally.keep_rejected(|| form.columns.cells(line));
            previous_length = line.len();
        }
        tally.next_lines(1);
    }
    if titles > 0 {
        tally.read_as(&ReadAs { blank: titles, ..ReadAs::default() });
    }
    Ok(())
}

/// Whether a line before the first change is a title or a header. One with an action is a change that lost its number.
fn is_title(line: &[u8]) -> bool {
    let mut cells = line.split(|byte| DELIMITERS.contains(byte) || *byte == b'"').map(<[u8]>::trim_ascii);
    count_digits(line) < NUMBER_DIGITS && !cells.any(|cell| matches!(cell, b"A" | b"a" | b"D" | b"d"))
}

/// Whether a line looks like a change, valid or not: a number, then a time or an action.
pub(crate) fn looks_like_change(line: &[u8]) -> bool {
    not_digits(line).is_none()
        && Columns::of(line).is_some_and(|mut columns| columns.split(line).is_ok_and(|fields| fields.look_right()))
}

/// Whether this is the header of a reject file.
pub(crate) fn is_reject_file(names: &[String]) -> bool {
    names.iter().map(String::as_str).eq(COLUMNS.into_iter().chain([REASON_COLUMN]))
}

impl Form {
    /// Detects the format from the start of a file.
    fn of(head: &[u8], country: PhoneParser) -> Self {
        let lines = || head.split(|&byte| byte == b'\n').map(<[u8]>::trim_ascii);
        let mut columns =
            lines().find(|line| looks_like_change(line)).and_then(Columns::of).unwrap_or_else(|| Columns::new(b','));
        columns.is_reject_file =
            lines().take_while(|line| !looks_like_change(line)).any(|line| columns.is_reject_header(line));
        let times: Vec<Vec<u8>> = lines().filter_map(|line| Some(columns.split(line).ok()?.time.to_vec())).collect();
        Self { dates: TimeParser::for_sample(&times), columns, country }
    }

    /// Parses a trimmed line.
    fn change(&mut self, line: &[u8]) -> Result<(ListChange, Precision), LineError> {
        let refine = |why| not_digits(line).unwrap_or(why);
        let fields = self.columns.split(line).map_err(refine)?;
        // Check the action first, because an unknown one rejects the whole file.
        let action = match fields.action {
            b"A" | b"a" => Action::Add,
            b"D" | b"d" => Action::Delete,
            _ => return Err(LineError::UnknownAction),
        };
        let number = match fields.area_code {
            Some(area_code) => local_number(area_code, &with_zeros(fields.number)),
            None => self.country.parse_one(fields.number),
        };
        let number = number.map_err(refine)?;
        let (at, form) = self.dates.list_time(fields.time).map_err(refine)?;
        Ok((ListChange { number, at, action }, form))
    }
}

impl Columns {
    fn new(delimiter: u8) -> Self {
        Self { splitter: Splitter::new(delimiter, true), is_reject_file: false }
    }

    /// Uses the first delimiter in a line.
    fn of(line: &[u8]) -> Option<Self> {
        line.iter().copied().find(|byte| DELIMITERS.contains(byte)).map(Self::new)
    }

    fn split(&mut self, line: &[u8]) -> Result<Fields<'_>, LineError> {
        self.splitter.split(one_cell(line))?;
        let count = self.splitter.count();
        let field = |at| self.splitter.field(at).unwrap_or_default();
        let is_area_code = |field: &[u8]| field.len() == 3 && field.iter().all(u8::is_ascii_digit);
        let has_area_code = !self.is_reject_file && is_area_code(field(0));
        let width = if has_area_code { 4 } else { 3 };
        let filled = width + usize::from(self.is_reject_file);
        if count < width || !(filled..count).all(|at| field(at).is_empty()) {
            return Err(LineError::Columns);
        }
        let area_code = has_area_code.then(|| field(0));
        Ok(Fields { area_code, number: field(width - 3), time: field(width - 2), action: field(width - 1) })
    }

    /// Whether a line is the header of a reject file.
    fn is_reject_header(&mut self, line: &[u8]) -> bool {
        let names = |splitter: &Splitter| splitter.fields().map(|name| text_of(name).into_owned()).collect::<Vec<_>>();
        self.splitter.split(line).is_ok() && is_reject_file(&names(&self.splitter))
    }

    /// Returns a line's cells for the reject file. A line that cannot be split goes into the number's column.
    fn cells(&mut self, line: &[u8]) -> Cells<'static> {
        let texts = match self.split(line) {
            Ok(fields) => {
                let number = [fields.area_code.unwrap_or_default(), fields.number].concat();
                [text_of(&number).into_owned(), text_of(fields.time).into_owned(), text_of(fields.action).into_owned()]
            }
            Err(_) => [text_of(line).into_owned(), String::new(), String::new()],
        };
        COLUMNS.into_iter().zip(texts).collect()
    }
}

/// Removes the quotes around a line that a spreadsheet saved as a single cell.
fn one_cell(line: &[u8]) -> &[u8] {
    let inner = line.strip_prefix(b"\"").and_then(|line| line.strip_suffix(b"\""));
    inner.filter(|inner| !inner.contains(&b'"')).unwrap_or(line)
}

impl Fields<'_> {
    fn look_right(&self) -> bool {
        let is_letter = |byte: &u8| byte.is_ascii_alphabetic();
        // `2.01556E+09` was a number.
        let is_number = |text: &[u8]| {
            (7..=15).contains(&count_digits(text)) && text.iter().all(|byte| *byte == b'E' || !is_letter(byte))
        };
        let is_time = |text: &[u8]| {
            text.first().is_some_and(u8::is_ascii_digit)
                && (text.iter().any(|byte| b"-:/.T".contains(byte)) && text.len() >= 6 || count_digits(text) == 8)
        };
        let is_action = count_digits(self.action) == 0;
        is_number(self.number) && is_action && (is_time(self.time) || self.time.is_empty() && self.action.len() == 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_with_a_time_or_an_action_looks_like_a_change() {
        for line in [
            "2015550143,2026-11-10T08:00:00,A",
            "12015550143,2026-11-10,X",
            "+6555550143,2026-11-10T08:00:00Z,D",
            "201,5550143,20261110,A",
            "201,5550143,11/10/2026,",
            "\"2015550143\",\"2026-11-10\",\"A\"",
            "\"2015550143,2026-11-10,A\"",
            "201-555-0143;10.11.2026 08:00;D",
            "2015550143\t46336.33\tD",
            "2015550143,,D",
        ] {
            assert!(looks_like_change(line.as_bytes()), "{line}");
        }
        for line in [
            "2015550143",
            "201,5550143",
            "2015550143,Doe",
            "2015550143,Doe,Main Street",
            "2015550143;Doe;M",
            "201-555-0143, 201-555-0144, 201-555-0145",
            "a,b,c",
            "1,2,3,4,5",
        ] {
            assert!(!looks_like_change(line.as_bytes()), "{line}");
        }
    }
}
