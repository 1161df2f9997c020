//! Which records of which routers are in the log, and so which are missing: pure.
//!
//! A router counts its records. Its batches can come twice, and, through different shards, out of order.

use std::collections::BTreeMap;
use std::ops::Range;

use dnc_planted::Bug;
use dnc_proof::entry::{Cause, Gap, Statement};
use serde::{Deserialize, Serialize};

use crate::record::batch::Batch;
use crate::words::moment;

/// A router that has said nothing for so long, which is three heartbeats, has left a gap.
const SILENT_MS: u64 = 15_000;
/// Runs that are over are remembered, so many at most, in case a batch of theirs comes again.
const MAX_OVER: usize = 500;

/// All runs that were heard of lately.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Runs(BTreeMap<u128, Run>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Run {
    router: String,
    /// Its records so far, the missing ones included.
    end: u64,
    through_ms: u64,
    missing: Vec<Hole>,
    state: State,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum State {
    #[default]
    Live,
    Ended,
    Silent,
}

/// Records before those of a batch that has come.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Hole {
    records: Range<u64>,
    from_ms: u64,
    until_ms: u64,
    /// How often all journals were read since. The first time, its shard may have been read before it was written there.
    looked: u8,
}

// === impl Runs ===

impl Runs {
    /// Whether a batch is new. What the log is to say because of it is added to `said`.
    pub fn take(&mut self, batch: &Batch, said: &mut Vec<Statement>) -> bool {
        let run = self.0.entry(batch.run).or_insert_with(|| Run { router: batch.router.clone(), ..Run::default() });
        if !run.fill(batch) {
            return false;
        }
        if let Some(dropped) = batch.dropped {
            let times = (dropped.from_ms, Some(dropped.until_ms));
            said.push(run.gap(batch.run, Cause::Dropped, times, batch.first, Some(dropped.records)));
        }
        if batch.through_ms > run.through_ms || batch.is_last {
            if run.state == State::Silent {
                said.push(Statement::Resumed { run: format!("{:032x}", batch.run) });
            }
            run.through_ms = run.through_ms.max(batch.through_ms);
            run.state = if batch.is_last || run.state == State::Ended { State::Ended } else { State::Live };
        }
        true
    }

    /// Names what is missing, after all that was in the journals at this time was taken.
    pub fn settle(&mut self, now_ms: u64, said: &mut Vec<Statement>) {
        for (id, run) in &mut self.0 {
            for hole in run.missing.iter().filter(|hole| hole.looked == 1) {
                let Hole { records: Range { start, end }, from_ms, until_ms, .. } = *hole;
                said.push(run.gap(*id, Cause::Lost, (from_ms, Some(until_ms)), start, Some(end - start)));
            }
            run.missing.iter_mut().for_each(|hole| hole.looked = (hole.looked + 1).min(2));
            if run.state == State::Live && now_ms.saturating_sub(run.through_ms) > SILENT_MS {
                run.state = State::Silent;
                if !dnc_planted::is(Bug::GapNotNamed) {
                    said.push(run.gap(*id, Cause::Silent, (run.through_ms, None), run.end, None));
                }
            }
        }
        let over = self.0.iter().filter(|(_, run)| run.state != State::Live);
        let mut over: Vec<(u64, u128)> = over.map(|(id, run)| (run.through_ms, *id)).collect();
        over.sort_unstable();
        over.iter().rev().skip(MAX_OVER).for_each(|(_, id)| _ = self.0.remove(id));
    }
}

// === impl Run ===

impl Run {
    /// Whether the records of a batch were not there yet.
    fn fill(&mut self, batch: &Batch) -> bool {
        if batch.first >= self.end {
            if batch.first > self.end {
                let (records, from_ms, until_ms) = (self.end..batch.first, self.through_ms, batch.through_ms);
                self.missing.push(Hole { records, from_ms, until_ms, looked: 0 });
            }
            self.end = batch.end;
            return true;
        }
        let holds = |hole: &Hole| hole.records.start <= batch.first && batch.end <= hole.records.end;
        let Some(at) = self.missing.iter().position(holds).filter(|_| batch.first < batch.end) else { return false };
        let hole = self.missing.remove(at);
        let before = Hole { records: hole.records.start..batch.first, until_ms: batch.through_ms, ..hole };
        let after = Hole { records: batch.end..hole.records.end, from_ms: batch.through_ms, ..hole };
        self.missing.extend([before, after].into_iter().filter(|hole| !hole.records.is_empty()));
        true
    }

    fn gap(&self, id: u128, cause: Cause, times: (u64, Option<u64>), after: u64, records: Option<u64>) -> Statement {
        let (router, run) = (self.router.clone(), format!("{id:032x}"));
        Statement::Gap(Gap { cause, router, run, from: moment(times.0), until: times.1.map(moment), after, records })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(records: Range<u64>, through_ms: u64) -> Batch {
        Batch { run: 1, first: records.start, end: records.end, through_ms, ..Batch::default() }
    }

    fn gaps(said: &[Statement]) -> Vec<(Cause, u64, Option<u64>)> {
        let gap = |said: &Statement| match said {
            Statement::Gap(gap) => Some((gap.cause, gap.after, gap.records)),
            _ => None,
        };
        said.iter().filter_map(gap).collect()
    }

    #[test]
    fn batches_are_taken_once_in_any_order_and_leave_no_gap() {
        let (mut runs, mut said) = (Runs::default(), Vec::new());
        for (records, is_new) in [(7..9, true), (2..5, true), (7..9, false), (0..2, true), (2..5, false)] {
            assert_eq!(runs.take(&batch(records.clone(), records.end), &mut said), is_new, "{records:?}");
        }
        runs.settle(10, &mut said);
        assert!(runs.take(&batch(5..7, 7), &mut said));
        runs.take(&Batch { is_last: true, ..batch(9..9, 9) }, &mut said);
        runs.settle(10 * SILENT_MS, &mut said);
        assert_eq!(said, []);
    }

    #[test]
    fn records_that_never_come_are_named_once_and_counted() {
        let (mut runs, mut said) = (Runs::default(), Vec::new());
        runs.take(&batch(0..2, 1), &mut said);
        runs.take(&batch(7..9, 2), &mut said);
        (0..4).for_each(|_| runs.settle(3, &mut said));
        assert_eq!(gaps(&said), [(Cause::Lost, 2, Some(5))]);
    }

    #[test]
    fn a_router_that_falls_silent_leaves_a_gap_until_it_is_back() {
        let (mut runs, mut said) = (Runs::default(), Vec::new());
        runs.take(&batch(0..4, 1_000), &mut said);
        runs.settle(1_000 + SILENT_MS, &mut said);
        assert_eq!(said, []);
        (0..2).for_each(|_| runs.settle(1_001 + SILENT_MS, &mut said));
        assert_eq!(gaps(&said), [(Cause::Silent, 4, None)]);
        runs.take(&batch(4..4, 1_000), &mut said);
        assert_eq!(said.len(), 1, "a heartbeat of before says nothing of the time since");
        runs.take(&batch(4..6, 99_000), &mut said);
        assert!(matches!(said[1..], [Statement::Resumed { .. }]));
    }
}
