//! Reads a list with a registry's [`Mapping`].
//!
//! Such a list has no header to verify, so it is read strictly: delimited lines must have the same number of columns,
//! fixed-width lines must have every mapped byte, and a skipped line must not be a valid entry.

use jiff::civil::{DateTime, Time};

use super::mapping::{ActionColumn, LineFormat, NumberColumns, Position, TimeFormat};
use super::rejects::{self, REASON_COLUMN, RejectedLine};
use super::tally::Tally;
use crate::cells::Precision;
use crate::cells::TimeParser;
use crate::cells::digits::{PhoneParser, not_digits};
use crate::cells::time_pattern::Pattern;
use crate::container::encoding::text_of;
use crate::container::input::Input;
use crate::header::delimiter_line;
use crate::rows::split::{Splitter, is_blank, without_end};
use crate::{Action, Entry, LineError, ListChange, ListFileError, Mapping, Options};
use dnc_core::number::PhoneNumber;

/// The number of lines that are sampled to detect a file that a spreadsheet saved again.
const MAX_SAMPLE_LINES: usize = 1_000;

/// Reads the lines of one file.
struct Rows<'a> {
    mapping: &'a Mapping,
    country: PhoneParser,
    /// `None` for fixed widths.
    splitter: Option<Splitter>,
    /// The end of the last mapped column.
    reach: usize,
    /// The mapping's time format, unless it is ISO 8601.
    pattern: Option<Pattern>,
    /// Parses times if there is no explicit format.
    dates: TimeParser,
    /// The number of lines before the list, including `sep=;`.
    skipped: u64,
    /// Their cells, for the reject file.
    front: Vec<Vec<String>>,
    /// The time of changes that come without one.
    date: Option<DateTime>,
}

struct Cells<'a> {
    line: &'a [u8],
    splitter: Option<&'a Splitter>,
}

/// A rejected line, in a form that the mapping can read again.
struct Rejected<'a> {
    front: &'a [Vec<String>],
    cells: Vec<String>,
    /// The total width of a fixed-width line.
    reach: Option<usize>,
}

pub(crate) fn read(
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
    let mut rows = Rows::new(mapping, PhoneParser::new(options)?, date)?;
    rows.adapt_to(input.whole_lines());
    // The first line's column count, and the length of the previous line's last cell.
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
                    // A truncated value can look like a valid shorter one.
                    Ok(_) if !ended && rows.reach >= columns && last_length < previous_length => {
                        tally.reject(begin, LineError::CutOff)?;
                    }
                    Ok((Entry::Number(number), _)) => tally.accept(number, begin)?,
                    Ok((Entry::Change(change), form)) => tally.accept_change(change, form, begin)?,
                    Err(why) => tally.reject(begin, why)?,
                }
                tally.keep_rejected(|| rows.rejected(line, width));
                previous_length = last_length;
            }
            tally.next_lines(1);
        }
    }
    Ok(())
}

impl<'a> Rows<'a> {
    fn new(mapping: &'a Mapping, country: PhoneParser, date: Option<DateTime>) -> Result<Self, ListFileError> {
        let splitter = splitter_of(mapping.layout);
        let pattern = match mapping.columns.time.as_ref().map(|time| &time.format) {
            Some(TimeFormat::Pattern(text)) => Some(Pattern::new(text).map_err(crate::BadMapping::TimePattern)?),
            Some(TimeFormat::Iso) | None => None,
        };
        let (dates, skipped) = (TimeParser::default(), mapping.skip_lines.into());
        let (reach, front) = (mapping.reach(), Vec::new());
        Ok(Self { mapping, country, splitter, reach, pattern, dates, skipped, front, date })
    }

    /// Falls back to the delimiters, quotes and dates of a spreadsheet, if the mapping reads no sampled line and they
    /// do.
    fn adapt_to(&mut self, head: &[u8]) {
        let lines: Vec<&[u8]> = head.split(|&byte| byte == b'\n').map(without_end).collect();
        self.skipped += u64::from(lines.first().is_some_and(|first| delimiter_line(first).is_some()));
        let list = lines.get(self.skipped as usize..).unwrap_or_default();
        let list: Vec<&[u8]> = list.iter().copied().filter(|line| !is_blank(line)).take(MAX_SAMPLE_LINES).collect();
        let own = self.mapping.layout;
        let usual = [own.delimiter(), Some(b','), Some(b';'), Some(b'\t'), Some(b'|')].into_iter().flatten();
        let usual = usual.map(|delimiter| LineFormat::Delimited { delimiter, quoted: true });
        let pattern = self.pattern.clone();
        for layout in [own].into_iter().chain(usual) {
            self.splitter = splitter_of(layout);
            let times: Vec<Vec<u8>> = list.iter().filter_map(|line| self.time_in(line)).collect();
            self.dates = TimeParser::for_sample(&times);
            for pattern in [pattern.clone(), None] {
                self.pattern = pattern;
                if list.iter().any(|line| self.entry(line).is_ok()) {
                    return;
                }
            }
        }
        (self.splitter, self.pattern) = (splitter_of(own), pattern);
    }

