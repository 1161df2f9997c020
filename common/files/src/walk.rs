//! The one walk over a file's containers: archives, compression, workbooks and encodings. Every reader gets plain text from it.

use std::cell::Cell;
use std::io::{self, Cursor, Read, SeekFrom};

use flate2::read::MultiGzDecoder;

use super::archive::{self, Archive};
use super::decode::{self, FromUtf16};
use super::input::{Budget, Input, ReadSeek, Tracked};
use super::name::printable_name;
use super::{Encoding, ListFileError, ListMetadata, Options, json, workbook};

/// The signature of legacy and password-protected Excel workbooks.
const OLD_WORKBOOK: &[u8] = b"\xd0\xcf\x11\xe0";
const GZIP: &[u8] = b"\x1f\x8b";
/// An archive or workbook inside an archive is held in memory, up to this size.
const MAX_INNER_BYTES: u64 = 64 << 20;
/// The most archives around a file. A workbook does not count as one.
const MAX_DEPTH: usize = 2;

/// One text of a file: the file itself, an archive member or a sheet.
pub(super) struct Part<'a> {
    /// Its name in reports.
    pub name: &'a str,
    /// The name of the file that contains it, and the sheet's name if that is a workbook.
    pub file: &'a str,
    pub sheet: Option<&'a str>,
    /// What the names of the archives around it declare.
    pub outer: &'a ListMetadata,
    pub encoding: Encoding,
}

/// Receives each part, with its text.
pub(super) type Visit<'a> = dyn FnMut(&Part<'_>, &mut Input<'_, '_>) -> Result<(), ListFileError> + 'a;

struct Walk<'a, 'b> {
    options: &'a Options,
    budget: Budget<'b>,
    visit: &'a mut Visit<'a>,
    skipped: Vec<String>,
    /// Members of all archives so far.
    members: usize,
}

/// Visits every part of a file. Returns the names of the members and sheets that were skipped.
pub(super) fn walk(
    name: &str,
    input: &mut dyn ReadSeek,
    options: &Options,
    progress: &mut dyn FnMut(u64),
    visit: &mut Visit<'_>,
) -> Result<Vec<String>, ListFileError> {
    let name = &printable_name(name);
    let (length, magic) = measure(input).map_err(|source| ListFileError::read(name, source))?;
    let position = Cell::new(0);
    let mut source = Tracked::new(input, &position);
    let is_zip = archive::is_zip(&magic);
    let budget = Budget::new(options, (is_zip || magic.starts_with(GZIP)).then_some(length), &position, progress);
    let mut visit = |part: &Part<'_>, input: &mut Input<'_, '_>| visit(part, input);
    let mut walk = Walk { options, budget, visit: &mut visit, skipped: Vec::new(), members: 0 };
    match is_zip {
        true => walk.archive(name, length, &mut source, &ListMetadata::default(), 0)?,
        false => walk.stream(name, &mut source, &ListMetadata::default(), 0, false)?,
    }
    Ok(walk.skipped)
}

/// A note that names skipped members and sheets.
pub(super) fn skipped_note(skipped: &[String]) -> Option<String> {
    (!skipped.is_empty()).then(|| format!("skipped: {}", super::name::some_of(skipped)))
}

// === impl Walk ===

impl Walk<'_, '_> {
    /// `depth` is the number of archives around this one.
    fn archive(
        &mut self,
        name: &str,
        length: u64,
        source: &mut dyn ReadSeek,
        outer: &ListMetadata,
        depth: usize,
    ) -> Result<(), ListFileError> {
        let options = self.options;
        let archive: Archive<'_> = archive::open(name, length, source, options)?;
        let outer = &options
            .declared(name)
            .merge_with_archive(outer)
            .ok_or_else(|| ListFileError::Conflict { file: name.into() })?;
        let skipped = if workbook::is_workbook(&archive) {
            let mut book = workbook::open(name, archive, options)?;
            if depth > 0 {
                self.budget.spend(book.unpacked_bytes, name)?;
            }
            book.each(&mut |file, sheet, source| {
                self.text(&Part { name: file, file: name, sheet: Some(sheet), outer, encoding: Encoding::Utf8 }, source)
            })?
        } else {
            if depth >= MAX_DEPTH {
                return Err(ListFileError::NestedArchive { file: name.into() });
            }
            self.members += archive.len();
            if self.members > options.max_files {
                return Err(ListFileError::TooManyFiles { file: name.into(), max: options.max_files });
            }
            archive::each(name, archive, options, &mut |file, source| {
                self.stream(file, source, outer, depth + 1, false)
            })?
        };
        self.skipped.extend(skipped);
        Ok(())
    }

    /// Reads a source that cannot seek. Its first bytes tell what it is.
    fn stream(
        &mut self,
        name: &str,
        source: &mut dyn Read,
        outer: &ListMetadata,
        depth: usize,
        is_inflated: bool,
    ) -> Result<(), ListFileError> {
        let unreadable = |error| ListFileError::read(name, error);
        let (head, length) = decode::head_of(source).map_err(unreadable)?;
        let head = &head[..length];
        let mut whole = Cursor::new(head).chain(source);
        if head == OLD_WORKBOOK {
            let why = "legacy (.xls) and password-protected Excel workbooks are not supported".into();
            return Err(ListFileError::Workbook { file: name.into(), why });
        }
        if head.starts_with(GZIP) {
            if is_inflated {
                return Err(ListFileError::NestedArchive { file: name.into() });
            }
            let name = name.strip_suffix(".gz").unwrap_or(name);
            return self.stream(name, &mut MultiGzDecoder::new(whole), outer, depth, true);
        }
        if archive::is_zip(head) {
            let mut bytes = Vec::new();
            let length = whole.take(MAX_INNER_BYTES + 1).read_to_end(&mut bytes).map_err(unreadable)? as u64;
            self.budget.spend(length, name)?;
            if length > MAX_INNER_BYTES {
                return Err(ListFileError::NestedArchive { file: name.into() });
            }
            return self.archive(name, length, &mut Cursor::new(bytes), outer, depth.max(1));
        }
        let part = |encoding| Part { name, file: name, sheet: None, outer, encoding };
        match decode::utf16(head) {
            Some(decoder) => self.text(&part(Encoding::Utf16), &mut FromUtf16::new(decoder, whole)),
            None => self.text(&part(Encoding::Utf8), &mut whole),
        }
    }

    fn text(&mut self, part: &Part<'_>, source: &mut dyn Read) -> Result<(), ListFileError> {
        let mut input = Input::new(part.name, source, self.options, &mut self.budget);
        input.begin()?;
        if self.options.mapping.is_some() || !json::is_json(input.window()) {
            return (self.visit)(part, &mut input);
        }
        let table = json::to_csv(&mut input)?;
        let mut table = table.as_slice();
        let mut input = Input::new(part.name, &mut table, self.options, &mut self.budget);
        input.begin()?;
        (self.visit)(part, &mut input)
    }
}

/// The length of the input and its first bytes. Leaves it at its start.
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
