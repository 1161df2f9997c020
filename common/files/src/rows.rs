//! Files of numbers, row by row, with all that a row says: for opt-outs, which keep a reason and a name.

use std::cell::Cell;
use std::io::{Read, Seek};

use super::input::{Budget, Input, ReadSeek, Tracked};
use super::table::Table;
use super::{
    Encoding, Format, LineError, ListFileError, Options, ReadAs, SinkError, archive, decoded, detect, measure, name,
};
use dnc_core::number::PhoneNumber;

/// A row that holds a number, or should.
pub struct FileRow<'a> {
    /// Its first line, counted from 1.
    pub line: u64,
    /// Its numbers.
    pub numbers: &'a [PhoneNumber],
    /// What is wrong with it; other numbers of it may be good.
    pub bad: Option<LineError>,
    /// Its cells with the names of their columns. A line without columns is one cell without a name.
    pub cells: Vec<(&'a str, String)>,
}

type Each<'a> = dyn FnMut(FileRow<'_>) -> Result<(), SinkError> + 'a;

/// Reads tables, plain lines, address books and workbooks, as [`super::read`] does, and hands each row to `each`. Blank
/// rows are left out. Gives what was decided, for each list of an archive.
pub fn rows<R, E>(
    name: &str,
    mut input: R,
    options: &Options,
    each: &mut dyn FnMut(FileRow<'_>) -> Result<(), E>,
) -> Result<Vec<ReadAs>, ListFileError>
where
    R: Read + Seek,
    E: Into<SinkError>,
{
    rows_any(&name::printable_name(name), &mut input, options, &mut |row| each(row).map_err(Into::into))
}

fn rows_any(
    name: &str,
    input: &mut dyn ReadSeek,
    options: &Options,
    each: &mut Each<'_>,
) -> Result<Vec<ReadAs>, ListFileError> {
    let (length, magic) = measure(input).map_err(|source| ListFileError::read(name, source))?;
    let position = Cell::new(0);
    let mut source = Tracked::new(input, &position);
    let mut ignore = |_| {};
    let is_zip = archive::is_zip(&magic);
    let mut budget = Budget::new(options, is_zip.then_some(length), &position, &mut ignore);
    let mut read_as = Vec::new();
    let mut visit = |file: &str, source: &mut dyn Read| {
        decoded(file, source, &mut |source, encoding| {
            read_as.push(rows_of(file, source, encoding, options, &mut budget, each)?);
            Ok(())
        })
    };
    if is_zip {
        archive::each(name, length, &mut source, options, &mut |file, _, source| visit(file, source))?;
    } else {
        visit(name, &mut source)?;
    }
    Ok(read_as)
}

fn rows_of(
    file: &str,
    source: &mut dyn Read,
    encoding: Encoding,
    options: &Options,
    budget: &mut Budget<'_>,
    each: &mut Each<'_>,
) -> Result<ReadAs, ListFileError> {
    let mut input = Input::new(file, source, options, budget);
    input.begin()?;
    let format = match options.format {
        Some(format) => format,
        None => detect::format_of(file, input.window(), input.is_at_end(), input.limit(), options)?,
    };
    match format {
        Format::FtcFlat | Format::Digits | Format::Csv | Format::Vcard => {}
        Format::Change | Format::Xml | Format::Mapped => return Err(ListFileError::RegistryList { file: file.into() }),
    }
    let mut line = 1;
    let (mut table, _) = Table::open(format, &mut input, options, &mut line)?;
    while let Some(row) = table.next(&mut input, line)? {
        if row.bad.is_some() || !table.numbers().is_empty() {
            let row = FileRow { line, numbers: table.numbers(), bad: row.bad, cells: table.cells() };
            each(row).map_err(ListFileError::Sink)?;
        }
        line += row.lines;
    }
    let read_as = table.read_as().clone();
    Ok(if encoding == Encoding::Utf8 { read_as } else { ReadAs { encoding, ..read_as } })
}
