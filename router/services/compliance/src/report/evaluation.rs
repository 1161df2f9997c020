//! Reads the records that the calls of some days depend on, and produces a finding for each call.
//!
//! Calls are read first, then changes, then checks. Records of numbers that were never called are dropped by a Bloom filter. The rest
//! is sorted by number, on disk if needed, so memory does not depend on the count of calls.

use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;

use dnc_audit::archive::name::BlockName;
use dnc_audit::archive::{Log, Omissions, Scope};
use dnc_audit::{Error, words};
use dnc_core::generate::mix;
use dnc_proof::block::Block;
use dnc_proof::entry::{Cause, Kind};
use fastbloom::BloomFilter;
use jiff::Span;
use jiff::civil::Date;
use tokio_util::sync::CancellationToken;

use super::events::{self, Event, EventReader, TOLERANCE_MS};
use super::findings::{Finding, Matcher, SAME_CALL_MS, WINDOW_DAYS};
use super::recording::RecordingTimeline;
use super::sort::Sorter;
use super::tally::Tally;
use crate::Compliance;

/// Events that are sorted in memory at a time: 50 to 100 MB.
pub const RUN_LENGTH: usize = if cfg!(test) { 64 } else { 500_000 };
/// The size of the filter: 10 bits for each record, and at most 64 MiB.
const BITS_PER_NUMBER: u64 = 10;
const MAX_FILTER_BITS: u64 = 1 << 29;

/// The records of some days, ready to be matched.
pub struct Evaluation {
    times: RangeInclusive<u64>,
    reader: EventReader,
    called: BloomFilter,
    events: Sorter<Event>,
    recording: RecordingTimeline,
    /// The totals of the days.
    pub tally: Tally,
    /// What the records that were read lack.
    pub omissions: Omissions,
}

impl Compliance {
    /// Reads a tenant's records for the calls of some days.
    pub(super) async fn evaluation(
        &self,
        (log, behind): (&Arc<Log>, bool),
        folder: &str,
        days: RangeInclusive<Date>,
    ) -> Result<Evaluation, Error> {
        let (first, last) = (*days.start(), *days.end());
        let around =
            |before: u16| first.saturating_sub(Span::new().days(before))..=last.saturating_add(Span::new().days(1));
        let (calls, changes, of_calls, of_amendments) = {
            let inventory = self.audit.archiver()?.inventory(log).await?;
            let scope = |kind| Scope::days(folder, days.clone(), Some(kind));
            let count = |kind| inventory.records(&scope(kind)).into_iter().map(|(_, records)| records).sum::<u64>();
            // Earlier opt-outs are in the stored verdicts.
            let amendments = Scope::days(folder, first..=Date::MAX, Some(Kind::Changes));
            let [of_calls, of_amendments] =
                [scope(Kind::Calls), amendments].map(|it| inventory.omissions(&it, log.size()));
            (count(Kind::Calls), count(Kind::Changes), of_calls, of_amendments)
        };
        let mut tally = Tally::new(days.clone(), &of_calls.gaps);
        // A call or an opt-out is replicated before it is acknowledged, so a router's crash loses none.
        let lacks = |it: &Omissions| {
            behind
                || !it.expired.is_empty()
                || it.erased_records > 0
                || it.gaps.iter().any(|gap| gap.cause == Cause::Lost)
        };
        (tally.safety.lacks_calls, tally.safety.lacks_opt_outs) = (lacks(&of_calls), lacks(&of_amendments));
        let bits = ((calls + changes) * BITS_PER_NUMBER).clamp(1 << 12, MAX_FILTER_BITS);
        let mut evaluation = Evaluation {
            times: words::midnight(first)..=words::midnight(*around(0).end()) - 1,
            reader: EventReader::new(&self.cluster.known().catalog),
            called: BloomFilter::with_num_bits(bits as usize).hashes(3),
            events: Sorter::new(Arc::clone(&self.spool_dir), RUN_LENGTH),
            recording: RecordingTimeline::default(),
            tally,
            omissions: Omissions { behind, ..of_calls },
        };
        let scopes = match calls {
            0 => vec![(Kind::Changes, days.clone()), (Kind::Checks, days)],
            // A second report of a call can lie across midnight. An opt-out of any age can be in force, and any later one backdated.
            _ => vec![
                (Kind::Calls, around(1)),
                (Kind::Changes, Date::MIN..=Date::MAX),
                (Kind::Checks, around(WINDOW_DAYS)),
            ],
        };
        for (kind, days) in scopes {
            let mut walk = self.audit.walk(log, Scope::days(folder, days, Some(kind))).await?;
            while let Some((name, Some(block))) = walk.next().await? {
                evaluation =
                    tokio::task::spawn_blocking(move || evaluation.take(&name, &block).map(|()| evaluation)).await??;
            }
            let mut omissions = walk.omissions().clone();
            if kind == Kind::Changes {
                // A change is atomic with its record, so gaps of other years are not relevant.
                omissions.gaps.clear();
            }
            evaluation.omissions.merge(&omissions);
        }
        let (from_ms, until_ms) = (words::midnight(*around(WINDOW_DAYS).start()), *evaluation.times.end());
        evaluation.omissions.recording_off = evaluation.recording.was_off(from_ms..=until_ms);
        Ok(evaluation)
    }
}

