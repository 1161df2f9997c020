//! Lines in a layout of their own, read as a [`Mapping`] says.
//!
//! Nobody but the mapping knows what such a line means, so it is held to it: every line of a delimited file has the
//! same number of columns (one that has more or less may have shifted its number away), every mapped byte of a
//! fixed-width line is there, and a line that the mapping skips must not be one of the list.
//!
//! Only where a spreadsheet has saved the list anew does it have other delimiters, quotes and dates than the mapping says.

use jiff::civil::{DateTime, Time};

use super::dates::Dates;
use super::decode::text_of;
use super::field::{Country, not_digits};
use super::header::delimiter_line;
use super::input::Input;
use super::mapping::{ActionColumn, Layout, NumberColumns, Position, TimeFormat};
use super::pattern::Pattern;
use super::rejects::{self, GivenBack, REASON_COLUMN};
use super::split::{Splitter, is_blank, without_end};
use super::tally::Tally;
use super::time::{self, TimeForm};
use super::{Action, Entry, LineError, ListChange, ListFileError, Mapping, Options, cell};
use dnc_core::number::PhoneNumber;

/// Lines in the beginning that are looked at to find out how the list is written.
const MAX_LOOKED_AT: usize = 1_000;

/// Reads the lines of one file.
struct Rows<'a> {
    mapping: &'a Mapping,
    country: Country,
    /// `None` for fixed widths.
    splitter: Option<Splitter>,
    /// Where the last column ends that means something.
    reach: usize,
    /// How times are written, where not as ISO has it.
    pattern: Option<Pattern>,
    /// How a spreadsheet has written them since.
    dates: Dates,
    /// The lines in front of the list, `sep=;` included.
    skipped: u64,
    /// Their cells, for lines that are given back.
    front: Vec<Vec<String>>,
    /// The time of changes that come without one.
    date: Option<DateTime>,
}

/// A line that was split.
struct Cells<'a> {
    line: &'a [u8],
    splitter: Option<&'a Splitter>,
}

/// A line that is given back, so that the mapping can read it again.
struct Rejected<'a> {
    front: &'a [Vec<String>],
    cells: Vec<String>,
    /// Of a line with columns of fixed width, how wide they are together.
    reach: Option<usize>,
}

/// Reads the whole file.
pub(super) fn read(
    input: &mut Input<'_, '_>,
    options: &Options,
    mapping: &Mapping,
    tally: &mut Tally<'_>,
) -> Result<(), ListFileError> {
    let declared = tally.current().and_then(|(file, _)| file.declared.list_date);
    let date = declared.or(options.list_date).map(|date| date.to_datetime(Time::midnight()));
    if mapping.columns.action.is_some() && mapping.columns.time.is_none() && date.is_none() {
        return Err(ListFileError::ChangeTime { file: input.name().into() });
    }
    let mut rows = Rows::new(mapping, Country::new(options)?, date)?;
    rows.look_at(input.window());
    // How many columns the first line has, and how long the last column of the line before is.
    let (mut width, mut previous_length) = (None, 0);
    while let Some(lines) = input.lines(tally.line())? {
        let mut offset = lines.offset;
        for line in lines.bytes.split_inclusive(|&byte| byte == b'\n') {
            lines.limit.check(line, tally.line())?;
            let ended = line.ends_with(b"\n");
            let begin = offset;
            offset += line.len() as u64;
            let line = without_end(line);
            if tally.line() <= rows.skipped {
                if tally.line() == 1 {
                    tally.header(line);
                }
                if rows.entry(line).is_ok() {
                    tally.reject(begin, LineError::SkippedNumber)?;
                }
                if options.max_reject_bytes > 0 && delimiter_line(line).is_none() {
                    let cells = rows.texts(line);
                    rows.front.push(cells);
                }
            } else if !is_blank(line) {
                let entry = rows.entry(line);
                let (columns, last_length) = rows.last_column();
                // A line that could not be split has no columns, and is bad anyway.
                let is_even = columns == 0 || *width.get_or_insert(columns) == columns;
                match entry {
                    Err(why) if why.is_fatal() => tally.reject(begin, why)?,
                    Ok(_) if !is_even => tally.reject(begin, LineError::Columns)?,
                    // Cut within its last column, a longer value can look like a shorter one.
                    Ok(_) if !ended && rows.reach >= columns && last_length < previous_length => {
                        tally.reject(begin, LineError::CutOff)?;
                    }
                    Ok((Entry::Number(number), _)) => tally.accept(number, begin)?,
                    Ok((Entry::Change(change), form)) => tally.accept_change(change, form, begin)?,
                    Err(why) => tally.reject(begin, why)?,
                }
                tally.give_back(|| rows.rejected(line, width));
                previous_length = last_length;
            }
            tally.next_lines(1);
        }
    }
    Ok(())
}

