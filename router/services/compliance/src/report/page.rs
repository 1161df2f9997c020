//! Renders a compliance report as a self-contained, printable HTML page.

use std::collections::BTreeSet;

use askama::Template;
use dnc_core::base::digits::thousands;
use dnc_proto::v1;

pub use super::tables::tables;
pub use crate::html::Table;
use crate::html::{
    DISMISSED_REQUESTS, NOT_MET, REQUESTS_NOT_ENTERED, Summary, UNDETERMINED, UNREAD_NOTES, call_counts, log_coverage,
};
use crate::violations::{UndeterminedCause, ViolationKind};

/// Terms and their meanings, under headings.
type Legend = [(&'static str, Vec<(&'static str, String)>); 3];

#[derive(Template)]
#[template(path = "report.html")]
struct ReportPage<'a> {
    title: String,
    period: v1::Period,
    generated: String,
    summary: Summary,
    tables: Vec<Table>,
    legend: Legend,
    audit: &'a v1::AuditReport,
}

/// Summarizes the audit section of a report in a few sentences.
pub fn summary(audit: &v1::AuditReport) -> Vec<String> {
    if !audit.complete {
        return vec![format!("Violations cannot be determined: {}.", audit.note)];
    }
    let state = |state: &str| audit.safe_harbor.iter().filter(|requirement| requirement.state == state).count();
    let calls = match audit.calls {
        0 if !audit.omissions.is_empty() || !audit.call_logs.is_empty() => {
            "The available records have no call that counts in this period.".into()
        }
        0 => "No calls were reported for this period, so none were evaluated.".into(),
        calls => call_counts(calls, audit.violations, audit.undetermined),
    };
    let safe_harbor = format!(
        "Safe harbor requirements that records can show: {} met, {} not met, {} cannot be determined.",
        state("met"),
        state("not_met"),
        state("no_evidence")
    );
    let total = |count: fn(&v1::CallLogStatus) -> u64| audit.call_logs.iter().map(count).sum();
    let counts = [
        ("Calls that broke a policy that was not enforced, and are not counted as violations", audit.policy_breaches),
        ("Calls that a rollout allowed although they were not CLEAR", audit.rollout_passes),
        ("Calls whose result assumes a default technology, purpose or channel", audit.calls_with_assumptions),
        (
            "Calls without an address, whose calling hours assume the location of the area code",
            audit.calls_without_address,
        ),
        ("Calls whose records disagree about a fact", audit.calls_with_conflicts),
        ("Calls amended by an opt-out or refusal that was entered after the call was reported", audit.amendments),
        (
            "Call reports that were withdrawn with their import (a call that another import has too still counts above)",
            total(|log| log.withdrawn_calls),
        ),
        (REQUESTS_NOT_ENTERED, audit.opt_outs.unwrap_or_default().not_entered),
        (DISMISSED_REQUESTS, audit.opt_outs.unwrap_or_default().dismissed_requests),
        (UNREAD_NOTES, total(|log| log.unread_notes)),
        ("Withdrawn reports that showed a violation", total(|log| log.withdrawn_violations)),
        ("Call log rows skipped as inbound or internal", total(|log| log.inbound)),
        ("Call log rows that were dismissed", total(|log| log.dismissed)),
    ];
    let counts = counts
        .into_iter()
        .filter(|(_, count)| *count > 0)
        .map(|(text, count)| format!("{text}: {}.", thousands(count)));
    let coverage = (!audit.log_started_at.is_empty()).then(|| log_coverage(&audit.log_started_at, &audit.generated_at));
    let omissions = audit.omissions.iter().map(|omission| format!("Incomplete: {omission}."));
    let policies = [
        ("outside_hours", "outside the calling hours"),
        ("no_consent", "without the needed consent"),
        ("state_rules", "against state rules"),
        ("attempt_limit", "over an attempt limit (counted by number, while most laws count by person)"),
    ];
    let policies = policies.into_iter().filter_map(|(name, text)| {
        let counts = [name.into(), format!("possibly_{name}")]
            .map(|name: String| audit.policy_warnings.get(&name).copied().unwrap_or(0));
        let [certain, possible] = counts.map(thousands);
        (counts != [0; 2]).then(|| {
            format!("Calls {text}: {certain}, and {possible} for which a missing fact or list leaves that open.")
        })
    });
    [calls, safe_harbor].into_iter().chain(coverage).chain(counts).chain(policies).chain(omissions).collect()
}

