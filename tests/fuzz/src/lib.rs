//! Invariants that the fuzz targets assert for any input.
//!
//! A target supplies bytes and options. [`read_twice`] and [`verify_preview`] parse them, and panic if `dnc_files`
//! violates its contract. They do not assert which inputs are accepted: regular tests cover that.

#![allow(clippy::unwrap_used, reason = "panics report failures to the fuzzer")]

pub mod connection;
pub mod content;
pub mod mapping;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::Cursor;

use dnc_core::number::PhoneNumber;
use dnc_files::{
    Action, AmbiguousChange, Changes, Encoding, Entry, ListFileError, ListKind, Options, Preview, Summary, preview,
    read,
};
use jiff::civil::DateTime;

/// The result of reading a whole list file.
pub type ReadResult = Result<(Summary, Vec<Entry>), ListFileError>;

/// Picks options by the content's length, so that every way to parse a number is exercised. The short line limit keeps
/// the read buffer of `dnc_files` small, so even a small file takes several reads.
pub fn options_for(content: &[u8]) -> Options {
    let (default_country, max_bad_lines) = [(1, 0), (65, 0), (353, 2), (7, 0)][content.len() % 4];
    Options { default_country, max_bad_lines, max_line_bytes: 100, ..Options::default() }
}

/// Reads the content twice, and asserts that the result is deterministic and internally consistent.
pub fn read_twice(name: &str, content: &[u8], options: &Options) -> ReadResult {
    let (first, second) = (read_once(name, content, options), read_once(name, content, options));
    match (&first, &second) {
        (Ok(first), Ok(second)) => assert_eq!(first, second),
        (Err(first), Err(second)) => assert_eq!(first.to_string(), second.to_string()),
        _ => panic!("the same content was accepted once and rejected once"),
    }
    match &first {
        Ok((summary, entries)) => verify_summary(summary, entries, options),
        Err(error) => assert_no_number_leaked(error, content),
    }
    first
}

/// Previews the first `rows` rows, and asserts that the preview is deterministic and agrees with a full read.
pub fn verify_preview(name: &str, content: &[u8], options: &Options, rows: usize) {
    let (first, second) = (preview_once(name, content, options, rows), preview_once(name, content, options, rows));
    let full_read = read_once(name, content, options);
    match (&first, &second) {
        (Ok(first), Ok(second)) => assert_eq!(first, second),
        (Err(first), Err(second)) => assert_eq!(first.to_string(), second.to_string()),
        _ => panic!("the same content was previewed once and rejected once"),
    }
    let previewed = match first {
        Ok(previewed) => previewed,
        Err(error) => {
            assert_no_number_leaked(&error, content);
            assert!(full_read.is_err(), "the full read succeeded but the preview failed");
            return;
        }
    };
    assert!(previewed.files.iter().all(|file| file.entries.len() <= rows));
    let is_complete =
        previewed.total_files == previewed.files.len() && previewed.files.iter().all(|file| file.is_whole);
    if is_complete && previewed.bad_lines.is_empty() {
        assert!(full_read.is_ok(), "a complete preview succeeded but the full read failed");
    }
    let Ok((summary, entries)) = full_read else { return };
    assert_eq!(summary.files.len(), previewed.total_files);
    let mut start = 0;
    for (file, previewed) in summary.files.iter().zip(&previewed.files) {
        let end = start + file.numbers as usize;
        assert_eq!((&file.name, file.format, file.kind), (&previewed.name, previewed.format, previewed.kind));
        assert!(entries[start..end].starts_with(&previewed.entries));
        start = end;
    }
}

/// Asserts that every line with a digit produced at least one entry, was reported as bad, or was counted as a row
/// without a phone number, such as a title or a total.
pub fn assert_no_line_lost(content: &[u8], summary: &Summary) {
    if is_archive(content) || summary.files.iter().any(|file| file.read_as.encoding == Encoding::Utf16) {
        return;
    }
    let content = content.strip_prefix(b"\xef\xbb\xbf").unwrap_or(content);
    let lines = content.split(|&byte| byte == b'\n').filter(|line| line.iter().any(u8::is_ascii_digit)).count() as u64;
    let skipped_rows: u64 = summary.files.iter().map(|file| file.read_as.blank).sum();
    assert!(summary.numbers + summary.bad_count + skipped_rows >= lines);
}

