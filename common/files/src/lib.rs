//! Reading list files: whatever form a Do-Not-Call list comes in, its numbers come out one by one.
//!
//! A list that is read wrongly is a list of numbers that get called. So this room refuses rather than guesses: a file
//! that ends too early, a line that is no number, a number outside the area that the file says it is for, a change
//! that does something unknown, an ambiguous header. What it reports names lines, never their content.
//!
//! It never opens files, never keeps more than a buffer of them in memory, and never infers which areas a list covers
//! from the numbers in it: coverage is what a file's name and tags declare ([`ListMetadata`]).
//!
//! The entry points are [`read`] for lists, [`preview()`] for their first rows, [`rows`] for opt-outs, [`leads`] for lead
//! files and [`table`] for exemptions. All get their text from `walk.rs`. `containers.rs` unpacks archives
//! (`archive.rs`), gzip, workbooks (`workbook.rs`), JSON (`json.rs`) and UTF-16 (`decode.rs`), which a server does in a child
//! process ([`isolation`]). `input.rs` has the buffer and the limits.
//!
//! `detect.rs` identifies the format. `text.rs`, `change.rs`, `xml.rs` and `mapped.rs` each read one, `field.rs` and `time.rs`
//! parse numbers and times, and `tally.rs` counts and validates. [`Changes`] orders the items of change lists.
//!
//! `table.rs` reads tables, plain lines and address books. `header.rs` finds the header, `meaning.rs` assigns the columns their
//! roles by name (`columns.rs`) and content (`sample.rs`), `flags.rs` selects rows, `records.rs` joins multiline rows, and
//! `cell.rs` parses typed numbers. [`ReadAs`] reports what was decided, and [`Rejects`] returns the rows that did not load.

mod archive;
mod cancelable;
mod cell;
mod change;
mod changes;
mod column_mapping;
mod columns;
mod containers;
mod csv;
mod dates;
mod decode;
mod detect;
mod entry;
mod error;
mod field;
mod flags;
mod header;
mod input;
pub mod isolation;
mod json;
mod leads;
mod mapped;
mod mapping;
mod meaning;
mod name;
mod options;
mod pattern;
mod plain;
mod preview;
mod read_as;
mod reasons;
mod records;
mod reject_table;
mod rejects;
mod rows;
mod sample;
mod split;
pub mod spreadsheet;
mod summary;
mod table;
mod tally;
mod text;
mod time;
mod walk;
mod wireless_blocks;
mod workbook;
mod xml;

use std::io::{Read, Seek};

pub use cancelable::Cancelable;
pub use cell::{phone_number, phone_numbers};
pub use changes::{AmbiguousChange, BlockChange, Changes, Latest, Settled, TooManyChanges};
pub use column_mapping::{ColumnMapping, plain_name};
pub use dates::{Dates, is_placeholder_date};
pub use decode::{Encoding, text_of, utf8};
pub use dnc_core::list_name::{ListMetadata, NamePattern, NamePatternError, parse_ftc_name, parse_list_name};
pub use dnc_core::registry::{Format, ParseFormatError};
pub use entry::{Action, Entry, ListChange, ListKind};
pub use error::{LineError, ListFileError, SinkError};
use input::Input;
pub use leads::{LeadPhone, LeadRow, LeadSink, LeadTable, leads};
pub use mapping::{
    ActionColumn, BadMapping, Columns, Layout, Mapping, NumberColumns, Position, TimeColumn, TimeFormat,
};
pub use options::{Options, Purpose};
pub use plain::{Cells, table, table_with_local_times};
pub use preview::{FilePreview, Preview, preview};
pub use read_as::ReadAs;
pub use reasons::failure_kind;
pub use reasons::reading_notes;
pub use reject_table::RejectTable;
pub use rejects::{REASON_COLUMN, Rejects};
pub use rows::{FileRow, rows};
pub use split::cell_spans;
pub use summary::{BadLine, FileSummary, Summary, Times};
use tally::{Sink, Tally};
use walk::{Part, walk};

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
    let mut sink = Sink(sink);
    let mut tally = Tally::new(options, &mut sink);
    let skipped =
        walk(name, &mut input, options, progress, &mut |part, input| read_part(part, input, options, &mut tally))?;
    tally.skip(skipped);
    tally.refuse_deletions_alone(options)?;
    tally.finish()
}

/// Reads one list.
fn read_part(
    part: &Part<'_>,
    input: &mut Input<'_, '_>,
    options: &Options,
    tally: &mut Tally<'_>,
) -> Result<(), ListFileError> {
    let Part { name, outer, encoding, .. } = *part;
    let declared = options
        .declared(name)
        .merge_with_archive(outer)
        .ok_or_else(|| ListFileError::Conflict { file: name.into() })?;
    if options.purpose == Purpose::WirelessBlocks {
        tally.begin(name, declared, Format::Csv, ListKind::Full)?;
        wireless_blocks::read(input, tally)?;
        return tally.end();
    }
    if let Some(mapping) = options.mapping()? {
        tally.begin(name, declared, Format::Mapped, mapping.kind())?;
        tally.encoding(encoding);
        mapped::read(input, options, mapping, tally)?;
        return tally.end();
    }
    let format = detect::format(input, options)?;
    let kind = if format == Format::Change { ListKind::Changes } else { ListKind::Full };
    tally.begin(name, declared, format, kind)?;
    tally.encoding(encoding);
    match format {
        Format::FtcFlat | Format::Digits => text::read(input, options, tally)?,
        Format::Csv | Format::Vcard => csv::read(format, input, options, tally)?,
        Format::Xml => xml::read(input, options, tally)?,
        Format::Change => change::read(input, options, tally)?,
        Format::Mapped => return Err(ListFileError::MappingAndFormat(format)),
    }
    tally.end()
}
