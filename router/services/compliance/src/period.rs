//! What the audit log covers of a period, and what it is known to lack. The report and the evidence share this.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use dnc_audit::Error;
use dnc_audit::archive::name::{BlockName, RecordId};
use dnc_audit::archive::{Log, LogOpening, Omissions, ScanScope};
use dnc_audit::convert::{midnight_ms, millis};
use dnc_clock::{DAY_MS, format_rfc3339};
use dnc_core::catalog::Catalog;
use dnc_core::catalog::audit::RecordingMode;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proof::block::Block;
use dnc_proof::entry::{CLUSTER, Gap, GapCause, RecordKind, whole_cluster};
use dnc_proof::facts::RecordOutcome;
use jiff::civil::Date;

use crate::ComplianceService;
use crate::calls::details::REVIEWED;
use crate::policy_document::{self, DocumentVersion};
use crate::record_gaps::RecordGap;
use crate::violations::corrections::Corrections;
use crate::violations::number_records::CheckGap;
use crate::violations::review::{FindingId, Review};
use crate::violations::{CHECK_VALIDITY_MS, MAX_SPREAD_MS, OpenRequest, ReportItem, UndeterminedCause, events};

/// The log's first entry is dated up to this long after recording starts.
const OPENING_DELAY_MS: u64 = 1_000;

/// When the audit log was recording.
#[derive(Clone, Default)]
pub struct LogCoverage {
    pub start_ms: u64,
    /// The periods in which the cluster or its predecessor ran without this log.
    pub unlogged: Vec<[u64; 2]>,
    /// When the tenant was created, or 0 if the log does not show that.
    pub created_ms: u64,
}

pub struct Period {
    pub times: RangeInclusive<u64>,
    /// The end of the day or second that the user chose as the start.
    chosen_start_ms: Option<u64>,
    pub coverage: LogCoverage,
    pub corrections: Corrections,
    pub omissions: Omissions,
    /// The end of the latest gap from the period's start on, after which a restored cluster took over the archive.
    pub restored_ms: Option<u64>,
    /// The count of the tenant's erased records, of any period.
    pub erased_records: u64,
    pub policy_documents: Vec<DocumentVersion>,
    /// The latest review of each gap.
    gap_reviews: BTreeMap<FindingId, Review>,
    /// Maps the time of each change of the audit policy to whether recording was off from then on.
    recording: BTreeMap<u64, bool>,
}

impl LogCoverage {
    fn new(openings: &[LogOpening], catalog: &Catalog, now_ms: u64) -> Self {
        let start_ms = openings.first().map_or(now_ms, |first| millis(first.at));
        let own_id = catalog.bootstrap.as_ref().map(|bootstrap| format!("{:032x}", bootstrap.cluster));
        let lacks_old_archive =
            catalog.restored.is_some() && openings.first().map(|first| &first.cluster) == own_id.as_ref();
        // The catalog does not say when the cluster was created, only that it is older than its lists.
        let mut list_times = catalog.registries.values().flat_map(|registry| {
            let syncs = registry.sync.history.iter().map(|sync| sync.completed_ms);
            registry.versions.values().map(|version| version.activated_ms).chain(syncs).chain([registry.created_ms])
        });
        let ran_before = lacks_old_archive || list_times.any(|ms| ms > 0 && ms + OPENING_DELAY_MS < start_ms);
        // A take-over by another cluster has its own gap in the log.
        let reopenings = openings.windows(2).filter(|pair| pair[0].cluster == pair[1].cluster);
        let closures = reopenings.filter_map(|pair| Some([pair[1].previous_at?, pair[1].at].map(millis)));
        let created_ms = if ran_before { 0 } else { start_ms };
        Self {
            start_ms,
            created_ms,
            unlogged: ran_before.then_some([0, start_ms]).into_iter().chain(closures).collect(),
        }
    }

    /// Whether the system ran before this log. Requests of that time that never became opt-outs are then unknown.
    pub fn lacks_start(&self) -> bool {
        self.unlogged.iter().any(|[from_ms, _]| *from_ms == 0)
    }

    /// Whether a request dates from before the tenant existed, and so came from an earlier system. Midnight stands for a day.
    pub fn is_migrated(&self, requested_ms: u64) -> bool {
        requested_ms + if requested_ms.is_multiple_of(DAY_MS) { DAY_MS } else { 1 } <= self.created_ms
    }

