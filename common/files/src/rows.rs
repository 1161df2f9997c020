//! Files of numbers, row by row, with all that a row says: for opt-outs, which keep a reason and a name.

use std::io::{Read, Seek};

use super::input::Input;
use super::name::printable_name;
use super::table::Table;
use super::walk::{skipped_note, walk};
use super::{Encoding, Format, LineError, ListFileError, Options, ReadAs, SinkError, detect};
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
/// rows are left out. Gives what was decided, for each list of an archive. A header without rows is
/// not an error, but a file without content is.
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
    let (mut read_as, mut has_content) = (Vec::new(), false);
    let skipped = walk(name, &mut input, options, &mut |_| {}, &mut |part, input| {
        has_content |= !input.is_at_end() || !input.window().trim_ascii().is_empty();
        read_as.push(rows_of(input, part.encoding, options, &mut |row| each(row).map_err(Into::into))?);
        Ok(())
    })?;
    let Some(first) = read_as.first_mut().filter(|_| has_content) else {
        return Err(ListFileError::Empty { file: printable_name(name) });
    };
    first.notes.extend(skipped_note(&skipped));
    Ok(read_as)
}

fn rows_of(
    input: &mut Input<'_, '_>,
    encoding: Encoding,
    options: &Options,
    each: &mut Each<'_>,
) -> Result<ReadAs, ListFileError> {
    let (file, format) = (input.name(), detect::format(input, options)?);
    match format {
        Format::FtcFlat | Format::Digits | Format::Csv | Format::Vcard => {}
        Format::Change | Format::Xml | Format::Mapped => return Err(ListFileError::RegistryList { file: file.into() }),
    }
    let mut line = 1;
    let (mut table, _) = Table::open(format, input, options, &mut line)?;
    while let Some(row) = table.next(input, line)? {
        if row.bad.is_some() || !table.numbers().is_empty() {
            let row = FileRow { line, numbers: table.numbers(), bad: row.bad, cells: table.cells() };
            each(row).map_err(ListFileError::Sink)?;
        }
        line += row.lines;
    }
    let read_as = table.read_as().clone();
    Ok(if encoding == Encoding::Utf8 { read_as } else { ReadAs { encoding, ..read_as } })
}
