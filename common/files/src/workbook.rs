//! Excel workbooks, `.xlsx` and `.xlsb`. Each sheet becomes lines of CSV, which the reader of tables takes as any others.
//!
//! Sheets are read cell by cell. The texts of all cells stand in one part of the workbook, which is held in memory, so
//! that part has a limit. Other spreadsheets could only be read with all of their cells in memory, blank ones too, so they
//! are refused.

use std::fmt::Write as _;
use std::io::{self, BufRead, BufReader, Read, Seek};

use calamine::{Cell, DataRef, Reader, Sheet, SheetType, SheetVisible, Xlsb, Xlsx};
use memchr::{memmem, memrchr};
use zip::ZipArchive;

use super::archive::Visit;
use super::input::Tracked;
use super::name::printable_name;
use super::{Declared, ListFileError};

/// The part that makes an archive a workbook, and the one that makes it a binary one.
const MAIN_PART: &str = "xl/workbook.xml";
const BINARY_PART: &str = "xl/workbook.bin";
/// Where the sheets lie.
const SHEETS: &str = "xl/worksheets/";
/// More than a cell has in front of a tag.
const MAX_TAG_BYTES: u64 = 1 << 20;
/// Most bytes of all parts that are held in memory, unpacked.
const MAX_HELD_BYTES: u64 = 256 << 20;
/// As many columns as a table may have.
const MAX_COLUMNS: u32 = super::split::MAX_COLUMNS as u32;

/// Gives the next cell, if there is one.
type Next<'a> = dyn FnMut() -> io::Result<Option<Cell<DataRef<'a>>>> + 'a;

/// The cells of a sheet, one after the other, and how many columns it says it has.
struct Cells<'a> {
    next: Box<Next<'a>>,
    width: u32,
}

/// A workbook that is read cell by cell.
trait Book {
    fn sheets(&self) -> &[Sheet];
    fn cells(&mut self, sheet: &str) -> io::Result<Cells<'_>>;
}

macro_rules! book {
    ($kind:ident) => {
        impl<R: Read + Seek> Book for $kind<R> {
            fn sheets(&self) -> &[Sheet] {
                self.sheets_metadata()
            }

            fn cells(&mut self, sheet: &str) -> io::Result<Cells<'_>> {
                let mut cells = self.worksheet_cells_reader(sheet).map_err(io::Error::other)?;
                let width = cells.dimensions().end.1.saturating_add(1);
                Ok(Cells { next: Box::new(move || cells.next_cell().map_err(io::Error::other)), width })
            }
        }
    };
}

book!(Xlsx);
book!(Xlsb);

/// Whether an archive is a workbook.
pub(super) fn is_workbook<R: Read + Seek>(archive: &ZipArchive<R>) -> bool {
    [MAIN_PART, BINARY_PART].iter().any(|part| archive.index_for_name(part).is_some())
}

/// Whether an archive is an OpenDocument spreadsheet.
pub(super) fn is_open_document<R: Read + Seek>(archive: &ZipArchive<R>) -> bool {
    ["mimetype", "content.xml"].iter().all(|part| archive.index_for_name(part).is_some())
}

