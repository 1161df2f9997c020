//! The notes of consent files. dnc recognizes only plain objections in them, so the compliance report counts the others
//! until a person has read them, or has decided that their source's column needs no reader.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::base::ids::TenantId;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::{FileKind, Layout, Note, NoteTally, ReadAs, plain_name};
use dnc_proto::v1;
use futures::future::BoxFuture;

use crate::DestinationError;

/// The layout, without columns, that has the decisions.
pub const NOTES_LAYOUT: &str = "notes";
/// An import's record has room for this many checksums. More notes share them.
const MAX_GROUPS: u64 = 6_500;
/// The most unread notes that a warning and an audit record name.
const MAX_NAMED: usize = 1_000;

/// Where a router records that an import has unread notes.
pub trait NoteLog: Send + Sync {
    fn record(
        &self,
        tenant: TenantId,
        request: v1::ReportCallLogRequest,
    ) -> BoxFuture<'_, Result<v1::ReportCallsResponse, DestinationError>>;
}

fn decision(source: &str, column: &str) -> String {
    format!("{}: {}", source.trim().to_lowercase(), plain_name(column))
}

/// Adds the note columns of an import's layout to the tenant's decisions.
pub fn with_decision(decisions: Option<Layout>, source: &str, layout: &Layout) -> Layout {
    let mut decisions = decisions.unwrap_or_else(|| Layout {
        name: NOTES_LAYOUT.into(),
        kind: FileKind::Exemptions,
        ..Layout::default()
    });
    decisions.notes_without_reader.extend(layout.note_columns().iter().map(|column| decision(source, column)));
    decisions
}

/// A file's notes that need a reader, unless an earlier import had them and they were read.
pub(crate) struct ConsentNotes {
    columns: Vec<String>,
    /// The lines of the notes behind each checksum.
    groups: BTreeMap<String, Vec<u64>>,
}

/// The columns with notes that may need a reader.
pub(crate) fn undecided<'a>(
    table: &'a ReadAs,
    source: &'a str,
    saved: &'a [Layout],
) -> impl Iterator<Item = (&'a String, &'a NoteTally)> {
    let is_decided =
        move |column: &str| saved.iter().any(|layout| layout.notes_without_reader.contains(&decision(source, column)));
    table.unread_notes.iter().filter(move |(column, _)| !is_decided(column))
}

impl ConsentNotes {
    pub fn of(table: &ReadAs, source: &str, saved: &[Layout]) -> Option<Self> {
        let (mut columns, mut notes) = (Vec::new(), Vec::new());
        for (column, tally) in undecided(table, source, saved) {
            columns.push(column.clone());
            notes.extend(&tally.notes);
        }
        (!notes.is_empty()).then(|| Self { columns, groups: group(&notes) })
    }

    /// Separated by commas.
    pub fn checksums(&self) -> String {
        self.groups.keys().map(String::as_str).collect::<Vec<_>>().join(",")
    }

    /// Returns `None` if all notes have one of these checksums.
    pub fn without(&self, read: &str) -> Option<Self> {
        let (read, mut groups): (BTreeSet<&str>, _) = (read.split(',').collect(), self.groups.clone());
        groups.retain(|checksum, _| !read.contains(checksum.as_str()));
        (!groups.is_empty()).then(|| Self { columns: self.columns.clone(), groups })
    }

    pub fn progress(&self, now_ms: u64) -> v1::CallLogProgress {
        v1::CallLogProgress {
            finished: true,
            unread_notes: u32::try_from(self.lines().len()).unwrap_or(u32::MAX),
            first_note_at: dnc_clock::format_rfc3339(now_ms),
            marks_notes: false,
            note_checksums: if self.groups.len() > MAX_NAMED { String::new() } else { self.checksums() },
        }
    }

    pub fn warning(&self) -> Diagnostic {
        let (all_lines, columns) = (self.lines(), &self.columns);
        let lines: Vec<String> = all_lines.iter().take(MAX_NAMED).map(u64::to_string).collect();
        let count = all_lines.len();
        let place = match count > MAX_NAMED {
            true => format!("from line {} on", lines[0]),
            false => format!("line {}", lines.join(", ")),
        };
        // Reference: Some consents have a note, which a person must read before a report can show the internal DNC list
        // as honored.
        reason!("consent_notes_unread", count, columns, lines).warning(format!(
            "consents with an unread note in {}: {count} ({place}); only plain objections are recognized, so someone must read each note once",
            columns.join(", ")
        ))
    }

    fn lines(&self) -> BTreeSet<u64> {
        self.groups.values().flatten().copied().collect()
    }
}

/// A note that is added to a large file reopens only the few others of its group.
fn group(notes: &[Note]) -> BTreeMap<String, Vec<u64>> {
    let is_large = notes.len() as u64 > MAX_GROUPS;
    let mut groups = BTreeMap::<u64, (u64, Vec<u64>)>::new();
    for note in notes {
        let (sum, lines) = groups.entry(if is_large { note.checksum % MAX_GROUPS } else { note.checksum }).or_default();
        *sum = sum.wrapping_add(note.checksum);
        lines.push(note.line);
    }
    let mut by_checksum = BTreeMap::<String, Vec<u64>>::new();
    for (sum, lines) in groups.into_values() {
        // With 36 bits, a new note matches a read one less than once in 10 million times.
        by_checksum.entry(format!("{:x}", sum >> 28)).or_default().extend(lines);
    }
    by_checksum
}

#[cfg(test)]
mod tests {
    use super::*;

    fn notes(count: u64) -> ConsentNotes {
        let note = |line: u64| Note { line, checksum: line.wrapping_mul(0x9e37_79b9_7f4a_7c15) };
        ConsentNotes { columns: vec!["Notes".into()], groups: group(&(1..=count).map(note).collect::<Vec<_>>()) }
    }

    #[test]
    fn a_new_note_reopens_none_of_a_small_file_and_few_of_a_large_one() {
        for (count, max_unread) in [(10, 1), (6_000, 1), (30_000, 15)] {
            let read = notes(count).checksums();
            assert!(read.len() <= 64 << 10 && notes(count).without(&read).is_none());
            let unread = notes(count + 1).without(&read).expect("the new note is unread").lines();
            assert!(unread.len() <= max_unread && unread.contains(&(count + 1)), "{unread:?}");
        }
    }
}
