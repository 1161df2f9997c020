//! What a result lacks for a reason that the log records.

use std::collections::BTreeSet;

use dnc_proof::entry::{Gap, Kind};
use jiff::civil::Date;

/// The records that a walk could not return.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Omissions {
    /// The days and kinds with blocks that were deleted after their retention period.
    pub expired: BTreeSet<(Date, Kind)>,
    /// Erased records in the blocks of the scope. The log does not say which numbers they had.
    pub erased_records: u64,
    /// Recorded gaps that overlap the days of the scope.
    pub gaps: Vec<Gap>,
    /// Whether some records are not archived yet.
    pub behind: bool,
    /// Whether the recording of checks was off at some time. Only a reader of the tenant's changes knows.
    pub recording_off: bool,
}

// === impl Omissions ===

impl Omissions {
    /// Adds the omissions of a walk over other blocks. A gap that both have counts once.
    pub fn merge(&mut self, other: &Omissions) {
        self.expired.extend(&other.expired);
        self.erased_records += other.erased_records;
        self.behind |= other.behind;
        self.recording_off |= other.recording_off;
        for gap in &other.gaps {
            if !self.gaps.contains(gap) {
                self.gaps.push(gap.clone());
            }
        }
    }

    /// One note for each kind of omission.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if self.behind {
            notes.push("some records are not archived yet and are not included; see `dnc audit status`".into());
        }
        if let (Some((first, _)), Some((last, _))) = (self.expired.first(), self.expired.last()) {
            let days = if first == last { format!("of {first}") } else { format!("from {first} to {last}") };
            notes.push(format!("some records {days} were deleted at the end of their retention period"));
        }
        // Without counts, so that the pages of one search give the same notes.
        if self.erased_records > 0 {
            notes.push("some records in the range were erased on request, and the log does not say whose".into());
        }
        if !self.gaps.is_empty() {
            notes.push("the log has a gap in the range, so records may be missing".into());
        }
        if self.recording_off {
            notes.push("recording was off for a part of the range, so checked calls may appear as unchecked".into());
        }
        notes
    }
}
