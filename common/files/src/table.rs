//! Rows as people keep them: a table under a header, a number on each line, an address book. Each gives its numbers, or
//! what is wrong with it.

use memchr::memchr;

use super::columns::{bars, calling_code};
use super::decode::text_of;
use super::field::Country;
use super::header::{self, Header};
use super::input::Input;
use super::records::{Record, Records};
use super::rejects::Cells;
use super::split::{self, Splitter};
use super::{Encoding, Format, LineError, ListFileError, Options, ReadAs, cell, text};
use dnc_core::number::PhoneNumber;
use dnc_core::typed;

/// How the first cell of a row begins that sums up the others.
const TOTALS: [&str; 7] = ["total", "grand total", "subtotal", "count", "sum", "rows", "records"];

pub(super) struct Table {
    form: Form,
    home: Country,
    records: Records,
    /// For looks at lines aside from the row being read.
    aside: Splitter,
    /// The numbers of the row that was read last.
    numbers: Vec<PhoneNumber>,
    /// How long the number's cell of the row before was.
    previous_length: usize,
    read_as: ReadAs,
}

enum Form {
    Columns(Header),
    /// A line is a cell.
    Lines,
    /// Properties, of which those named `TEL` are numbers.
    Vcards,
}

/// Where a row stands, and what is wrong with it, if anything is.
pub(super) struct Row {
    pub offset: u64,
    pub lines: u64,
    pub bad: Option<LineError>,
}

/// A row that could be split.
enum Held {
    Numbers,
    /// None, and nothing that may hide one.
    Nothing,
    /// The row itself says that its number may be called.
    Callable,
}

// === impl Table ===

impl Table {
    /// Reads on behind the header, if there is one; `line` is told the number of the first row.
    pub fn open(
        format: Format,
        input: &mut Input<'_, '_>,
        options: &Options,
        line: &mut u64,
    ) -> Result<(Self, Vec<u8>), ListFileError> {
        let home = Country::new(options)?;
        let (mut title, mut read_as) = (Vec::new(), ReadAs::default());
        let form = match format {
            Format::Vcard => Form::Vcards,
            Format::Csv => {
                let file = input.name();
                let none = || ListFileError::Column { file: file.into(), found: Vec::new() };
                let header = header::find(input.window(), options).ok_or_else(none)?;
                header.check(file)?;
                for _ in 0..header.line {
                    let Some(next) = input.line(*line)? else { break };
                    title = split::without_end(next.bytes).to_vec();
                    *line += 1;
                }
                read_as.of_header(&header);
                Form::Columns(header)
            }
            _ => Form::Lines,
        };
        let delimiter = if let Form::Columns(header) = &form { header.delimiter } else { b',' };
        let table = Self {
            form,
            home,
            records: Records::new(delimiter),
            aside: Splitter::new(delimiter, true),
            numbers: Vec::new(),
            previous_length: 0,
            read_as,
        };
        Ok((table, title))
    }

    /// The next row; `line` is the number of its first line.
    pub fn next(&mut self, input: &mut Input<'_, '_>, line: u64) -> Result<Option<Row>, ListFileError> {
        self.numbers.clear();
        let Form::Columns(header) = &self.form else { return self.next_line(input, line) };
        let (home, aside) = (self.home, &mut self.aside);
        let mut is_row = |line: &[u8]| {
            let split = aside.split(line).is_ok() && aside.count() == header.names.len();
            split && numbers_of(header, home, aside, &mut Vec::new()).1.is_none()
        };
        let Some(record) = self.records.next(input, line, &mut is_row)? else { return Ok(None) };
        let bad = match record.bad {
            Some(why) => Some(why),
            None => self.judge(record),
        };
        Ok(Some(Row { offset: record.offset, lines: record.lines, bad }))
    }