/// Asserts that reducing a change list to the latest action per number agrees with a simple reference model.
pub fn verify_net_changes(entries: &[Entry]) {
    let mut changes = Changes::with_max(entries.len());
    let mut model: BTreeMap<PhoneNumber, BTreeMap<DateTime, Vec<Action>>> = BTreeMap::new();
    for entry in entries {
        let Entry::Change(change) = entry else { panic!("a change list yielded a plain number") };
        changes.insert(*change).unwrap();
        model.entry(change.number).or_default().entry(change.at).or_default().push(change.action);
    }
    let is_consistent = |actions: &Vec<Action>| actions.iter().all(|action| *action == actions[0]);
    let ambiguous = model.values().any(|times| !times.values().all(is_consistent));
    let net = match changes.latest() {
        Ok(latest) => latest.settle(|_, _| true),
        Err(AmbiguousChange { .. }) => {
            assert!(ambiguous);
            return;
        }
    };
    assert!(!ambiguous);
    let mut actual = BTreeMap::new();
    for block in &net.blocks {
        for (lines, action) in [(&block.adds, Action::Add), (&block.drops, Action::Delete)] {
            actual.extend(lines.iter().map(|line| (block.block.number(line).unwrap(), action)));
        }
    }
    let latest = |times: BTreeMap<DateTime, Vec<Action>>| times.into_values().next_back().unwrap()[0];
    let expected: BTreeMap<_, _> = model.into_iter().map(|(number, times)| (number, latest(times))).collect();
    assert_eq!(net.adds + net.drops, expected.len() as u64);
    assert!(actual == expected);
}

fn read_once(name: &str, content: &[u8], options: &Options) -> ReadResult {
    let mut entries = Vec::new();
    let mut sink = |entry| -> Result<(), Infallible> {
        entries.push(entry);
        Ok(())
    };
    let summary = read(name, Cursor::new(content), options, &mut sink, &mut |_| {})?;
    Ok((summary, entries))
}

fn preview_once(name: &str, content: &[u8], options: &Options, rows: usize) -> Result<Preview, ListFileError> {
    preview(name, Cursor::new(content), options, rows)
}

fn verify_summary(summary: &Summary, entries: &[Entry], options: &Options) {
    assert_eq!(summary.numbers, entries.len() as u64);
    assert_eq!(summary.numbers, summary.files.iter().map(|file| file.numbers).sum::<u64>());
    assert!(summary.bad_count <= options.max_bad_lines);
    assert!(summary.bad_lines.iter().all(|bad| !bad.why.is_fatal()));
    assert!(summary.files.iter().all(|file| file.kind == summary.kind));
    let mut times = Vec::new();
    for entry in entries {
        let number = entry.number();
        assert!(PhoneNumber::from_u64(number.to_u64()) == Ok(number), "an entry has an invalid number");
        match (summary.kind, entry) {
            (ListKind::Full, Entry::Number(_)) => {}
            (ListKind::Changes, Entry::Change(change)) => times.push(change.at),
            _ => panic!("an entry does not match the list kind"),
        }
    }
    // Changes without a time column get the list's date, which is not reported as their time span.
    let has_times = options.mapping.as_ref().is_none_or(|mapping| mapping.columns.time.is_some());
    let range = times.iter().min().zip(times.iter().max()).filter(|_| has_times);
    assert_eq!(summary.times.as_ref().map(|times| (&times.earliest, &times.latest)), range);
}

/// Asserts that the error leaks no phone number from the file. ZIP files are skipped, because their file names may
/// contain digits.
fn assert_no_number_leaked(error: &ListFileError, content: &[u8]) {
    if is_zip(content) {
        return;
    }
    let message = error.to_string();
    let has_digits = message.as_bytes().windows(7).any(|text| text.iter().all(u8::is_ascii_digit));
    assert!(!has_digits, "the error may contain a phone number");
}

/// Whether the content starts like a ZIP or gzip file.
pub fn is_archive(content: &[u8]) -> bool {
    is_zip(content) || content.starts_with(b"\x1f\x8b")
}

fn is_zip(content: &[u8]) -> bool {
    content.starts_with(b"PK")
}
