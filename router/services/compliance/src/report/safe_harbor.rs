//! Assesses the safe harbor requirements of 16 CFR 310.4(b)(3) that audit records can demonstrate. A requirement about
//! calls is not reported as met while calls, or the facts that it needs about them, may be missing.
//!
//! Each has two results: its `state`, which any failure fails, and its [process](super::process).

use dnc_core::base::digits::thousands;
use dnc_core::registry::FEDERAL_MAX_AGE_DAYS;
use dnc_proto::v1;

use super::process::{ProcessTally, Requirement};
use super::tally::Totals;
use crate::html::{DISMISSED_REQUESTS, REQUESTS_NOT_ENTERED, UNREAD_NOTES};
use crate::record_gaps::{MissingRecords, RecordGap};
use crate::violations::review::ReviewResult;

/// The requirements that no record of this system shows.
pub const NOT_ASSESSED: [&str; 5] = [
    "Written procedures for honoring do-not-call requests and the National DNC Registry (i)",
    "Training of personnel, and of anyone who assists in compliance, in those procedures (ii)",
    "Monitoring and enforcement of those procedures (v)",
    "That a prohibited call was the result of error (vi)",
    "That all calls were reported to this system, and that all do-not-call requests were entered",
];

const UNCOVERED: &str = "The audit log does not cover the whole period.";
const UNFINISHED_LOGS: &str = "Call log imports that have not finished";
const UNREAD_ROWS: &str = "Call log rows that were not evaluated";
const EARLIER_REQUESTS: &str = "No one has confirmed that the requests from before this audit log were entered.";
const NO_FEDERAL_LIST: &str = "No reported call or recorded CLEAR check used a National DNC list.";
const ROLLOUT_PASSES: &str = "Calls that a rollout allowed although they were not CLEAR";
const NO_CHECKS: &str = "No checks were recorded in this period.";
const RECORDING_OFF: &str = "Recording was off in this period or the 31 days before it.";

fn when(condition: bool, text: &str) -> Option<String> {
    condition.then(|| text.to_owned())
}

fn counted(count: u64, text: &str) -> Option<String> {
    (count > 0).then(|| format!("{text}: {}.", thousands(count)))
}

/// Returns each requirement with its results in the report's period, and the gaps in the records. `counted_checks` comes
/// from the check counters, not from the audit log.
pub fn assess(totals: &Totals, counted_checks: u64) -> (Vec<v1::Safeguard>, Vec<v1::RecordGap>) {
    let mut process = totals.process.clone();
    // A period without any call has one obstacle instead of a gap for each day.
    let is_shown = |gap: &&RecordGap| match gap.missing {
        MissingRecords::Calls { is_log_missing, .. } => is_log_missing && totals.report.calls > 0,
        _ => true,
    };
    let gaps = totals.gaps.iter().filter(is_shown).map(|gap| gap.to_proto(process.add_gap(gap))).collect();
    let both = states(totals, counted_checks).into_iter().zip(processes(totals, &process, counted_checks));
    let merge = |(strict, process): (v1::Safeguard, _)| {
        let v1::Safeguard { requirement, state, evidence, .. } = strict;
        v1::Safeguard { requirement, state, evidence, ..process }
    };
    (both.map(merge).collect(), gaps)
}