    /// What is wrong with a row that was split.
    fn judge(&mut self, record: Record) -> Option<LineError> {
        let Form::Columns(header) = &self.form else { return None };
        let cells = &self.records.splitter;
        let (held, bad) = numbers_of(header, self.home, cells, &mut self.numbers);
        match held {
            Held::Numbers => {}
            // A line without a column is no row.
            Held::Nothing => self.read_as.blank += u64::from(cells.count() > 0),
            Held::Callable => self.read_as.callable += 1,
        }
        let last = header.numbers.last().copied().unwrap_or_default();
        let cell = cells.field(last).unwrap_or_default();
        self.read_as.note_bytes(cell);
        let ends_with_it = last + 1 >= cells.count() && !cell.is_empty();
        // Cut within its last digits, a longer number can look like a shorter one.
        if !record.ended && ends_with_it && self.home.may_be_cut(cell, self.previous_length) {
            self.numbers.clear();
            return Some(LineError::CutOff);
        }
        if !cell.is_empty() {
            self.previous_length = cell.len();
        }
        bad
    }

    /// The next line, where that is a row.
    fn next_line(&mut self, input: &mut Input<'_, '_>, line: u64) -> Result<Option<Row>, ListFileError> {
        let Some(next) = input.line(line)? else { return Ok(None) };
        let offset = next.offset;
        self.records.keep(next.bytes.trim_ascii());
        let text = self.records.text();
        let cell = if let Form::Vcards = self.form { telephone(text) } else { Some(text) };
        let cell = cell.filter(|cell| !is_blank(cell));
        let may_be_title = self.previous_length == 0 && matches!(self.form, Form::Lines);
        if let Some(line) = cell.filter(|line| may_be_title && text::is_title(line)) {
            self.read_as.blank += u64::from(!split::is_blank(line));
            return Ok(Some(Row { offset, lines: 1, bad: None }));
        }
        self.previous_length = cell.map_or(self.previous_length, <[u8]>::len);
        let home = self.home;
        let bad = cell.and_then(|cell| {
            self.read_as.note_bytes(cell);
            cell::numbers(cell, &|text| home.separated_number(text), &mut self.numbers).err()
        });
        Ok(Some(Row { offset, lines: 1, bad }))
    }

    /// The numbers of the row that was read last.
    pub fn numbers(&self) -> &[PhoneNumber] {
        &self.numbers
    }

    /// The cells of the row that was read last, with the names of their columns. A line that is no row, or has more
    /// columns than the header, stands as a whole where its number should.
    pub fn cells(&self) -> Cells<'_> {
        let text = text_of(self.records.text());
        let Form::Columns(header) = &self.form else { return vec![("", text.into_owned())] };
        let splitter = &self.records.splitter;
        let is_row = (1..=header.names.len()).contains(&splitter.count());
        let cell = |at: usize| match is_row {
            true => text_of(splitter.field(at).unwrap_or_default()).into_owned(),
            false if header.numbers.first() == Some(&at) => text.to_string(),
            false => String::new(),
        };
        header.names.iter().enumerate().map(|(at, name)| (name.as_str(), cell(at))).collect()
    }

    /// What was decided in reading, so far.
    pub fn read_as(&self) -> &ReadAs {
        &self.read_as
    }
}

// === Rows ===

/// Adds the numbers of a row to `found`. Some may be good where another is bad.
fn numbers_of(
    header: &Header,
    home: Country,
    cells: &Splitter,
    found: &mut Vec<PhoneNumber>,
) -> (Held, Option<LineError>) {
    let cell = |at: usize| cells.field(at).unwrap_or_default();
    if (0..cells.count()).all(|at| is_blank(cell(at))) {
        return (Held::Nothing, None);
    }
    let mut bad = None;
    match country_of(header, home, cells) {
        Ok(country) => {
            for &at in header.numbers.iter().filter(|&&at| !is_blank(cell(at))) {
                let read = match header.area_code {
                    Some(area) if header.numbers.len() == 1 && is_local(cell(at)) => {
                        country.home.joined_number(cell(area), cell(at)).map(|number| found.push(number))
                    }
                    _ => cell::numbers(cell(at), &|text| country.number(text), found),
                };
                bad = bad.or(read.err());
            }
        }
        Err(why) => bad = Some(why),
    }
    if found.is_empty() && is_total(cells) {
        return (Held::Nothing, None);
    }
    if found.is_empty() && bad.is_none() {
        // In a row of more or fewer columns, the number may stand in another.
        let is_even = cells.count() == header.names.len();
        return (Held::Nothing, (!is_even).then_some(LineError::Columns));
    }
    let flags = header.flags.iter().map(|flag| bars(&text_of(cell(flag.column)), flag.callable));
    let flags: Vec<Option<bool>> = flags.collect();
    if flags.is_empty() || flags.contains(&Some(true)) {
        return (Held::Numbers, bad);
    }
    found.clear();
    if flags.contains(&None) { (Held::Numbers, Some(LineError::Flag)) } else { (Held::Callable, None) }
}

