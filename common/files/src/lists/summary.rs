//! The result of reading a list.

use std::fmt;

use jiff::civil::DateTime;

use crate::{Format, LineError, ListKind, ListMetadata, ReadAs, Rejects};

/// The result of reading a list file or an archive of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    /// The file, or each member of an archive.
    pub files: Vec<FileSummary>,
    /// Members and sheets that are not lists, such as macOS metadata or notes.
    pub skipped: Vec<String>,
    /// The area codes that the files declare, and their oldest date (none if any file has no date).
    pub declared: ListMetadata,
    pub kind: ListKind,
    /// The count of numbers or changes, including duplicates.
    pub numbers: u64,
    /// The time span of a change list.
    pub times: Option<Times>,
    pub lines: u64,
    /// The first bad lines.
    pub bad_lines: Vec<BadLine>,
    pub bad_count: u64,
    /// The invalid rows, up to [`crate::Options::max_reject_bytes`].
    pub rejects: Rejects,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileSummary {
    /// The name of the file or archive member.
    pub name: String,
    pub format: Format,
    pub kind: ListKind,
    /// The area codes and date from its name, its tags and its archive's name.
    pub declared: ListMetadata,
    /// The count of numbers or changes, including duplicates.
    pub numbers: u64,
    /// The time span of a change list.
    pub times: Option<Times>,
    pub lines: u64,
    pub bad_count: u64,
    /// Whether the last line seems truncated.
    pub is_truncated: bool,
    pub read_as: ReadAs,
}

/// The time span of a change list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Times {
    pub earliest: DateTime,
    pub latest: DateTime,
    /// Whether the times had zones and were converted to UTC. Otherwise they are the publisher's local times.
    pub utc: bool,
}

/// An invalid line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BadLine {
    pub file: String,
    /// The line, counted from 1.
    pub line: u64,
    /// The byte offset in the unpacked file, because an XML file can be one long line.
    pub offset: u64,
    pub why: LineError,
}

impl Times {
    pub(crate) fn with(times: Option<Self>, at: DateTime, utc: bool) -> Self {
        let Self { earliest, latest, .. } = times.unwrap_or(Self { earliest: at, latest: at, utc });
        Self { earliest: earliest.min(at), latest: latest.max(at), utc }
    }
}

impl fmt::Display for BadLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} line {}: {}", self.file, self.line, self.why)
    }
}

impl Summary {
    /// The format, if all files have the same.
    pub fn format(&self) -> Option<Format> {
        let first = self.files.first()?.format;
        self.files.iter().all(|file| file.format == first).then_some(first)
    }
}
