//! What records can show of the safe harbor, 16 CFR 310.4(b)(3). Written procedures and training are not in them.

use dnc_core::registry::MAX_LIST_AGE_DAYS;
use dnc_proto::v1;

/// Each requirement, and how the records of a period stand to it. `unjudged` counts the calls whose checks may have expired.
pub fn of(report: &v1::AuditReport, counted: &v1::ComplianceReport, unjudged: u64) -> Vec<v1::Safeguard> {
    let is_federal =
        |registry: &str| counted.list_ages.iter().any(|list| list.registry == registry && list.r#type == "federal");
    let oldest = report.list_ages.iter().filter(|used| is_federal(&used.registry)).map(|used| used.age_days).max();
    let opt_outs = report.opt_outs.unwrap_or_default();
    let (recorded, calls) = (report.checks + report.erased_checks, report.calls);
    let no_calls = "No calls were reported for this period.";
    vec![
        safeguard(
            "National DNC Registry version no more than 31 days old (iv)",
            oldest.map(|days| {
                let said = format!("The oldest federal list used for a CLEAR result was {days} days old when checked.");
                (days <= MAX_LIST_AGE_DAYS.into(), said)
            }),
            "No recorded CLEAR result used a federal list.",
        ),
        safeguard(
            "Each reported call was scrubbed and CLEAR (iv)",
            (report.violations > 0 || (calls > 0 && unjudged == 0)).then(|| {
                let said = format!("Reported calls without a valid CLEAR check: {} of {calls}.", report.violations);
                (report.violations == 0, said)
            }),
            if unjudged > 0 {
                "Cannot be determined: the checks of some calls are past the retention period."
            } else {
                no_calls
            },
        ),
        safeguard(
            "Internal DNC list maintained and honored (iii)",
            (calls + unjudged > 0).then(|| {
                let said = format!(
                    "Opt-outs added: {}. Reported calls after an opt-out: {}. Opt-outs from before the audit \
                     log was opened, or past its retention period, are not considered.",
                    opt_outs.added, opt_outs.calls_after
                );
                (opt_outs.calls_after == 0, said)
            }),
            no_calls,
        ),
        safeguard(
            "Records of the scrubbing process maintained (iv)",
            (recorded + counted.total_checks > 0).then(|| {
                let (checks, gaps) = (counted.total_checks, report.gaps.len());
                let said = format!(
                    "Checks in the audit log: {recorded}. Checks counted by the system: {checks}. Known gaps \
                     in the log: {gaps}."
                );
                (gaps == 0 && recorded >= checks, said)
            }),
            "No checks were recorded or counted in this period.",
        ),
    ]
}

fn safeguard(requirement: &str, found: Option<(bool, String)>, nothing: &str) -> v1::Safeguard {
    let (state, evidence) = match found {
        Some((is_met, evidence)) => (if is_met { "met" } else { "not_met" }, evidence),
        None => ("no_evidence", nothing.into()),
    };
    v1::Safeguard { requirement: requirement.into(), state: state.into(), evidence }
}
