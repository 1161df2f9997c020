//! Zip archives.
//!
//! A lenient reader loses files: it shows one of two entries with the same name, and in a truncated archive it can find
//! the directory of an inner one. So the end of the file is validated strictly before the `zip` crate unpacks it.

use std::io::{self, Read, Seek, SeekFrom};

use zip::ZipArchive;

use super::input::ReadSeek;
use super::workbook;
use crate::layout::vocabulary::{Phrase, VOCABULARY, names_opt_outs};
use crate::name::{printable_name, some_of};
use crate::{FileKind, ListFileError, Options};

/// The end of central directory record: 22 bytes and a comment.
const END_BYTES: usize = 22;
const MAX_COMMENT_BYTES: usize = 65_535;
const END_SIGNATURE: &[u8] = b"PK\x05\x06";
/// The ZIP64 locator, which precedes that record.
const LOCATOR_BYTES: u64 = 20;
const LOCATOR_SIGNATURE: &[u8] = b"PK\x06\x07";
const LARGE_END_BYTES: usize = 56;
const LARGE_END_SIGNATURE: &[u8] = b"PK\x06\x06";

pub(crate) fn is_zip(head: &[u8]) -> bool {
    [b"PK\x03\x04", b"PK\x05\x06", b"PK\x07\x08"].iter().any(|magic| head.starts_with(*magic))
}

pub(crate) type Archive<'a> = ZipArchive<&'a mut dyn ReadSeek>;

/// Receives a member's name and content.
type Visit<'a> = dyn FnMut(&str, &mut dyn Read) -> Result<(), ListFileError> + 'a;

/// Validates a zip and opens it.
pub(crate) fn open<'a>(
    name: &str,
    length: u64,
    mut source: &'a mut dyn ReadSeek,
    options: &Options,
) -> Result<Archive<'a>, ListFileError> {
    let broken = |why: &str| ListFileError::BrokenArchive { file: name.into(), why: why.into() };
    let unpack = |source| ListFileError::Unpack { file: name.into(), source: io::Error::other(source) };
    let files = directory(&mut source, length).map_err(|error| ListFileError::read(name, error))?.map_err(broken)?;
    if files > options.max_files as u64 {
        return Err(ListFileError::TooManyFiles { file: name.into(), max: options.max_files });
    }
    let mut archive = ZipArchive::new(source).map_err(unpack)?;
    if archive.len() as u64 != files {
        return Err(broken(
            "damaged archive: its directory lists a file twice or omits a file; download or create it again",
        ));
    }
    if archive.has_overlapping_files().map_err(unpack)? {
        return Err(broken("damaged archive: its files overlap; download or create it again"));
    }
    if workbook::is_open_document(&archive) {
        return Err(ListFileError::Workbook {
            file: name.into(),
            why: "OpenDocument spreadsheets (.ods) are not supported".into(),
        });
    }
    Ok(archive)
}

/// Visits every member. Returns the names of those that an operating system added.
pub(crate) fn each(
    name: &str,
    mut archive: Archive<'_>,
    options: &Options,
    visit: &mut Visit<'_>,
) -> Result<Vec<String>, ListFileError> {
    let unpack = |source| ListFileError::Unpack { file: name.into(), source: io::Error::other(source) };
    let (mut members, mut names, mut skipped) = (Vec::new(), Vec::new(), Vec::new());
    for at in 0..archive.len() {
        let entry = archive.by_index_raw(at).map_err(unpack)?;
        let file = printable_name(&entry.name().map_err(unpack)?);
        if entry.is_dir() && entry.size() == 0 {
            continue;
        }
        if is_companion(&file) {
            skipped.push(file);
            continue;
        }
        if entry.encrypted() {
            return Err(ListFileError::Encrypted { file });
        }
        members.push(at);
        names.push(file);
    }
    if members.is_empty() {
        return Err(ListFileError::Empty { file: name.into() });
    }
    reject_mixed_audience(name, &names, options)?;
    for (at, file) in members.into_iter().zip(&names) {
        visit(file, &mut archive.by_index(at).map_err(unpack)?)?;
    }
    Ok(skipped)
}