/// The country that the numbers of a row belong to.
#[derive(Clone, Copy)]
struct Whose {
    home: Country,
    /// By its calling code: numbers of others contradict it.
    by_code: bool,
    /// Another one than those that are known by their names: its numbers need their country code.
    unknown: bool,
}

impl Whose {
    fn number(self, text: &[u8]) -> Result<PhoneNumber, LineError> {
        match self {
            Self { unknown: true, .. } if !text.starts_with(b"+") => Err(LineError::OtherCountry),
            Self { by_code: true, .. } => self.home.own_number(text),
            _ => self.home.separated_number(text),
        }
    }
}

fn country_of(header: &Header, home: Country, cells: &Splitter) -> Result<Whose, LineError> {
    let mut whose = Whose { home, by_code: false, unknown: false };
    for &at in &header.countries {
        let cell = cells.field(at).unwrap_or_default();
        if cell.iter().any(u8::is_ascii_digit) {
            return Ok(Whose { home: home.named(cell)?, by_code: true, unknown: false });
        }
        if is_blank(cell) {
            continue;
        }
        match calling_code(&text_of(cell)) {
            Some(code) => whose.home = home.named(code.to_string().as_bytes())?,
            None => whose.unknown = home.has_known_name(),
        }
    }
    Ok(whose)
}

/// Whether a cell holds seven digits, which an area code makes a number.
fn is_local(cell: &[u8]) -> bool {
    cell.iter().filter(|byte| byte.is_ascii_digit()).count() == 7
}

/// Whether a cell holds nothing, or nothing that anybody sees.
fn is_blank(cell: &[u8]) -> bool {
    split::is_blank(cell)
        || (!cell.is_ascii() && typed::plain(&text_of(cell)).is_some_and(|text| text.trim().is_empty()))
}

/// Whether a row sums up others: `Total,4`, `(4 rows)`.
fn is_total(cells: &Splitter) -> bool {
    let first = (0..cells.count()).filter_map(|at| cells.field(at)).find(|cell| !is_blank(cell)).unwrap_or_default();
    let text = text_of(first).to_lowercase();
    let is_word = |word: &str| text.strip_prefix(word).is_some_and(|rest| !rest.starts_with(char::is_alphabetic));
    TOTALS.into_iter().any(is_word) || (text.starts_with('(') && text.contains(" row"))
}

/// What a line of a vCard has behind the name `TEL`: `item1.TEL;TYPE=CELL:+1 201-555-0100`.
fn telephone(line: &[u8]) -> Option<&[u8]> {
    let (property, value) = line.split_at(memchr(b':', line)?);
    let name = &property[..memchr(b';', property).unwrap_or(property.len())];
    let name = name.rsplit(|&byte| byte == b'.').next()?;
    name.eq_ignore_ascii_case(b"TEL").then(|| &value[1..])
}

// === impl ReadAs ===

impl ReadAs {
    fn of_header(&mut self, header: &Header) {
        self.delimiter = (header.names.len() > 1).then_some(char::from(header.delimiter));
        self.columns = header.columns();
        self.header_line = header.line;
    }

    fn note_bytes(&mut self, cell: &[u8]) {
        if self.encoding == Encoding::Utf8 && !cell.is_ascii() && std::str::from_utf8(cell).is_err() {
            self.encoding = Encoding::Windows1252;
        }
    }
}
