//! Rows as people keep them: a table under a header, a number on each line, an address book. Each gives its numbers, or
//! what is wrong with it.

use memchr::memchr;

use super::columns::calling_code;
use super::decode::text_of;
use super::field::Country;
use super::header::{self, Header};
use super::input::Input;
use super::records::{Record, Records};
use super::rejects::Cells;
use super::sample::{is_annotated_phone, is_phone};
use super::split::{self, Splitter};
use super::{Encoding, Format, LeadPhone, LineError, ListFileError, Options, Purpose, ReadAs, cell, text};
use dnc_core::number::PhoneNumber;
use dnc_core::number_input;

/// How the first cell of a row begins that sums up the others.
const TOTALS: [&str; 7] = ["total", "grand total", "subtotal", "count", "sum", "rows", "records"];

pub(super) struct Table {
    form: Form,
    purpose: Purpose,
    home: Country,
    records: Records,
    /// For looks at lines aside from the row being read.
    aside: Splitter,
    /// The numbers of the row that was read last.
    numbers: Vec<PhoneNumber>,
    /// Its phone cells, before flags select any.
    phones: Vec<LeadPhone>,
    scratch: Vec<PhoneNumber>,
    /// How long the number's cell of the row before was.
    previous_length: usize,
    read_as: ReadAs,
}

