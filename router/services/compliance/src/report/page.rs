//! A compliance report as tables, and as one page that loads nothing and prints well.

use std::collections::{BTreeMap, BTreeSet};

use askama::Template;
use dnc_core::digits::thousands;
use dnc_proto::v1;

use super::findings::ViolationKind;
use crate::calls::verdict::Doubt;
pub use crate::html::Table;
use crate::html::{NOT_MET, Summary, UNDETERMINED, call_counts, reason};

/// Terms and their meanings, under headings.
type Legend<'a> = [(&'static str, Vec<(&'a str, String)>); 4];

#[derive(Template)]
#[template(path = "report.html")]
struct ReportPage<'a> {
    title: String,
    period: v1::Period,
    generated: String,
    summary: Summary,
    tables: Vec<Table>,
    legend: Legend<'a>,
    audit: &'a v1::AuditReport,
}

/// The result in a few sentences.
pub fn summary(audit: &v1::AuditReport) -> Vec<String> {
    if !audit.complete {
        return vec![format!("Violations cannot be determined: {}.", audit.note)];
    }
    let state = |state: &str| audit.safe_harbor.iter().filter(|it| it.state == state).count();
    let calls = match audit.calls {
        0 => "No calls were reported for this period, so none were evaluated.".into(),
        calls => call_counts(calls, audit.violations, audit.undetermined),
    };
    let harbor = format!(
        "Safe harbor requirements that records can show: {} met, {} not met, {} cannot be determined.",
        state("met"),
        state("not_met"),
        state("no_evidence")
    );
    let amended = (audit.amendments > 0).then(|| {
        format!(
            "Calls amended by an opt-out that was entered after the call was reported: {}.",
            thousands(audit.amendments)
        )
    });
    let omissions = audit.omissions.iter().map(|omission| format!("Incomplete: {omission}."));
    let [late, maybe_late, unwanted, maybe_unwanted] =
        ["outside_hours", "possibly_outside_hours", "no_consent", "possibly_no_consent"]
            .map(|name| thousands(audit.policy_warnings.get(name).copied().unwrap_or(0)));
    let policies = (!audit.policy_warnings.is_empty()).then(|| {
        format!(
            "Calls outside the calling hours: {late}, and possibly {maybe_late} more. Calls without the needed \
             consent: {unwanted}, and possibly {maybe_unwanted} more. \"Possibly\" means that the place, the line \
             type or the kind of call is not known. They can be listed as policy warnings."
        )
    });
    [calls, harbor].into_iter().chain(policies).chain(amended).chain(omissions).collect()
}

/// The tables of what the records say.
pub fn tables(audit: &v1::AuditReport) -> Vec<Table> {
    let row = |what: &str, count: u64| vec![what.to_owned(), thousands(count)];
    let by = |what: &str, counts: &BTreeMap<String, u64>| {
        counts.iter().map(|(word, count)| row(&format!("{what}: {word}"), *count)).collect::<Vec<_>>()
    };
    let opt_outs = audit.opt_outs.unwrap_or_default();
    let figures = [
        vec![row("Checks recorded", audit.checks), row("CLEAR", audit.clear), row("LISTED", audit.listed)],
        by("LISTED", &audit.listed_by_reason),
        vec![row("UNKNOWN", audit.unknown)],
        by("UNKNOWN", &audit.unknown_by_cause),
        vec![
            row("Check records erased (not included above)", audit.erased_checks),
            row("Calls reported", audit.calls),
            row("Violations", audit.violations),
        ],
        by("Violations", &audit.violations_by_kind),
        vec![row("Calls that cannot be determined", audit.undetermined)],
        by("Cannot be determined", &audit.undetermined_by_cause),
        vec![
            row("Opt-outs added to the internal DNC list", opt_outs.added),
            row("Opt-outs removed from the internal DNC list", opt_outs.removed),
        ],
        vec![row("Reported calls after an opt-out", opt_outs.calls_after)],
        vec![row("Reported calls between a request and its entry", opt_outs.calls_after_request)],
        vec![row("Longest delay until an opt-out took effect in checks, in milliseconds", opt_outs.honoured_within_ms)],
    ];
    let safeguard = |one: &v1::Safeguard| {
        let status = match one.state.as_str() {
            "met" => "met",
            "not_met" => NOT_MET,
            _ => UNDETERMINED,
        };
        vec![one.requirement.clone(), status.into(), one.evidence.clone()]
    };
    let violation = |one: &v1::Violation| {
        let mut verdict = format!("{} {}", one.verdict, one.reasons.join(", ")).trim_end().to_owned();
        if !one.amended_at.is_empty() {
            verdict += &format!("; amended {} by record {}", one.amended_at, one.amendment_record);
        }
        [&one.called_at, &one.phone_number, &one.kind, &verdict, &one.call_id, &one.call_record, &one.check_record]
            .map(String::clone)
            .into()
    };
    let missing = |one: &v1::MissingField| {
        vec![one.record.replace("t_o", "t-o").replace('_', " "), one.field.clone(), thousands(one.missing)]
    };
    let used = |one: &v1::ListUse| {
        vec![
            one.date.clone(),
            one.registry.clone(),
            one.version.to_string(),
            one.list_date.clone(),
            one.age_days.to_string(),
        ]
    };
    let sync = |one: &v1::SyncShown| {
        let texts = [&one.started_at, &one.registry, &one.trigger, &one.status].map(String::clone);
        texts.into_iter().chain([one.added.to_string(), one.removed.to_string(), one.message.clone()]).collect()
    };
    let tables = [
        Table {
            title: "TSR safe harbor, 16 CFR 310.4(b)(3): what the records show",
            head: &["Requirement", "Status", "Evidence"],
            rows: audit.safe_harbor.iter().map(safeguard).collect(),
        },
        Table {
            title: "Safe harbor conditions that these records cannot assess",
            head: &["Condition"],
            rows: audit.not_assessed.iter().map(|condition| vec![condition.clone()]).collect(),
        },
        Table { title: "Audit log totals", head: &["Item", "Count"], rows: figures.concat() },
        Table {
            title: if audit.violations > audit.first_violations.len() as u64 {
                "The first 1,000 violations (dnc calls violations lists all)"
            } else {
                "Violations"
            },
            head: &["Called at", "Number", "Type", "At the time of the call", "Call ID", "Call record", "Check record"],
            rows: audit.first_violations.iter().map(violation).collect(),
        },
        Table {
            title: "Missing records of 16 CFR 310.5",
            head: &["Record", "Field", "Records without it"],
            rows: audit.missing_fields.iter().map(missing).collect(),
        },
        Table {
            title: "Known gaps in the audit log",
            head: &["Missing records"],
            rows: audit.gaps.iter().map(|gap| vec![gap.message.clone()]).collect(),
        },
        Table {
            title: "Oldest list version used for CLEAR results, by day",
            head: &["Date", "Registry", "Version", "List date", "Age (days)"],
            rows: audit.list_ages.iter().map(used).collect(),
        },
        Table {
            title: "List updates (syncs and imports)",
            head: &["Started", "Registry", "Trigger", "Status", "Added", "Removed", "Message"],
            rows: audit.syncs.iter().map(sync).collect(),
        },
    ];
    tables.into_iter().filter(|table| audit.complete && !table.rows.is_empty()).collect()
}