/// The obstacles here are those that no review removes. The others are exceptions.
fn processes(totals: &Totals, process: &ProcessTally, counted_checks: u64) -> [v1::Safeguard; 4] {
    let Totals { report, safe_harbor: facts, period, gaps, .. } = totals;
    let any_record = [
        when(period.starts_before_log(), UNCOVERED),
        when(period.omissions.behind, "Some records are not archived yet."),
    ];
    let any_call = [
        when(facts.has_expired, "Records of this period are past their retention period."),
        counted(period.corrections.unfinished_logs().count() as u64, UNFINISHED_LOGS),
        counted(facts.unread_rows, UNREAD_ROWS),
    ];
    let any_opt_out =
        [when(report.calls == 0, "No calls were reported."), when(period.lacks_earlier_requests(), EARLIER_REQUESTS)];
    let assess = |requirement, failure, obstacles: &[&[Option<String>]]| {
        process.assess(
            requirement,
            failure,
            any_record.iter().chain(obstacles.iter().copied().flatten()).flatten().cloned().collect(),
        )
    };
    let lacks_checks = facts.checks_on_utc_days < counted_checks && !period.starts_before_log();
    let has_gap = gaps.iter().any(|gap| matches!(gap.missing, MissingRecords::Checks | MissingRecords::Any))
        || !period.omissions.gaps.is_empty();
    [
        assess(
            Requirement::FederalList,
            when(
                facts.oldest_checked_days > Some(FEDERAL_MAX_AGE_DAYS.into()),
                "Numbers were scrubbed against a National DNC list that was more than 31 days old.",
            ),
            // An undetermined call is an exception, which a review can settle.
            &[&any_call, &[when(facts.oldest_federal_days.is_none() && report.undetermined == 0, NO_FEDERAL_LIST)]],
        ),
        assess(Requirement::Scrub, None, &[&any_call, &any_opt_out, &[counted(report.rollout_passes, ROLLOUT_PASSES)]]),
        assess(
            Requirement::InternalList,
            None,
            &[
                &any_call,
                &any_opt_out,
                &[
                    counted(report.opt_outs.unwrap_or_default().not_entered, REQUESTS_NOT_ENTERED),
                    counted(period.unread_notes(), UNREAD_NOTES),
                ],
            ],
        ),
        assess(
            Requirement::Records,
            when(lacks_checks && !has_gap, "The audit log has fewer checks than the system counted."),
            &[&[
                when(report.checks + report.erased_checks + facts.checked_calls == 0, NO_CHECKS),
                when(period.omissions.recording_off, RECORDING_OFF),
            ]],
        ),
    ]
}

