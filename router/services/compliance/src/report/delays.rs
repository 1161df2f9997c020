//! How long opt-outs took from the consumer's request to their entry.

use std::ops::RangeInclusive;

use dnc_audit::convert::{OPT_OUT_ADDED, OPT_OUT_REMOVED, UNDONE, detail_ms};
use dnc_proof::block::Block;
use dnc_proof::facts::RecordOutcome;
use dnc_proto::v1;
use foldhash::HashMap;

use crate::findings::facts::TextHash;
use crate::findings::{DAY_MS, MAX_DELAY_MS};

/// Further opt-outs still count after they are undone.
const MAX_TRACKED: usize = 400_000;

/// The delays of the opt-outs that were entered in a period, or were waiting to be entered.
#[derive(Default)]
pub struct EntryDelays {
    /// Each delay, and whether the opt-out was overdue in the period.
    by_entry: HashMap<TextHash, (u64, bool)>,
    longest_ms: u64,
    late: u64,
}

impl EntryDelays {
    pub fn add_changes(&mut self, block: &Block, outcomes: &[RecordOutcome], times: &RangeInclusive<u64>) {
        let delay = |outcome: &RecordOutcome| {
            let (requested_ms, added_ms) = (detail_ms(outcome, "requested_at")?, detail_ms(outcome, "added_at")?);
            let is_in_period = *times.start() <= added_ms && requested_ms <= *times.end();
            let delay_ms =
                added_ms.checked_sub(requested_ms).filter(|_| is_in_period && outcome.event == OPT_OUT_ADDED)?;
            // A request that has only a date gives whole days.
            let delay_ms = if requested_ms.is_multiple_of(DAY_MS) { delay_ms / DAY_MS * DAY_MS } else { delay_ms };
            Some((delay_ms, delay_ms > MAX_DELAY_MS && requested_ms + MAX_DELAY_MS <= *times.end()))
        };
        let (records, delays) = (block.records(), Vec::from_iter(outcomes.iter().map(delay)));
        for head in records.heads() {
            for index in head.rows.map(|row| records.row(row).1) {
                let (id, outcome) = (TextHash::new(head.id), &outcomes[index]);
                match delays[index] {
                    Some(delay) if self.by_entry.len() < MAX_TRACKED => _ = self.by_entry.insert(id, delay),
                    Some(delay) => self.count(delay),
                    None if outcome.event == OPT_OUT_REMOVED && !outcome.detail(UNDONE).is_empty() => {
                        _ = self.by_entry.remove(&id)
                    }
                    None => {}
                }
            }
        }
    }

    fn count(&mut self, (delay_ms, is_overdue): (u64, bool)) {
        self.longest_ms = self.longest_ms.max(delay_ms);
        self.late += u64::from(is_overdue);
    }

    pub fn add_to(mut self, report: v1::OptOutReport) -> v1::OptOutReport {
        std::mem::take(&mut self.by_entry).into_values().for_each(|delay| self.count(delay));
        v1::OptOutReport {
            honoured_within_ms: report.honoured_within_ms.max(self.longest_ms),
            entered_late: self.late,
            ..report
        }
    }
}