/// Goes through the sheets that can be seen; gives the names of those that hold no list.
pub(super) fn each<R: Read + Seek>(
    name: &str,
    mut archive: ZipArchive<R>,
    declared: &Declared,
    visit: &mut Visit<'_>,
) -> Result<Vec<String>, ListFileError> {
    let refuse = |why: String| ListFileError::Workbook { file: name.into(), why };
    check_size(&mut archive).map_err(|error| ListFileError::read(name, error))?.map_err(|why| refuse(why.into()))?;
    let is_binary = archive.index_for_name(BINARY_PART).is_some();
    let source = archive.into_inner();
    let book: Result<Box<dyn Book + '_>, String> = match is_binary {
        true => Xlsb::new(source).map(|book| Box::new(book) as _).map_err(|error| error.to_string()),
        false => Xlsx::new(source).map(|book| Box::new(book) as _).map_err(|error| error.to_string()),
    };
    let mut book = book.map_err(|error| refuse(format!("cannot read the workbook: {error}")))?;
    let is_table = |sheet: &Sheet| sheet.visible == SheetVisible::Visible && sheet.typ == SheetType::WorkSheet;
    let sheets: Vec<_> = book.sheets().iter().map(|sheet| (sheet.name.clone(), is_table(sheet))).collect();
    let mut skipped = Vec::new();
    let mut lists = 0;
    for (sheet, is_table) in sheets {
        let file = printable_name(&format!("{name}/{sheet}"));
        if !is_table {
            skipped.push(file);
            continue;
        }
        let cells = book.cells(&sheet).map_err(|error| refuse(format!("{sheet}: {error}")))?;
        let mut lines = Lines::new(cells);
        let broken = |error| ListFileError::read(name, error);
        if lines.is_empty().map_err(broken)? {
            skipped.push(file);
            continue;
        }
        match visit(&file, declared, &mut lines) {
            Ok(()) => lists += 1,
            // A sheet of notes beside the list, unless a number may stand in it.
            Err(ListFileError::UnknownFormat { .. }) if !lines.holds_number().map_err(broken)? => skipped.push(file),
            Err(error) => return Err(error),
        }
    }
    if lists == 0 { Err(ListFileError::Empty { file: name.into() }) } else { Ok(skipped) }
}

/// Refuses a workbook with rows that nobody sees, of a filter for example, and one of which that cannot be told.
pub(super) fn refuse_hidden_rows(name: &str, source: &mut Tracked<'_>, max_bytes: u64) -> Result<(), ListFileError> {
    let unpack = |source| ListFileError::Unpack { file: name.into(), source };
    let mut archive = ZipArchive::new(source).map_err(unpack)?;
    let mut may_hide = archive.index_for_name(BINARY_PART).is_some();
    for at in 0..archive.len() {
        let part = archive.by_index(at).map_err(unpack)?;
        let is_sheet = part.name().map_err(unpack)?.starts_with(SHEETS);
        may_hide = may_hide
            || (is_sheet && hides_rows(part.take(max_bytes)).map_err(|error| ListFileError::read(name, error))?);
    }
    if may_hide { Err(ListFileError::HiddenRows { file: name.into() }) } else { Ok(()) }
}

/// Whether a row of a sheet is marked as hidden.
fn hides_rows(sheet: impl Read) -> io::Result<bool> {
    let (mut sheet, mut tag) = (BufReader::new(sheet), Vec::new());
    loop {
        tag.clear();
        match sheet.by_ref().take(MAX_TAG_BYTES).read_until(b'>', &mut tag)? as u64 {
            0 => return Ok(false),
            MAX_TAG_BYTES => return Err(io::Error::other("a cell's text is too long")),
            _ => {}
        }
        let tag = &tag[memrchr(b'<', &tag).map_or(0, |at| at + 1)..];
        let name = tag.split(u8::is_ascii_whitespace).next().unwrap_or_default();
        let is_row = name == b"row" || name.ends_with(b":row");
        if let Some(at) = memmem::find(tag, b"hidden").filter(|_| is_row) {
            let value = &tag[at + b"hidden".len()..];
            if ![b"=\"0\"".as_slice(), b"=\"false\""].iter().any(|no| value.starts_with(no)) {
                return Ok(true);
            }
        }
    }
}

/// Refuses what would not fit into memory, whatever the archive's directory says of sizes.
fn check_size<R: Read + Seek>(archive: &mut ZipArchive<R>) -> io::Result<Result<(), &'static str>> {
    let mut left = MAX_HELD_BYTES;
    for at in 0..archive.len() {
        let part = archive.by_index(at).map_err(io::Error::other)?;
        let is_held = !part.name().map_err(io::Error::other)?.starts_with(SHEETS);
        if is_held {
            let length = io::copy(&mut part.take(left + 1), &mut io::sink())?;
            match left.checked_sub(length) {
                Some(rest) => left = rest,
                None => return Ok(Err("the workbook contains too much text")),
            }
        }
    }
    Ok(Ok(()))
}

