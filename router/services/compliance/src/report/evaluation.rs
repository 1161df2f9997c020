//! Reads the audit records that a period's calls depend on, and produces a result for each call.
//!
//! Calls are read first, then changes, then checks. A Bloom filter drops the checks of numbers that were never called.
//! The rest are sorted by number, on disk if needed, so memory use does not depend on the number of calls.

use std::io;
use std::sync::Arc;

use dnc_audit::Error;
use dnc_audit::archive::name::BlockName;
use dnc_audit::archive::{Log, Omissions, ScanScope};
use dnc_audit::convert::{midnight_ms, millis};
use dnc_clock::DAY_MS;
use dnc_core::base::ids::TenantId;
use dnc_core::number::generate::mix;
use dnc_proof::block::Block;
use dnc_proof::entry::{Gap, GapCause, RecordKind};
use fastbloom::BloomFilter;
use jiff::Span;
use jiff::civil::Date;
use tokio_util::sync::CancellationToken;

use super::sort::{Sortable, Sorter};
use super::tally::{Tally, Totals};
use crate::ComplianceService;
use crate::calendar::Calendar;
use crate::period::{Period, is_restore};
use crate::record_gaps::RecordGap;
use crate::violations::event_reader::EventReader;
use crate::violations::events::{self, ReportEvent};
use crate::violations::matcher::Matcher;
use crate::violations::{AssessedCall, CHECK_VALIDITY_DAYS, MAX_SPREAD_MS, ReportItem};

/// Events that are sorted in memory at a time: 15 to 35 MB.
pub const RUN_LENGTH: usize = if cfg!(test) { 64 } else { 1 << 17 };
/// The filter has this many bits for each record.
const BITS_PER_NUMBER: u64 = 10;
/// 64 MiB.
const MAX_FILTER_BITS: u64 = if cfg!(test) { 1 << 12 } else { 1 << 29 };

/// The records of a period, ready for matching calls with checks and opt-outs.
pub struct PeriodEvaluation {
    pub period: Period,
    reader: EventReader,
    called_numbers: BloomFilter,
    events: Sorter<ReportEvent>,
    /// The totals of the period.
    pub tally: Tally,
}

/// Whether the evaluation needs a record.
#[derive(PartialEq)]
enum Relevance {
    None,
    IfCalled,
    Always,
    /// It also needs the checks of the record's number.
    WithChecks,
}

impl Sortable for ReportEvent {
    fn prefix(&self) -> u64 {
        self.number
    }
}