/// Rejects an export that has a member or sheet of subscribers next to its opt-outs, or one of opt-outs next to its leads.
pub(crate) fn reject_mixed_audience(name: &str, parts: &[String], options: &Options) -> Result<(), ListFileError> {
    let is_callable = |part: &String| {
        let name = Phrase::new(part.rsplit('/').next().unwrap_or(part));
        name.has(&VOCABULARY.names.callable_sheet) && !name.has(&VOCABULARY.names.negation)
    };
    let blocks_calls = matches!(options.kind, FileKind::List | FileKind::OptOuts);
    if blocks_calls && options.sheet.is_none() && parts.len() > 1 && parts.iter().any(is_callable) {
        return Err(ListFileError::MixedAudience { file: name.into(), parts: some_of(parts) });
    }
    let opt_outs = Vec::from_iter(parts.iter().filter(|part| part.rsplit('/').take(1).any(names_opt_outs)));
    if options.kind == FileKind::Leads && options.sheet.is_none() && (1..parts.len()).contains(&opt_outs.len()) {
        let message = format!(
            "{name}: its part {:?} seems to list people who must not be called; import that as opt-outs, and then choose the part to scrub ({})",
            opt_outs[0],
            some_of(parts)
        );
        return Err(dnc_diagnostic::reason!("mixed_audience", file = name).message(message).into());
    }
    Ok(())
}

/// Whether a member is metadata that macOS adds.
fn is_companion(file: &str) -> bool {
    file.starts_with("__MACOSX/") || file.rsplit('/').next() == Some(".DS_Store")
}

/// Returns the number of entries, if the file is exactly one complete archive.
fn directory(source: &mut (impl Read + Seek), length: u64) -> io::Result<Result<u64, &'static str>> {
    const CUT_OFF: Result<u64, &str> = Err("the archive is truncated or damaged; download or create it again");

    let tail_bytes = length.min((END_BYTES + MAX_COMMENT_BYTES) as u64);
    let mut tail = vec![0; tail_bytes as usize];
    source.seek(SeekFrom::Start(length - tail_bytes))?;
    source.read_exact(&mut tail)?;
    let is_end = |at: &usize| {
        let record = &tail[*at..];
        record.starts_with(END_SIGNATURE) && usize::from(u16_at(record, 20)) == record.len() - END_BYTES
    };
    let Some(at) =
        (0..=tail.len().saturating_sub(END_BYTES)).rev().filter(|at| tail.len() - at >= END_BYTES).find(is_end)
    else {
        return Ok(CUT_OFF);
    };
    let record = &tail[at..];
    let end = length - tail_bytes + at as u64;
    let (files, size, start) = (u16_at(record, 10), u32_at(record, 12), u32_at(record, 16));
    let is_large = files == u16::MAX || size == u32::MAX || start == u32::MAX;
    let (files, size, start, end) = match is_large {
        false if (u16_at(record, 4), u16_at(record, 6)) != (0, 0) => {
            return Ok(Err("multipart archives are not supported; create a single archive"));
        }
        false => (u64::from(files), u64::from(size), u64::from(start), end),
        true => match large_end(source, end)? {
            Some(large) => large,
            None => return Ok(CUT_OFF),
        },
    };
    // With extra bytes around the entries, other programs may see different files.
    if start.checked_add(size) != Some(end) {
        Ok(Err("damaged archive: its directory is at the wrong offset; download or create it again"))
    } else {
        Ok(Ok(files))
    }
}

/// Reads the ZIP64 record: the directory's entry count, size and offset, and the record's own offset.
fn large_end(source: &mut (impl Read + Seek), end: u64) -> io::Result<Option<(u64, u64, u64, u64)>> {
    let Some(at) = end.checked_sub(LOCATOR_BYTES) else { return Ok(None) };
    let mut locator = [0; LOCATOR_BYTES as usize];
    source.seek(SeekFrom::Start(at))?;
    source.read_exact(&mut locator)?;
    let start = u64_at(&locator, 8);
    let fits = start.checked_add(LARGE_END_BYTES as u64).is_some_and(|behind| behind <= at);
    if !locator.starts_with(LOCATOR_SIGNATURE) || !fits {
        return Ok(None);
    }
    let mut record = [0; LARGE_END_BYTES];
    source.seek(SeekFrom::Start(start))?;
    source.read_exact(&mut record)?;
    let large = (u64_at(&record, 32), u64_at(&record, 40), u64_at(&record, 48), start);
    Ok(record.starts_with(LARGE_END_SIGNATURE).then_some(large))
}

fn bytes_at<const N: usize>(record: &[u8], at: usize) -> [u8; N] {
    *record[at..].first_chunk().expect("records are read whole")
}

fn u16_at(record: &[u8], at: usize) -> u16 {
    u16::from_le_bytes(bytes_at(record, at))
}

fn u32_at(record: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes_at(record, at))
}

fn u64_at(record: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes_at(record, at))
}
