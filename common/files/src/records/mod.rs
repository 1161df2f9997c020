//! Stage 5: applies a layout to each row. `table` reads the rows, `selection` decides which of their numbers count, and
//! `filler` recognizes totals, footers and further headers. [`records`] and [`leads`] pass the result to their callers.

mod call_kind;
mod call_remarks;
mod call_selection;
mod dialing;
mod filler;
mod lead_marks;
mod leads;
mod read_as;
mod refusal;
mod reject_table;
mod selection;
pub(crate) mod table;

use std::collections::HashSet;
use std::io::{Read, Seek, SeekFrom};
use std::sync::Arc;

use dnc_core::number::PhoneNumber;
use dnc_diagnostic::reason;
use dnc_diagnostic::{Diagnose, Diagnostic};

pub use self::call_kind::CallKind;
pub use self::call_remarks::{Automation, CallRemarks};
pub use self::leads::{LeadPhone, LeadRow, LeadSink, LeadTable, MARKED_ID_SUFFIX, leads};
pub use self::read_as::{Note, NoteTally, ReadAs};
pub use self::refusal::RowRefusal;
pub use self::reject_table::RejectTable;
use self::table::Table;
use crate::container::{skipped_note, walk};
use crate::layout::vocabulary::{Phrase, VOCABULARY};
use crate::name::{printable_name, some_of};
use crate::spreadsheet::original;
use crate::{Column, Field, FileKind, Format, Layout, LineError, ListFileError, Options, SinkError, format};

/// Why a row of a call log is not read as a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SkipReason {
    /// An inbound or internal call.
    Inbound,
    Filtered,
}

/// A row that counts, is invalid, refuses consent, or is a skipped call.
pub struct Record {
    /// The row's first line, counted from 1.
    pub line: u64,
    pub numbers: Vec<PhoneNumber>,
    /// A row with an error can still have valid numbers in other cells.
    pub error: Option<LineError>,
    /// The flag, status or note that caused the error.
    error_column: Option<usize>,
    pub refusal: Option<RowRefusal>,
    /// Set only with [`Options::returns_skipped_calls`].
    pub skipped: Option<SkipReason>,
    /// Set only in a call log.
    pub remarks: CallRemarks,
    pub layout: Arc<Layout>,
    /// One cell for each column. A row that does not fit them is whole in its first phone column.
    pub cells: Vec<String>,
}

/// Reads opt-outs, removals, exemptions or calls. Returns how each table was read. A header without rows is valid, but an
/// empty file is not.
pub fn records(
    name: &str,
    mut input: impl Read + Seek,
    options: &Options,
    on_record: &mut dyn FnMut(Record) -> Result<(), SinkError>,
) -> Result<Vec<ReadAs>, ListFileError> {
    let options = &crate::layout::with_rare_values(name, &mut input, options)?;
    let objected = objected_numbers(name, &mut input, options)?;
    let (mut tables, mut names) = (Vec::new(), Vec::new());
    let skipped = walk(name, &mut input, options, &mut |_| {}, &mut |part, input| {
        if input.is_at_end() && input.window().trim_ascii().is_empty() {
            return Ok(());
        }
        names.push(part.sheet.unwrap_or(part.name).to_owned());
        if names.len() > 1 && options.kind.needs_table() {
            return Err(several_tables(name, &names));
        }
        let (format, proposal) = format::detect(input, options).inspect_err(|_| drop(names.pop()))?;
        if matches!(format, Format::Change | Format::Xml | Format::Mapped) {
            return Err(ListFileError::RegistryList { file: part.name.into() });
        }
        let mut table = Table::open(format, proposal, part, input, options)?;
        while let Some(row) = table.next(input)? {
            let (refusal, skipped) =
                (table.refusal.take(), table.skipped.take().filter(|_| options.returns_skipped_calls));
            let remarks = std::mem::take(&mut table.remarks);
            if row.error.is_some() || refusal.is_some() || skipped.is_some() || !table.numbers().is_empty() {
                let (mut numbers, layout) = (table.numbers().to_vec(), Arc::clone(table.layout()));
                numbers.retain(|number| !objected.contains(number));
                let error = row.error.or((numbers.len() < table.numbers().len()).then_some(LineError::Contradicted));
                let error = error.or(refusal.as_ref().and_then(|refusal| refusal.error));
                on_record(Record {
                    line: row.line,
                    numbers,
                    error,
                    error_column: error.and_then(|error| table.deciding_column(error)),
                    refusal,
                    skipped,
                    remarks,
                    layout,
                    cells: table.cells(),
                })
                .map_err(ListFileError::Sink)?;
            }
        }
        tables.push(table.finish());
        Ok(())
    })?;
    if names.len() > 1 && options.kind == FileKind::Removals {
        let phrases = Vec::from_iter(names.iter().map(|name| Phrase::new(name)));
        let approving = phrases.iter().filter(|name| name.has(&VOCABULARY.names.approves)).count();
        if phrases.iter().any(Phrase::sets_rows_apart) || (1..names.len()).contains(&approving) {
            return Err(several_tables(name, &names));
        }
        tables[0].notes.push(format!("removals come from all of these tables: {}", some_of(&names)));
    }
    ReadAs::check_choices(&tables, &options.layout)?;
    tables
        .first_mut()
        .ok_or_else(|| ListFileError::Empty { file: printable_name(name) })?
        .notes
        .extend(skipped_note(&skipped));
    Ok(tables)
}

