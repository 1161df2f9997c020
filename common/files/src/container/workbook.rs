//! Converts the sheets of `.xlsx` and `.xlsb` workbooks to CSV.
//!
//! Sheets are streamed cell by cell, but the shared strings are kept in memory, up to a limit. Other spreadsheet
//! formats cannot be streamed, so they are rejected.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, BufRead, BufReader, Read, Seek};

use calamine::{Cell, DataRef, Dimensions, Reader, Sheet, SheetType, SheetVisible, Xlsb, Xlsx};
use memchr::{memmem, memrchr};
use zip::ZipArchive;

use super::archive::{Archive, reject_mixed_audience};
use super::input::{Budget, MAX_LINE_BYTES};
use crate::name::printable_name;
use crate::{FileKind, ListFileError, Options};

/// The members that identify an XML workbook and a binary one.
const MAIN_PART: &str = "xl/workbook.xml";
const BINARY_PART: &str = "xl/workbook.bin";
const SHEETS: &str = "xl/worksheets/";
/// The limit on a tag and the text before it.
const MAX_TAG_BYTES: u64 = 1 << 20;
/// The most merged ranges in a workbook.
const MAX_MERGED: usize = 2_000_000;
const MAX_COLUMNS: u32 = crate::rows::split::MAX_COLUMNS as u32;

/// Receives a sheet's name in reports, its own name, and its rows as CSV.
type Visit<'a> = dyn FnMut(&str, &str, &mut dyn Read) -> Result<(), ListFileError> + 'a;

pub(crate) struct Workbook<'a> {
    name: &'a str,
    options: &'a Options,
    book: Box<dyn Book + 'a>,
    has_merged_cells: bool,
    /// The bytes that were unpacked to open it.
    pub unpacked_bytes: u64,
}

/// The sizes that a first pass over a workbook measures.
#[derive(Default)]
struct Survey {
    held_bytes: u64,
    sheet_bytes: u64,
    merged: usize,
}

type Next<'a> = dyn FnMut() -> io::Result<Option<Cell<DataRef<'a>>>> + 'a;

/// A sheet's cells in order, and its declared width.
struct Cells<'a> {
    next: Box<Next<'a>>,
    width: u32,
}

/// A workbook that is read cell by cell.
trait Book {
    fn sheets(&self) -> &[Sheet];
    fn cells(&mut self, sheet: &str) -> io::Result<Cells<'_>>;
    fn merged(&mut self, sheet: &str) -> io::Result<Vec<Dimensions>>;
}