    /// When the log was last opened again after it had been closed.
    pub fn last_reopened_ms(&self) -> Option<u64> {
        self.unlogged.iter().filter(|[from_ms, _]| *from_ms > 0).map(|[_, until_ms]| *until_ms).max()
    }

    /// A gap that ended before the tenant was created has none of its records.
    pub fn is_affected_by(&self, gap: &Gap) -> bool {
        gap.until.is_none_or(|until| millis(until) >= self.start_ms)
    }

    pub fn started_at(&self) -> String {
        format_rfc3339(self.start_ms / 1_000 * 1_000)
    }
}

impl ComplianceService {
    pub(crate) async fn start_period(
        &self,
        (log, behind): (&Arc<Log>, bool),
        dir: &str,
        times: RangeInclusive<u64>,
        chosen_start_ms: Option<u64>,
    ) -> Result<Period, Error> {
        let created_ms = self.tenant_created_ms(log, dir).await?.unwrap_or(0);
        let inventory = self.audit.archiver()?.inventory(log).await?;
        let mut coverage =
            LogCoverage::new(inventory.openings(), &self.cluster.snapshot().catalog, dnc_clock::now_ms());
        // The log has nothing about a company from before its tenant existed.
        coverage.start_ms = coverage.start_ms.max(created_ms);
        coverage.created_ms = coverage.created_ms.max(created_ms);
        coverage.unlogged.retain(|[_, until_ms]| *until_ms > created_ms);
        #[cfg(test)]
        let coverage = self.coverage.clone().unwrap_or(coverage);
        let all = inventory.omissions(&ScanScope::new(dir, Date::MIN..=Date::MAX, None), log.size());
        let restores = all.gaps.iter().filter(|gap| is_restore(gap) && coverage.is_affected_by(gap));
        let restored_ms = restores.filter_map(|gap| gap.until.map(millis)).max().filter(|ms| ms >= times.start());
        Ok(Period {
            times,
            chosen_start_ms,
            coverage,
            corrections: Corrections::default(),
            omissions: Omissions { behind, ..Omissions::default() },
            restored_ms,
            erased_records: all.erased_records,
            policy_documents: Vec::new(),
            gap_reviews: BTreeMap::new(),
            recording: BTreeMap::new(),
        })
    }

    /// Searches the cluster's changes backward from the day of the tenant's first one.
    async fn tenant_created_ms(&self, log: &Arc<Log>, dir: &str) -> Result<Option<u64>, Error> {
        let scope = |dir, days| ScanScope::new(dir, days, Some(RecordKind::Changes));
        let days = {
            let inventory = self.audit.archiver()?.inventory(log).await?;
            let first =
                inventory.records_per_day(&scope(dir, Date::MIN..=Date::MAX)).into_iter().find(|(_, count)| *count > 0);
            inventory.days(&scope(CLUSTER, Date::MIN..=first.map_or(Date::MAX, |(day, _)| day)))
        };
        for day in days.into_iter().rev() {
            let mut scan = self.audit.scan(log, scope(CLUSTER, day..=day)).await?;
            while let Some((_, Some(block))) = scan.next().await? {
                let outcomes = events::decode_outcomes(&block);
                let mut changes = events::timed_outcomes(&block, &outcomes);
                if let Some((at_ms, _)) =
                    changes.find(|(_, change)| change.event == "tenant_created" && change.detail("tenant") == dir)
                {
                    return Ok(Some(at_ms));
                }
            }
        }
        Ok(None)
    }

    /// Call this after the last block of changes. Reads the calls that may have fixed the period's rejected rows.
    pub(crate) async fn finish_period(
        &self,
        log: &Arc<Log>,
        dir: &str,
        mut period: Period,
        attempt_window_days: u16,
    ) -> Result<Period, Error> {
        let checks = period.times.start().saturating_sub(CHECK_VALIDITY_MS)..=*period.times.end();
        period.omissions.recording_off =
            period.times_without_recording().into_iter().any(|span| overlaps(span, &checks));
        period.corrections.has_unmarked_notes = !period.corrections.has_direct_confirmation()
            && (period.coverage.lacks_start() || self.has_unmarked_notes(log, dir, &period).await?);
        for day in period.corrections.finish_changes(attempt_window_days) {
            let mut scan = self.audit.scan(log, ScanScope::new(dir, day..=day, Some(RecordKind::Calls))).await?;
            while let Some((_, Some(block))) = scan.next().await? {
                let task = tokio::task::spawn_blocking(move || {
                    period.corrections.add_calls(&block, &events::decode_outcomes(&block));
                    period
                });
                period = task.await?;
            }
        }
        Ok(period)
    }
}