fn states(
    Totals { report, safe_harbor: facts, period, gaps: record_gaps, .. }: &Totals,
    counted_checks: u64,
) -> Vec<v1::Safeguard> {
    let opt_outs = report.opt_outs.unwrap_or_default();
    let (recorded, calls, gaps) = (report.checks + report.erased_checks, report.calls, report.gaps.len());
    let uncovered = when(!period.coverage_notes().is_empty(), UNCOVERED);
    let missing_calls = [
        when(facts.lacks_calls, "Records of calls in this period may be missing."),
        counted(period.corrections.unfinished_logs().count() as u64, UNFINISHED_LOGS),
        counted(facts.unread_rows, UNREAD_ROWS),
    ];
    let lacks_log = |gap: &RecordGap| {
        matches!(gap.missing, MissingRecords::Calls { is_log_missing: true, .. })
            && gap.review_result() != Some(ReviewResult::Explained)
    };
    let missing_opt_outs = [
        when(calls > 0 && record_gaps.iter().any(lacks_log), "A call log of this period seems to be missing."),
        when(calls == 0, "The records have no call that counts in this period."),
        when(facts.lacks_opt_outs, "Opt-out records of this period or later may be missing."),
        when(period.lacks_earlier_requests(), EARLIER_REQUESTS),
    ];
    // `caveats` keep a requirement from being met.
    let safeguard =
        |requirement: &str, is_violated: bool, evidence: &[Option<String>], caveats: &[&[Option<String>]]| {
            let caveats = Vec::from_iter(caveats.concat().into_iter().flatten().chain(uncovered.clone()));
            let state = match () {
                () if is_violated => "not_met",
                () if caveats.is_empty() => "met",
                () => "no_evidence",
            };
            let is_partial = state == "met" && *period.times.start() < period.coverage.start_ms;
            let start =
                is_partial.then(|| format!("Met only from {}, when the audit log starts.", report.log_started_at));
            let end = when(
                state == "met" && *period.times.end() > dnc_clock::now_ms(),
                "The period has not ended, so this holds only so far.",
            );
            let evidence =
                Vec::from_iter(evidence.iter().flatten().cloned().chain(caveats).chain(start).chain(end)).join(" ");
            v1::Safeguard { requirement: requirement.into(), state: state.into(), evidence, ..Default::default() }
        };
    vec![
        safeguard(
            "National DNC Registry version no more than 31 days old (iv)",
            facts.oldest_federal_days > Some(FEDERAL_MAX_AGE_DAYS.into()) || facts.calls_without_federal_list > 0,
            &[
                facts.oldest_federal_days.map(|days| {
                    format!("Age in days of the oldest National DNC list at a reported call or a CLEAR check: {days}.")
                }),
                counted(
                    facts.calls_without_federal_list,
                    "Reported calls without a National DNC list for their area code",
                ),
            ],
            &[
                &missing_calls,
                &[
                    counted(facts.calls_without_lists, "Reported calls whose list versions are unknown"),
                    when(facts.oldest_federal_days.is_none(), NO_FEDERAL_LIST),
                ],
            ],
        ),
        safeguard(
            "Each reported call was scrubbed and CLEAR (iv)",
            report.violations > 0,
            &[
                Some(format!("Reported calls that are violations: {} of {calls}.", report.violations)),
                counted(
                    report.policy_breaches,
                    "This requirement does not cover policies that were not enforced. Calls that broke one",
                ),
                counted(
                    report
                        .call_logs
                        .iter()
                        .filter(|_| report.violations == 0)
                        .map(|log| log.withdrawn_violations)
                        .sum(),
                    "It does not cover withdrawn imports. Their reports that showed a violation",
                ),
            ],
            &[
                &missing_calls,
                &missing_opt_outs,
                &[
                    counted(report.undetermined, "Reported calls that cannot be determined"),
                    counted(report.rollout_passes, ROLLOUT_PASSES),
                ],
            ],
        ),
        safeguard(
            "Internal DNC list maintained and honored (iii)",
            opt_outs.calls_after + opt_outs.calls_after_request > 0,
            &[
                Some(format!(
                    "Opt-outs added: {}. Reported calls after an opt-out: {}. Between a request and its entry: {}.",
                    opt_outs.added, opt_outs.calls_after, opt_outs.calls_after_request
                )),
                counted(opt_outs.undone, "Opt-outs that were entered and undone"),
                counted(opt_outs.migrated, "Opt-outs that were taken over from an earlier system"),
                counted(opt_outs.dismissed_requests, DISMISSED_REQUESTS),
                period.loss_outside().map(|until| {
                    format!("This ASSUMES that any opt-out lost in the log's gap before {until:.0} was entered again.")
                }),
            ],
            &[
                &missing_calls,
                &missing_opt_outs,
                &[
                    counted(facts.calls_without_opt_outs, "Reported calls whose opt-out status is unknown"),
                    counted(opt_outs.calls_in_other_campaign, "Reported calls after an opt-out of another campaign"),
                    counted(opt_outs.not_entered, REQUESTS_NOT_ENTERED),
                    counted(period.unread_notes(), UNREAD_NOTES),
                    counted(
                        opt_outs.entered_late,
                        "Opt-outs that were overdue in this period, and entered more than 14 days after the request",
                    ),
                ],
            ],
        ),
        safeguard(
            "Records of the scrubbing process maintained (iv)",
            gaps > 0 || (facts.checks_on_utc_days < counted_checks && uncovered.is_none()),
            &[Some(format!(
                "Checks of this period in the audit log: {}. Checks counted by the system on those dates in UTC: {counted_checks}. Known gaps in the log: {gaps}.",
                report.checks
            ))],
            &[&[
                when(recorded + facts.checked_calls == 0, NO_CHECKS),
                when(period.omissions.recording_off, RECORDING_OFF),
                counted(report.erased_checks, "Checks that were recorded and then erased on request"),
            ]],
        ),
    ]
}
