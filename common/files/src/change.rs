//! The national registry's change list: lines of `number,time,A|D`.
//!
//! No real file of this kind has been seen, so it is read with every width of number and in every usual form of time,
//! also as a spreadsheet saves it anew, and refused where a line could mean two things.

use super::dates::Dates;
use super::decode::text_of;
use super::field::{Country, local_number, not_digits, with_zeros};
use super::input::Input;
use super::rejects::{Cells, REASON_COLUMN};
use super::split::{Splitter, is_blank};
use super::tally::Tally;
use super::time::TimeForm;
use super::{Action, LineError, ListChange, ListFileError, Options, cell};

/// What may stand between columns.
const DELIMITERS: &[u8] = b",;\t|";
/// The columns of lines that did not load, when they are given back.
const COLUMNS: [&str; 3] = ["phone_number", "changed_at", "action"];
/// A title in front of the list has fewer digits: with more it may be a change.
const NUMBER_DIGITS: usize = 7;

/// How the lines of a file are written.
struct Form {
    columns: Columns,
    dates: Dates,
    country: Country,
}

/// Splits lines into their columns.
struct Columns {
    splitter: Splitter,
    /// Whether the lines were given back once, with the reason in a fourth column.
    given_back: bool,
}

/// A line that was split.
struct Fields<'a> {
    /// The area code, if it has a column of its own.
    area_code: Option<&'a [u8]>,
    number: &'a [u8],
    time: &'a [u8],
    action: &'a [u8],
}

/// Reads the whole file.
pub(super) fn read(input: &mut Input<'_, '_>, options: &Options, tally: &mut Tally<'_>) -> Result<(), ListFileError> {
    let mut form = Form::of(input.window(), Country::new(options)?);
    let mut previous_length = 0;
    while let Some(lines) = input.lines(tally.line())? {
        let mut offset = lines.offset;
        for line in lines.bytes.split_inclusive(|&byte| byte == b'\n') {
            lines.limit.check(line, tally.line())?;
            let ended = line.ends_with(b"\n");
            let begin = offset;
            offset += line.len() as u64;
            let line = line.trim_ascii();
            let is_title = previous_length == 0 && digits_of(line) < NUMBER_DIGITS;
            if !is_blank(line) && !is_title {
                match form.change(line) {
                    Ok((change, form)) => tally.accept_change(change, form, begin)?,
                    // The action stands last, so a line that was cut off has lost it.
                    Err(why) if !ended && !why.is_fatal() && line.len() < previous_length => {
                        tally.reject(begin, LineError::CutOff)?;
                    }
                    Err(why) => tally.reject(begin, why)?,
                }
                tally.give_back(|| form.columns.cells(line));
                previous_length = line.len();
            }
            tally.next_lines(1);
        }
    }
    Ok(())
}

/// Whether a line looks like one of a change list, good or bad: a number, then a time or an action.
pub(super) fn looks_like_change(line: &[u8]) -> bool {
    not_digits(line).is_none()
        && Columns::of(line).is_some_and(|mut columns| columns.split(line).is_ok_and(|fields| fields.look_right()))
}

/// Whether these are the columns of lines that were given back.
pub(super) fn is_given_back(names: &[String]) -> bool {
    names.iter().map(String::as_str).eq(COLUMNS.into_iter().chain([REASON_COLUMN]))
}

fn digits_of(text: &[u8]) -> usize {
    text.iter().filter(|byte| byte.is_ascii_digit()).count()
}

// === impl Form ===

impl Form {
    /// Looks at the beginning of a file.
    fn of(head: &[u8], country: Country) -> Self {
        // The last line may go on behind the beginning.
        let whole = head.iter().rposition(|&byte| byte == b'\n').map_or(head, |end| &head[..end]);
        let lines = || whole.split(|&byte| byte == b'\n').map(<[u8]>::trim_ascii);
        let mut columns =
            lines().find(|line| looks_like_change(line)).and_then(Columns::of).unwrap_or_else(|| Columns::new(b','));
        columns.given_back =
            lines().take_while(|line| !looks_like_change(line)).any(|line| columns.are_given_back(line));
        let times: Vec<Vec<u8>> = lines().filter_map(|line| Some(columns.split(line).ok()?.time.to_vec())).collect();
        Self { dates: Dates::of(times.iter().map(Vec::as_slice)), columns, country }
    }