impl Period {
    pub fn add_changes(&mut self, (name, block): (&BlockName, &Block), outcomes: &[RecordOutcome]) {
        let settings = events::timed_outcomes(block, outcomes)
            .filter_map(|(at_ms, outcome)| Some((at_ms, outcome.details.get("recording")?)));
        self.recording.extend(settings.map(|(at_ms, recording)| (at_ms, recording == RecordingMode::Off.as_str())));
        self.corrections.add_changes((name, block), outcomes, &self.times);
        if outcomes.iter().any(|outcome| [REVIEWED, policy_document::STORED].contains(&&*outcome.event)) {
            for (row, (at_ms, outcome)) in events::timed_outcomes(block, outcomes).enumerate() {
                self.policy_documents.extend(DocumentVersion::from_record(at_ms, outcome));
                let review = Review::from_record(RecordId(name.index, row), at_ms, outcome);
                if let Some(review) = review.filter(|review| outcome.event == REVIEWED && review.call.is_none())
                    && self.gap_reviews.get(&review.finding).is_none_or(|latest| *latest < review)
                {
                    self.gap_reviews.insert(review.finding, review);
                }
            }
        }
    }

    pub fn with_review(&self, gap: RecordGap) -> RecordGap {
        RecordGap { review: self.gap_reviews.get(&gap.id).cloned(), ..gap }
    }

    pub fn erasures(&self) -> RecordGap {
        RecordGap::erasures(self.erased_records, self.coverage.start_ms)
    }

    /// The times that the log was closed, from the period's start on.
    pub fn closures(&self) -> impl Iterator<Item = RecordGap> {
        let later =
            self.coverage.unlogged.iter().filter(|[from_ms, until_ms]| *from_ms > 0 && until_ms >= self.times.start());
        later.map(|span| RecordGap::closed_log(*span, span[0] > *self.times.end()))
    }

    /// Whether the period starts before the log does, and the system ran then or the user asked for that time.
    pub fn starts_before_log(&self) -> bool {
        (self.coverage.lacks_start() && *self.times.start() <= self.coverage.start_ms)
            || self.chosen_start_ms.unwrap_or(*self.times.end()) < self.coverage.start_ms
    }

    /// Whether an item counts in this period. A request from an earlier system is not late once it has its opt-out.
    pub fn includes(&self, item: &ReportItem) -> bool {
        let is_migrated = matches!(item, ReportItem::RequestNotEntered(OpenRequest { times: [at_ms, entered_ms], is_dismissed: false, .. }) if *entered_ms < u64::MAX && self.coverage.is_migrated(*at_ms));
        item.is_within(&self.times) && !is_migrated
    }

    pub fn add_omissions(&mut self, kind: RecordKind, omissions: &Omissions) {
        // A change is atomic with its record, so gaps of other years are not relevant.
        let mut gaps = if kind == RecordKind::Changes { Vec::new() } else { omissions.gaps.clone() };
        // Scans include the day after the period, whose checks do not matter.
        let end_ms = self.times.end().saturating_add(MAX_SPREAD_MS);
        gaps.retain(|gap| {
            let may_be_later = gap.cause == GapCause::Lost && !is_restore(gap);
            self.coverage.is_affected_by(gap) && (may_be_later || millis(gap.from) <= end_ms)
        });
        self.omissions.merge(&Omissions { gaps, ..omissions.clone() });
    }

    fn times_without_recording(&self) -> Vec<[u64; 2]> {
        let ends = self.recording.keys().copied().skip(1).chain([u64::MAX]);
        self.recording
            .iter()
            .zip(ends)
            .filter(|((_, is_off), _)| **is_off)
            .map(|((start, _), end)| [*start, end])
            .collect()
    }

