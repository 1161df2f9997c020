//! Reading list files: whatever form a Do-Not-Call list comes in, its numbers come out one by one.
//!
//! A list that is read wrongly is a list of numbers that get called. So this room refuses rather than guesses: a file
//! that ends too early, a line that is no number, a number outside the area that the file says it is for, a change
//! that does something unknown, an ambiguous header. What it reports names lines, never their content.
//!
//! It never opens files, never keeps more than a buffer of them in memory, and never infers which areas a list covers
//! from the numbers in it: coverage is what a file's name and tags declare ([`Declared`]).
//!
//! [`read`] below is the way in, and [`preview()`] the way to look first. From there: `archive.rs` unpacks zips,
//! `decode.rs` makes UTF-8 of UTF-16, `detect.rs` tells the format, `text.rs`, `change.rs`, `xml.rs` and `mapped.rs` each
//! read one, `field.rs` and `time.rs` turn digits into numbers and times, `tally.rs` counts and judges, `input.rs` holds
//! the buffer and the limits. [`Changes`] puts the items of change lists in order.
//!
//! What people make takes more: `table.rs` reads tables, plain lines and address books, with `header.rs` and
//! `columns.rs` for what columns mean, `records.rs` for rows of several lines, and `cell.rs` for numbers as they are
//! typed; `workbook.rs` makes tables of sheets. [`ReadAs`] tells what was decided, [`Rejects`] gives back what did not
//! load, and [`rows`] hands on whole rows. [`table`] reads tables in which nothing may be guessed.

mod archive;
mod cell;
mod change;
mod changes;
mod columns;
mod csv;
mod dates;
mod decode;
mod detect;
mod entry;
mod error;
mod field;
mod header;
mod input;
mod mapped;
mod mapping;
mod name;
mod options;
mod pattern;
mod plain;
mod preview;
mod read_as;
mod records;
mod rejects;
mod rows;
mod split;
pub mod spreadsheet;
mod summary;
mod table;
mod tally;
mod text;
mod time;
mod workbook;
mod xml;

use std::cell::Cell;
use std::io::{self, Cursor, Read, Seek, SeekFrom};

pub use changes::{AmbiguousChange, BlockChange, Changes, Latest, Settled, TooManyChanges};
pub use decode::{Encoding, text_of, utf8};
pub use dnc_core::list_name::{BadNamePattern, Declared, NamePattern, declared_by, declared_by_name};
pub use dnc_core::registry::{Format, UnknownFormatName};
pub use entry::{Action, Entry, ListChange, ListKind};
pub use error::{LineError, ListFileError, SinkError};
pub use mapping::{
    ActionColumn, BadMapping, Columns, Layout, Mapping, NumberColumns, Position, TimeColumn, TimeFormat,
};
pub use options::Options;
pub use plain::{Cells, table};
pub use preview::{FilePreview, Preview, preview};
pub use read_as::ReadAs;
pub use rejects::{REASON_COLUMN, Rejects};
pub use rows::{FileRow, rows};
pub use summary::{BadLine, FileSummary, Summary, Times};

use decode::FromUtf16;
use input::{Budget, Input, ReadSeek, Tracked};
use tally::{Sink, Tally};

/// How Excel's files began before they were archives, and begin if they have a password.
const OLD_WORKBOOK: &[u8] = b"\xd0\xcf\x11\xe0";

/// Reads a list file, or a zip of them, from its beginning, and hands every number, or every change, to `sink`.
///
/// `name` is the file's own name: it may declare the list's area and date, and stands in reports. `progress` is told
/// how far into `input` reading has come, in bytes of the file as it is (compressed, if it is a zip).
///
/// Entries reach `sink` while later lines are still unread. **Until this returns `Ok`, what the sink got is not the
/// list**: the caller throws it away on any error. Numbers that a file repeats come repeatedly, and changes in the
/// order of the file, which need not be that of their times. All entries are of [`Summary::kind`].
pub fn read<R, E>(
    name: &str,
    mut input: R,
    options: &Options,
    sink: &mut dyn FnMut(Entry) -> Result<(), E>,
    progress: &mut dyn FnMut(u64),
) -> Result<Summary, ListFileError>
where
    R: Read + Seek,
    E: Into<SinkError>,
{
    let name = name::printable_name(name);
    let mut sink = Sink(sink);
    let tally = Tally::new(options, &mut sink);
    read_any(&name, &mut input, options, tally, progress)
}