/// The page.
pub fn page(report: &v1::ComplianceReport) -> String {
    let period = report.period.clone().unwrap_or_default();
    let company =
        if report.company_name.is_empty() { format!("tenant {}", report.tenant) } else { report.company_name.clone() };
    let title = format!("Do Not Call compliance report for {company}");
    let absent = || v1::AuditReport {
        note: "no audit log was read, so this report contains only check counts".into(),
        ..v1::AuditReport::default()
    };
    let audit = report.audit.clone().unwrap_or_else(absent);
    let day = |day: &v1::DayCounts| {
        [day.date.clone()].into_iter().chain([day.checks, day.clear, day.listed, day.unknown].map(thousands)).collect()
    };
    let days = Table {
        title: "Checks by day (from system counters, not from the audit log)",
        head: &["Date", "Checks", "CLEAR", "LISTED", "UNKNOWN"],
        rows: report.days.iter().map(day).collect(),
    };
    let generated = audit.generated_at.parse().unwrap_or_else(|_| dnc_clock::timestamp()).strftime("%Y-%m-%d %H:%M");
    let has = |state: &str| audit.safe_harbor.iter().any(|it| it.state == state);
    let class = match () {
        () if has("not_met") => "bad",
        () if has("no_evidence") || !audit.complete || !audit.omissions.is_empty() => "doubt",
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

fn legend(audit: &v1::AuditReport) -> Legend<'_> {
    let statuses = [
        ("met", "The records show the evidence stated next to it. That alone does not establish the Telemarketing Sales Rule (TSR) safe harbor.".into()),
        (NOT_MET, "The records show at least one failure.".into()),
        (UNDETERMINED, "The records show no failure, but are not enough to rule one out.".into()),
    ];
    let kinds = ViolationKind::ALL.map(|kind| (kind.as_str(), sentence(kind.explanation())));
    let doubts = Doubt::ALL.map(|doubt| (doubt.as_str(), sentence(doubt.explanation())));
    let of_checks = audit.listed_by_reason.keys().chain(audit.unknown_by_cause.keys());
    let used: BTreeSet<&String> = of_checks.chain(audit.first_violations.iter().flat_map(|it| &it.reasons)).collect();
    let reasons = used.into_iter().map(|name| (name.as_str(), sentence(reason(name))));
    [
        ("Status of a requirement", statuses.into()),
        ("Types of violation", kinds.into()),
        ("Why it cannot be determined whether a call was allowed", doubts.into()),
        ("Why a number was not CLEAR", reasons.collect()),
    ]
}

fn sentence(clause: &str) -> String {
    let mut letters = clause.chars();
    letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).chain(['.']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_caller_has_said_is_text_on_the_page() {
        let violation = v1::Violation { call_id: "<script>&".into(), ..v1::Violation::default() };
        let audit = v1::AuditReport { complete: true, first_violations: vec![violation], ..v1::AuditReport::default() };
        let page = page(&v1::ComplianceReport { audit: Some(audit), ..v1::ComplianceReport::default() });
        assert!(page.contains("<td>&#60;script&#62;&#38;</td>") && !page.contains("<script"), "{page}");
    }
}