/// The rows of a sheet as lines of CSV, each on the line of its row.
struct Lines<'a> {
    cells: Cells<'a>,
    next: Option<Cell<DataRef<'a>>>,
    /// The row that is written next.
    row: u32,
    /// Columns that each row is filled up to.
    width: u32,
    text: String,
    /// How much of the text was read.
    taken: usize,
    /// Whether the sheet has no more cells: it must not be asked again.
    at_end: bool,
    holds_number: bool,
}

impl<'a> Lines<'a> {
    fn new(cells: Cells<'a>) -> Self {
        let width = cells.width.min(MAX_COLUMNS);
        let (next, text) = (None, String::new());
        Self { cells, next, row: 0, width, text, taken: 0, at_end: false, holds_number: false }
    }

    /// Whether there is no cell in it.
    fn is_empty(&mut self) -> io::Result<bool> {
        self.fetch()?;
        Ok(self.next.is_none())
    }

    /// Takes the next cell, if there is one.
    fn fetch(&mut self) -> io::Result<()> {
        if !self.at_end {
            self.next = (self.cells.next)()?;
            self.at_end = self.next.is_none();
        }
        Ok(())
    }

    /// Whether a cell has as many digits as a number; reads to the end to know.
    fn holds_number(&mut self) -> io::Result<bool> {
        io::copy(self, &mut io::sink())?;
        Ok(self.holds_number)
    }

    fn write_row(&mut self) -> io::Result<()> {
        if self.next.is_none() {
            self.fetch()?;
        }
        let Some(first) = &self.next else { return Ok(()) };
        let mut column = 0;
        if first.get_position().0 <= self.row {
            while let Some(cell) = self.next.take() {
                let (row, at) = cell.get_position();
                if row > self.row {
                    self.next = Some(cell);
                    break;
                }
                if at < MAX_COLUMNS {
                    self.text.extend((column..at).map(|_| ','));
                    column = column.max(at);
                    self.write_cell(cell.get_value())?;
                }
                self.fetch()?;
            }
        }
        self.width = self.width.max(column + 1);
        self.text.extend((column + 1..self.width).map(|_| ','));
        self.text.push('\n');
        self.row += 1;
        Ok(())
    }

    fn write_cell(&mut self, value: &DataRef<'_>) -> io::Result<()> {
        let begin = self.text.len();
        let written = match value {
            DataRef::Empty => Ok(()),
            DataRef::Int(value) => write!(self.text, "{value}"),
            // A phone number that was typed as a number.
            DataRef::Float(value) => write!(self.text, "{value}"),
            DataRef::Bool(value) => write!(self.text, "{value}"),
            DataRef::DateTime(value) => {
                let (year, month, day, hour, minute, second, _) = value.to_ymd_hms_milli();
                write!(self.text, "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z")
            }
            DataRef::Error(error) => write!(self.text, "{error}"),
            DataRef::String(text) | DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => self.quote(text),
            DataRef::SharedString(text) => self.quote(text),
        };
        let is_date = matches!(value, DataRef::DateTime(_) | DataRef::DateTimeIso(_));
        self.holds_number |= !is_date && self.text[begin..].bytes().filter(u8::is_ascii_digit).count() >= 7;
        written.map_err(io::Error::other)
    }

    /// A text as one cell on one line: a row is a line, so that lines are counted as the spreadsheet does.
    fn quote(&mut self, text: &str) -> std::fmt::Result {
        let text = text.replace('"', "\"\"").replace(['\r', '\n'], ";");
        write!(self.text, "\"{text}\"")
    }
}

impl Read for Lines<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.taken == self.text.len() && !(self.at_end && self.next.is_none()) {
            self.text.clear();
            self.taken = 0;
            self.write_row()?;
        }
        let text = &self.text.as_bytes()[self.taken..];
        let count = text.len().min(buffer.len());
        buffer[..count].copy_from_slice(&text[..count]);
        self.taken += count;
        Ok(count)
    }
}