impl Evaluation {
    fn take(&mut self, name: &BlockName, block: &Block) -> io::Result<()> {
        let Self { times, reader, called, events, recording, tally, .. } = self;
        let outcomes = events::outcomes(block);
        tally.take(name, block, &outcomes, reader);
        if name.shelf.kind == Kind::Changes {
            recording.take(block, &outcomes);
        }
        let wanted = |number: u64, at_ms: u64| match name.shelf.kind {
            Kind::Calls if at_ms + SAME_CALL_MS < *times.start() || at_ms > times.end() + SAME_CALL_MS => false,
            Kind::Checks => at_ms <= times.end() + SAME_CALL_MS + TOLERANCE_MS && called.contains_hash(mix(number)),
            Kind::Changes if !times.contains(&at_ms) => called.contains_hash(mix(number)),
            // The opt-outs of the period are compared with later checks, whether their numbers were called or not.
            Kind::Calls | Kind::Changes => {
                called.insert_hash(mix(number));
                true
            }
        };
        reader.read((name, block), &outcomes, wanted, |event| events.push(event))
    }

    /// Counts each finding of the days and passes it to `each`, in no useful order. Dropping the future stops the work.
    pub async fn finish<T: Send + 'static>(
        self,
        mut state: T,
        mut each: impl FnMut(&mut T, Finding) -> io::Result<()> + Send + 'static,
    ) -> Result<(Tally, T), Error> {
        let Self { times, events, mut tally, omissions, .. } = self;
        let expired = omissions.expired.iter().filter(|(_, kind)| *kind == Kind::Checks).map(|(day, _)| *day).collect();
        let canceled = CancellationToken::new();
        let _cancel_on_drop = canceled.clone().drop_guard();
        let matching = tokio::task::spawn_blocking(move || {
            let (mut events, mut matcher) = (events.finish()?, Matcher::new(expired));
            for step in 0_u64.. {
                if step.is_multiple_of(1 << 16) && canceled.is_cancelled() {
                    return Err(Error::Stopping);
                }
                let event = events.next()?;
                let is_last = event.is_none();
                match event.map(|event| matcher.take(event)) {
                    Some(Some((at_ms, delay_ms))) if times.contains(&at_ms) => tally.clear_after_opt_out(delay_ms),
                    Some(_) => {}
                    None => matcher.finish(),
                }
                for finding in matcher.findings().filter(|finding| times.contains(&finding.at_ms)) {
                    tally.count(&finding);
                    each(&mut state, finding)?;
                }
                if is_last {
                    break;
                }
            }
            Ok((tally, state))
        });
        matching.await?
    }
}
