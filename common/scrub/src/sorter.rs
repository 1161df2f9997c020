//! Writes each checked row to the file where it belongs, with the added columns.

use std::path::Path;

use dnc_core::policy::StateSet;
use dnc_files::{LeadTable, LineError, text_of};
use tempfile::NamedTempFile;

use crate::clean_numbers::{CleanCollector, CleanNumbers};
use crate::decision::{PhoneResult, RowDecision, ScrubOutcome, ScrubVerdict, decide, is_blocked, warnings, worst};
use crate::format::{self, CellEdit, RowFormatter};
use crate::output::OutputFile;
use crate::receipt::Tally;
use crate::{Error, Scrub, ScrubMode};

/// The columns that are added to the blocked file.
const BLOCKED_COLUMNS: [&str; 6] = ["dnc_verdict", "dnc_reason", "dnc_number", "dnc_column", "dnc_line", "dnc_list"];
/// The columns that are added to the annotated file, for the row and for each phone column.
const VERDICT_COLUMNS: [&str; 2] = ["dnc_verdict", "dnc_reason"];
/// The columns that are added to the clean or annotated file on request, for each phone column.
const HOURS_COLUMNS: [&str; 2] = ["dnc_time_zone", "dnc_calling_window"];
const WARNINGS_COLUMN: &str = "dnc_warnings";

/// How much of a column's name each blocked row repeats.
const MAX_COLUMN_NAME_BYTES: usize = 255;

/// A row with the outcomes of its numbers.
pub struct CheckedRow<'a> {
    pub line: u64,
    pub text: &'a [u8],
    /// Why the row is malformed. If set, there are no results.
    pub error: Option<LineError>,
    pub results: &'a [PhoneResult<'a>],
    /// The states of its address.
    pub states: StateSet,
}

/// The result files with their final names, and what was counted in them.
pub struct SortedRows {
    pub files: Vec<(String, NamedTempFile)>,
    pub tally: Tally,
    pub clean_numbers: Option<CleanNumbers>,
}

/// Distributes rows among the result files of a scrub.
pub struct Sorter<'a> {
    scrub: &'a Scrub,
    directory: &'a Path,
    /// The annotated file, or the clean and the blocked file.
    outputs: Vec<OutputFile>,
    formatter: RowFormatter,
    column_names: Vec<Vec<u8>>,
    phone_columns: Vec<usize>,
    table_count: usize,
    output_bytes: u64,
    pub tally: Tally,
    pub clean: Option<CleanCollector>,
}

fn shortened(name: &[u8]) -> &[u8] {
    match str::from_utf8(name) {
        Ok(text) => &name[..text.floor_char_boundary(MAX_COLUMN_NAME_BYTES)],
        Err(_) => &name[..name.len().min(MAX_COLUMN_NAME_BYTES)],
    }
}

impl<'a> Sorter<'a> {
    pub fn new(scrub: &'a Scrub, directory: &'a Path) -> Self {
        let (formatter, tally) = (RowFormatter::new(&LeadTable::default(), /* verbatim */ true), Tally::default());
        Self {
            scrub,
            directory,
            outputs: Vec::new(),
            formatter,
            column_names: Vec::new(),
            phone_columns: Vec::new(),
            table_count: 0,
            output_bytes: 0,
            tally,
            clean: scrub.keeps_clean_numbers.then(CleanCollector::default),
        }
    }

