//! Tracks which audit records of each router are archived, to detect duplicates and gaps. Does no I/O.
//!
//! A run is the lifetime of one router process, which numbers its records consecutively. It sends them in batches to
//! journals (per-shard queues), so a batch can arrive twice or out of order. `through_ms` is the time up to which the
//! router has sent all its records. A missing range that does not arrive is logged as a [`Gap`]. `dnc_planted` injects
//! bugs in test builds only.

use std::collections::BTreeMap;
use std::ops::Range;

use dnc_planted::Bug;
use dnc_proof::entry::{Gap, GapCause, LogEvent};
use serde::{Deserialize, Serialize};

use crate::record::batch::Batch;
use dnc_clock::timestamp_at;

/// A gap is logged for a router that has sent nothing for this long (3 heartbeats).
const SILENCE_TIMEOUT_MS: u64 = 15_000;
/// How many ended or silent runs are remembered, in case one of their batches arrives again.
const MAX_INACTIVE_RUNS: usize = 500;

/// The recently seen runs, by ID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Runs(BTreeMap<u128, Run>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Run {
    router: String,
    /// The number of records so far, including missing ones.
    end: u64,
    through_ms: u64,
    missing: Vec<MissingRange>,
    state: RunState,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum RunState {
    #[default]
    #[serde(rename = "Live")]
    Active,
    Ended,
    Silent,
}

/// A range of records that have not arrived, although a later batch has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct MissingRange {
    records: Range<u64>,
    from_ms: u64,
    until_ms: u64,
    /// How many times all journals have been read since the range went missing, saturating at 2. Once is not enough to
    /// declare a loss: that pass may have read a shard just before the batch was written to it.
    #[serde(rename = "looked")]
    passes: u8,
}

// === impl Runs ===

impl Runs {
    /// Registers a batch, and returns `false` if it is a duplicate. Adds any resulting gap or resumption to `events`.
    pub fn accept(&mut self, batch: &Batch, events: &mut Vec<LogEvent>) -> bool {
        let run = self.0.entry(batch.run).or_insert_with(|| Run { router: batch.router.clone(), ..Run::default() });
        if !run.mark_received(batch) {
            return false;
        }
        if let Some(dropped) = batch.dropped {
            let times = (dropped.from_ms, Some(dropped.until_ms));
            events.push(run.gap(batch.run, GapCause::Dropped, times, batch.first, Some(dropped.records)));
        }
        if batch.through_ms > run.through_ms || batch.is_last {
            if run.state == RunState::Silent {
                events.push(LogEvent::Resumed { run: format!("{:032x}", batch.run) });
            }
            run.through_ms = run.through_ms.max(batch.through_ms);
            run.state = if batch.is_last || run.state == RunState::Ended { RunState::Ended } else { RunState::Active };
        }
        true
    }

    /// Adds gaps for lost records and silent routers. Call it only after accepting everything that was in the journals
    /// at `now_ms`.
    pub fn detect_gaps(&mut self, now_ms: u64, events: &mut Vec<LogEvent>) {
        for (id, run) in &mut self.0 {
            for range in run.missing.iter().filter(|range| range.passes == 1) {
                let MissingRange { records: Range { start, end }, from_ms, until_ms, .. } = *range;
                events.push(run.gap(*id, GapCause::Lost, (from_ms, Some(until_ms)), start, Some(end - start)));
            }
            run.missing.iter_mut().for_each(|range| range.passes = (range.passes + 1).min(2));
            if run.state == RunState::Active && now_ms.saturating_sub(run.through_ms) > SILENCE_TIMEOUT_MS {
                run.state = RunState::Silent;
                if !dnc_planted::is_bug_enabled(Bug::GapNotReported) {
                    events.push(run.gap(*id, GapCause::Silent, (run.through_ms, None), run.end, None));
                }
            }
        }
        let inactive = self.0.iter().filter(|(_, run)| run.state != RunState::Active);
        let mut inactive: Vec<(u64, u128)> = inactive.map(|(id, run)| (run.through_ms, *id)).collect();
        inactive.sort_unstable();
        inactive.iter().rev().skip(MAX_INACTIVE_RUNS).for_each(|(_, id)| _ = self.0.remove(id));
    }
}

