//! Decides whether two rows of call logs are the same call: they have the same origin and line, or the same number, call ID
//! and time. Resemblance is never enough, because redials share IDs and the logs of two dialers share lines.

use super::facts::TextHash;

/// What identifies a row, besides its number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RowIdentity {
    /// The checksum of its file, and the import that rejected it. Either may be empty.
    pub origins: [TextHash; 2],
    /// 0 if it is not known.
    pub line: u32,
    pub call_id: TextHash,
    /// In seconds since 1970. A time without seconds identifies nothing.
    pub second: Option<u64>,
}

impl RowIdentity {
    pub fn has_same_line(self, other: Self) -> bool {
        let is_shared = |origin: &TextHash| !origin.is_empty() && other.origins.contains(origin);
        self.line > 0 && self.line == other.line && self.origins.iter().any(is_shared)
    }

    /// Both rows must have the same number.
    pub fn has_same_id_and_time(self, other: Self) -> bool {
        self.second.is_some() && (self.call_id, self.second) == (other.call_id, other.second)
    }

    /// Both rows must have the same number.
    pub fn is_same_call(self, other: Self) -> bool {
        self.has_same_line(other) || self.has_same_id_and_time(other)
    }
}