// === impl Rows ===

impl<'a> Rows<'a> {
    fn new(mapping: &'a Mapping, country: Country, date: Option<DateTime>) -> Result<Self, ListFileError> {
        let splitter = splitter_of(mapping.layout);
        let pattern = match mapping.columns.time.as_ref().map(|time| &time.format) {
            Some(TimeFormat::Pattern(text)) => Some(Pattern::new(text).map_err(super::BadMapping::TimePattern)?),
            Some(TimeFormat::Iso) | None => None,
        };
        let (dates, skipped) = (Dates::of([].into_iter()), mapping.skip_lines.into());
        let (reach, front) = (mapping.reach(), Vec::new());
        Ok(Self { mapping, country, splitter, reach, pattern, dates, skipped, front, date })
    }

    /// Finds out whether a spreadsheet has saved the list anew, by the beginning of the file. What the mapping says counts,
    /// unless no line can be read so, and one can with the usual delimiters, quotes and dates.
    fn look_at(&mut self, head: &[u8]) {
        // The last line may go on behind the beginning.
        let whole = head.iter().rposition(|&byte| byte == b'\n').map_or(head, |end| &head[..end]);
        let lines: Vec<&[u8]> = whole.split(|&byte| byte == b'\n').map(without_end).collect();
        self.skipped += u64::from(lines.first().is_some_and(|first| delimiter_line(first).is_some()));
        let list = lines.get(self.skipped as usize..).unwrap_or_default();
        let list: Vec<&[u8]> = list.iter().copied().filter(|line| !is_blank(line)).take(MAX_LOOKED_AT).collect();
        let own = self.mapping.layout;
        let usual = [own.delimiter(), Some(b','), Some(b';'), Some(b'\t'), Some(b'|')].into_iter().flatten();
        let usual = usual.map(|delimiter| Layout::Delimited { delimiter, quoted: true });
        let pattern = self.pattern.clone();
        for layout in [own].into_iter().chain(usual) {
            self.splitter = splitter_of(layout);
            let times: Vec<Vec<u8>> = list.iter().filter_map(|line| self.time_in(line)).collect();
            self.dates = Dates::of(times.iter().map(Vec::as_slice));
            for pattern in [pattern.clone(), None] {
                self.pattern = pattern;
                if list.iter().any(|line| self.entry(line).is_ok()) {
                    return;
                }
            }
        }
        (self.splitter, self.pattern) = (splitter_of(own), pattern);
    }

    /// What stands where a line should have its time.
    fn time_in(&mut self, line: &[u8]) -> Option<Vec<u8>> {
        let at = self.mapping.columns.time.as_ref()?.at;
        if let Some(splitter) = &mut self.splitter {
            splitter.split(line).ok()?;
        }
        Some(Cells { line, splitter: self.splitter.as_ref() }.get(at).ok()?.to_vec())
    }

    /// The columns of a line; of one that cannot be split, or has fixed widths, the line.
    fn texts(&mut self, line: &[u8]) -> Vec<String> {
        match &mut self.splitter {
            Some(splitter) => match splitter.split(line) {
                Ok(()) => splitter.fields().map(|field| text_of(field).into_owned()).collect(),
                Err(_) => vec![text_of(line).into_owned()],
            },
            None => vec![text_of(line).into_owned()],
        }
    }