// === impl Run ===

impl Run {
    /// Marks the batch's records as received. Returns `false` if they already were.
    fn mark_received(&mut self, batch: &Batch) -> bool {
        if batch.first >= self.end {
            if batch.first > self.end {
                let (records, from_ms, until_ms) = (self.end..batch.first, self.through_ms, batch.through_ms);
                self.missing.push(MissingRange { records, from_ms, until_ms, passes: 0 });
            }
            self.end = batch.end;
            return true;
        }
        let contains_batch =
            |range: &MissingRange| range.records.start <= batch.first && batch.end <= range.records.end;
        let Some(index) = self.missing.iter().position(contains_batch).filter(|_| batch.first < batch.end) else {
            return false;
        };
        let range = self.missing.remove(index);
        let before = MissingRange { records: range.records.start..batch.first, until_ms: batch.through_ms, ..range };
        let after = MissingRange { records: batch.end..range.records.end, from_ms: batch.through_ms, ..range };
        self.missing.extend([before, after].into_iter().filter(|range| !range.records.is_empty()));
        true
    }

    fn gap(
        &self,
        id: u128,
        cause: GapCause,
        times: (u64, Option<u64>),
        records_before: u64,
        records: Option<u64>,
    ) -> LogEvent {
        let (router, run) = (self.router.clone(), format!("{id:032x}"));
        LogEvent::Gap(Gap {
            cause,
            router,
            run,
            from: timestamp_at(times.0),
            until: times.1.map(timestamp_at),
            records_before,
            records,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(records: Range<u64>, through_ms: u64) -> Batch {
        Batch { run: 1, first: records.start, end: records.end, through_ms, ..Batch::default() }
    }

    fn gaps(events: &[LogEvent]) -> Vec<(GapCause, u64, Option<u64>)> {
        let gap = |event: &LogEvent| match event {
            LogEvent::Gap(gap) => Some((gap.cause, gap.records_before, gap.records)),
            _ => None,
        };
        events.iter().filter_map(gap).collect()
    }

    #[test]
    fn duplicate_and_reordered_batches_leave_no_gap() {
        let (mut runs, mut events) = (Runs::default(), Vec::new());
        for (records, is_new) in [(7..9, true), (2..5, true), (7..9, false), (0..2, true), (2..5, false)] {
            assert_eq!(runs.accept(&batch(records.clone(), records.end), &mut events), is_new, "{records:?}");
        }
        runs.detect_gaps(10, &mut events);
        assert!(runs.accept(&batch(5..7, 7), &mut events));
        runs.accept(&Batch { is_last: true, ..batch(9..9, 9) }, &mut events);
        runs.detect_gaps(10 * SILENCE_TIMEOUT_MS, &mut events);
        assert_eq!(events, []);
    }

    #[test]
    fn lost_records_are_reported_once_with_their_count() {
        let (mut runs, mut events) = (Runs::default(), Vec::new());
        runs.accept(&batch(0..2, 1), &mut events);
        runs.accept(&batch(7..9, 2), &mut events);
        (0..4).for_each(|_| runs.detect_gaps(3, &mut events));
        assert_eq!(gaps(&events), [(GapCause::Lost, 2, Some(5))]);
    }

    #[test]
    fn silent_router_leaves_a_gap_until_it_resumes() {
        let (mut runs, mut events) = (Runs::default(), Vec::new());
        runs.accept(&batch(0..4, 1_000), &mut events);
        runs.detect_gaps(1_000 + SILENCE_TIMEOUT_MS, &mut events);
        assert_eq!(events, []);
        (0..2).for_each(|_| runs.detect_gaps(1_001 + SILENCE_TIMEOUT_MS, &mut events));
        assert_eq!(gaps(&events), [(GapCause::Silent, 4, None)]);
        runs.accept(&batch(4..4, 1_000), &mut events);
        assert_eq!(events.len(), 1, "a stale heartbeat should not close the gap");
        runs.accept(&batch(4..6, 99_000), &mut events);
        assert!(matches!(events[1..], [LogEvent::Resumed { .. }]));
    }
}