enum Form {
    Columns(Box<Header>),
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
    /// A flag says so too, but this other column contradicts it.
    Contradiction {
        flag: usize,
        other: usize,
    },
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
                let mut header = header::find(input.window(), options).ok_or_else(none)?;
                if options.purpose == Purpose::Leads {
                    header.numbers.sort_unstable();
                    header.numbers.dedup();
                }
                header.check(file)?;
                input.add_columns(header.names.len())?;
                for _ in 0..header.line {
                    let Some(next) = input.line(*line)? else { break };
                    title = split::without_end(next.bytes).to_vec();
                    *line += 1;
                }
                if header.is_unnamed {
                    title.clear();
                }
                read_as.of_header(&header);
                Form::Columns(Box::new(header))
            }
            _ => Form::Lines,
        };
        let delimiter = if let Form::Columns(header) = &form { header.delimiter } else { b',' };
        let table = Self {
            form,
            purpose: options.purpose,
            phones: Vec::new(),
            scratch: Vec::new(),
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
        self.phones.clear();
        let Form::Columns(header) = &self.form else { return self.next_line(input, line) };
        let (home, purpose, aside) = (self.home, self.purpose, &mut self.aside);
        let mut as_row = |line: &[u8]| {
            // A dialer reads well-formed quotes as one cell, so a scrub must too.
            if purpose == Purpose::Leads || aside.split(line).is_err() || aside.count() != header.names.len() {
                return None;
            }
            let (mut phones, mut numbers) = (Vec::new(), Vec::new());
            phones_of(header, home, aside, &mut phones, &mut numbers);
            select(header, purpose, aside, &phones, &mut numbers).1.is_none().then_some(!phones.is_empty())
        };
        let Some(record) = self.records.next(input, line, &mut as_row)? else { return Ok(None) };
        let unclear = |why| ListFileError::UnclearRows { file: input.name().into(), line, why };
        let bad = match record.bad {
            Some(why) => Some(why),
            None => self.evaluate().map_err(unclear)?,
        };
        let bad = if record.bad.is_none() && self.is_cut_off(record) { Some(LineError::CutOff) } else { bad };
        let bad = bad.or_else(|| (record.lines > 1 && self.hides_lead()).then_some(LineError::OpenQuote));
        self.read_as.ends_mid_line = !record.ended;
        Ok(Some(Row { offset: record.offset, lines: record.lines, bad }))
    }

    /// Whether a dialer that reads a multiline row of leads line by line would find a number that the row does not have.
    fn hides_lead(&mut self) -> bool {
        let Form::Columns(header) = &self.form else { return false };
        self.purpose == Purpose::Leads
            && self.records.text().split(|&byte| byte == b'\n').any(|line| {
                let cells: Vec<&[u8]> = line.split(|&byte| byte == header.delimiter).collect();
                header.numbers.iter().filter_map(|&at| cells.get(at)).any(|cell| {
                    let cell = cell.strip_suffix(b"\"").unwrap_or(cell);
                    let is_checked = |number: &PhoneNumber| self.phones.iter().any(|phone| phone.number == Ok(*number));
                    cells.len() >= header.names.len()
                        && is_phone(cell, self.home, &mut self.scratch)
                        && !self.scratch.iter().all(is_checked)
                })
            })
    }

    /// Reads the numbers of a row that was split, and returns what is wrong with it. An error rejects the whole file.
    fn evaluate(&mut self) -> Result<Option<LineError>, String> {
        let Form::Columns(header) = &mut self.form else { return Ok(None) };
        let (cells, home, scratch) = (&self.records.splitter, self.home, &mut self.scratch);
        phones_of(header, home, cells, &mut self.phones, scratch);
        let mut watched = header.watched.iter().copied().chain(header.names.len()..cells.count());
        let cell = |at: usize| cells.field(at).unwrap_or_default();
        let is_unread = watched.any(|at| is_phone(cell(at), home, scratch))
            || header.unnoted.iter().any(|&at| is_annotated_phone(cell(at), home, scratch));
        let unread = is_unread.then_some(LineError::UnreadNumber);
        if self.purpose == Purpose::Leads {
            let is_wide =
                (header.names.len()..cells.count()).filter_map(|at| cells.field(at)).any(|cell| !is_blank(cell));
            return Ok(if is_wide { Some(LineError::Columns) } else { unread });
        }
        let (held, bad) = select(header, self.purpose, cells, &self.phones, &mut self.numbers);
        match held {
            Held::Numbers if header.flags.flags.is_empty() && self.purpose != Purpose::OptOutRemoval => {
                if let Some(column) = header.flags.mixed_status(cells) {
                    return Err(format!(
                        "the status column {:?} shows that not every row is an opt-out",
                        header.label(column)
                    ));
                }
            }
            Held::Numbers => {}
            // A line without a column is no row.
            Held::Nothing => self.read_as.blank += u64::from(cells.count() > 0 && !is_unread),
            Held::Callable => {
                self.read_as.callable += 1;
                return Ok(None);
            }
            Held::Contradiction { flag, other } => {
                let (flag, other) = (header.label(flag), header.label(other));
                return Err(format!("column {flag:?} marks the row as callable, but column {other:?} contradicts it"));
            }
        }
        // A removal that misses a number permits no call.
        Ok(bad.or(unread.filter(|_| !self.purpose.is_removal())))
    }

    /// Whether the file may end in the middle of this row's last number.
    fn is_cut_off(&mut self, record: Record) -> bool {
        let Form::Columns(header) = &self.form else { return false };
        let cells = &self.records.splitter;
        let last = header.numbers.iter().max().copied().unwrap_or_default();
        let cell = cells.field(last).unwrap_or_default();
        self.read_as.note_bytes(cell);
        let ends_with_it = last + 1 >= cells.count() && !cell.is_empty();
        // Cut within its last digits, a longer number can look like a shorter one.
        if !record.ended && ends_with_it && self.may_be_cut(cell) {
            self.numbers.clear();
            return true;
        }
        if !cell.is_empty() {
            self.previous_length = cell.len();
        }
        false
    }

    fn may_be_cut(&self, cell: &[u8]) -> bool {
        // North American numbers have one length, so one that can be dialed is complete.
        let is_complete = |phone: &LeadPhone| {
            phone.number.is_ok_and(|number| number.is_nanp() && PhoneNumber::from_u64_strict(number.to_u64()).is_ok())
        };
        self.home.may_be_cut(cell, self.previous_length)
            && !(self.purpose == Purpose::Leads && self.phones.last().is_some_and(is_complete))
    }

    /// The next line, where that is a row.
    fn next_line(&mut self, input: &mut Input<'_, '_>, line: u64) -> Result<Option<Row>, ListFileError> {
        let Some(next) = input.line(line)? else { return Ok(None) };
        let (offset, ended) = (next.offset, !next.end.is_empty());
        self.records.keep(split::without_end(next.bytes));
        let text = self.records.text().trim_ascii();
        let cell = if let Form::Vcards = self.form { telephone(text) } else { Some(text) };
        let cell = cell.filter(|cell| !is_blank(cell));
        let may_be_title =
            self.previous_length == 0 && matches!(self.form, Form::Lines) && self.purpose != Purpose::Leads;
        if let Some(line) = cell.filter(|line| may_be_title && text::is_title(line)) {
            self.read_as.blank += u64::from(!split::is_blank(line));
            return Ok(Some(Row { offset, lines: 1, bad: None }));
        }
        let Some(cell) = cell else { return Ok(Some(Row { offset, lines: 1, bad: None })) };
        let home = self.home;
        self.read_as.note_bytes(cell);
        let mut bad = cell::numbers(cell, &|text| home.separated_number(text), &mut self.numbers).err();
        if self.purpose == Purpose::Leads {
            let numbers = self.numbers.iter().copied().map(Ok).chain(bad.map(Err));
            self.phones.extend(numbers.map(|number| LeadPhone { column: 0, number }));
            bad = (!ended && self.may_be_cut(cell)).then_some(LineError::CutOff);
        }
        self.previous_length = cell.len();
        Ok(Some(Row { offset, lines: 1, bad }))
    }

    /// The header, unless each line is one cell.
    pub fn header(&self) -> Option<&Header> {
        if let Form::Columns(header) = &self.form { Some(header) } else { None }
    }

    /// The latest row as it is in the file.
    pub fn original(&self) -> &[u8] {
        self.records.original()
    }

    /// The phone cells of the latest row of a lead file.
    pub fn phones(&self) -> &[LeadPhone] {
        &self.phones
    }

    /// The numbers of the row that was read last.
    pub fn numbers(&self) -> &[PhoneNumber] {
        &self.numbers
    }

    /// The cells of the row that was read last, with the names of their columns. A line that is no row, or has more
    /// columns than the header, stands as a whole where its number should.
    pub fn cells(&self) -> Cells<'_> {
        let text = text_of(self.records.text());
        let Form::Columns(header) = &self.form else { return vec![("", text.trim_ascii().to_owned())] };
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

