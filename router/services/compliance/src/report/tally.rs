//! Accumulates the totals of a compliance report from a period's audit records and call results. Does no I/O.

use std::collections::BTreeMap;

use dnc_audit::archive::name::{BlockName, RecordId};
use dnc_audit::convert;
use dnc_clock::format_rfc3339;
use dnc_core::base::ids::RequestId;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proof::block::Block;
use dnc_proof::entry::{Gap, RecordKind};
use dnc_proof::facts::RecordOutcome;
use dnc_proto::v1;
use jiff::civil::Date;

use super::delays::EntryDelays;
use super::pauses;
use super::process::ProcessTally;
use super::reviews::ReviewTally;
use super::unreported::UnreportedCalls;
use super::violations::DEFAULT_PAGE_SIZE;
use crate::calendar::Calendar;
use crate::calls::details::ROLLOUT_PASS;
use crate::calls::direct::{DIRECT_ID, DIRECT_NAME};
use crate::calls::{REQUIRED_FIELDS, RowKind};
use crate::period::{Period, unread_note};
use crate::policy_document::DocumentVersion;
use crate::record_gaps::RecordGap;
use crate::violations::assessment::{FederalAge, OptOutStatus};
use crate::violations::corrections::{Corrections, UnreadRow};
use crate::violations::dictionary::{Dictionary, NameTable};
use crate::violations::event_reader::EventReader;
use crate::violations::events::{is_for_one_call, list_versions, original_added_ms, timed_outcomes};
use crate::violations::facts::TextHash;
use crate::violations::{AssessedCall, Conclusion, OpenRequest, ReportItem};

/// The placeholder field name for a record from a release that did not store which fields were missing.
const UNRECORDED: &str = "(not recorded by the earlier release)";

/// Accumulates the figures of a report.
pub struct Tally {
    calendar: Calendar,
    report: v1::AuditReport,
    opt_outs: v1::OptOutReport,
    pub delays: EntryDelays,
    /// By day and registry, the oldest list and its version.
    lists: BTreeMap<(Date, String), (Date, u64)>,
    conclusions: BTreeMap<Conclusion, u64>,
    policy_warnings: BTreeMap<&'static str, u64>,
    violations_by_agent: BTreeMap<TextHash, u64>,
    violations_by_campaign: BTreeMap<TextHash, u64>,
    days: BTreeMap<Date, v1::CallDay>,
    process: ProcessTally,
    reviews: ReviewTally,
    unreported: UnreportedCalls,
    pub gaps: Vec<RecordGap>,
    /// The starts of all UTC days that have a call, in any period.
    pub call_days: Vec<u64>,
    call_logs: BTreeMap<RequestId, v1::CallLogStatus>,
    /// The count of calls for each set of missing fields.
    calls_missing: BTreeMap<u16, u64>,
    /// The other records' missing fields, by the type of record and the field.
    missing: BTreeMap<(&'static str, String), u64>,
    /// The inputs to the safe harbor assessment that are not among the report's figures.
    pub safe_harbor: SafeHarborFacts,
}

/// The result of evaluating a period.
pub struct Totals {
    pub report: v1::AuditReport,
    pub safe_harbor: SafeHarborFacts,
    pub process: ProcessTally,
    pub gaps: Vec<RecordGap>,
    pub period: Period,
    pub dictionary: Dictionary,
}

#[derive(Clone, Copy, Default)]
pub struct SafeHarborFacts {
    /// The greatest age of a federal list at a call or at a CLEAR check, in days.
    pub oldest_federal_days: Option<i64>,
    /// The same for CLEAR checks alone.
    pub oldest_checked_days: Option<i64>,
    /// The recorded checks on the UTC days that have the period's dates. The check counters have only such days.
    pub checks_on_utc_days: u64,
    /// Whether calls of the period, or changes from its start on, were erased or have expired.
    pub has_erasures: bool,
    pub has_expired: bool,
    /// Calls that have a check, which may be from before the period.
    pub checked_calls: u64,
    /// Calls whose lists at the time are not known.
    pub calls_without_lists: u64,
    /// Calls to a number that no federal list covered.
    pub calls_without_federal_list: u64,
    /// Rows of call logs that may be calls, and were not evaluated.
    pub unread_rows: u64,
    /// Calls whose opt-outs at the time are not known.
    pub calls_without_opt_outs: u64,
    /// Whether calls of the period may be missing.
    pub lacks_calls: bool,
    /// Whether opt-outs that would amend a call may be missing.
    pub lacks_opt_outs: bool,
}

impl Tally {
    pub fn new(calendar: Calendar, gaps: &[Gap]) -> Tally {
        let report =
            v1::AuditReport { gaps: gaps.iter().map(convert::gap_to_proto).collect(), ..v1::AuditReport::default() };
        Tally {
            calendar,
            report,
            opt_outs: Default::default(),
            delays: Default::default(),
            lists: Default::default(),
            conclusions: Default::default(),
            policy_warnings: Default::default(),
            violations_by_agent: Default::default(),
            violations_by_campaign: Default::default(),
            days: Default::default(),
            process: Default::default(),
            reviews: Default::default(),
            unreported: Default::default(),
            gaps: Vec::new(),
            call_days: Vec::new(),
            call_logs: Default::default(),
            calls_missing: Default::default(),
            missing: Default::default(),
            safe_harbor: Default::default(),
        }
    }