    /// Starts a table, and writes its headers.
    pub fn start_table(&mut self, table: &LeadTable) -> Result<(), Error> {
        let is_annotated = self.scrub.mode == ScrubMode::Annotate;
        self.table_count += 1;
        crate::check_table_count(self.table_count, self.scrub.max_tables)?;
        if self.outputs.is_empty() {
            let stems: &[&str] = if is_annotated { &["annotated"] } else { &["clean", "blocked"] };
            let create = |stem: &&str| OutputFile::create(self.directory, stem, table);
            self.outputs = stems.iter().map(create).collect::<Result<_, _>>()?;
        } else {
            self.outputs.iter_mut().try_for_each(|output| output.start_next_table(table))?;
        }
        self.tally.add_table(table);
        // Only workbooks have several tables, and none of their cells is escaped, so no count is lost here.
        self.formatter = RowFormatter::new(table, self.scrub.verbatim);
        (self.column_names, self.phone_columns) = (format::column_names(table), table.phone_columns.clone());

        let mut requested = self.hours_columns()?;
        if self.scrub.with_warnings {
            self.reject_existing_column(WARNINGS_COLUMN)?;
            requested.push(WARNINGS_COLUMN.into());
        }
        let added: Vec<Vec<u8>> = if is_annotated {
            [self.annotation_columns()?, requested.clone()].concat()
        } else {
            BLOCKED_COLUMNS.map(Vec::from).into()
        };
        // Added columns need names, even if the input has none.
        let header = table.header.clone().unwrap_or_else(|| self.column_names.join(&table.delimiter.unwrap_or(b',')));
        if !is_annotated && (table.header.is_some() || !requested.is_empty()) {
            self.formatter.copy(&header, (!requested.is_empty(), false), |_| CellEdit::Escape);
            requested.iter().for_each(|name| self.formatter.add_cell(name));
            self.write_to(0)?;
        }
        self.formatter.copy(&header, (true, false), |_| CellEdit::Escape);
        added.iter().for_each(|name| self.formatter.add_cell(name));
        self.write_to(usize::from(!is_annotated))
    }

    /// The names of the calling hours columns. With several phone columns, each is prefixed with its phone column's
    /// name.
    fn hours_columns(&self) -> Result<Vec<Vec<u8>>, Error> {
        if !self.scrub.with_hours {
            return Ok(Vec::new());
        }
        self.reject_existing_column(HOURS_COLUMNS[1])?;
        let prefix = |column: &usize| match self.phone_columns.len() {
            1 => Vec::new(),
            _ => [&self.column_names[*column], b"_".as_slice()].concat(),
        };
        let columns = |prefix: Vec<u8>| HOURS_COLUMNS.map(|name| [&prefix, name.as_bytes()].concat());
        Ok(self.phone_columns.iter().map(prefix).flat_map(columns).collect())
    }

    /// Fails if an earlier scrub already added `column`. With duplicate names, a program would read the first column,
    /// which has stale values.
    fn reject_existing_column(&self, column: &str) -> Result<(), Error> {
        let Some(old) = self.column_names.iter().find(|name| name.ends_with(column.as_bytes())) else { return Ok(()) };
        Err(Error::UnsupportedInput(format!("the column `{}` is from an earlier scrub; delete it first", text_of(old))))
    }

    fn annotation_columns(&self) -> Result<Vec<Vec<u8>>, Error> {
        self.reject_existing_column(VERDICT_COLUMNS[0])?;
        let prefixes = self.phone_columns.iter().map(|column| [&self.column_names[*column], b"_".as_slice()].concat());
        let columns = |prefix: Vec<u8>| VERDICT_COLUMNS.map(|name| [&prefix, name.as_bytes()].concat());
        Ok([Vec::new()].into_iter().chain(prefixes).flat_map(columns).collect())
    }

