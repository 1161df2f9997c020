//! Lead files: every row with its original bytes and the numbers in each phone column, so that a scrub can write it out again.

use std::collections::HashSet;
use std::io::{Read, Seek};

use dnc_core::number::PhoneNumber;

use super::lead_marks::LeadMarks;
use super::table::Table;
use crate::container::input::Input;
use crate::container::{Part, skipped_note, walk};
use crate::header::delimiter_line;
use crate::lists::lines::is_title;
use crate::name::printable_name;
use crate::rows::split::{Splitter, is_blank, without_end};
use crate::{Encoding, Field, FileKind, Format, Layout, LineError, ListFileError, Options, ReadAs, SinkError, format};
use dnc_diagnostic::{Diagnostic, reason};

/// Ends the call ID under which a scrub checks the numbers of [`LeadRow::marked`].
pub const MARKED_ID_SUFFIX: &str = "-marked";

/// A table of a lead file.
#[derive(Clone, Debug, Default)]
pub struct LeadTable {
    /// The name of the file, or of the archive member.
    pub file: String,
    /// The sheet's name, if the table is in a workbook.
    pub sheet: Option<String>,
    /// `Utf16` if the text was decoded from UTF-16. Otherwise rows have the file's own bytes, in UTF-8 or Windows-1252.
    pub encoding: Encoding,
    /// Whether a UTF-8 file starts with a byte order mark.
    pub has_bom: bool,
    /// The line ending of the first line: `\n`, `\r\n` or `\r`.
    pub line_end: &'static str,
    /// `None` if each line is one cell.
    pub delimiter: Option<u8>,
    /// Whether the file declares its delimiter in a `sep=` line.
    pub declares_delimiter: bool,
    /// The header without its line ending, if there is one.
    pub header: Option<Vec<u8>>,
    /// The column names; `column 1` and so on if there is no header.
    pub names: Vec<String>,
    /// The columns that contain the phone numbers, in ascending order.
    pub phone_columns: Vec<usize>,
    /// The columns that say where the lead lives, each with its field for [`crate::parse_states`].
    pub address_columns: Vec<(usize, Field)>,
    /// What the user should know about the reading, such as skipped titles or a do-not-call column that was not applied.
    pub notes: Vec<Diagnostic>,
    pub layout: Layout,
}

/// A row below the header. Blank rows and totals are rows too.
pub struct LeadRow<'a> {
    /// Its first line, counted from 1.
    pub line: u64,
    /// The row without its last line ending.
    ///
    /// A workbook's row is a line of CSV in UTF-8: text is quoted, with `\r` for its line breaks; numbers, `true`, `false` and dates
    /// (`2026-12-01T00:00:00Z`) are not.
    pub text: &'a [u8],
    /// Why the row as a whole cannot be trusted: it cannot be split, has filled cells beyond the header's, is cut off, or has a
    /// number in a column that is not read.
    pub bad: Option<LineError>,
    /// One entry for each number, and one for each phone cell that is neither blank nor valid, in column order.
    pub phones: &'a [LeadPhone],
    /// The numbers that the company's own flag, status or note marks as do-not-call, whether or not that column is applied.
    pub marked: &'a [PhoneNumber],
    cells: &'a Splitter,
}

impl<'a> LeadRow<'a> {
    /// A cell without its quotes, or nothing if the row is shorter. The table must have a delimiter, and the row must not be `bad`.
    pub fn cell(&self, column: usize) -> &'a [u8] {
        self.cells.cell(column)
    }
}

/// A number of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeadPhone {
    /// Its column.
    pub column: usize,
    /// The number, or why the cell is not one.
    pub number: Result<PhoneNumber, LineError>,
}

/// Receives the tables of a lead file, each followed by its rows.
pub trait LeadSink {
    /// A table starts.
    fn table(&mut self, table: LeadTable) -> Result<(), SinkError>;

