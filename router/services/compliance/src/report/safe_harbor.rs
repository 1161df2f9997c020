//! What records can show of the safe harbor, 16 CFR 310.4(b)(3). A requirement is never met while calls are missing or undetermined.

use dnc_core::registry::MAX_LIST_AGE_DAYS;
use dnc_proto::v1;

use super::findings::ViolationKind;
use super::tally::Safety;

/// The requirements that no record of this system shows.
pub const NOT_ASSESSED: [&str; 5] = [
    "Written procedures for honoring do-not-call requests and the National DNC Registry (i)",
    "Training of personnel, and of anyone who assists in compliance, in those procedures (ii)",
    "Monitoring and enforcement of those procedures (v)",
    "That a prohibited call was the result of error (vi)",
    "That all calls were reported to this system, and that all do-not-call requests were entered",
];

/// Each requirement, and its status in a period. `counted_checks` comes from the counters.
pub fn of(report: &v1::AuditReport, safety: Safety, counted_checks: u64) -> Vec<v1::Safeguard> {
    let opt_outs = report.opt_outs.unwrap_or_default();
    let (recorded, calls, gaps) = (report.checks + report.erased_checks, report.calls, report.gaps.len());
    let doubt = |undetermined: u64, what: &str| match undetermined {
        _ if safety.lacks_calls => Some("Records of calls in this period may be missing.".to_owned()),
        1.. => Some(format!("Reported calls whose {what} unknown: {undetermined}.")),
        _ => None,
    };
    let lost_opt_outs =
        || safety.lacks_opt_outs.then(|| "Opt-out records of this period or later may be missing.".to_owned());
    let no_calls = || (calls == 0).then(|| "No calls were reported for this period.".to_owned());
    let oldest = match safety.oldest_federal_days {
        Some(days) => format!("The oldest federal list was {days} days old at a reported call or a CLEAR check."),
        None => "No reported call or recorded CLEAR check used a federal list.".into(),
    };
    // The safe harbor is about the DNC lists, not about calling hours or consent.
    let of_policies = [ViolationKind::OutsideHours, ViolationKind::NoConsent]
        .map(|kind| report.violations_by_kind.get(kind.as_str()));
    let violations = report.violations - of_policies.into_iter().flatten().sum::<u64>();
    vec![
        safeguard(
            "National DNC Registry version no more than 31 days old (iv)",
            safety.oldest_federal_days > Some(MAX_LIST_AGE_DAYS.into()),
            doubt(safety.calls_without_lists, "list versions are")
                .or(safety.oldest_federal_days.is_none().then(String::new)),
            oldest,
        ),
        safeguard(
            "Each reported call was scrubbed and CLEAR (iv)",
            violations > 0,
            doubt(report.undetermined, "verdict is").or_else(no_calls).or_else(lost_opt_outs),
            format!("Reported calls that were not CLEAR or had no valid CLEAR check: {violations} of {calls}."),
        ),
        safeguard(
            "Internal DNC list maintained and honored (iii)",
            opt_outs.calls_after + opt_outs.calls_after_request > 0,
            doubt(safety.calls_without_opt_outs, "opt-out status is").or_else(no_calls).or_else(lost_opt_outs),
            format!(
                "Opt-outs added: {}. Reported calls after an opt-out: {}. Between a request and its entry: {}.",
                opt_outs.added, opt_outs.calls_after, opt_outs.calls_after_request
            ),
        ),
        safeguard(
            "Records of the scrubbing process maintained (iv)",
            gaps > 0 || recorded < counted_checks,
            match (report.erased_checks, recorded + safety.checked_calls) {
                (0, 0) => Some("No checks were recorded in this period.".into()),
                (0, _) => None,
                (erased, _) => Some(format!("Checks that were recorded and then erased on request: {erased}.")),
            },
            format!(
                "Checks in the audit log: {}. Checks counted by the system: {counted_checks}. Known gaps in the log: {gaps}.",
                report.checks
            ),
        ),
    ]
}

fn safeguard(requirement: &str, is_violated: bool, doubt: Option<String>, evidence: String) -> v1::Safeguard {
    let state = match doubt {
        _ if is_violated => "not_met",
        Some(_) => "no_evidence",
        None => "met",
    };
    let evidence = format!("{evidence} {}", doubt.unwrap_or_default()).trim_end().into();
    v1::Safeguard { requirement: requirement.into(), state: state.into(), evidence }
}
