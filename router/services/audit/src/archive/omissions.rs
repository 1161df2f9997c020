//! The known reasons why records may be missing from a search, export or report.

use std::collections::BTreeSet;

use dnc_diagnostic::{Diagnostic, reason};
use dnc_proof::entry::{Gap, RecordKind};
use jiff::civil::Date;

/// The records that a scan of the archive could not return.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Omissions {
    /// The days and kinds with blocks that were deleted after their retention period.
    pub expired: BTreeSet<(Date, RecordKind)>,
    /// The number of erased records in the scanned files. The log does not say which phone numbers they had.
    pub erased_records: u64,
    /// The ranges of missing records that the log reports for the scanned days.
    pub gaps: Vec<Gap>,
    /// Whether some records are not archived yet.
    pub behind: bool,
    /// Whether the recording of checks was off at some time. Only a scan that reads the tenant's change records can
    /// detect this.
    pub recording_off: bool,
}

// === impl Omissions ===

impl Omissions {
    /// Adds the omissions of a scan over other blocks, without duplicating gaps.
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

    /// The same as [`Self::notes`], followed by the details of the first 10 gaps.
    pub fn notes_with_gaps(&self) -> Vec<Diagnostic> {
        // Reference: The audit log has a gap in the period, so records may be missing.
        let gaps = self.gaps.iter().take(10).map(|gap| reason!("audit_gap").warning(gap.to_string()));
        self.notes().into_iter().chain(gaps).collect()
    }

    /// One note for each kind of omission.
    pub fn notes(&self) -> Vec<Diagnostic> {
        let mut notes = Vec::new();
        if self.behind {
            notes.push(
                reason!("archive_behind")
                    .warning("some records are not archived yet and are not included; see `dnc audit status`"),
            );
        }
        if let (Some((first, _)), Some((last, _))) = (self.expired.first(), self.expired.last()) {
            let days = if first == last { format!("of {first}") } else { format!("from {first} to {last}") };
            notes.push(
                // Reference: Some audit records in the period were deleted at the end of their retention period.
                reason!("records_expired", first_date = first.to_string(), last_date = last.to_string())
                    .warning(format!("some records {days} were deleted at the end of their retention period")),
            );
        }
        // Without counts, so that the pages of one search give the same notes.
        if self.erased_records > 0 {
            // Reference: Some audit records in the period were erased on request.
            notes.push(reason!("records_erased").warning(
                "some records in the range were erased on request, and the log does not identify their phone numbers",
            ));
        }
        if !self.gaps.is_empty() {
            notes.push(reason!("audit_gap").warning("the log has a gap in the range, so records may be missing"));
        }
        if self.recording_off {
            notes.push(
                // Reference: Recording was off for a part of the period, so checks may be missing.
                reason!("recording_off").warning("recording was off for a part of the range, so checks may be missing"),
            );
        }
        notes
    }
}