impl ComplianceService {
    /// Reads the records needed to evaluate a tenant's calls in a period. `behind` means that some records are not
    /// archived yet.
    pub(crate) async fn read_period(
        &self,
        (log, behind): (&Arc<Log>, bool),
        (tenant, dir): (TenantId, &str),
        calendar: &Calendar,
        has_default_start: bool,
    ) -> Result<PeriodEvaluation, Error> {
        let (days, times) = (calendar.utc_days(), calendar.times());
        let (first, last) = (*days.start(), *days.end());
        let padded = |days_before: u16| {
            first.saturating_sub(Span::new().days(days_before))..=last.saturating_add(Span::new().days(1))
        };
        let chosen_start_ms = (!has_default_start).then(|| times.start() + DAY_MS - 1);
        let mut period = self.start_period((log, behind), dir, times.clone(), chosen_start_ms).await?;
        let (calls, changes, call_days, mut call_omissions, mut amendment_omissions) = {
            let inventory = self.audit.archiver()?.inventory(log).await?;
            let scope = |kind| ScanScope::new(dir, days.clone(), Some(kind));
            let count =
                |kind| inventory.records_per_day(&scope(kind)).into_iter().map(|(_, records)| records).sum::<u64>();
            // An opt-out entered after a call can amend its finding. Earlier opt-outs are already in the stored
            // verdicts.
            let amendments = ScanScope::new(dir, first..=Date::MAX, Some(RecordKind::Changes));
            let [call_omissions, amendment_omissions] = [scope(RecordKind::Calls), amendments].map(|scope| {
                let mut omissions = inventory.omissions(&scope, log.size());
                omissions.gaps.retain(|gap| {
                    period.coverage.is_affected_by(gap) && gap.until.is_none_or(|until| millis(until) >= *times.start())
                });
                omissions
            });
            let all_days =
                inventory.records_per_day(&ScanScope::new(dir, Date::MIN..=Date::MAX, Some(RecordKind::Calls)));
            let call_days =
                all_days.into_iter().filter(|(_, calls)| *calls > 0).map(|(day, _)| midnight_ms(day)).collect();
            (count(RecordKind::Calls), count(RecordKind::Changes), call_days, call_omissions, amendment_omissions)
        };
        let is_after_period = |gap: &Gap| millis(gap.from) > *times.end();
        call_omissions.gaps.retain(|gap| !is_after_period(gap));
        amendment_omissions.gaps.retain(|gap| !(is_after_period(gap) && is_restore(gap)));
        let mut tally = Tally::new(calendar.clone(), &call_omissions.gaps);
        tally.call_days = call_days;
        let later = amendment_omissions.gaps.iter().filter(|gap| is_after_period(gap) && gap.cause == GapCause::Lost);
        let in_log = call_omissions.gaps.iter().chain(later).map(|gap| RecordGap::in_log(gap, is_after_period(gap)));
        tally.gaps.extend(in_log.chain(period.closures()));
        tally.safe_harbor.has_erasures = call_omissions.erased_records + amendment_omissions.erased_records > 0;
        tally.safe_harbor.has_expired = !call_omissions.expired.is_empty() || !amendment_omissions.expired.is_empty();
        // A call or an opt-out is replicated before it is acknowledged, so a router's crash loses none.
        let is_incomplete = |omissions: &Omissions| {
            behind
                || !omissions.expired.is_empty()
                || omissions.erased_records > 0
                || omissions.gaps.iter().any(|gap| gap.cause == GapCause::Lost)
        };
        // An erased change may have been a rejected row.
        (tally.safe_harbor.lacks_calls, tally.safe_harbor.lacks_opt_outs) = (
            is_incomplete(&call_omissions) || amendment_omissions.erased_records > 0,
            is_incomplete(&amendment_omissions),
        );
        let bits = ((calls + changes) * BITS_PER_NUMBER).clamp(1 << 12, MAX_FILTER_BITS);
        period.omissions.merge(&call_omissions);
        // An opt-out that was entered while the log was closed may date from this period.
        tally.safe_harbor.lacks_opt_outs |= period.coverage.last_reopened_ms() >= Some(*period.times.start());
        let mut evaluation = PeriodEvaluation {
            period,
            reader: EventReader::new(&self.cluster.snapshot().catalog, times),
            called_numbers: BloomFilter::with_num_bits(bits as usize).hashes(3),
            events: Sorter::new(Arc::clone(&self.spool_dir), RUN_LENGTH),
            tally,
        };
        let scopes = match calls {
            0 => vec![
                (RecordKind::Changes, Date::MIN..=Date::MAX),
                (RecordKind::Checks, first..=last.max(*calendar.days().end())),
            ],
            // A duplicate report of a call can fall on the other side of midnight. An opt-out of any age can be in
            // force, and any later one can be backdated. The changes say which calls are withdrawn.
            _ => vec![
                (RecordKind::Changes, Date::MIN..=Date::MAX),
                (RecordKind::Calls, padded(0)),
                (RecordKind::Calls, *padded(1).start()..=*padded(1).start()),
                (RecordKind::Checks, padded(CHECK_VALIDITY_DAYS)),
            ],
        };
        for (kind, mut days) in scopes {
            // Earlier calls count toward the attempt limits that the period's calls have, and take facts from their checks.
            days = days.start().saturating_sub(Span::new().days(evaluation.reader.attempt_window_days))..=*days.end();
            let mut scan = self.audit.scan(log, ScanScope::new(dir, days, Some(kind))).await?;
            while let Some((name, Some(block))) = scan.next().await? {
                let calls = if kind == RecordKind::Calls { block.records().len() } else { 0 };
                let called = Vec::from_iter((0..calls).map(|row| block.records().row(row).0));
                let unlogged = self.unlogged_events(tenant, &evaluation.period, called).await?;
                let task = tokio::task::spawn_blocking(move || {
                    unlogged.into_iter().try_for_each(|event| evaluation.events.push(event))?;
                    evaluation.add_block(&name, &block).map(|()| evaluation)
                });
                evaluation = task.await??;
            }
            evaluation.period.add_omissions(kind, scan.omissions());
        }
        evaluation.period =
            self.finish_period(log, dir, evaluation.period, evaluation.reader.attempt_window_days).await?;
        Ok(evaluation)
    }
}

