//! A dry run: how a lead file would be read. Nothing is checked.

use std::io::{Read, Seek};

use dnc_files::{LeadRow, LeadSink, LeadTable, LineError, SinkError, text_of};
use serde::Serialize;
use utoipa::ToSchema;

use crate::batcher::is_dialable;
use crate::format::{cells, column_names, unquoted};
use crate::{Error, Scrub, TableSummary};

const SAMPLE_ROWS: usize = 5;
const SAMPLE_CELL_CHARS: usize = 64;

/// How a lead file would be read.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
#[schema(as = ScrubPreview)]
pub struct Preview {
    /// The file's table, or the workbook's sheets.
    pub tables: Vec<TablePreview>,
    /// What would be skipped or assumed.
    pub notes: Vec<String>,
    /// The same as `notes`, with codes and parameters.
    #[schema(required = false)]
    pub diagnostics: Vec<dnc_diagnostic::Diagnostic>,
}

/// One table of a lead file.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
#[schema(as = ScrubTablePreview)]
pub struct TablePreview {
    /// The sheet or file name.
    pub name: String,
    /// The column names.
    pub columns: Vec<String>,
    /// The columns whose numbers would be checked, as indexes into `columns`.
    pub phone_columns: Vec<usize>,
    /// The columns from which a lead's state would be read, in the same form.
    #[schema(required = false)]
    pub address_columns: Vec<usize>,
    /// The first 5 rows, with long cells shortened.
    pub sample: Vec<Vec<String>>,
    /// The count of rows.
    pub rows: u64,
    /// The count of numbers that would be checked.
    pub numbers: u64,
    /// The count of rows that are malformed or have an invalid number.
    pub invalid_rows: u64,
    /// The count of rows that the file's own do-not-call column or the row filter blocks.
    #[schema(required = false)]
    pub excluded_rows: u64,
}

#[derive(Default)]
struct Collector {
    max_tables: usize,
    preview: Preview,
    delimiter: Option<u8>,
}

/// Reads the whole file. This blocks.
pub fn preview(scrub: &Scrub, input: impl Read + Seek) -> Result<Preview, Error> {
    let mut collector = Collector { max_tables: scrub.max_tables, ..Collector::default() };
    let notes =
        dnc_files::leads(&scrub.file_name, input, &scrub.effective_read_options(), &mut collector, &mut |_| {})?;
    collector.preview.diagnostics.extend(dnc_files::reading_notes(notes));
    Ok(Preview { notes: dnc_diagnostic::messages(&collector.preview.diagnostics), ..collector.preview })
}

impl LeadSink for Collector {
    fn table(&mut self, table: LeadTable) -> Result<(), SinkError> {
        crate::check_table_count(self.preview.tables.len() + 1, self.max_tables)?;
        self.delimiter = table.delimiter;
        self.preview.tables.push(TablePreview {
            name: TableSummary::new(&table).name,
            columns: column_names(&table).iter().map(|name| display_text(name)).collect(),
            phone_columns: table.phone_columns,
            address_columns: table.address_columns.iter().map(|(index, _)| *index).collect(),
            ..TablePreview::default()
        });
        self.preview.diagnostics.extend(table.notes);
        Ok(())
    }

    fn row(&mut self, row: LeadRow<'_>) -> Result<(), SinkError> {
        let table = self.preview.tables.last_mut().ok_or("a row came before its table")?;
        if row.text.is_empty() && table.columns.len() > 1 {
            return Ok(());
        }
        if table.sample.len() < SAMPLE_ROWS {
            table
                .sample
                .push(cells(row.text, self.delimiter).iter().map(|cell| display_text(&unquoted(cell))).collect());
        }
        let is_invalid =
            |phone: &dnc_files::LeadPhone| phone.number.is_err() && is_dialable(&row, phone, self.delimiter);
        table.rows += 1;
        table.numbers += row.phones.iter().filter(|phone| row.bad.is_none() && phone.number.is_ok()).count() as u64;
        let is_excluded = row.bad == Some(LineError::Filtered)
            || row.phones.iter().any(|phone| phone.number == Err(LineError::MarkedDoNotCall));
        table.excluded_rows += u64::from(is_excluded);
        table.invalid_rows += u64::from(!is_excluded && (row.bad.is_some() || row.phones.iter().any(is_invalid)));
        Ok(())
    }
}

fn display_text(cell: &[u8]) -> String {
    text_of(cell).chars().take(SAMPLE_CELL_CHARS).map(|c| if c.is_control() { ' ' } else { c }).collect()
}