fn read_any(
    name: &str,
    input: &mut dyn ReadSeek,
    options: &Options,
    mut tally: Tally<'_>,
    progress: &mut dyn FnMut(u64),
) -> Result<Summary, ListFileError> {
    let (length, magic) = measure(input).map_err(|source| ListFileError::read(name, source))?;
    let position = Cell::new(0);
    let mut source = Tracked::new(input, &position);
    if archive::is_zip(&magic) {
        let mut budget = Budget::new(options, Some(length), &position, progress);
        let skipped = archive::each(name, length, &mut source, options, &mut |file, outer, source| {
            read_file(file, outer, source, options, &mut budget, &mut tally)
        })?;
        tally.skip(skipped);
    } else {
        let mut budget = Budget::new(options, None, &position, progress);
        read_file(name, &Declared::default(), &mut source, options, &mut budget, &mut tally)?;
    }
    tally.refuse_deletions_alone(options)?;
    tally.finish()
}

/// Reads one list that is not packed. `outer` is what the archive around it declares.
fn read_file(
    name: &str,
    outer: &Declared,
    source: &mut dyn Read,
    options: &Options,
    budget: &mut Budget<'_>,
    tally: &mut Tally<'_>,
) -> Result<(), ListFileError> {
    decoded(name, source, &mut |source, encoding| read_text(name, outer, source, encoding, options, budget, tally))
}

/// Hands on a source as UTF-8, or as what is read like it, and says what it was.
fn decoded(
    name: &str,
    source: &mut dyn Read,
    then: &mut dyn FnMut(&mut dyn Read, Encoding) -> Result<(), ListFileError>,
) -> Result<(), ListFileError> {
    let (head, length) = decode::head_of(source).map_err(|error| ListFileError::read(name, error))?;
    let head = &head[..length];
    if head == OLD_WORKBOOK {
        let why = "legacy (.xls) and password-protected Excel workbooks are not supported".into();
        return Err(ListFileError::Workbook { file: name.into(), why });
    }
    let mut whole = Cursor::new(head).chain(source);
    match decode::utf16(head) {
        Some(decoder) => then(&mut FromUtf16::new(decoder, whole), Encoding::Utf16),
        None => then(&mut whole, Encoding::Utf8),
    }
}

/// The same, once it is UTF-8 or something like it.
fn read_text(
    name: &str,
    outer: &Declared,
    source: &mut dyn Read,
    encoding: Encoding,
    options: &Options,
    budget: &mut Budget<'_>,
    tally: &mut Tally<'_>,
) -> Result<(), ListFileError> {
    let mut input = Input::new(name, source, options, budget);
    input.begin()?;
    if archive::is_zip(input.window()) {
        return Err(ListFileError::NestedArchive { file: name.into() });
    }
    let declared = options.declared(name).within(outer).ok_or_else(|| ListFileError::Conflict { file: name.into() })?;
    if let Some(mapping) = options.mapping()? {
        tally.begin(name, declared, Format::Mapped, mapping.kind())?;
        tally.encoding(encoding);
        mapped::read(&mut input, options, mapping, tally)?;
        return tally.end();
    }
    let format = match options.format {
        Some(format) => format,
        None => detect::format_of(name, input.window(), input.is_at_end(), input.limit(), options)?,
    };
    let kind = if format == Format::Change { ListKind::Changes } else { ListKind::Full };
    tally.begin(name, declared, format, kind)?;
    tally.encoding(encoding);
    match format {
        Format::FtcFlat | Format::Digits => text::read(&mut input, options, tally)?,
        Format::Csv | Format::Vcard => csv::read(format, &mut input, options, tally)?,
        Format::Xml => xml::read(&mut input, options, tally)?,
        Format::Change => change::read(&mut input, options, tally)?,
        Format::Mapped => return Err(ListFileError::MappingAndFormat(format)),
    }
    tally.end()
}

/// The length of the input and its first bytes; leaves it at its beginning.
fn measure(input: &mut dyn ReadSeek) -> io::Result<(u64, [u8; 4])> {
    let length = input.seek(SeekFrom::End(0))?;
    input.seek(SeekFrom::Start(0))?;
    let mut magic = [0; 4];
    if length >= 4 {
        input.read_exact(&mut magic)?;
        input.seek(SeekFrom::Start(0))?;
    }
    Ok((length, magic))
}
