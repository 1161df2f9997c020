//! Writes one result file of a scrub in the input's format: CSV with the same encoding and line ending, or an Excel
//! workbook. A [`LeadTable`] describes the format of one input CSV file or sheet.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use dnc_files::{Encoding, LeadTable};
use tempfile::NamedTempFile;

use crate::Error;
use crate::results::temp_file;
use crate::workbook::WorkbookWriter;

const BUFFER_BYTES: usize = 256 << 10;

/// A result file that is being written.
pub struct OutputFile {
    name: String,
    file: NamedTempFile,
    writer: Writer,
}

enum Writer {
    Text { out: BufWriter<File>, is_utf16: bool, line_end: &'static str },
    Workbook(Box<WorkbookWriter>),
}

impl OutputFile {
    /// Creates `stem.csv` or `stem.xlsx`, for the first table of the input.
    pub fn create(directory: &Path, stem: &str, table: &LeadTable) -> io::Result<Self> {
        let file = temp_file(directory)?;
        if let Some(sheet) = &table.sheet {
            let mut workbook = WorkbookWriter::new(directory)?;
            workbook.start_sheet(sheet)?;
            return Ok(Self { name: format!("{stem}.xlsx"), file, writer: Writer::Workbook(Box::new(workbook)) });
        }
        let (mut out, is_utf16) =
            (BufWriter::with_capacity(BUFFER_BYTES, file.reopen()?), table.encoding == Encoding::Utf16);
        if table.has_bom || is_utf16 {
            write_text(&mut out, "\u{feff}".as_bytes(), is_utf16)?;
        }
        let line_end = if table.line_end.is_empty() { "\n" } else { table.line_end };
        let mut output = Self { name: format!("{stem}.csv"), file, writer: Writer::Text { out, is_utf16, line_end } };
        if let Some(delimiter) = table.delimiter.filter(|_| table.declares_delimiter) {
            output.write_row(&[b"sep=".as_slice(), &[delimiter]].concat())?;
        }
        Ok(output)
    }

    /// Starts another sheet. Fails unless both the input and the output are workbooks.
    pub fn start_next_table(&mut self, table: &LeadTable) -> Result<(), Error> {
        match (&mut self.writer, &table.sheet) {
            (Writer::Workbook(workbook), Some(sheet)) => Ok(workbook.start_sheet(sheet)?),
            _ => Err(Error::UnsupportedInput(
                "the archive contains several lead files; unpack it and scrub each one".into(),
            )),
        }
    }

    /// Writes a row. `row` must not include a line ending: text output appends one.
    pub fn write_row(&mut self, row: &[u8]) -> io::Result<()> {
        match &mut self.writer {
            Writer::Text { out, is_utf16, line_end } => {
                write_text(out, row, *is_utf16)?;
                write_text(out, line_end.as_bytes(), *is_utf16)
            }
            Writer::Workbook(workbook) => workbook.write_row(row),
        }
    }

    /// Completes the file, and returns it with its final name.
    pub fn finish(mut self) -> io::Result<(String, NamedTempFile)> {
        match self.writer {
            Writer::Text { mut out, .. } => out.flush()?,
            Writer::Workbook(workbook) => workbook.save(self.file.as_file_mut())?,
        }
        Ok((self.name, self.file))
    }
}

fn write_text(out: &mut impl Write, text: &[u8], is_utf16: bool) -> io::Result<()> {
    if !is_utf16 {
        return out.write_all(text);
    }
    String::from_utf8_lossy(text).encode_utf16().try_for_each(|unit| out.write_all(&unit.to_le_bytes()))
}
