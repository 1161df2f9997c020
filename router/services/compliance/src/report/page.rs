//! Renders a compliance report as a self-contained, printable HTML page.

use std::collections::BTreeSet;

use askama::Template;
use dnc_core::base::digits::thousands;
use dnc_proto::v1;

use super::chart::Chart;
pub use super::tables::tables;
use super::tables::{Clock, detail_tables, first_exceptions, result, summary_tables};
pub use crate::html::Table;
use crate::html::{Summary, call_counts, log_coverage};
use crate::violations::{UndeterminedCause, ViolationKind};

#[derive(Template)]
#[template(path = "report.html")]
struct ReportPage<'a> {
    title: String,
    period: String,
    generated: String,
    summary: Summary,
    requirements: Vec<RequirementRow<'a>>,
    summary_tables: Vec<Table>,
    chart: Option<Chart>,
    policy_document: String,
    ftc_subscription: String,
    notes: Vec<String>,
    tables: Vec<Table>,
    /// The findings of this report, with their meanings.
    legend: Vec<(&'static str, String)>,
    audit: &'a v1::AuditReport,
}

struct RequirementRow<'a> {
    name: &'a str,
    class: &'static str,
    result: &'a str,
    exceptions: Vec<String>,
}

fn counted(counts: impl IntoIterator<Item = (&'static str, u64)>) -> impl Iterator<Item = String> {
    counts.into_iter().filter(|(_, count)| *count > 0).map(|(text, count)| format!("{text}: {}.", thousands(count)))
}

/// The result of a report's audit section, in a few sentences.
pub fn summary(audit: &v1::AuditReport) -> Vec<String> {
    if !audit.complete {
        return vec![format!("Violations cannot be determined: {}.", audit.note)];
    }
    let state = |state: &str| audit.safe_harbor.iter().filter(|requirement| result(requirement).0 == state).count();
    let calls = match audit.calls {
        0 if !audit.omissions.is_empty() || !audit.call_logs.is_empty() => {
            "The available records have no call that counts in this period.".into()
        }
        0 => "No calls were reported for this period, so none were evaluated.".into(),
        calls => call_counts(calls, audit.violations, audit.undetermined),
    };
    let states = [("met", "met"), ("not_met", "not met"), ("no_evidence", "cannot be determined")];
    let states = states.into_iter().filter(|(name, _)| *name == "met" || state(name) > 0);
    let states = Vec::from_iter(states.map(|(name, words)| format!("{} {words}", state(name))));
    let safe_harbor = format!("Safe harbor requirements that records can show: {}.", states.join(", "));
    let reviewed = |result| {
        audit.reviews.iter().filter(|review| review.result == result && !review.reopened).map(|it| it.findings).sum()
    };
    let counts = counted([
        ("Findings that a review has explained", reviewed("explained")),
        ("Findings that a review has confirmed", reviewed("confirmed")),
        (
            "Reviews that new facts have reopened",
            audit.reviews.iter().filter(|it| it.reopened).map(|it| it.findings).sum(),
        ),
        ("Calls that were cleared, but are in no call log", audit.unreported_calls),
        ("Calls that a later import or an undo may explain, and that await a review", audit.proposed_reviews),
        ("Calls that broke a policy that was not enforced, and are not counted as violations", audit.policy_breaches),
        (
            "Violations in call logs that were withdrawn",
            audit.call_logs.iter().map(|log| log.withdrawn_violations).sum(),
        ),
        (crate::html::DISMISSED_REQUESTS, audit.opt_outs.unwrap_or_default().dismissed_requests),
    ]);
    [calls, safe_harbor].into_iter().chain(counts).collect()
}

/// What the results are based on, and what the records lack.
pub fn notes(audit: &v1::AuditReport) -> Vec<String> {
    let clock = Clock::new(audit);
    let [start, end] = [&audit.log_started_at, &audit.generated_at].map(|time| clock.date_and_time(time));
    let coverage = (!start.is_empty()).then(|| log_coverage(&start, &end));
    let omissions = audit.omissions.iter().map(|omission| format!("Incomplete: {}.", clock.localize(omission)));
    let counts = counted([
        ("Calls whose result uses the company's default technology, purpose or channel", audit.calls_with_assumptions),
        ("Calls without an address, whose calling hours are those of the area code", audit.calls_without_address),
        ("Calls to a number that joined the National DNC Registry after its scrub", audit.calls_covered_by_scrub),
        ("Calls whose records disagree about a fact", audit.calls_with_conflicts),
        ("Calls amended by an opt-out or refusal that was entered after the call was reported", audit.amendments),
    ]);
    coverage.into_iter().chain(omissions).chain(counts).collect()
}

/// The CSS class of a requirement's result.
fn class(requirement: &v1::Safeguard) -> &'static str {
    match result(requirement).0 {
        "not_met" => "bad",
        "met" if requirement.exceptions.iter().all(|kind| kind.count == kind.explained + kind.confirmed) => "",
        _ => "doubt",
    }
}