pub fn render(report: &v1::ComplianceReport) -> String {
    let period = report.period.clone().unwrap_or_default();
    let company =
        if report.company_name.is_empty() { format!("tenant {}", report.tenant) } else { report.company_name.clone() };
    let title = format!("Do Not Call compliance report for {company}");
    let placeholder = || v1::AuditReport {
        note: "no audit log was read, so this report contains only check counts".into(),
        ..v1::AuditReport::default()
    };
    let audit = report.audit.clone().unwrap_or_else(placeholder);
    let day = |day: &v1::DayCounts| {
        [day.date.clone()].into_iter().chain([day.checks, day.clear, day.listed, day.unknown].map(thousands)).collect()
    };
    let days = Table {
        title: "Checks by day (from system counters, not from the audit log)",
        head: &["Date", "Checks", "CLEAR", "LISTED", "UNKNOWN"],
        rows: report.days.iter().map(day).collect(),
    };
    let generated = audit.generated_at.parse().unwrap_or_else(|_| dnc_clock::timestamp()).strftime("%Y-%m-%d %H:%M");
    let has_state = |state: &str| audit.safe_harbor.iter().any(|requirement| requirement.state == state);
    let class = match () {
        () if has_state("not_met") => "bad",
        () if has_state("no_evidence") || !audit.complete || !audit.omissions.is_empty() => "doubt",
        () if !audit.policy_warnings.is_empty() || audit.call_logs.iter().any(|log| log.withdrawn_violations > 0) => {
            "doubt"
        }
        () if audit.opt_outs.is_some_and(|opt_outs| opt_outs.dismissed_requests > 0) => "doubt",
        () => "",
    };
    let summary = Summary { class, lines: summary(&audit) };
    let tables = tables(&audit).into_iter().chain([days]).collect();
    ReportPage {
        title,
        period,
        generated: generated.to_string(),
        summary,
        tables,
        legend: legend(&audit),
        audit: &audit,
    }
    .to_string()
}

fn legend(audit: &v1::AuditReport) -> Legend {
    let statuses = [
        ("met", "The records show the evidence stated next to it. That alone does not establish the Telemarketing Sales Rule (TSR) safe harbor.".into()),
        (NOT_MET, "The records show at least one failure.".into()),
        (UNDETERMINED, "The records show no failure, but are not enough to rule one out.".into()),
    ];
    let kinds = ViolationKind::ALL.iter().map(|kind| (kind.label(), sentence(kind.explanation())));
    let causes =
        audit.first_undetermined.iter().flat_map(|call| &call.reasons).chain(audit.undetermined_by_cause.keys());
    let causes = BTreeSet::from_iter(causes.filter_map(|code| UndeterminedCause::parse(code)));
    let causes = causes.into_iter().map(|cause| (cause.label(), sentence(cause.explanation())));
    [
        ("Status of a requirement", statuses.into()),
        ("Types of violation", kinds.collect()),
        ("Why it cannot be determined whether a call was allowed", causes.collect()),
    ]
}

fn sentence(clause: &str) -> String {
    let mut chars = clause.chars();
    chars.next().into_iter().flat_map(char::to_uppercase).chain(chars).chain(['.']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_text_is_html_escaped() {
        let violation = v1::Violation { call_id: "<script>&".into(), ..v1::Violation::default() };
        let audit = v1::AuditReport { complete: true, first_violations: vec![violation], ..v1::AuditReport::default() };
        let page = render(&v1::ComplianceReport { audit: Some(audit), ..v1::ComplianceReport::default() });
        assert!(page.contains("<td>ID &#60;script&#62;&#38;</td>") && !page.contains("<script"), "{page}");
    }
}