    fn time_in(&mut self, line: &[u8]) -> Option<Vec<u8>> {
        let at = self.mapping.columns.time.as_ref()?.at;
        if let Some(splitter) = &mut self.splitter {
            splitter.split(line).ok()?;
        }
        Some(Cells { line, splitter: self.splitter.as_ref() }.get(at).ok()?.to_vec())
    }

    /// Returns a line's cells. A fixed-width or malformed line is a single cell.
    fn texts(&mut self, line: &[u8]) -> Vec<String> {
        match &mut self.splitter {
            Some(splitter) => match splitter.split(line) {
                Ok(()) => splitter.fields().map(|field| text_of(field).into_owned()).collect(),
                Err(_) => vec![text_of(line).into_owned()],
            },
            None => vec![text_of(line).into_owned()],
        }
    }

    /// Prepares a line for the reject file. A line with the wrong column count goes into the number's column.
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

    /// Parses a line that has no line ending.
    fn entry(&mut self, line: &[u8]) -> Result<(Entry, Precision), LineError> {
        match &mut self.splitter {
            Some(splitter) => splitter.split(line)?,
            None if line.contains(&b'\r') => return Err(LineError::CarriageReturn),
            // A multibyte character would shift the following columns.
            None if !line[..self.reach.min(line.len())].is_ascii() => return Err(LineError::NotAscii),
            None => {}
        }
        let cells = Cells { line, splitter: self.splitter.as_ref() };
        let columns = &self.mapping.columns;
        // Check the action first, because an unknown one rejects the whole file.
        let action = columns.action.as_ref().map(|column| action_of(column, cells.get(column.at)?)).transpose()?;
        let number = self.number(&cells)?;
        let time = columns.time.as_ref().map(|column| self.time(cells.get(column.at)?)).transpose();
        let Some(action) = action else {
            // A full list does not use the date, so it may be ambiguous.
            return match time {
                Err(why) if why != LineError::DayOrMonth => Err(why),
                _ => Ok((Entry::Number(number), Precision::Date)),
            };
        };
        let by_date = self.date.map(|at| (at, Precision::Unknown));
        let (at, form) = time?.or(by_date).ok_or(LineError::Time)?;
        Ok((Entry::Change(ListChange { number, at, action }), form))
    }

    fn number(&self, cells: &Cells<'_>) -> Result<PhoneNumber, LineError> {
        let columns = &self.mapping.columns;
        let named = columns.country.map(|at| self.country.named(cells.get(at)?)).transpose()?;
        let parser = named.unwrap_or(self.country);
        match columns.number {
            NumberColumns::Whole(at) => parser.parse_one(cells.get(at)?),
            NumberColumns::Parts { area_code, local } => parser.joined_number(cells.get(area_code)?, cells.get(local)?),
        }
    }

    fn time(&self, text: &[u8]) -> Result<(DateTime, Precision), LineError> {
        let read = match &self.pattern {
            Some(pattern) => pattern.read(text).ok_or(LineError::Time),
            None => self.dates.list_time(text),
        };
        read.map_err(|why| not_digits(text).unwrap_or(why))
    }

    /// Returns the current line's column count, and the length of its last cell. Fixed-width lines need neither.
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

fn splitter_of(layout: LineFormat) -> Option<Splitter> {
    match layout {
        LineFormat::Delimited { delimiter, quoted } => Some(Splitter::new(delimiter, quoted)),
        LineFormat::FixedWidth => None,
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
    /// Returns a trimmed cell.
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

impl RejectedLine for Rejected<'_> {
    fn with(self, reason: &str) -> (String, String) {
        let Self { front, mut cells, reach } = self;
        if let Some(reach) = reach {
            let front = front.iter().map(|line| line.concat() + "\n").collect();
            return (front, format!("{:reach$} {reason}\n", cells.concat()));
        }
        let mut front = front.to_vec();
        if let Some(names) = front.last_mut() {
            // A line from a reject file already has a reason.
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
