//! The totals of a period. Pure.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use dnc_audit::archive::name::BlockName;
use dnc_audit::words;
use dnc_proof::block::Block;
use dnc_proof::entry::{Gap, Kind};
use dnc_proof::facts::Outcome;
use dnc_proto::v1;
use jiff::civil::Date;

use super::events::{EventReader, StoredVerdict, lists, restored_from, timed};
use super::findings::{Conclusion, Finding, OptOutStatus};
use crate::calls::REQUIRED;

/// Stands for the fields of a record from a release that did not say which it lacks.
const UNRECORDED: &str = "(not recorded by the earlier release)";

/// A report in the making.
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
    /// What the safe harbor requirements are decided by, besides the report's figures.
    pub safety: Safety,
}

#[derive(Clone, Copy, Default)]
pub struct Safety {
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
        let report = v1::AuditReport { gaps: gaps.iter().map(words::gap).collect(), ..v1::AuditReport::default() };
        let (opt_outs, lists, conclusions, policy_warnings, calls_missing, missing, safety) = Default::default();
        Tally { period, report, opt_outs, lists, conclusions, policy_warnings, calls_missing, missing, safety }
    }

    /// Counts the checks or changes of a block, if it is in the period.
    pub fn take(&mut self, name: &BlockName, block: &Block, outcomes: &[Outcome], reader: &EventReader) {
        let (records, day) = (block.records(), name.shelf.day);
        if !self.period.contains(&day) || name.shelf.kind == Kind::Calls {
            return;
        }
        if name.shelf.kind == Kind::Changes {
            let is_new = |(at_ms, it): &(u64, &Outcome)| restored_from(it.detail("added_at"), *at_ms).is_none();
            return timed(block, outcomes).filter(is_new).for_each(|(_, outcome)| self.change(outcome));
        }
        let mut counts = vec![0; outcomes.len()];
        (0..records.len()).for_each(|row| counts[records.row(row).1] += 1);
        outcomes.iter().zip(counts).for_each(|(outcome, count)| self.checks(day, outcome, count, reader));
    }

    pub fn change(&mut self, outcome: &Outcome) {
        let record = match outcome.event.as_str() {
            words::SUPPRESSED => {
                self.opt_outs.added += 1;
                Some("opt_out").filter(|_| outcome.detail("origin") != "company")
            }
            words::RELEASED => {
                self.opt_outs.removed += 1;
                None
            }
            words::SYNCED => {
                self.report.syncs.push(sync(outcome));
                None
            }
            words::GRANTED => Some("exemption"),
            words::ACTIVATED => Some("list_version").filter(|_| !outcome.detail(words::MISSING_FIELDS).is_empty()),
            _ => None,
        };
        let fields = Some(outcome.detail(words::MISSING_FIELDS)).filter(|it| !it.is_empty()).unwrap_or(UNRECORDED);
        for (record, field) in
            fields.split(", ").filter(|field| *field != "none").filter_map(|field| Some((record?, field)))
        {
            *self.missing.entry((record, field.into())).or_default() += 1;
        }
    }

    fn checks(&mut self, day: Date, outcome: &Outcome, count: u64, reader: &EventReader) {
        let report = &mut self.report;
        match outcome.verdict.as_str() {
            "CLEAR" => {
                report.clear += count;
                for (registry, date, version) in lists(outcome) {
                    let oldest = self.lists.entry((day, registry.into())).or_insert((date, version));
                    *oldest = (date, version).min(*oldest);
                    let age = reader.is_federal(registry).then(|| (day - date).get_days().into());
                    self.safety.oldest_federal_days = self.safety.oldest_federal_days.max(age);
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

    /// Notes a CLEAR check this long after an opt-out was entered.
    pub fn clear_after_opt_out(&mut self, delay_ms: u64) {
        self.opt_outs.honoured_within_ms = self.opt_outs.honoured_within_ms.max(delay_ms);
    }

    pub fn count(&mut self, finding: &Finding) {
        *self.conclusions.entry(finding.conclusion).or_default() += 1;
        *self.calls_missing.entry(finding.missing).or_default() += 1;
        for warning in finding.policy.warnings() {
            *self.policy_warnings.entry(warning).or_default() += 1;
        }
        self.report.amendments += u64::from(finding.amendment.is_some());
        self.opt_outs.calls_after += u64::from(finding.opt_out == OptOutStatus::InForce);
        self.opt_outs.calls_after_request += u64::from(finding.opt_out == OptOutStatus::Requested);
        self.safety.oldest_federal_days = self.safety.oldest_federal_days.max(finding.federal_age_days);
        self.safety.checked_calls += u64::from(finding.check.is_some());
        if let StoredVerdict::Undetermined(doubt) = finding.verdict {
            self.safety.calls_without_lists += 1;
            self.safety.calls_without_opt_outs += u64::from(!doubt.knows_opt_outs());
        }
    }

    pub fn finish(self) -> v1::AuditReport {
        let Tally { mut report, opt_outs, lists, conclusions, policy_warnings, calls_missing, missing, .. } = self;
        for (conclusion, count) in conclusions {
            report.calls += count;
            match conclusion {
                Conclusion::Compliant => {}
                Conclusion::Violation(kind) => _ = report.violations_by_kind.insert(kind.as_str().into(), count),
                Conclusion::Undetermined(doubt) => {
                    _ = report.undetermined_by_cause.insert(doubt.as_str().into(), count)
                }
            }
        }
        let of_calls = REQUIRED.into_iter().enumerate().map(|(at, field)| {
            let count = calls_missing.iter().filter(|(bits, _)| *bits >> at & 1 == 1).map(|(_, count)| count).sum();
            (("call", field.to_owned()), count)
        });
        let missing = of_calls.chain(missing).filter(|(_, count)| *count > 0);
        let used = |((day, registry), (date, version)): ((Date, String), (Date, u64))| v1::ListUse {
            date: day.to_string(),
            registry,
            version,
            list_date: date.to_string(),
            age_days: (day - date).get_days().into(),
        };
        report.syncs.sort_by(|one, other| one.started_at.cmp(&other.started_at));
        v1::AuditReport {
            complete: true,
            policy_warnings: policy_warnings.into_iter().map(|(name, count)| (name.into(), count)).collect(),
            checks: report.clear + report.listed + report.unknown,
            violations: report.violations_by_kind.values().sum(),
            undetermined: report.undetermined_by_cause.values().sum(),
            missing_fields: missing
                .map(|((record, field), missing)| v1::MissingField { record: record.into(), field, missing })
                .collect(),
            list_ages: lists.into_iter().map(used).collect(),
            opt_outs: Some(opt_outs),
            ..report
        }
    }
}

fn sync(outcome: &Outcome) -> v1::SyncShown {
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
