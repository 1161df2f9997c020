//! How long opt-outs took from the consumer's request to their entry.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use dnc_audit::convert::{OPT_OUT_ADDED, OPT_OUT_REMOVED, UNDONE, detail_ms};
use dnc_clock::DAY_MS;
use dnc_core::optouts::undo::restored_id;
use dnc_proof::block::Block;
use dnc_proof::facts::RecordOutcome;
use dnc_proto::v1;
use foldhash::{HashMap, HashSet};

use crate::period::Period;
use crate::record_gaps::RecordGap;
use crate::violations::events::original_added_ms;
use crate::violations::facts::TextHash;
use crate::violations::{MAX_DELAY_MS, MAX_REDO_MS};

/// Further opt-outs still count after they are undone.
const MAX_TRACKED: usize = if cfg!(test) { 16 } else { 400_000 };
const MAX_EXAMPLES: usize = 5;
/// The correction of an opt-out from longer before the period counts as a new entry.
const MAX_TRACKED_AGE_MS: u64 = 366 * DAY_MS;

/// The delays of the opt-outs that were entered in a period, or were waiting to be entered.
#[derive(Default)]
pub struct EntryDelays {
    /// Each delay with its phone number.
    by_entry: HashMap<TextHash, (u64, Delay)>,
    /// By phone number.
    latest: HashMap<u64, Entry>,
    /// The IDs that removed entries get if an undo restores them. Such a copy has no delay of its own.
    copies: HashSet<TextHash>,
    longest_ms: u64,
    /// By the UTC day of their entry.
    late: BTreeMap<u64, LateOptOuts>,
    migrated: u64,
    /// The entries that the period counts as added.
    added: HashSet<TextHash>,
    /// How many of them were undone, and how many of those within the period.
    undone: u64,
    undone_in_period: u64,
}

#[derive(Default)]
struct LateOptOuts {
    count: u64,
    last_ms: u64,
    /// The lowest numbers.
    examples: BTreeSet<u64>,
}

enum Delay {
    /// In milliseconds, and the time of its entry if the opt-out was overdue in the period.
    Known(u64, Option<u64>),
    /// An earlier system took the request.
    Migrated,
}

struct Entry {
    id: TextHash,
    scope: TextHash,
    added_ms: u64,
    /// When it expires, or was removed or undone.
    end_ms: u64,
    is_undone: bool,
}

/// The delay of an opt-out that concerns the period.
fn delay(requested_ms: u64, added_ms: u64, times: &RangeInclusive<u64>) -> Option<Delay> {
    let is_in_period = *times.start() <= added_ms && requested_ms <= *times.end();
    let delay_ms = added_ms.checked_sub(requested_ms).filter(|_| is_in_period)?;
    // A request that has only a date gives whole days.
    let delay_ms = if requested_ms.is_multiple_of(DAY_MS) { delay_ms / DAY_MS * DAY_MS } else { delay_ms };
    let is_overdue = delay_ms > MAX_DELAY_MS && requested_ms + MAX_DELAY_MS <= *times.end();
    Some(Delay::Known(delay_ms, is_overdue.then_some(added_ms)))
}

impl EntryDelays {
    pub fn add_changes(&mut self, block: &Block, outcomes: &[RecordOutcome], period: &Period) {
        let (records, times) = (block.records(), &period.times);
        for head in records.heads() {
            for (number, index) in head.rows.map(|row| records.row(row)) {
                let (id, outcome) = (TextHash::new(head.id), &outcomes[index]);
                if outcome.event == OPT_OUT_REMOVED {
                    let is_undone = !outcome.detail(UNDONE).is_empty();
                    if is_undone {
                        self.by_entry.remove(&id);
                        if self.added.remove(&id) {
                            self.undone += 1;
                            self.undone_in_period += u64::from(times.contains(&head.at_ms));
                        }
                    } else if let Some(id) = head.id.parse().ok().filter(|_| self.copies.len() < MAX_TRACKED) {
                        self.copies.insert(TextHash::new(&restored_id(id).to_string()));
                    }
                    if let Some(entry) = self.latest.get_mut(&number).filter(|entry| entry.id == id) {
                        (entry.end_ms, entry.is_undone) = (head.at_ms, is_undone);
                    }
                } else if outcome.event == OPT_OUT_ADDED
                    && let Some(added_ms) = detail_ms(outcome, "added_at")
                {
                    let is_new = original_added_ms(outcome.detail("added_at"), head.at_ms).is_none();
                    if is_new && times.contains(&head.at_ms) && self.added.len() < MAX_TRACKED {
                        self.added.insert(id);
                    }
                    let scope = TextHash::new(outcome.detail("scope"));
                    let end_ms = detail_ms(outcome, "expires_at").unwrap_or(u64::MAX);
                    let entry = Entry { id, scope, added_ms, end_ms, is_undone: false };
                    let added_ms = self.first_added_ms(number, entry, times);
                    let delay = detail_ms(outcome, "requested_at").and_then(|requested_ms| {
                        match period.coverage.is_migrated(requested_ms) {
                            true => times.contains(&added_ms).then_some(Delay::Migrated),
                            false => delay(requested_ms, added_ms, times),
                        }
                    });
                    match delay.filter(|_| !self.copies.remove(&id)) {
                        Some(delay) if self.by_entry.len() < MAX_TRACKED => {
                            _ = self.by_entry.insert(id, (number, delay))
                        }
                        Some(delay) => self.count(number, delay),
                        None => {}
                    }
                }
            }
        }
    }

    /// Remembers an entry. If another one is active or was just undone, returns the time of that one.
    fn first_added_ms(&mut self, number: u64, new: Entry, times: &RangeInclusive<u64>) -> u64 {
        let is_continued = |old: &&Entry| {
            old.scope == new.scope && new.added_ms < old.end_ms + if old.is_undone { MAX_REDO_MS } else { 0 }
        };
        let added_ms =
            self.latest.get(&number).filter(is_continued).map_or(new.added_ms, |old| old.added_ms.min(new.added_ms));
        if self.latest.len() < MAX_TRACKED && new.added_ms + MAX_TRACKED_AGE_MS >= *times.start() {
            self.latest.insert(number, Entry { added_ms, ..new });
        }
        added_ms
    }

    fn count(&mut self, number: u64, delay: Delay) {
        match delay {
            Delay::Known(delay_ms, late_ms) => {
                self.longest_ms = self.longest_ms.max(delay_ms);
                if let Some(added_ms) = late_ms {
                    let late = self.late.entry(added_ms / DAY_MS).or_default();
                    (late.count, late.last_ms) = (late.count + 1, added_ms.max(late.last_ms));
                    late.examples.insert(number);
                    if late.examples.len() > MAX_EXAMPLES {
                        late.examples.pop_last();
                    }
                }
            }
            Delay::Migrated => self.migrated += 1,
        }
    }

    pub fn add_to(mut self, report: v1::OptOutReport, gaps: &mut Vec<RecordGap>) -> v1::OptOutReport {
        std::mem::take(&mut self.by_entry).into_values().for_each(|(number, delay)| self.count(number, delay));
        gaps.extend(self.late.values().map(|late| RecordGap::late_opt_outs(late.count, late.last_ms, &late.examples)));
        v1::OptOutReport {
            honoured_within_ms: report.honoured_within_ms.max(self.longest_ms),
            entered_late: self.late.values().map(|late| late.count).sum(),
            migrated: self.migrated,
            added: report.added.saturating_sub(self.undone),
            removed: report.removed.saturating_sub(self.undone_in_period),
            undone: self.undone,
            ..report
        }
    }
}