    /// Counts those checks or changes of a block that are in the period.
    pub fn add_block(
        &mut self,
        (name, block): (&BlockName, &Block),
        outcomes: &[RecordOutcome],
        reader: &EventReader,
        may_be_called: impl Fn(u64) -> bool,
    ) {
        let (records, kind) = (block.records(), name.partition.kind);
        if kind == RecordKind::Checks && self.calendar.days().contains(&name.partition.day) {
            self.safe_harbor.checks_on_utc_days += records.len() as u64;
        }
        if !self.calendar.utc_days().contains(&name.partition.day) || kind == RecordKind::Calls {
            return;
        }
        if kind == RecordKind::Changes {
            let times = self.calendar.times();
            let is_new = |(at_ms, outcome): &(u64, &RecordOutcome)| {
                times.contains(at_ms) && original_added_ms(outcome.detail("added_at"), *at_ms).is_none()
            };
            for (row, (at_ms, outcome)) in
                timed_outcomes(block, outcomes).enumerate().filter(|(_, change)| is_new(change))
            {
                self.add_change(outcome);
                if outcome.event == ROLLOUT_PASS {
                    self.add_rollout_pass(RecordId(name.index, row), records.row(row).0, at_ms, outcome);
                }
            }
            return;
        }
        let mut by_day = BTreeMap::new();
        for head in records.heads() {
            // An erased record may have lost its time.
            let at_ms = if head.at_ms == 0 {
                convert::midnight_ms(name.partition.day).max(*self.calendar.times().start())
            } else {
                head.at_ms
            };
            let Some(day) = self.calendar.day_of(at_ms) else { continue };
            let counts = by_day.entry(day).or_insert_with(|| vec![0; outcomes.len()]);
            if is_for_one_call(head.id, head.rows.len())
                && let (number, index) = records.row(head.rows.start)
                && outcomes[index].verdict == "CLEAR"
            {
                self.unreported.add_check(at_ms);
                // The matcher gets only the checks of the other numbers.
                if !may_be_called(number) {
                    self.unreported.add_unreported(at_ms);
                }
            }
            head.rows.for_each(|row| counts[records.row(row).1] += 1);
        }
        for (day, counts) in by_day {
            let used = outcomes.iter().zip(counts).filter(|(_, count)| *count > 0);
            used.for_each(|(outcome, count)| self.add_checks((day, name.partition.day), outcome, count, reader));
        }
    }

    pub fn add_change(&mut self, outcome: &RecordOutcome) {
        let record = match outcome.event.as_str() {
            convert::OPT_OUT_ADDED => {
                self.opt_outs.added += 1;
                Some("opt_out").filter(|_| outcome.detail("origin") != "company")
            }
            convert::OPT_OUT_REMOVED => {
                self.opt_outs.removed += 1;
                None
            }
            convert::SYNC_ENDED => {
                self.report.syncs.push(sync_to_proto(outcome));
                None
            }
            convert::EXEMPTION_GRANTED => Some("exemption"),
            convert::VERSION_ACTIVATED => {
                Some("list_version").filter(|_| !outcome.detail(convert::MISSING_FIELDS).is_empty())
            }
            _ => None,
        };
        let fields =
            Some(outcome.detail(convert::MISSING_FIELDS)).filter(|fields| !fields.is_empty()).unwrap_or(UNRECORDED);
        for (record, field) in
            fields.split(", ").filter(|field| *field != "none").filter_map(|field| Some((record?, field)))
        {
            *self.missing.entry((record, field.into())).or_default() += 1;
        }
    }