macro_rules! book {
    ($kind:ident) => {
        impl<R: Read + Seek> Book for $kind<R> {
            fn sheets(&self) -> &[Sheet] {
                self.sheets_metadata()
            }

            fn merged(&mut self, sheet: &str) -> io::Result<Vec<Dimensions>> {
                self.merge_cells_by_sheet_name(sheet).map_err(io::Error::other)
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

pub(crate) fn is_workbook<R: Read + Seek>(archive: &ZipArchive<R>) -> bool {
    [MAIN_PART, BINARY_PART].iter().any(|part| archive.index_for_name(part).is_some())
}

pub(crate) fn is_open_document<R: Read + Seek>(archive: &ZipArchive<R>) -> bool {
    ["mimetype", "content.xml"].iter().all(|part| archive.index_for_name(part).is_some())
}

/// Checks a workbook against the limits and opens it.
pub(crate) fn open<'a>(
    name: &'a str,
    mut archive: Archive<'a>,
    options: &'a Options,
    budget: &Budget<'_>,
) -> Result<Workbook<'a>, ListFileError> {
    let reject = |why: String| ListFileError::Workbook { file: name.into(), why };
    let fits = |survey: &Survey| {
        if survey.held_bytes > options.max_workbook_bytes {
            let max = options.max_workbook_bytes >> 20;
            return Err(reject(format!("the workbook contains too much text (the limit is {max} MiB)")));
        }
        if survey.merged > MAX_MERGED {
            return Err(reject(format!("the workbook contains too many merged cells (the limit is {MAX_MERGED})")));
        }
        budget.check(survey.sheet_bytes.max(survey.held_bytes), name)
    };
    let survey =
        survey(&mut archive, |survey| fits(survey).is_ok()).map_err(|error| ListFileError::read(name, error))?;
    fits(&survey)?;
    let is_binary = archive.index_for_name(BINARY_PART).is_some();
    // Hidden rows may be those that the user meant to leave out.
    if options.kind.allows_calls()
        && (is_binary || has_hidden_rows(&mut archive).map_err(|error| ListFileError::read(name, error))?)
    {
        return Err(ListFileError::HiddenRows { file: name.into() });
    }
    let source = archive.into_inner();
    let book: Result<Box<dyn Book + 'a>, String> = match is_binary {
        true => Xlsb::new(source).map(|book| Box::new(book) as _).map_err(|error| error.to_string()),
        false => Xlsx::new(source).map(|book| Box::new(book) as _).map_err(|error| error.to_string()),
    };
    let book = book.map_err(|error| reject(format!("cannot read the workbook: {error}")))?;
    if book.sheets().len() > options.max_files {
        return Err(reject(format!("the workbook has more than {} sheets", options.max_files)));
    }
    let (has_merged_cells, unpacked_bytes) = (!is_binary && survey.merged > 0, survey.held_bytes + survey.sheet_bytes);
    Ok(Workbook { name, options, book, has_merged_cells, unpacked_bytes })
}

impl Workbook<'_> {
    /// Visits the sheets. Returns the names of those that were skipped.
    pub fn each(&mut self, visit: &mut Visit<'_>) -> Result<Vec<String>, ListFileError> {
        let (name, sheets) = (self.name, self.book.sheets().to_vec());
        let broken = |error| ListFileError::read(name, error);
        let names: Vec<String> = sheets.iter().map(|sheet| printable_name(&sheet.name)).collect();
        reject_mixed_audience(name, &names, self.options)?;
        let mut skipped = Vec::new();
        for (sheet, own_name) in sheets.iter().zip(&names) {
            let file = printable_name(&format!("{name}/{own_name}"));
            // A sheet that the user cannot see must not make numbers callable.
            let is_read = sheet.typ == SheetType::WorkSheet
                && (sheet.visible == SheetVisible::Visible
                    || (!self.options.kind.allows_calls()
                        && self.options.kind != FileKind::Calls
                        && self.lines(&sheet.name)?.has_number().map_err(broken)?));
            if !is_read {
                skipped.push(file);
                continue;
            }
            let mut lines = self.lines(&sheet.name)?;
            if lines.is_empty().map_err(broken)? {
                skipped.push(file);
                continue;
            }
            match visit(&file, own_name, &mut lines) {
                // A sheet of notes next to the list, unless it may contain a number.
                Err(error) if error.is_no_table() && !lines.has_number().map_err(broken)? => skipped.push(file),
                Err(ListFileError::UnknownFormat { .. } | ListFileError::Prose { .. }) if sheets.len() > 1 => {
                    return Err(ListFileError::SheetOfNotes { file });
                }
                result => result?,
            }
        }
        if skipped.len() == sheets.len() { Err(ListFileError::Empty { file: name.into() }) } else { Ok(skipped) }
    }

    fn lines(&mut self, sheet: &str) -> Result<Lines<'_>, ListFileError> {
        let name = self.name;
        let reject =
            |error| ListFileError::Workbook { file: name.into(), why: format!("{}: {error}", printable_name(sheet)) };
        let merged = if self.has_merged_cells { self.book.merged(sheet).map_err(reject)? } else { Vec::new() };

        Ok(Lines::new(self.book.cells(sheet).map_err(reject)?, merged, self.options.kind))
    }
}

fn has_hidden_rows(archive: &mut Archive<'_>) -> io::Result<bool> {
    for at in 0..archive.len() {
        let part = archive.by_index(at).map_err(io::Error::other)?;
        if part.name().map_err(io::Error::other)?.starts_with(SHEETS) && hides_rows(part)? {
            return Ok(true);
        }
    }
    Ok(false)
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

/// Measures what would be held in memory, whatever sizes the archive's directory claims. Stops once it no longer `fits`.
fn survey(archive: &mut Archive<'_>, fits: impl Fn(&Survey) -> bool) -> io::Result<Survey> {
    const TAG: &[u8] = b"mergeCell";
    let (mut survey, mut chunk) = (Survey::default(), Vec::new());
    for at in 0..archive.len() {
        let mut part = archive.by_index(at).map_err(io::Error::other)?;
        let is_sheet = part.name().map_err(io::Error::other)?.starts_with(SHEETS);
        while fits(&survey) {
            // The end of the previous chunk may be the start of a tag.
            chunk.drain(..chunk.len().saturating_sub(TAG.len() - 1));
            let length = part.by_ref().take(64 << 10).read_to_end(&mut chunk)? as u64;
            if length == 0 {
                break;
            }
            *(if is_sheet { &mut survey.sheet_bytes } else { &mut survey.held_bytes }) += length;
            survey.merged += memmem::find_iter(&chunk, TAG).count();
        }
    }
    Ok(survey)
}

/// The rows of a sheet as lines of CSV, each on the line of its row.
struct Lines<'a> {
    cells: Cells<'a>,
    next: Option<Cell<DataRef<'a>>>,
    /// The row that is written next.
    row: u32,
    /// Rows are padded to this many columns.
    width: u32,
    text: String,
    /// How much of the text was read.
    taken: usize,
    /// The cell reader must not be called after its end.
    at_end: bool,
    has_number: bool,
    /// The last row of each merged range that spans rows, by its first cell.
    merged: BTreeMap<(u32, u32), u32>,
    /// The merged ranges that are in progress, by column: the last row and the text.
    repeated: BTreeMap<u32, (u32, String)>,
    kind: FileKind,
}