/// Adds an entry to `phones` for each number of a row, and for each phone cell that is neither blank nor valid.
fn phones_of(
    header: &Header,
    home: Country,
    cells: &Splitter,
    phones: &mut Vec<LeadPhone>,
    scratch: &mut Vec<PhoneNumber>,
) {
    let cell = |at: usize| cells.field(at).unwrap_or_default();
    let country = country_of(header, home, cells);
    for &column in header.numbers.iter().filter(|&&at| !is_blank(cell(at))) {
        let text = cell(column);
        scratch.clear();
        let read = country.and_then(|country| match header.area_codes.iter().find(|(phone, _)| *phone == column) {
            Some(&(_, area)) if is_local(text) => {
                country.home.joined_number(cell(area), text).map(|number| scratch.push(number))
            }
            // A line break in a workbook's cell.
            _ if text.contains(&b'\r') => {
                cell::numbers(text_of(text).replace('\r', ";").as_bytes(), &|text| country.number(text), scratch)
            }
            _ => cell::numbers(text, &|text| country.number(text), scratch),
        });
        let numbers = scratch.iter().copied().map(Ok).chain(read.err().map(Err));
        phones.extend(numbers.map(|number| LeadPhone { column, number }));
    }
}

/// Adds the numbers of a row that its flags select to `found`. Some may be valid although the row is not.
fn select(
    header: &Header,
    purpose: Purpose,
    cells: &Splitter,
    phones: &[LeadPhone],
    found: &mut Vec<PhoneNumber>,
) -> (Held, Option<LineError>) {
    if phones.iter().all(|phone| phone.number.is_err()) {
        // A header repeats where files were joined, or where its cells are merged over two rows.
        let is_name = |phone: &LeadPhone| cells.field(phone.column) == Some(header.names[phone.column].as_bytes());
        if cells.fields().all(is_blank) || is_total(cells) || (!phones.is_empty() && phones.iter().all(is_name)) {
            return (Held::Nothing, None);
        }
        if phones.is_empty() {
            // In a row of more or fewer columns, the number may be in another column.
            return (Held::Nothing, (cells.count() != header.names.len()).then_some(LineError::Columns));
        }
    }
    let (flags, mut bad) = (&header.flags, None);
    if purpose == Purpose::OptOutRemoval && flags.contradiction(cells).is_some() {
        return (Held::Numbers, Some(LineError::MarkedDoNotCall));
    }
    if !flags.approves(cells) {
        return (Held::Numbers, Some(LineError::NotApproved));
    }
    for phone in phones {
        let number = match (purpose, flags.bars(phone.column, cells)) {
            _ if flags.flags.is_empty() => phone.number,
            (Purpose::OptOutRemoval, Some(true)) => Err(LineError::MarkedDoNotCall),
            (Purpose::OptOutRemoval, _) | (_, Some(true)) => phone.number,
            (_, None) => Err(LineError::Flag),
            (_, Some(false)) => continue,
        };
        match number {
            Ok(number) => found.push(number),
            Err(why) => bad = bad.or(Some(why)),
        }
    }
    if bad.is_some() || !found.is_empty() {
        return (Held::Numbers, bad);
    }
    match flags.flags.first().zip(flags.contradiction(cells)) {
        Some((flag, other)) => (Held::Contradiction { flag: flag.column, other }, None),
        None => (Held::Callable, None),
    }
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
        || (!cell.is_ascii()
            && number_input::normalize_to_ascii(&text_of(cell)).is_some_and(|text| text.trim().is_empty()))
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
        self.header_line = if header.is_unnamed { 0 } else { header.line };
        self.notes.clone_from(&header.notes);
        if header.is_unnamed && header.line > 0 {
            self.notes.push(format!("no header; the first row is on line {}", header.line + 1));
        }
        self.meanings = header.meanings().into_iter().map(|(name, meaning)| (name, meaning.into())).collect();
    }

    fn note_bytes(&mut self, cell: &[u8]) {
        if self.encoding == Encoding::Utf8 && !cell.is_ascii() && std::str::from_utf8(cell).is_err() {
            self.encoding = Encoding::Windows1252;
        }
    }
}