fn summary_class(audit: &v1::AuditReport) -> &'static str {
    let has_class = |wanted| audit.safe_harbor.iter().any(|requirement| class(requirement) == wanted);
    let explained =
        audit.reviews.iter().filter(|it| it.result == "explained" && !it.reopened).map(|it| it.findings).sum();
    let has_other_finding = audit.violations + audit.undetermined > explained
        || audit.rules.iter().any(|rule| rule.broken + rule.possibly_broken > rule.explained)
        || (audit.rules.is_empty() && !audit.policy_warnings.is_empty())
        || audit.reviews.iter().any(|review| review.result == "confirmed")
        || audit.call_logs.iter().any(|log| log.withdrawn_violations > 0)
        || audit.opt_outs.is_some_and(|opt_outs| opt_outs.dismissed_requests > 0);
    match () {
        () if has_class("bad") => "bad",
        () if has_class("doubt") || !audit.complete || has_other_finding => "doubt",
        () => "",
    }
}

pub fn render(report: &v1::ComplianceReport) -> String {
    let period = report.period.clone().unwrap_or_default();
    let company =
        if report.company_name.is_empty() { format!("tenant {}", report.tenant) } else { report.company_name.clone() };
    let placeholder = || v1::AuditReport {
        note: "no audit log was read, so this report contains only check counts".into(),
        ..v1::AuditReport::default()
    };
    let audit = &report.audit.clone().unwrap_or_else(placeholder);
    let day = |day: &v1::DayCounts| {
        [day.date.clone()].into_iter().chain([day.checks, day.clear, day.listed, day.unknown].map(thousands)).collect()
    };
    let counters = || Table {
        title: "Checks by day (from system counters, not from the audit log)",
        head: &["Date", "Checks", "CLEAR", "LISTED", "UNKNOWN"],
        rows: report.days.iter().map(day).collect(),
    };
    let requirements = audit.safe_harbor.iter().map(|requirement| RequirementRow {
        name: &requirement.requirement,
        class: class(requirement),
        result: result(requirement).1,
        exceptions: first_exceptions(requirement),
    });
    let (clock, now) = (Clock::new(audit), dnc_clock::timestamp().to_string());
    let generated = clock.date_and_time(if audit.generated_at.is_empty() { &now } else { &audit.generated_at });
    let policy_document = match &audit.policy_document {
        Some(it) => format!(
            "Written DNC policy: {}, dated {}, stored on {}.",
            it.file_name,
            long_date(&it.date),
            clock.date_and_time(&it.stored_at)
        ),
        None => "No written DNC policy is stored for this period.".into(),
    };
    let [start, end] = [&period.start_date, &period.end_date].map(|date| long_date(date));
    ReportPage {
        title: format!("Do Not Call compliance report for {company}"),
        period: format!("{start} to {end}"),
        generated: format!("Days and times are in the time zone {}. Generated on {generated}.", clock.name()),
        summary: Summary { class: summary_class(audit), lines: summary(audit) },
        requirements: requirements.collect(),
        summary_tables: summary_tables(audit),
        chart: Chart::new(&period, &audit.days),
        policy_document,
        ftc_subscription: crate::html::ftc_subscription(&report.ftc_account_number, report.ftc_expires_on.parse().ok()),
        notes: notes(audit),
        tables: if audit.complete { detail_tables(audit) } else { vec![counters()] },
        legend: legend(audit),
        audit,
    }
    .to_string()
}

fn long_date(text: &str) -> String {
    text.parse::<jiff::civil::Date>().map_or_else(|_| text.into(), |date| date.strftime("%B %-d, %Y").to_string())
}

fn legend(audit: &v1::AuditReport) -> Vec<(&'static str, String)> {
    let kinds = audit.first_violations.iter().flat_map(|call| &call.kinds).chain(audit.violations_by_kind.keys());
    let kinds = BTreeSet::from_iter(kinds.filter_map(|code| ViolationKind::parse(code)));
    let causes =
        audit.first_undetermined.iter().flat_map(|call| &call.reasons).chain(audit.undetermined_by_cause.keys());
    let causes = BTreeSet::from_iter(causes.filter_map(|code| UndeterminedCause::parse(code)));
    let kinds = kinds.into_iter().map(|kind| (kind.label(), sentence(kind.explanation())));
    kinds.chain(causes.into_iter().map(|cause| (cause.label(), sentence(cause.explanation())))).collect()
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
