//! One table as it stands, for files whose columns mean what they are called: the first line names them, every other one is
//! a row. Where a list is to lose no number, nothing may be guessed here, and so nothing is passed over but blank lines.

use std::cell::Cell;
use std::io::{Read, Seek};

use super::decode::text_of;
use super::input::{Budget, Input, ReadSeek, Tracked};
use super::records::Records;
use super::split::{Splitter, without_end};
use super::{LineError, ListFileError, Options, archive, decoded, measure, name, workbook};

const DELIMITERS: &[u8] = b",;\t|";

/// The cells of a line, or why it cannot be split.
pub type Cells = Result<Vec<String>, LineError>;

/// Reads a table, or the one table of a workbook or an archive, and hands each line to `each` with its number. The first
/// one names the columns. A workbook that hides rows is refused: they may be those that somebody meant to leave out.
pub fn table<R: Read + Seek>(
    name: &str,
    mut input: R,
    options: &Options,
    each: &mut dyn FnMut(u64, Cells),
) -> Result<(), ListFileError> {
    table_any(&name::printable_name(name), &mut input, options, each)
}

fn table_any(
    name: &str,
    input: &mut dyn ReadSeek,
    options: &Options,
    each: &mut dyn FnMut(u64, Cells),
) -> Result<(), ListFileError> {
    let (length, magic) = measure(input).map_err(|source| ListFileError::read(name, source))?;
    let is_zip = archive::is_zip(&magic);
    let position = Cell::new(0);
    let mut ignore = |_| {};
    let mut budget = Budget::new(options, is_zip.then_some(length), &position, &mut ignore);
    let mut is_second = false;
    let mut visit = |file: &str, source: &mut dyn Read| {
        if std::mem::replace(&mut is_second, true) {
            return Err(ListFileError::SeveralTables { file: name.into() });
        }
        decoded(file, source, &mut |source, _| lines(&mut Input::new(file, source, options, &mut budget), each))
    };
    let mut source = Tracked::new(input, &position);
    if !is_zip {
        return visit(name, &mut source);
    }
    archive::each(name, length, &mut source, options, &mut |file, _, source| visit(file, source))?;
    workbook::refuse_hidden_rows(name, &mut source, options.max_bytes)
}

fn lines(input: &mut Input<'_, '_>, each: &mut dyn FnMut(u64, Cells)) -> Result<(), ListFileError> {
    input.begin()?;
    let delimiter = input.window().iter().find(|byte| **byte == b'\n' || DELIMITERS.contains(byte));
    let delimiter = delimiter.copied().filter(|byte| *byte != b'\n').unwrap_or(b',');
    let (mut records, mut aside) = (Records::new(delimiter), Splitter::new(delimiter, true));
    let (mut line, mut columns) = (1, 0);
    loop {
        let mut is_row = |text: &[u8]| aside.split(without_end(text)).is_ok() && aside.count() == columns;
        let Some(record) = records.next(input, line, &mut is_row)? else { return Ok(()) };
        let cells: Vec<String> = records.splitter.fields().map(|cell| text_of(cell).trim().to_owned()).collect();
        match record.bad {
            Some(why) => each(line, Err(why)),
            None if cells.iter().all(String::is_empty) => {}
            // What is missing may have been the end of an exemption.
            None if !record.ended && cells.last().is_some_and(String::is_empty) => each(line, Err(LineError::CutOff)),
            None => {
                columns = if columns == 0 { cells.len() } else { columns };
                each(line, if cells.len() == columns { Ok(cells) } else { Err(LineError::Columns) });
            }
        }
        line += record.lines;
    }
}
