//! Accumulates the totals of a compliance report from a period's audit records and call findings. Does no I/O.
//!
//! A call's *finding* says whether the call was a violation.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use dnc_audit::archive::name::BlockName;
use dnc_audit::convert;
use dnc_proof::block::Block;
use dnc_proof::entry::{Gap, RecordKind};
use dnc_proof::facts::RecordOutcome;
use dnc_proto::v1;
use jiff::civil::Date;

use super::events::{EventReader, StoredVerdict, list_versions, original_added_ms, timed_outcomes};
use super::findings::{CallFinding, Conclusion, OptOutStatus};
use crate::calls::REQUIRED_FIELDS;

/// The placeholder field name for a record from a release that did not store which fields were missing.
const UNRECORDED: &str = "(not recorded by the earlier release)";

/// Accumulates the figures of a report.
pub struct Tally {
    period: RangeInclusive<Date>,
    report: v1::AuditReport,
    opt_outs: v1::OptOutReport,
    /// By day and registry, the oldest list and its version.
    lists: BTreeMap<(Date, String), (Date, u64)>,
    conclusions: BTreeMap<Conclusion, u64>,
    policy_warnings: BTreeMap<&'static str, u64>,
    /// The count of calls for each set of missing fields.
    calls_missing: BTreeMap<u16, u64>,
    /// The other records' missing fields, by the type of record and the field.
    missing: BTreeMap<(&'static str, String), u64>,
    /// The inputs to the safe harbor assessment that are not among the report's figures.
    pub safe_harbor: SafeHarborFacts,
}

#[derive(Clone, Copy, Default)]
pub struct SafeHarborFacts {
    /// The greatest age of a federal list at a call or at a CLEAR check, in days.
    pub oldest_federal_days: Option<i64>,
    /// Calls that have a check, which may be from before the period.
    pub checked_calls: u64,
    /// Calls whose lists at the time are not known.
    pub calls_without_lists: u64,
    /// Calls whose opt-outs at the time are not known.
    pub calls_without_opt_outs: u64,
    /// Whether calls of the period may be missing.
    pub lacks_calls: bool,
    /// Whether opt-outs that would amend a call may be missing.
    pub lacks_opt_outs: bool,
}

impl Tally {
    pub fn new(period: RangeInclusive<Date>, gaps: &[Gap]) -> Tally {
        let report =
            v1::AuditReport { gaps: gaps.iter().map(convert::gap_to_proto).collect(), ..v1::AuditReport::default() };
        let (opt_outs, lists, conclusions, policy_warnings, calls_missing, missing, safe_harbor) = Default::default();
        Tally { period, report, opt_outs, lists, conclusions, policy_warnings, calls_missing, missing, safe_harbor }
    }

    /// Counts the checks or changes of a block, if it is in the period.
    pub fn add_block(&mut self, name: &BlockName, block: &Block, outcomes: &[RecordOutcome], reader: &EventReader) {
        let (records, day) = (block.records(), name.partition.day);
        if !self.period.contains(&day) || name.partition.kind == RecordKind::Calls {
            return;
        }
        if name.partition.kind == RecordKind::Changes {
            let is_new = |(at_ms, outcome): &(u64, &RecordOutcome)| {
                original_added_ms(outcome.detail("added_at"), *at_ms).is_none()
            };
            return timed_outcomes(block, outcomes).filter(is_new).for_each(|(_, outcome)| self.add_change(outcome));
        }
        let mut counts = vec![0; outcomes.len()];
        (0..records.len()).for_each(|row| counts[records.row(row).1] += 1);
        outcomes.iter().zip(counts).for_each(|(outcome, count)| self.add_checks(day, outcome, count, reader));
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

    fn add_checks(&mut self, day: Date, outcome: &RecordOutcome, count: u64, reader: &EventReader) {
        let report = &mut self.report;
        match outcome.verdict.as_str() {
            "CLEAR" => {
                report.clear += count;
                for (registry, date, version) in list_versions(outcome) {
                    let oldest = self.lists.entry((day, registry.into())).or_insert((date, version));
                    *oldest = (date, version).min(*oldest);
                    let age = reader.is_federal(registry).then(|| (day - date).get_days().into());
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

    /// Records that a check returned CLEAR `delay_ms` after an opt-out was entered.
    pub fn add_clear_after_opt_out(&mut self, delay_ms: u64) {
        self.opt_outs.honoured_within_ms = self.opt_outs.honoured_within_ms.max(delay_ms);
    }

    pub fn add_finding(&mut self, finding: &CallFinding) {
        *self.conclusions.entry(finding.conclusion).or_default() += 1;
        *self.calls_missing.entry(finding.missing).or_default() += 1;
        for warning in finding.policy.warnings() {
            *self.policy_warnings.entry(warning).or_default() += 1;
        }
        self.report.amendments += u64::from(finding.amendment.is_some());
        self.opt_outs.calls_after += u64::from(finding.opt_out == OptOutStatus::InForce);
        self.opt_outs.calls_after_request += u64::from(finding.opt_out == OptOutStatus::Requested);
        self.safe_harbor.oldest_federal_days = self.safe_harbor.oldest_federal_days.max(finding.federal_age_days);
        self.safe_harbor.checked_calls += u64::from(finding.check.is_some());
        if let StoredVerdict::Undetermined(cause) = finding.verdict {
            self.safe_harbor.calls_without_lists += 1;
            self.safe_harbor.calls_without_opt_outs += u64::from(!cause.knows_opt_outs());
        }
    }

    pub fn finish(self) -> v1::AuditReport {
        let Tally { mut report, opt_outs, lists, conclusions, policy_warnings, calls_missing, missing, .. } = self;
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
            age_days: (day - date).get_days().into(),
        };
        report.syncs.sort_by(|a, b| a.started_at.cmp(&b.started_at));
        v1::AuditReport {
            complete: true,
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
        }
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
