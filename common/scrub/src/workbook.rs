//! Writes rows to an Excel workbook. Cells keep their values and types, but not their formatting or formulas.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use rust_xlsxwriter::{ExcelDateTime, Format, Workbook, Worksheet, XlsxError};

use crate::format::{cells, unquoted};

/// Excel shows longer integers in scientific notation by default, and drops their digits when it exports them.
const LONG_INTEGER: f64 = 1e11;

/// A workbook whose rows are spooled to disk until it is saved.
pub struct WorkbookWriter {
    workbook: Workbook,
    sheet_count: usize,
    next_row: u32,
    formats: Formats,
}

struct Formats {
    integer: Format,
    date: Format,
    time: Format,
}

impl WorkbookWriter {
    pub fn new(spool_directory: &Path) -> io::Result<Self> {
        let mut workbook = Workbook::new();
        workbook.set_tempdir(spool_directory).map_err(io::Error::other)?;
        let [integer, date, time] =
            ["0", "yyyy-mm-dd", "yyyy-mm-dd hh:mm:ss"].map(|pattern| Format::new().set_num_format(pattern));
        Ok(Self { workbook, sheet_count: 0, next_row: 0, formats: Formats { integer, date, time } })
    }

    /// Starts a sheet. It gets a default name if Excel would reject this one.
    pub fn start_sheet(&mut self, name: &str) -> io::Result<()> {
        let is_taken = self.workbook.worksheet_from_name(name).is_ok();
        let sheet = self.workbook.add_worksheet_with_constant_memory().map_err(io::Error::other)?;
        if !is_taken {
            let _ = sheet.set_name(name);
        }
        (self.sheet_count, self.next_row) = (self.sheet_count + 1, 0);
        Ok(())
    }

    /// Writes a row in the form that [`dnc_files::LeadRow::text`] describes.
    pub fn write_row(&mut self, row: &[u8]) -> io::Result<()> {
        let sheet = self.workbook.worksheet_from_index(self.sheet_count - 1).map_err(io::Error::other)?;
        for (cell, column) in cells(row, Some(b',')).into_iter().zip(0..).filter(|(cell, _)| !cell.is_empty()) {
            write_cell(sheet, self.next_row, column, cell, &self.formats).map_err(|error| match error {
                XlsxError::IoError(error) => error,
                error => io::Error::new(io::ErrorKind::InvalidData, error),
            })?;
        }
        self.next_row += 1;
        Ok(())
    }

    pub fn save(mut self, file: &mut File) -> io::Result<()> {
        let mut out = BufWriter::new(file);
        self.workbook.save_to_writer(&mut out).map_err(io::Error::other)?;
        out.flush()
    }
}

fn write_cell(sheet: &mut Worksheet, row: u32, column: u16, cell: &[u8], formats: &Formats) -> Result<(), XlsxError> {
    let text = unquoted(cell);
    let text = String::from_utf8_lossy(&text);
    if cell.starts_with(b"\"") {
        sheet.write_string(row, column, text.replace('\r', "\n"))
    } else if let Ok(value) = text.parse::<bool>() {
        sheet.write_boolean(row, column, value)
    } else if let Ok(value) = text.parse::<f64>() {
        if value.abs() >= LONG_INTEGER && value.fract() == 0.0 {
            sheet.write_number_with_format(row, column, value, &formats.integer)
        } else {
            sheet.write_number(row, column, value)
        }
    } else if let Ok(value) = ExcelDateTime::parse_from_str(&text) {
        let format = if text.ends_with("T00:00:00Z") { &formats.date } else { &formats.time };
        sheet.write_datetime_with_format(row, column, value, format)
    } else {
        sheet.write_string(row, column, text)
    }
    .map(drop)
}