/// In a file that allows calls or has leads, finds the numbers that any row says not to call. Restores the position of `input`.
fn objected_numbers(
    name: &str,
    input: &mut (impl Read + Seek),
    options: &Options,
) -> Result<HashSet<PhoneNumber>, ListFileError> {
    let (mut numbers, mut is_done, mut can_object) = (HashSet::new(), false, None);
    let choices = &options.layout;
    if !(options.kind.allows_calls() || options.kind == FileKind::Leads) {
        return Ok(numbers);
    }
    let read_error = |source| ListFileError::read(&printable_name(name), source);
    let start = input.stream_position().map_err(read_error)?;
    walk(name, input, options, &mut |_| {}, &mut |part, input| {
        if is_done || (input.is_at_end() && input.window().trim_ascii().is_empty()) {
            return Ok(());
        }
        let (format, proposal) = format::detect(input, options)?;
        is_done = options.kind.needs_table();
        let table = Table::open(format, proposal, part, input, options)?;
        can_object = can_object.max(table.header.is_some().then(|| table.can_object()));
        table.collect_objected(input, &mut numbers)
    })?;
    if options.kind == FileKind::Leads && choices.applies_flags && can_object == Some(false) {
        return Err(reason!("column_missing", field = "do_not_call")
            .message("cannot find a do-not-call column; select it")
            .into());
    }
    input.seek(SeekFrom::Start(start)).map_err(read_error)?;
    Ok(numbers)
}

fn several_tables(file: &str, names: &[String]) -> ListFileError {
    ListFileError::SeveralTables { file: printable_name(file), parts: some_of(names) }
}

impl Record {
    /// The row's error, with the name of the column that caused it.
    pub fn problem(&self) -> Option<Diagnostic> {
        let mut problem = self.error?.diagnostic();
        if let Some(index) = self.error_column {
            problem.message.insert_str(0, &format!("column {:?}: ", self.layout.label(index)));
        }
        Some(problem)
    }

    /// The filled cells that are stored with the record, without formula escapes.
    pub fn values(&self) -> impl Iterator<Item = (&Column, &str)> + Clone {
        let cells = self.layout.columns.iter().zip(&self.cells);
        cells
            .filter(|(column, cell)| column.field.is_stored() && !cell.is_empty())
            .map(|(column, cell)| (column, original(cell)))
    }

    /// The first value of a field, or an empty string.
    pub fn get(&self, field: Field) -> &str {
        self.values().find(|(column, _)| column.field == field).map_or("", |(_, value)| value)
    }

    /// The value of a yes/no field. An empty cell means no.
    pub fn is_yes(&self, field: Field) -> Option<bool> {
        Phrase::new(self.get(field)).yes_or_no().or(self.get(field).is_empty().then_some(false))
    }

    /// Returns the text of a row's time, joined with the date if that is in a separate column.
    pub fn call_time(&self) -> String {
        let (date, time) = (self.get(Field::Date), self.get(Field::CalledAt));
        // A workbook stores a date as midnight of that day, and a time of day as a time on its epoch date.
        let date = date.strip_suffix("T00:00:00").unwrap_or(date);
        let time = time.strip_prefix("1899-12-").and_then(|rest| rest.get(3..)).unwrap_or(time);
        match time.find(':') {
            Some(..=2) if date.contains(':') => date.into(),
            Some(..=2) => format!("{date} {time}"),
            _ => time.into(),
        }
    }

    /// The number that an invalid or skipped row seems to have, even behind a dial prefix. For an inbound request not to
    /// be called, it is the caller's.
    pub fn likely_number(&self) -> Option<PhoneNumber> {
        let (layout, called) = (&self.layout, self.layout.position(Field::PhoneNumber)?);
        // A column such as `Phone` has the customer in either direction, but `To` does not.
        let caller = layout.position(Field::CallingNumber).filter(|_| {
            !self.remarks.stop_columns.is_empty()
                && self.skipped == Some(SkipReason::Inbound)
                && (layout.header_row == 0 || VOCABULARY.names.called_party.matches(&layout.columns[called].name))
        });
        let (cell, parser) = (&self.cells[caller.unwrap_or(called)], layout.phone_parser(&Options::default()).ok()?);
        let digits = String::from_iter(cell.chars().filter(char::is_ascii_digit));
        let without_prefix = || {
            parser.parse_one(&digits.as_bytes()[(11..=14).contains(&digits.len()).then(|| digits.len() - 10)?..]).ok()
        };
        let parsed = self.numbers.first().copied().or_else(|| parser.parse_one(cell.as_bytes()).ok());
        parsed.or_else(|| parser.mentioned(cell).last().copied()).or_else(without_prefix)
    }

    /// The cell of the first column that is named like a brand, unless the user chose to ignore it.
    pub fn brand_cell(&self) -> Option<&str> {
        let is_brand = |name| crate::FileKind::Calls.field_named(&Phrase::new(name)) == Some(Field::Brand);
        let mut cells = self.layout.columns.iter().zip(&self.cells);
        cells.find(|(column, _)| column.field != Field::Ignore && is_brand(&column.name)).map(|(_, cell)| cell.as_str())
    }

    /// Each column's name with its cell.
    pub fn named_cells(&self) -> impl Iterator<Item = (&str, &str)> + Clone {
        self.layout.columns.iter().zip(&self.cells).map(|(column, cell)| (column.name.as_str(), cell.as_str()))
    }
}