    /// A list's age counts UTC days, as it did for the check.
    fn add_checks(&mut self, (day, utc_day): (Date, Date), outcome: &RecordOutcome, count: u64, reader: &EventReader) {
        let report = &mut self.report;
        match outcome.verdict.as_str() {
            "CLEAR" => {
                report.clear += count;
                for (registry, date, version) in list_versions(outcome) {
                    let oldest = self.lists.entry((day, registry.into())).or_insert((date, version));
                    *oldest = (date, version).min(*oldest);
                    let age = reader.is_federal(registry).then(|| (utc_day - date).get_days().into());
                    self.safe_harbor.oldest_checked_days = self.safe_harbor.oldest_checked_days.max(age);
                    self.safe_harbor.oldest_federal_days = self.safe_harbor.oldest_federal_days.max(age);
                }
            }
            "LISTED" => {
                report.listed += count;
                outcome
                    .reasons
                    .iter()
                    .for_each(|reason| *report.listed_by_reason.entry(reason.clone()).or_default() += count);
            }
            "UNKNOWN" => {
                report.unknown += count;
                *report.unknown_by_cause.entry(outcome.cause.clone()).or_default() += count;
            }
            _ => report.erased_checks += count,
        }
    }

    fn add_rollout_pass(&mut self, record: RecordId, number: u64, at_ms: u64, outcome: &RecordOutcome) {
        self.report.rollout_passes += 1;
        self.report.first_rollout_passes.extend((self.report.rollout_passes <= DEFAULT_PAGE_SIZE.into()).then(|| {
            let reasons = Vec::from_iter(outcome.detail("why").split(", ").map(String::from));
            let kind = if reasons.iter().any(|reason| ["stale", "not_covered"].contains(&reason.as_str())) {
                "unknown"
            } else {
                "listed"
            };
            v1::Violation {
                kind: kind.into(),
                verdict: kind.to_uppercase(),
                phone_number: format!("+{number}"),
                called_at: format_rfc3339(at_ms),
                call_id: outcome.detail("call_id").into(),
                call_record: record.to_string(),
                reasons,
                ..Default::default()
            }
        }));
    }

    pub fn add_item(&mut self, item: &ReportItem, dictionary: &Dictionary, corrections: &Corrections) {
        match item {
            ReportItem::Call(call) => self.add_call(call, dictionary),
            ReportItem::UnreportedCall { at_ms } => self.unreported.add_unreported(*at_ms),
            ReportItem::Withdrawn(call, import) => {
                let log = self.call_logs.entry(*import).or_default();
                log.withdrawn_calls += 1;
                log.withdrawn_violations += u64::from(call.result.is_violation());
            }
            ReportItem::Skipped(row) if row.kind == RowKind::NotDialed => self.report.not_dialed += 1,
            ReportItem::Skipped(row) => self.add_rows(*row, 1),
            ReportItem::RequestNotEntered(request @ OpenRequest { is_dismissed: true, .. }) => {
                self.opt_outs.dismissed_requests += 1;
                self.reviews.add_dismissal(request, corrections);
            }
            ReportItem::RequestNotEntered(OpenRequest { number, times: [at_ms, _], import, .. }) => {
                self.opt_outs.not_entered += 1;
                let request = || v1::OpenRequest {
                    phone_number: format!("+{number}"),
                    called_at: format_rfc3339(*at_ms),
                    import_id: import.unwrap_or(DIRECT_ID).to_string(),
                };
                self.report.open_requests.extend((self.opt_outs.not_entered <= DEFAULT_PAGE_SIZE.into()).then(request));
            }
            ReportItem::ClearAfterOptOut { delay_ms, .. } => {
                self.opt_outs.honoured_within_ms = self.opt_outs.honoured_within_ms.max(*delay_ms)
            }
        }
    }

    fn add_rows(&mut self, row: UnreadRow, count: u64) {
        let log = self.call_logs.entry(row.import.unwrap_or(DIRECT_ID)).or_default();
        *match row.kind {
            _ if row.is_dismissed => &mut log.dismissed,
            RowKind::Rejected => &mut log.rejected,
            RowKind::Filtered => &mut log.filtered,
            RowKind::Inbound | RowKind::NotDialed => &mut log.inbound,
        } += count;
        self.safe_harbor.unread_rows += if row.may_be_call() { count } else { 0 };
    }

