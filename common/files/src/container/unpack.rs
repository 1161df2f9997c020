//! Unpacks a file's containers into plain texts: archives, compression, workbooks, JSON and UTF-16.
//!
//! This is the only part of reading whose memory depends on the file. A server runs it in [`crate::isolation`].

use std::cell::Cell;
use std::io::{self, Cursor, Read, SeekFrom};

use flate2::read::MultiGzDecoder;

use super::archive::{self, Archive};
use super::encoding::{self, FromUtf16};
use super::input::{BUFFER_BYTES, BYTE_ORDER_MARK, Budget, ReadSeek, Tracked};
use super::{json, workbook};
use crate::{Encoding, ListFileError, ListMetadata, Options};

/// The signature of legacy and password-protected Excel workbooks.
const OLD_WORKBOOK: &[u8] = b"\xd0\xcf\x11\xe0";
const GZIP: &[u8] = b"\x1f\x8b";
/// An archive or workbook inside an archive is held in memory, up to this size.
const MAX_INNER_BYTES: u64 = 64 << 20;
/// A compressed file up to this size is unpacked twice: first only to measure it.
const MAX_MEASURED_BYTES: u64 = 1 << 20;
/// The most archives around a file. A workbook does not count as one.
const MAX_DEPTH: usize = 2;

/// One text of a file: the file itself, an archive member or a sheet.
pub(crate) struct Part<'a> {
    /// Its name in reports.
    pub name: &'a str,
    /// The name of the file that contains it, and the sheet's name if that is a workbook.
    pub file: &'a str,
    pub sheet: Option<&'a str>,
    /// What the names of the archives around it declare.
    pub outer: &'a ListMetadata,
    pub encoding: Encoding,
}

/// Receives each part with its text, and must charge what it reads to the budget.
pub(crate) type Visit<'a> = dyn FnMut(&Part<'_>, &mut dyn Read, &mut Budget<'_>) -> Result<(), ListFileError> + 'a;

/// The size and the first bytes of a file.
pub(crate) struct FileStart {
    pub length: u64,
    head: Vec<u8>,
}

struct Walk<'a, 'b> {
    options: &'a Options,
    budget: Budget<'b>,
    visit: &'a mut Visit<'a>,
    skipped: Vec<String>,
    /// Members of all archives so far.
    members: usize,
    /// Whether this pass only measures the unpacked size. It leaves out workbooks, which measure themselves.
    is_measuring: bool,
}

/// Visits every part of a file. Returns the names of the members and sheets that were skipped.
pub(crate) fn unpack(
    name: &str,
    input: &mut dyn ReadSeek,
    options: &Options,
    progress: &mut dyn FnMut(u64),
    visit: &mut Visit<'_>,
) -> Result<Vec<String>, ListFileError> {
    let start = FileStart::read(input).map_err(|source| ListFileError::read(name, source))?;
    let mut pass = |is_measuring, progress: &mut dyn FnMut(u64), visit: &mut Visit<'_>| {
        input.rewind().map_err(|source| ListFileError::read(name, source))?;
        let position = Cell::new(0);
        let mut source = Tracked::new(input, &position);
        let budget = Budget::new(options, start.is_compressed().then_some(start.length), &position, progress);
        let mut visit = |part: &Part<'_>, text: &mut dyn Read, budget: &mut Budget<'_>| visit(part, text, budget);
        let mut walk = Walk { options, budget, visit: &mut visit, skipped: Vec::new(), members: 0, is_measuring };
        match archive::is_zip(&start.head) {
            true => walk.archive(name, start.length, &mut source, &ListMetadata::default(), 0)?,
            false => walk.stream(name, &mut source, &ListMetadata::default(), 0, false)?,
        }
        Ok(walk.skipped)
    };
    // Unpacking is much cheaper than checking or storing rows, so a small bomb is rejected before its first row.
    if start.is_compressed()
        && start.length <= MAX_MEASURED_BYTES
        && let Err(error @ ListFileError::Bomb { .. }) = pass(true, &mut |_| {}, &mut discard)
    {
        return Err(error);
    }
    pass(false, progress, visit)
}

fn discard(part: &Part<'_>, text: &mut dyn Read, budget: &mut Budget<'_>) -> Result<(), ListFileError> {
    loop {
        match io::copy(&mut text.take(BUFFER_BYTES as u64), &mut io::sink()) {
            Ok(0) => return Ok(()),
            Ok(bytes) => budget.spend(bytes, part.name)?,
            Err(error) => return Err(ListFileError::read(part.name, error)),
        }
    }
}

fn read_head(source: &mut dyn Read) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    source.take(BUFFER_BYTES as u64).read_to_end(&mut head)?;
    Ok(head)
}

fn without_bom(head: &[u8]) -> &[u8] {
    head.strip_prefix(BYTE_ORDER_MARK).unwrap_or(head)
}

impl FileStart {
    pub fn read(input: &mut dyn ReadSeek) -> io::Result<Self> {
        let length = input.seek(SeekFrom::End(0))?;
        input.rewind()?;
        Ok(Self { length, head: read_head(input)? })
    }

    fn is_compressed(&self) -> bool {
        archive::is_zip(&self.head) || self.head.starts_with(GZIP)
    }

    /// Whether the file has no container, so that reading it needs only a fixed buffer.
    pub fn is_plain_text(&self) -> bool {
        let is_utf16 = encoding::head_of(&mut self.head.as_slice())
            .map_or(true, |(head, length)| encoding::utf16(&head[..length]).is_some());
        !self.is_compressed() && !is_utf16 && !json::is_json(without_bom(&self.head))
    }
}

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
            if self.is_measuring {
                return Ok(());
            }
            let mut book = workbook::open(name, archive, options, &self.budget)?;
            if depth > 0 {
                self.budget.spend(book.unpacked_bytes, name)?;
            }
            book.each(&mut |file, sheet, source| {
                let part = Part { name: file, file: name, sheet: Some(sheet), outer, encoding: Encoding::Utf8 };
                (self.visit)(&part, source, &mut self.budget)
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
        let (head, length) = encoding::head_of(source).map_err(unreadable)?;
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
        match encoding::utf16(head) {
            Some(decoder) => self.text(&part(Encoding::Utf16), &mut FromUtf16::new(decoder, whole)),
            None => self.text(&part(Encoding::Utf8), &mut whole),
        }
    }

    fn text(&mut self, part: &Part<'_>, source: &mut dyn Read) -> Result<(), ListFileError> {
        let head = read_head(source).map_err(|error| ListFileError::read(part.name, error))?;
        if self.is_measuring || self.options.mapping.is_some() || !json::is_json(without_bom(&head)) {
            return (self.visit)(part, &mut head.as_slice().chain(source), &mut self.budget);
        }
        let table = json::to_csv(part.name, &mut without_bom(&head).chain(source), &mut self.budget)?;
        (self.visit)(part, &mut table.as_slice(), &mut self.budget)
    }
}