    /// The periods in which a check can have been made without leaving a record.
    pub fn check_gaps(&self) -> Vec<CheckGap> {
        let expired = self.omissions.expired.iter().filter(|(_, kind)| *kind == RecordKind::Checks);
        let expired = expired
            .map(|(day, _)| ([midnight_ms(*day), midnight_ms(*day) + DAY_MS - 1], UndeterminedCause::ChecksExpired));
        let lost = self.omissions.gaps.iter().map(|gap| [gap.from, gap.until.unwrap_or(gap.from)].map(millis));
        let unlogged = lost.chain(self.coverage.unlogged.iter().copied()).chain(self.times_without_recording());
        let all = expired.chain(unlogged.map(|span| (span, UndeterminedCause::CheckNotLogged)));
        all.map(|([from_ms, until_ms], cause)| CheckGap { from_ms, until_ms, cause }).collect()
    }

    pub fn unfinished_note(&self) -> Option<Diagnostic> {
        let id = self.corrections.unfinished_logs().next()?.to_string();
        Some(
            // Reference: A call log import is still running or was interrupted, so calls may be missing.
            reason!("call_log_unfinished", id)
                .warning(format!("call log import {id} is still running or was interrupted, so calls may be missing")),
        )
    }

    /// Whether the requests from before the log may be missing, and no one has confirmed entering them.
    pub fn lacks_earlier_requests(&self) -> bool {
        self.corrections.has_unmarked_notes && self.coverage.lacks_start()
    }

    pub fn earlier_requests_note(&self) -> Option<Diagnostic> {
        self.lacks_earlier_requests().then(|| {
            // Reference: The system ran before this audit log, and no one has confirmed that the do-not-call requests
            // of that time were entered.
            reason!("earlier_requests_unconfirmed").warning(
                "the system ran before this audit log, and no one has confirmed that the do-not-call requests of that time were entered",
            )
        })
    }

    /// The end of the latest gap that a restore or a lost shard left in the 31 days before the period, or that a restore
    /// left after it.
    pub fn loss_outside(&self) -> Option<jiff::Timestamp> {
        let lost = self.omissions.gaps.iter().filter(|gap| gap.cause == GapCause::Lost);
        let earlier = lost.filter_map(|gap| gap.until).filter(|until| millis(*until) < *self.times.start()).max();
        self.restored_ms.filter(|ms| ms > self.times.end()).map(dnc_clock::timestamp_at).or(earlier)
    }

    /// The count of call notes from this period or earlier that nobody has confirmed reading.
    pub fn unread_notes(&self) -> u64 {
        self.corrections.unread_notes(*self.times.end()).map(|(_, count)| count).sum()
    }

    /// A note for each part of the period that the log does not cover. The time before a new cluster existed counts only
    /// if the user asked for it.
    pub fn coverage_notes(&self) -> Vec<Diagnostic> {
        let unlogged =
            self.coverage.unlogged.iter().filter(|span| overlaps(**span, &self.times)).take(10).map(|span| {
                let [from, until] = span.map(|ms| format_rfc3339(ms / 1_000 * 1_000));
                let part = if span[0] == 0 { format!("before {until}") } else { format!("from {from} to {until}") };
                // Reference: The system ran without this audit log for a part of the period, so the calls and checks of
                // that time are missing.
                reason!("period_not_logged", until).warning(format!(
                    "the system ran without this audit log {part}, so calls and checks of that time are missing"
                ))
            });
        let (mut notes, start) = (Vec::from_iter(unlogged), self.coverage.started_at());
        if notes.is_empty() && self.chosen_start_ms.unwrap_or(*self.times.end()) < self.coverage.start_ms {
            notes.push(
                // Reference: The audit log starts after the start of the period.
                reason!("period_before_log", start)
                    .warning(format!("the audit log starts at {start}, after the start of the period")),
            );
        }
        notes
    }
}

/// The note for rejected and filtered rows that are neither fixed nor dismissed.
pub fn unread_note(count: u64) -> Option<Diagnostic> {
    (count > 0).then(|| {
        reason!("call_rows_unread", count).warning(format!(
            "call log rows that may be calls, but were rejected or filtered out and not evaluated: {count}"
        ))
    })
}

/// Whether the archive was intact, and only lacks what the lost cluster had not archived yet. The restored shards have
/// the opt-outs of that time.
pub fn is_restore(gap: &Gap) -> bool {
    gap.cause == GapCause::Lost && gap.run == whole_cluster::TAKE_OVER
}

fn overlaps([from_ms, until_ms]: [u64; 2], times: &RangeInclusive<u64>) -> bool {
    from_ms <= *times.end() && *times.start() <= until_ms
}