    fn add_call(&mut self, call: &AssessedCall, dictionary: &Dictionary) {
        let AssessedCall { result, missing, agent, at_ms, .. } = call;
        self.process.add_call(call);
        call.review.iter().for_each(|latest| self.reviews.add(&latest.review, latest.is_reopened));
        let (report, facts) = (&mut self.report, &mut self.safe_harbor);
        *self.conclusions.entry(result.conclusion()).or_default() += 1;
        *self.calls_missing.entry(*missing).or_default() += 1;
        result.warnings().for_each(|warning| *self.policy_warnings.entry(warning).or_default() += 1);
        if result.is_violation() {
            let campaign = dictionary.campaigns.key(result.facts.stated.names.campaign());
            *self.violations_by_agent.entry(dictionary.agents.key(*agent)).or_default() += 1;
            *self.violations_by_campaign.entry(campaign).or_default() += 1;
        }
        if let Some(day) = self.calendar.day_of(*at_ms).map(|day| self.days.entry(day).or_default()) {
            day.calls += 1;
            day.violations += u64::from(result.is_violation());
            day.undetermined += u64::from(matches!(result.conclusion(), Conclusion::Undetermined(_)));
        }
        report.proposed_reviews += u64::from(call.proposal.is_some() && call.review_result().is_none());
        report.calls_covered_by_scrub += u64::from(result.is_covered_by_scrub);
        report.amendments += u64::from(result.amendment.is_some());
        report.policy_breaches += u64::from(result.is_policy_breach());
        report.calls_with_assumptions += u64::from(result.is_assumed);
        report.calls_without_address += u64::from(result.assumes_area_code);
        report.calls_with_conflicts += u64::from(result.facts.has_conflict());
        facts.checked_calls += u64::from(result.check.is_some());
        match result.opt_out {
            OptOutStatus::None => {}
            OptOutStatus::OtherCampaign => self.opt_outs.calls_in_other_campaign += 1,
            OptOutStatus::Unknown => facts.calls_without_opt_outs += 1,
            OptOutStatus::Requested => self.opt_outs.calls_after_request += 1,
            OptOutStatus::InForce => self.opt_outs.calls_after += 1,
        }
        match result.federal_age {
            FederalAge::Days(days) => facts.oldest_federal_days = facts.oldest_federal_days.max(Some(days)),
            FederalAge::Unknown => facts.calls_without_lists += 1,
            FederalAge::NoList => facts.calls_without_federal_list += 1,
        }
    }