impl<'a> Lines<'a> {
    fn new(cells: Cells<'a>, merged: Vec<Dimensions>, kind: FileKind) -> Self {
        let merged = merged.into_iter().filter(|range| range.end.0 > range.start.0);
        let (merged, repeated) = (merged.map(|range| (range.start, range.end.0)).collect(), BTreeMap::new());
        let width = cells.width.min(MAX_COLUMNS);
        let (next, text) = (None, String::new());
        Self { cells, next, row: 0, width, text, taken: 0, at_end: false, has_number: false, merged, repeated, kind }
    }

    fn is_empty(&mut self) -> io::Result<bool> {
        self.fetch()?;
        Ok(self.next.is_none())
    }

    fn fetch(&mut self) -> io::Result<()> {
        if !self.at_end {
            self.next = (self.cells.next)()?;
            self.at_end = self.next.is_none();
        }
        Ok(())
    }

    /// Whether a cell has as many digits as a number. Consumes the cells up to the first such one.
    fn has_number(&mut self) -> io::Result<bool> {
        while !self.has_number && (self.next.is_some() || !self.at_end) {
            if let Some(cell) = self.next.take() {
                self.text.clear();
                self.write_cell(cell.get_value())?;
            }
            self.fetch()?;
        }
        Ok(self.has_number)
    }

    fn write_row(&mut self) -> io::Result<()> {
        if self.next.is_none() {
            self.fetch()?;
        }
        let Some(first) = &self.next else { return Ok(()) };
        let mut count = 0;
        if first.get_position().0 <= self.row {
            while let Some(cell) = self.next.take() {
                let (row, at) = cell.get_position();
                if row > self.row {
                    self.next = Some(cell);
                    break;
                }
                if !matches!(cell.get_value(), DataRef::Empty) {
                    if at >= MAX_COLUMNS || at < count {
                        return Err(io::Error::other("a cell is out of order or beyond column 1,024"));
                    }
                    self.pad(count, at)?;
                    self.text.extend((at > 0).then_some(','));
                    let start = self.text.len();
                    self.write_cell(cell.get_value())?;
                    if let Some(last) = self.merged.remove(&(row, at)) {
                        self.repeated.insert(at, (last, self.text[start..].to_owned()));
                    }
                    count = at + 1;
                }
                self.fetch()?;
            }
        }
        self.width = self.width.max(count);
        self.pad(count, self.width)?;
        self.text.push('\n');
        self.row += 1;
        Ok(())
    }

    /// Writes the cells that the sheet leaves out. They are empty unless a merged range covers them.
    /// Fails once the row is longer than any line may be, because many cells can share one long text.
    fn pad(&mut self, from: u32, to: u32) -> io::Result<()> {
        for at in from..=to {
            if self.text.len() > MAX_LINE_BYTES {
                return Err(io::Error::other(format!("row {} is longer than {MAX_LINE_BYTES} bytes", self.row + 1)));
            }
            if at == to {
                break;
            }
            self.text.extend((at > 0).then_some(','));
            if let Some((_, text)) = self.repeated.get(&at).filter(|(last, _)| self.row <= *last) {
                self.text.push_str(text);
            }
        }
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
                // A workbook has no time zones. Calls are in the zone of their layout, and other times count as UTC.
                let zone = if self.kind == FileKind::Calls { "" } else { "Z" };
                write!(self.text, "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}{zone}")
            }
            DataRef::Error(error) => write!(self.text, "{error}"),
            DataRef::String(text) | DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => self.quote(text),
            DataRef::SharedString(text) => self.quote(text),
        };
        let is_date = matches!(value, DataRef::DateTime(_) | DataRef::DateTimeIso(_));
        self.has_number |= !is_date && self.text[begin..].bytes().filter(u8::is_ascii_digit).count() >= 7;
        written.map_err(io::Error::other)
    }

    /// Writes a text cell without line breaks, so that line numbers match the sheet's row numbers.
    fn quote(&mut self, text: &str) -> std::fmt::Result {
        let text = text
            .replace('"', "\"\"")
            .replace("\r\n", "\n")
            .replace(['\r', '\n'], if self.kind == FileKind::Leads { "\r" } else { ";" });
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