    /// The change on one line, without its line end.
    fn change(&mut self, line: &[u8]) -> Result<(ListChange, TimeForm), LineError> {
        let told = |why| not_digits(line).unwrap_or(why);
        let fields = self.columns.split(line).map_err(told)?;
        // First of all: a line that does something unknown to a number is worse than one whose number is unknown.
        let action = match fields.action {
            b"A" | b"a" => Action::Add,
            b"D" | b"d" => Action::Delete,
            _ => return Err(LineError::UnknownAction),
        };
        let number = match fields.area_code {
            Some(area_code) => local_number(area_code, &with_zeros(fields.number)),
            None => cell::number(fields.number, &|text| self.country.separated_number(text)),
        };
        let number = number.map_err(told)?;
        let (at, form) = self.dates.read(fields.time).map_err(told)?;
        Ok((ListChange { number, at, action }, form))
    }
}

// === impl Columns ===

impl Columns {
    fn new(delimiter: u8) -> Self {
        Self { splitter: Splitter::new(delimiter, true), given_back: false }
    }

    /// As a line has them, if it has more than one.
    fn of(line: &[u8]) -> Option<Self> {
        line.iter().copied().find(|byte| DELIMITERS.contains(byte)).map(Self::new)
    }

    fn split(&mut self, line: &[u8]) -> Result<Fields<'_>, LineError> {
        self.splitter.split(one_cell(line))?;
        let count = self.splitter.count();
        let field = |at| self.splitter.field(at).unwrap_or_default();
        let is_area_code = |field: &[u8]| field.len() == 3 && field.iter().all(u8::is_ascii_digit);
        let has_area_code = !self.given_back && is_area_code(field(0));
        let width = if has_area_code { 4 } else { 3 };
        let filled = width + usize::from(self.given_back);
        if count < width || !(filled..count).all(|at| field(at).is_empty()) {
            return Err(LineError::Columns);
        }
        let area_code = has_area_code.then(|| field(0));
        Ok(Fields { area_code, number: field(width - 3), time: field(width - 2), action: field(width - 1) })
    }

    /// Whether a line is the header of lines that were given back.
    fn are_given_back(&mut self, line: &[u8]) -> bool {
        let names = |splitter: &Splitter| splitter.fields().map(|name| text_of(name).into_owned()).collect::<Vec<_>>();
        self.splitter.split(line).is_ok() && is_given_back(&names(&self.splitter))
    }

    /// A line as it is given back. One that is no change stands as a whole where its number should.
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

/// A line without the quotes around all of it: where a spreadsheet took the whole line for one cell, it saves it so.
fn one_cell(line: &[u8]) -> &[u8] {
    let inner = line.strip_prefix(b"\"").and_then(|line| line.strip_suffix(b"\""));
    inner.filter(|inner| !inner.contains(&b'"')).unwrap_or(line)
}

// === impl Fields ===

impl Fields<'_> {
    fn look_right(&self) -> bool {
        let is_letter = |byte: &u8| byte.is_ascii_alphabetic();
        // `2.01556E+09` was a number.
        let is_number = |text: &[u8]| {
            (7..=15).contains(&digits_of(text)) && text.iter().all(|byte| *byte == b'E' || !is_letter(byte))
        };
        let is_time = |text: &[u8]| {
            text.first().is_some_and(u8::is_ascii_digit)
                && (text.iter().any(|byte| b"-:/.T".contains(byte)) && text.len() >= 6 || digits_of(text) == 8)
        };
        let is_action = digits_of(self.action) == 0;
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