    pub fn write_row(&mut self, row: &CheckedRow<'_>) -> Result<(), Error> {
        let CheckedRow { text, results, .. } = *row;
        let is_annotated = self.scrub.mode == ScrubMode::Annotate;
        // An empty line is a row only in a table of one column.
        if text.is_empty() && self.column_names.len() > 1 {
            return Ok(if is_annotated { self.outputs[0].write_row(b"") } else { Ok(()) }?);
        }
        let (decision, cause) = (decide(results, self.scrub.mode), worst(results));
        let unchecked = match row.error {
            _ if cause.is_some() => None,
            Some(error) => Some(ScrubOutcome::from_error(error)),
            None => Some(ScrubOutcome::without_check(ScrubVerdict::NoNumber, String::new())),
        };
        let outcome = cause
            .map(|result| result.outcome)
            .or(unchecked.as_ref())
            .expect("a row has either a result or an unchecked outcome");
        self.tally.add_row(decision, outcome, results);
        // An annotated row shows each of its CLEAR columns as callable.
        if let Some(clean) = self.clean.as_mut().filter(|_| is_annotated || decision != RowDecision::Blocked) {
            clean.add_row(results, row.states);
        }

        let is_clean_file = !is_annotated && decision != RowDecision::Blocked;
        let is_unsplit = matches!(row.error, Some(LineError::OpenQuote | LineError::CarriageReturn));
        if is_unsplit || (row.error.is_some() && self.formatter.overflows(text)) {
            self.formatter.copy_malformed(text);
        } else {
            let aligned = !is_clean_file || self.scrub.with_hours || self.scrub.with_warnings;
            self.formatter.copy(text, (aligned, decision == RowDecision::Blanked), |column| match decision {
                RowDecision::Blanked if is_blocked(results, column) => CellEdit::Empty,
                _ if results.iter().any(|result| result.column == column && result.number.is_some()) => CellEdit::Keep,
                _ => CellEdit::Escape,
            });
        }
        if !is_clean_file {
            self.add_verdict(Some(outcome));
            if is_annotated {
                for index in 0..self.phone_columns.len() {
                    let column_results = results.iter().filter(|result| result.column == self.phone_columns[index]);
                    self.add_verdict(
                        worst(column_results).map(|result| result.outcome).or(row.error.and(Some(outcome))),
                    );
                }
            } else {
                let number = cause.and_then(|result| result.number).map(|number| number.text());
                self.formatter.add_cell(number.as_ref().map_or(b"", |text| text.as_bytes()));
                self.formatter.add_cell(cause.map_or(b"", |result| shortened(&self.column_names[result.column])));
                self.formatter.add_cell(row.line.to_string().as_bytes());
                self.formatter.add_cell(outcome.lists.join(" / ").as_bytes());
            }
        }
        if self.scrub.with_hours && (is_annotated || is_clean_file) {
            for column in &self.phone_columns {
                // A cell can have several numbers.
                let is_kept = !is_clean_file || !is_blocked(results, *column);
                let hours = results
                    .iter()
                    .filter(|result| is_kept && result.column == *column)
                    .filter_map(|result| result.hours);
                for part in 0..HOURS_COLUMNS.len() {
                    self.formatter.add_cell(
                        Vec::from_iter(hours.clone().map(|values| values[part].as_str())).join(" / ").as_bytes(),
                    );
                }
            }
        }
        if self.scrub.with_warnings && (is_annotated || is_clean_file) {
            let codes = dnc_diagnostic::distinct(warnings(results).map(|warning| warning.code.as_str()));
            self.formatter.add_cell(codes.join(" ").as_bytes());
        }
        self.write_to(usize::from(!is_annotated && !is_clean_file))
    }

    /// Writes the formatter's row to one of the outputs.
    fn write_to(&mut self, output: usize) -> Result<(), Error> {
        self.output_bytes += self.formatter.row.len() as u64;
        if self.output_bytes > self.scrub.max_output_bytes {
            return Err(Error::OutputTooLarge(self.scrub.max_output_bytes));
        }
        Ok(self.outputs[output].write_row(&self.formatter.row)?)
    }

    fn add_verdict(&mut self, outcome: Option<&ScrubOutcome>) {
        self.formatter.add_cell(outcome.map_or("", |outcome| outcome.verdict.as_str()).as_bytes());
        self.formatter.add_cell(outcome.map_or("", |outcome| &outcome.reason).as_bytes());
    }

    pub fn finish(mut self) -> Result<SortedRows, Error> {
        if self.outputs.is_empty() {
            return Err(Error::UnsupportedInput("the file has no table with phone numbers".into()));
        }
        self.tally.formulas_escaped = self.formatter.escaped_cells;
        let files = self.outputs.into_iter().map(OutputFile::finish).collect::<Result<_, _>>()?;
        Ok(SortedRows {
            files,
            tally: self.tally,
            clean_numbers: self.clean.and_then(|clean| clean.finish(self.scrub)),
        })
    }
}