    /// The next row of the latest table.
    fn row(&mut self, row: LeadRow<'_>) -> Result<(), SinkError>;
}

/// Reads a lead file, and gives notes about what it skipped. `progress` gets the position in `input`.
pub fn leads<R: Read + Seek>(
    name: &str,
    mut input: R,
    options: &Options,
    sink: &mut dyn LeadSink,
    progress: &mut dyn FnMut(u64),
) -> Result<Vec<String>, ListFileError> {
    let options = &Options { kind: FileKind::Leads, mapping: None, ..options.clone() };
    let objected = super::objected_numbers(name, &mut input, options)?;
    let (mut empty, mut tables) = (Vec::new(), Vec::new());
    let mut skipped = walk(name, &mut input, options, progress, &mut |part, input| {
        if input.is_at_end() && is_blank(input.window()) {
            empty.push(part.name.to_owned());
            return Ok(());
        }
        tables.push(read_table(part, input, options, &objected, sink)?);
        Ok(())
    })?;
    ReadAs::check_choices(&tables, &options.layout)?;
    if tables.is_empty() {
        return Err(ListFileError::Empty { file: printable_name(name) });
    }
    skipped.append(&mut empty);
    Ok(skipped_note(&skipped).into_iter().collect())
}

fn read_table(
    part: &Part<'_>,
    input: &mut Input<'_, '_>,
    options: &Options,
    objected: &HashSet<PhoneNumber>,
    sink: &mut dyn LeadSink,
) -> Result<ReadAs, ListFileError> {
    let (format, proposal) = format::detect(input, options)?;
    let not_leads = |what| Err(ListFileError::NotLeads { file: part.name.into(), what });
    match format {
        Format::Csv | Format::Digits | Format::FtcFlat => {}
        Format::Vcard => return not_leads("an address book (vCard)"),
        Format::Xml => return not_leads("an XML list"),
        Format::Change | Format::Mapped => return not_leads("a change list"),
    }
    let first_line = input.window().split(|&byte| byte == b'\n').next().unwrap_or_default();
    let mut about = LeadTable {
        file: part.file.into(),
        sheet: part.sheet.map(str::to_owned),
        encoding: part.encoding,
        has_bom: input.has_bom(),
        line_end: input.line_ending(),
        declares_delimiter: format == Format::Csv && delimiter_line(first_line).is_some(),
        address_columns: proposal.as_ref().map(|proposal| proposal.addresses.clone()).unwrap_or_default(),
        ..LeadTable::default()
    };
    let mut table = Table::open(format, proposal, part, input, options)?;
    (about.layout, about.phone_columns) = (Layout::clone(table.layout()), table.layout().indexes(Field::PhoneNumber));
    let titles = if let Some(header) = &table.header {
        about.delimiter = Some(header.delimiter);
        about.header = header.is_present().then(|| header.text.clone());
        about.names.clone_from(&header.names);
        u64::from(header.lines_above).saturating_sub(about.declares_delimiter.into())
    } else {
        about.delimiter = (part.sheet.is_some() && format == Format::Digits).then_some(b',');
        about.header = last_title(input, &mut table.line)?;
        about.names = vec!["column 1".into()];
        table.line - 1 - u64::from(about.header.is_some())
    };
    let saved = (!about.layout.name.is_empty()).then(|| format!("read with the saved layout {:?}", about.layout.name));
    let titles = (titles > 0).then(|| format!("title and blank lines skipped above the table: {titles}"));
    about.notes = crate::reading_notes(saved.into_iter().chain(table.read_as.notes.clone()).chain(titles));
    about.notes.extend(table.read_as.warnings.clone());
    let blocked_sheet = part.sheet.filter(|sheet| crate::is_stop_disposition(sheet) && options.sheet.is_none());
    about.notes.extend(blocked_sheet.map(|sheet| {
        // Reference: A sheet whose name says not to call was scrubbed like the leads; import it as opt-outs, and scrub
        // again.
        reason!("sheet_may_be_opt_outs", sheet).warning(format!(
            "the sheet {sheet:?} is scrubbed like the leads, although its name says not to call; import it as opt-outs, and scrub again"
        ))
    }));
    sink.table(about).map_err(ListFileError::Sink)?;
    let mut marks = LeadMarks::new(table.layout());
    while let Some(row) = table.next(input)? {
        table.mark_do_not_call(objected);
        let marked = &if row.error.is_none() { table.marked_numbers(&mut marks) } else { Vec::new() };
        sink.row(LeadRow {
            line: row.line,
            text: table.original(),
            bad: row.error,
            phones: table.phones(),
            marked,
            cells: table.splitter(),
        })
        .map_err(ListFileError::Sink)?;
    }
    Ok(table.finish())
}

/// Consumes the lines above the first number of a plain list. The last one that has text serves as the header.
fn last_title(input: &mut Input<'_, '_>, line: &mut u64) -> Result<Option<Vec<u8>>, ListFileError> {
    let titles = input.window().split_inclusive(|&byte| byte == b'\n').take_while(|text| is_title(text.trim_ascii()));
    let mut last = None;
    for _ in 0..titles.count() {
        let Some(title) = input.line(*line)? else { break };
        if !is_blank(title.bytes) && delimiter_line(title.bytes).is_none() {
            last = Some(without_end(title.bytes).to_vec());
        }
        *line += 1;
    }
    Ok(last)
}
