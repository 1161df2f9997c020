//! Tables and address books: each row's numbers go to the tally.

use super::input::Input;
use super::table::Table;
use super::tally::Tally;
use super::{Format, ListFileError, Options};

/// Reads the whole file.
pub(super) fn read(
    format: Format,
    input: &mut Input<'_, '_>,
    options: &Options,
    tally: &mut Tally<'_>,
) -> Result<(), ListFileError> {
    let mut line = tally.line();
    let (mut table, header) = Table::open(format, input, options, &mut line)?;
    if line > tally.line() {
        tally.header(&header);
    }
    tally.next_lines(line - tally.line());
    while let Some(row) = table.next(input, tally.line())? {
        for &number in table.numbers() {
            tally.accept(number, row.offset)?;
        }
        if let Some(why) = row.bad {
            tally.reject(row.offset, why)?;
        }
        tally.give_back(|| table.cells());
        tally.next_lines(row.lines);
    }
    tally.read_as(table.read_as());
    Ok(())
}