impl PeriodEvaluation {
    fn add_block(&mut self, name: &BlockName, block: &Block) -> io::Result<()> {
        let Self { period, reader, called_numbers, events, tally } = self;
        let outcomes = events::decode_outcomes(block);
        tally.add_block((name, block), &outcomes, reader, |number| called_numbers.contains_hash(mix(number)));
        if name.partition.kind == RecordKind::Changes {
            period.add_changes((name, block), &outcomes);
            tally.delays.add_changes(block, &outcomes, period);
        }
        let withdrawn = reader.withdrawn_calls((name, block), &outcomes, &period.corrections, |_| true);
        withdrawn.into_iter().try_for_each(|event| events.push(event))?;
        let (times, has_limits) = (&period.times, reader.attempt_window_days > 0);
        // A replaced call from outside the period can move a request into it.
        let margin_ms = if period.corrections.by_import.values().any(|correction| correction.is_withdrawal) {
            DAY_MS
        } else {
            MAX_SPREAD_MS
        };
        let relevance = |at_ms: u64| match name.partition.kind {
            RecordKind::Calls if at_ms + margin_ms < *times.start() && has_limits => Relevance::IfCalled,
            RecordKind::Calls if at_ms + margin_ms < *times.start() || at_ms > times.end() + margin_ms => {
                Relevance::None
            }
            RecordKind::Checks if at_ms > times.end() + MAX_SPREAD_MS => Relevance::None,
            RecordKind::Checks => Relevance::IfCalled,
            // An earlier request that never became an opt-out counts even if its number was not called.
            RecordKind::Changes if !times.contains(&at_ms) => Relevance::Always,
            // The opt-outs of the period are compared with later checks, whether their numbers were called or not.
            RecordKind::Calls | RecordKind::Changes => Relevance::WithChecks,
        };
        // In a loop of their own, the filter's cache misses overlap.
        let records = block.records();
        for head in records.heads().filter(|head| relevance(head.at_ms) == Relevance::WithChecks) {
            head.rows.for_each(|row| _ = called_numbers.insert_hash(mix(records.row(row).0)));
        }
        let wanted = |number: u64, at_ms: u64| match relevance(at_ms) {
            Relevance::None => false,
            Relevance::IfCalled => called_numbers.contains_hash(mix(number)),
            Relevance::Always | Relevance::WithChecks => true,
        };
        reader.read((name, block), &outcomes, wanted, |event| events.push(event))
    }

    /// Counts each result of the period and passes it to `on_call`, in unspecified order. Dropping the future stops
    /// the work.
    pub async fn finish<T: Send + 'static>(
        self,
        mut state: T,
        mut on_call: impl FnMut(&mut T, &AssessedCall) -> io::Result<()> + Send + 'static,
    ) -> Result<(Totals, T), Error> {
        let Self { period, events, mut tally, reader: EventReader { dictionary, .. }, .. } = self;
        let canceled = CancellationToken::new();
        let _cancel_on_drop = canceled.clone().drop_guard();
        let task = tokio::task::spawn_blocking(move || {
            let mut matcher = Matcher::new(&dictionary, &period.corrections, period.check_gaps());
            let mut count_items = |matcher: &mut Matcher<'_>| {
                let items = matcher.drain_items();
                for item in items.as_slice().iter().filter(|item| period.includes(item)) {
                    tally.add_item(item, &dictionary, &period.corrections);
                    if let ReportItem::Call(call) = item {
                        on_call(&mut state, call)?;
                    }
                }
                if canceled.is_cancelled() { Err(Error::Stopping) } else { Ok(()) }
            };
            events.finish()?.for_each_batch(|batch| {
                batch.into_iter().for_each(|event| matcher.push(event));
                count_items(&mut matcher)
            })?;
            matcher.finish();
            count_items(&mut matcher)?;
            Ok((tally.finish(period, dictionary), state))
        });
        task.await?
    }
}