    /// A line as it is given back. One with more or fewer columns than others stands as a whole where its number should.
    fn rejected(&mut self, line: &[u8], width: Option<usize>) -> Rejected<'_> {
        let mut cells = self.texts(line);
        let width = width.unwrap_or(self.reach);
        if self.splitter.is_some() && cells.len() != width {
            cells = vec![String::new(); width];
            let at = match self.mapping.columns.number {
                NumberColumns::Whole(at) | NumberColumns::Parts { local: at, .. } => at.column().unwrap_or_default(),
            };
            if let Some(cell) = cells.get_mut(at) {
                *cell = text_of(line).into_owned();
            }
        }
        Rejected { front: &self.front, cells, reach: self.splitter.is_none().then_some(self.reach) }
    }

    /// What a line without its end says, and the form of its time.
    fn entry(&mut self, line: &[u8]) -> Result<(Entry, TimeForm), LineError> {
        match &mut self.splitter {
            Some(splitter) => splitter.split(line)?,
            None if line.contains(&b'\r') => return Err(LineError::CarriageReturn),
            // Where a character takes more bytes than one, the columns behind it are elsewhere.
            None if !line[..self.reach.min(line.len())].is_ascii() => return Err(LineError::NotAscii),
            None => {}
        }
        let cells = Cells { line, splitter: self.splitter.as_ref() };
        let columns = &self.mapping.columns;
        // First of all: a line that does something unknown to a number is worse than one whose number is unknown.
        let action = columns.action.as_ref().map(|column| action_of(column, cells.get(column.at)?)).transpose()?;
        let number = self.number(&cells)?;
        let time = columns.time.as_ref().map(|column| self.time(cells.get(column.at)?)).transpose();
        let Some(action) = action else {
            // Which of two days it is does not matter here.
            return match time {
                Err(why) if why != LineError::DayOrMonth => Err(why),
                _ => Ok((Entry::Number(number), TimeForm::Date)),
            };
        };
        let by_date = self.date.map(|at| (at, TimeForm::Unknown));
        let (at, form) = time?.or(by_date).ok_or(LineError::Time)?;
        Ok((Entry::Change(ListChange { number, at, action }), form))
    }

    fn number(&self, cells: &Cells<'_>) -> Result<PhoneNumber, LineError> {
        let columns = &self.mapping.columns;
        let named = columns.country.map(|at| self.country.named(cells.get(at)?)).transpose()?;
        match (columns.number, named) {
            (NumberColumns::Whole(at), Some(country)) => cell::number(cells.get(at)?, &|text| country.own_number(text)),
            (NumberColumns::Whole(at), None) => {
                cell::number(cells.get(at)?, &|text| self.country.separated_number(text))
            }
            (NumberColumns::Parts { area_code, local }, named) => {
                named.unwrap_or(self.country).joined_number(cells.get(area_code)?, cells.get(local)?)
            }
        }
    }

    fn time(&self, text: &[u8]) -> Result<time::Read, LineError> {
        let read = match &self.pattern {
            Some(pattern) => pattern.read(text).ok_or(LineError::Time),
            None => self.dates.read(text),
        };
        read.map_err(|why| not_digits(text).unwrap_or(why))
    }

    /// How many columns the line has that was split last, and how long the last of them is. Fixed widths need neither:
    /// a line that lacks a byte of them is bad.
    fn last_column(&self) -> (usize, usize) {
        match &self.splitter {
            Some(splitter) => {
                let count = splitter.count();
                (count, count.checked_sub(1).and_then(|last| splitter.field(last)).map_or(0, <[u8]>::len))
            }
            None => (usize::MAX, 0),
        }
    }
}

fn splitter_of(layout: Layout) -> Option<Splitter> {
    match layout {
        Layout::Delimited { delimiter, quoted } => Some(Splitter::new(delimiter, quoted)),
        Layout::FixedWidth => None,
    }
}

fn action_of(column: &ActionColumn, word: &[u8]) -> Result<Action, LineError> {
    let is_in = |words: &[String]| words.iter().any(|known| known.as_bytes().eq_ignore_ascii_case(word));
    match () {
        () if is_in(&column.add) => Ok(Action::Add),
        () if is_in(&column.delete) => Ok(Action::Delete),
        () => Err(LineError::UnknownAction),
    }
}

impl<'a> Cells<'a> {
    /// What stands in a column, without the spaces around it.
    fn get(&self, at: Position) -> Result<&'a [u8], LineError> {
        match (self.splitter, at) {
            (Some(splitter), Position::Column(column)) => {
                usize::from(column).checked_sub(1).and_then(|column| splitter.field(column)).ok_or(LineError::Columns)
            }
            (None, span) => self.line.get(span.bytes()).map(<[u8]>::trim_ascii).ok_or(LineError::Columns),
            (Some(_), Position::Span { .. }) => Err(LineError::Columns),
        }
    }
}

impl GivenBack for Rejected<'_> {
    fn with(self, reason: &str) -> (String, String) {
        let Self { front, mut cells, reach } = self;
        if let Some(reach) = reach {
            let front = front.iter().map(|line| line.concat() + "\n").collect();
            return (front, format!("{:reach$} {reason}\n", cells.concat()));
        }
        let mut front = front.to_vec();
        if let Some(names) = front.last_mut() {
            // Lines that come back a second time have a reason already.
            if names.last().is_some_and(|name| name == REASON_COLUMN) {
                names.pop();
                cells.pop();
            }
            names.resize(cells.len().max(names.len()), String::new());
            names.push(REASON_COLUMN.to_owned());
        }
        cells.push(reason.to_owned());
        let line = |cells: &Vec<String>| rejects::line(cells.iter().map(String::as_str));
        (front.iter().map(line).collect(), line(&cells))
    }
}
