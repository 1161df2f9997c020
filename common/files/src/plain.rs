//! One table whose columns mean what they are called, for files that permit calls. Only titles and blank lines are skipped.

use std::io::{Read, Seek};

use super::decode::text_of;
use super::header::{self, DELIMITERS};
use super::input::Input;
use super::name::printable_name;
use super::records::Records;
use super::split::{Splitter, without_end};
use super::walk::{skipped_note, walk};
use super::{LineError, ListFileError, Options, Purpose, detect};

/// The cells of a line, or why it cannot be split.
pub type Cells = Result<Vec<String>, LineError>;

/// Reads a table, or the one table of a workbook or an archive, and hands each line to `each` with its number. The first
/// one names the columns. A workbook that hides rows is refused: they may be those that somebody meant to leave out.
/// Returns notes about what was skipped.
pub fn table<R: Read + Seek>(
    name: &str,
    input: R,
    options: &Options,
    each: &mut dyn FnMut(u64, Cells),
) -> Result<Vec<String>, ListFileError> {
    read(name, input, options, false, each)
}

/// The same, but a workbook's dates and times have no time zone, as in the workbook. [`table`] gives them as UTC.
pub fn table_with_local_times<R: Read + Seek>(
    name: &str,
    input: R,
    options: &Options,
    each: &mut dyn FnMut(u64, Cells),
) -> Result<Vec<String>, ListFileError> {
    read(name, input, options, true, each)
}

fn read<R: Read + Seek>(
    name: &str,
    mut input: R,
    options: &Options,
    local_times: bool,
    each: &mut dyn FnMut(u64, Cells),
) -> Result<Vec<String>, ListFileError> {
    let options = &Options { purpose: Purpose::Exemptions, ..options.clone() };
    let (mut notes, mut is_second) = (Vec::new(), false);
    let skipped = walk(name, &mut input, options, &mut |_| {}, &mut |part, input| {
        if std::mem::replace(&mut is_second, true) {
            return Err(ListFileError::SeveralTables { file: printable_name(name) });
        }
        detect::reject_messages(input)?;
        let (delimiter, first) = match header::by_name(input.window(), options) {
            Some(header) => (header.delimiter, header.line),
            None => {
                let mut line = input.window().iter().take_while(|byte| **byte != b'\n');
                (line.find(|byte| DELIMITERS.contains(byte)).copied().unwrap_or(b','), 1)
            }
        };
        for line in 1..first {
            input.line(line)?;
        }
        notes.extend((first > 1).then(|| format!("header on line {first}")));
        lines(input, delimiter, first, local_times && part.sheet.is_some(), each)
    })?;
    notes.extend(skipped_note(&skipped));
    Ok(notes)
}

fn lines(
    input: &mut Input<'_, '_>,
    delimiter: u8,
    first: u64,
    drops_zones: bool,
    each: &mut dyn FnMut(u64, Cells),
) -> Result<(), ListFileError> {
    let (mut records, mut aside) = (Records::new(delimiter), Splitter::new(delimiter, true));
    let (mut line, mut columns) = (first, 0);
    loop {
        let mut as_row =
            |text: &[u8]| (aside.split(without_end(text)).is_ok() && aside.count() == columns).then_some(true);
        let Some(record) = records.next(input, line, &mut as_row)? else { return Ok(()) };
        let mut cells: Vec<String> = records.splitter.fields().map(|cell| text_of(cell).trim().to_owned()).collect();
        for cell in cells.iter_mut().filter(|cell| drops_zones && cell.ends_with('Z')) {
            // In a workbook's row, text is quoted and dates are not.
            if records.text().split(|byte| *byte == delimiter).any(|raw| raw == cell.as_bytes()) {
                cell.pop();
            }
        }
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