    pub fn finish(mut self, period: Period, dictionary: Dictionary) -> Totals {
        period.corrections.rows().for_each(|(row, count)| self.add_rows(row, count));
        let Tally {
            mut report,
            opt_outs,
            lists,
            conclusions,
            policy_warnings,
            violations_by_agent,
            violations_by_campaign,
            days,
            process,
            mut reviews,
            mut gaps,
            calendar,
            mut call_logs,
            calls_missing,
            missing,
            safe_harbor,
            ..
        } = self;
        let corrections = &period.corrections;
        corrections.unfinished_logs().for_each(|id| call_logs.entry(id).or_default().unfinished = true);
        for (id, count) in corrections.unread_notes(*period.times.end()) {
            call_logs.entry(id).or_default().unread_notes = count;
        }
        for (id, _) in corrections.logs.iter().filter(|(id, log)| {
            log.review.is_some() && (**id == DIRECT_ID || period.times.contains(&log.first_note_ms))
        }) {
            call_logs.entry(*id).or_default();
        }
        for (id, log) in &mut call_logs {
            log.import_id = id.to_string();
            log.consent_source = corrections.logs.get(id).map(|it| it.consent_source.clone()).unwrap_or_default();
            log.file_name = match *id {
                DIRECT_ID if period.lacks_earlier_requests() => {
                    "(calls from before this audit log, and calls sent by API)".into()
                }
                DIRECT_ID if log.unread_notes > 0 && !corrections.unknown_disposition.is_empty() => {
                    format!("(calls sent by API, with dispositions such as {:?})", corrections.unknown_disposition)
                }
                DIRECT_ID => DIRECT_NAME.into(),
                _ => corrections.files.get(id).or(dictionary.files.get(id)).cloned().unwrap_or_default(),
            };
            let named = corrections
                .by_import
                .get(id)
                .map(|correction| (if correction.is_withdrawal { "withdrawn" } else { "dismissed" }, correction));
            if let Some((name, correction)) =
                named.or_else(|| Some(("notes_read", corrections.logs.get(id)?.review.as_ref()?)))
            {
                log.correction = name.into();
                (log.corrected_at, log.correction_record) =
                    (format_rfc3339(correction.at_ms), correction.record.to_string());
                (log.corrected_by, log.reason) = (correction.author.clone(), correction.reason.clone());
            }
        }
        let by_name = |counts: BTreeMap<TextHash, u64>, names: &NameTable| {
            counts.into_iter().map(|(key, count)| (names.get(key).into(), count)).collect()
        };
        for (conclusion, count) in conclusions {
            report.calls += count;
            match conclusion {
                Conclusion::Compliant => {}
                Conclusion::Violation(kind) => _ = report.violations_by_kind.insert(kind.as_str().into(), count),
                Conclusion::Undetermined(cause) => {
                    _ = report.undetermined_by_cause.insert(cause.as_str().into(), count)
                }
            }
        }
        let call_fields = REQUIRED_FIELDS.into_iter().enumerate().map(|(index, field)| {
            let count = calls_missing.iter().filter(|(bits, _)| *bits >> index & 1 == 1).map(|(_, count)| count).sum();
            (("call", field.to_owned()), count)
        });
        let missing = call_fields.chain(missing).filter(|(_, count)| *count > 0);
        let list_use = |((day, registry), (date, version)): ((Date, String), (Date, u64))| v1::ListUse {
            date: day.to_string(),
            registry,
            version,
            list_date: date.to_string(),
            age_days: (day - date).get_days().max(0).into(),
        };
        let opt_outs = self.delays.add_to(opt_outs, &mut gaps);
        report.unreported_calls = self.unreported.total();
        let has_gate = self.unreported.covers(report.calls);
        gaps.extend(pauses::find(&self.call_days, has_gate, &period.times, dnc_clock::now_ms()));
        gaps.extend(self.unreported.gaps(*period.times.end(), dnc_clock::now_ms()));
        gaps.extend((safe_harbor.has_erasures || report.erased_checks > 0).then(|| period.erasures()));
        let gaps = Vec::from_iter(gaps.into_iter().map(|gap| period.with_review(gap)));
        for gap in &gaps {
            gap.review.iter().for_each(|review| reviews.add(review, gap.review_result().is_none()));
        }
        let days = Vec::from_iter(days.into_iter().map(|(date, day)| v1::CallDay { date: date.to_string(), ..day }));
        let policy_document = DocumentVersion::in_effect(&period.policy_documents, *calendar.days().end());
        report.syncs.sort_by(|a, b| a.started_at.cmp(&b.started_at));
        let report = v1::AuditReport {
            complete: true,
            log_started_at: period.coverage.started_at(),
            call_logs: call_logs.into_values().collect(),
            violations_by_agent: by_name(violations_by_agent, &dictionary.agents),
            violations_by_campaign: by_name(violations_by_campaign, &dictionary.campaigns),
            violations_by_day: days
                .iter()
                .filter(|day| day.violations > 0)
                .map(|day| (day.date.clone(), day.violations))
                .collect(),
            days,
            time_zone: calendar.zone_name().into(),
            rules: process.rules(),
            reviews: reviews.finish(),
            policy_document: policy_document.map(DocumentVersion::to_proto),
            policy_warnings: policy_warnings.into_iter().map(|(name, count)| (name.into(), count)).collect(),
            checks: report.clear + report.listed + report.unknown,
            violations: report.violations_by_kind.values().sum(),
            undetermined: report.undetermined_by_cause.values().sum(),
            missing_fields: missing
                .map(|((record, field), missing)| v1::MissingField { record: record.into(), field, missing })
                .collect(),
            list_ages: lists.into_iter().map(list_use).collect(),
            opt_outs: Some(opt_outs),
            ..report
        };
        Totals { report, safe_harbor, process, gaps, period, dictionary }
    }
}

impl Totals {
    /// Every reason why calls may be missing, starting with `archive`: the notes about the archive's own omissions.
    pub fn omissions(&self, archive: Vec<Diagnostic>) -> Vec<Diagnostic> {
        let later = (archive.is_empty() && self.safe_harbor.lacks_opt_outs && self.report.calls > 0).then(|| {
            // Reference: Records from after the period may be missing, and could include an opt-out that predates a
            // call.
            reason!("later_records_missing").warning(
                "records from after the period may be missing, as after a restore, and could include an opt-out that predates a call",
            )
        });
        archive
            .into_iter()
            .chain(later)
            .chain(self.period.coverage_notes())
            .chain(self.period.unfinished_note())
            .chain(self.period.earlier_requests_note())
            .chain(unread_note(self.safe_harbor.unread_rows))
            .collect()
    }
}

fn sync_to_proto(outcome: &RecordOutcome) -> v1::SyncShown {
    let (text, count) = (|name| outcome.detail(name).to_owned(), |name| outcome.detail(name).parse().ok());
    v1::SyncShown {
        registry: text("registry"),
        trigger: text("trigger"),
        started_at: text("started_at"),
        completed_at: text("completed_at"),
        status: text("status"),
        added: count("added").unwrap_or(0),
        removed: count("removed").unwrap_or(0),
        unchanged: count("unchanged").unwrap_or(0),
        version: count("version"),
        message: text("message"),
    }
}
