//! What a reading decided where a file did not say it.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Encoding;

/// How a list was read, for whoever sent it to see.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadAs {
    /// How its text is written.
    pub encoding: Encoding,
    /// What stands between its columns.
    pub delimiter: Option<char>,
    /// The line of its header, counted from 1; 0 if it has none.
    pub header_line: u64,
    /// The columns that its numbers were taken from.
    pub columns: Vec<String>,
    /// Rows without a number: blank ones, totals.
    pub blank: u64,
    /// Rows that were left out, for they say themselves that their number may be called.
    pub callable: u64,
    /// Whether a list of plain lines has no final line ending, as after an interrupted download.
    #[serde(default)]
    pub ends_mid_line: bool,
    /// Other decisions, such as columns that were chosen by content or not read.
    #[serde(default)]
    pub notes: Vec<String>,
    /// Each column's name and meaning. The meaning is empty if the reader does not use the column.
    #[serde(default)]
    pub meanings: Vec<(String, String)>,
}

impl fmt::Display for ReadAs {
    /// A part of a sentence; nothing where nothing had to be decided.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        if self.encoding != Encoding::Utf8 {
            parts.push(self.encoding.to_string());
        }
        let between = match self.delimiter {
            Some(';') => Some("semicolons"),
            Some('\t') => Some("tabs"),
            Some('|') => Some("vertical bars"),
            _ => None,
        };
        parts.extend(between.map(|what| format!("{what} between columns")));
        if self.header_line > 1 {
            parts.push(format!("header on line {}", self.header_line));
        }
        if !self.columns.is_empty() {
            parts.push(format!("numbers from {}", self.columns.join(", ")));
        }
        if self.blank > 0 {
            parts.push(format!("rows without a number: {}", self.blank));
        }
        if self.callable > 0 {
            parts.push(format!("rows skipped because they are marked as callable: {}", self.callable));
        }
        parts.extend(self.notes.iter().cloned());
        f.write_str(&parts.join("; "))
    }
}
