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
}

// === impl Omissions ===

impl Omissions {
    /// Adds the omissions of a walk over other blocks. A gap that both have counts once.
    pub fn merge(&mut self, other: &Omissions) {
        self.expired.extend(&other.expired);
        self.erased_records += other.erased_records;
        for gap in &other.gaps {
            if !self.gaps.contains(gap) {
                self.gaps.push(gap.clone());
            }
        }
    }

    /// One sentence for each kind of omission.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if let (Some((first, _)), Some((last, _))) = (self.expired.first(), self.expired.last()) {
            let days = if first == last { format!("of {first}") } else { format!("from {first} to {last}") };
            notes.push(format!("Some records {days} were deleted at the end of their retention period."));
        }
        match self.erased_records {
            0 => {}
            1 => notes.push("1 record of this period was erased on request.".into()),
            records => notes.push(format!("{records} records of this period were erased on request.")),
        }
        match self.gaps.len() {
            0 => {}
            1 => notes.push("The log has 1 gap in this period, so records may be missing.".into()),
            gaps => notes.push(format!("The log has {gaps} gaps in this period, so records may be missing.")),
        }
        notes
    }
}
