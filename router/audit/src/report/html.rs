//! A compliance report as tables, and as one page that loads nothing and prints well.

use dnc_proto::v1;

const STYLE: &str = "body{font:11pt/1.45 system-ui,sans-serif;max-width:60em;margin:2em auto;padding:0 1em;color:#111}\
    h2{font-size:13pt;margin:1.6em 0 .4em;break-after:avoid}table{border-collapse:collapse;width:100%}\
    th,td{text-align:left;vertical-align:top;padding:.25em .8em .25em 0;border-bottom:1px solid #bbb;overflow-wrap:break-word}\
    tr{break-inside:avoid}pre{white-space:pre-wrap;overflow-wrap:anywhere;font-size:9pt}\
    @page{margin:18mm}@media print{body{margin:0;max-width:none;font-size:9.5pt}}";

/// The terms that every page uses.
const TERMS: &str = "<p>A check (scrub) compares one phone number with the Do Not Call (DNC) lists configured for this \
    company, such as the National DNC Registry, state lists and its internal DNC list. CLEAR means that these lists \
    allowed a call, which includes a federal or state listing overridden by an established business relationship (EBR) \
    or written consent on file. It does not mean that the call was lawful. LISTED means that a list, opt-out or \
    blocking rule prohibited a call. UNKNOWN means that the number could not be verified.</p>\n";

/// What the findings from the audit log mean, and what they do not show.
const SCOPE: &str = "<h2>Scope and limits</h2>\n<ul>\n\
    <li>A status of \"met\" means only that the records show the evidence stated next to it. It does not establish the \
    Telemarketing Sales Rule (TSR) safe harbor, which also requires written procedures, training, monitoring and \
    enforcement, and that a prohibited call was the result of error. These records do not show those.</li>\n\
    <li>Only calls that were reported to this system are evaluated. Each is matched to a check of its number \
    in the preceding 31 days that was made for the same brand and campaign, or for none: the one with its call ID, or \
    else the nearest in time. A check up to 2 seconds after the call also counts, to allow for clock differences.</li>\n\
    <li>A violation in this report is a reported call without a valid CLEAR check, not a legal conclusion. The types \
    are <code>unchecked</code> (no matching check), <code>listed</code> and <code>unknown</code> (the result of the \
    check), <code>opted_out</code> (the check was CLEAR, but an opt-out was recorded before the call) and \
    <code>stale</code> (the check was CLEAR, but a list or exemption that it used had expired by the time of the call).</li>\n\
    <li>Apart from their effect on a check's result, opt-outs from before the audit log was opened or past its \
    retention period are not considered. Neither is an EBR or consent that was revoked, or a listing that was added, \
    between a check and the call.</li>\n\
    <li>Calling hours, consent for autodialed or prerecorded calls, and reassigned numbers are not checked.</li>\n\
    </ul>\n";

/// One table of a report.
pub struct Table {
    /// What it is about.
    pub title: &'static str,
    /// Its columns.
    pub head: &'static [&'static str],
    /// Its rows; there is one at least.
    pub rows: Vec<Vec<String>>,
}

/// The tables of what the records say.
pub fn tables(audit: &v1::AuditReport) -> Vec<Table> {
    let row = |what: &str, count: u64| vec![what.to_owned(), count.to_string()];
    let by = |what: &str, counts: &std::collections::BTreeMap<String, u64>| {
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
        vec![
            row("Opt-outs added to the internal DNC list", opt_outs.added),
            row("Opt-outs removed from the internal DNC list", opt_outs.removed),
        ],
        vec![row("Reported calls after an opt-out", opt_outs.calls_after)],
        vec![row("Longest time from an opt-out to a later CLEAR result (ms; 0 if none)", opt_outs.honoured_within_ms)],
    ];
    let safeguard =
        |one: &v1::Safeguard| vec![one.requirement.clone(), one.state.replace('_', " "), one.evidence.clone()];
    let violation = |one: &v1::Violation| {
        [&one.called_at, &one.phone_number, &one.kind, &one.call_id, &one.call_record, &one.check_record]
            .map(String::clone)
            .into()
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
        Table { title: "Audit log totals", head: &["Item", "Count"], rows: figures.concat() },
        Table {
            title: "Violations (up to the first 1,000)",
            head: &["Called at", "Number", "Type", "Call ID", "Call record", "Check record"],
            rows: audit.first_violations.iter().map(violation).collect(),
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
    let title = escaped(&format!(
        "Do Not Call compliance report for {}, {} to {}",
        report.tenant, period.start_date, period.end_date
    ));
    let absent = || v1::AuditReport {
        note: "no audit log was read, so this report contains only check counts".into(),
        ..v1::AuditReport::default()
    };
    let audit = report.audit.clone().unwrap_or_else(absent);
    let day = |day: &v1::DayCounts| {
        [day.date.clone()]
            .into_iter()
            .chain([day.checks, day.clear, day.listed, day.unknown].map(|count| count.to_string()))
            .collect()
    };
    let days = Table {
        title: "Checks by day (from system counters, not from the audit log)",
        head: &["Date", "Checks", "CLEAR", "LISTED", "UNKNOWN"],
        rows: report.days.iter().map(day).collect(),
    };
    let mut body = format!("<h1>{title}</h1>\n<p>All dates and times are UTC.</p>\n{TERMS}");
    if !audit.note.is_empty() {
        body += &format!("<p><strong>Note: {}.</strong></p>\n", escaped(&audit.note));
    }
    body.extend(tables(&audit).iter().chain([&days]).map(table));
    if audit.complete {
        body += SCOPE;
        body += "<h2>Audit log checkpoint</h2>\n<p>This signed checkpoint identifies the state of the audit log \
            that the report was generated from. <code>dnc audit prove</code> exports a proof that a record is in \
            the log.</p>\n";
        body += &format!("<pre>{}</pre>\n", escaped(&audit.checkpoint));
    }
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n<meta name=\"viewport\" content=\"width=device-width\">\n\
         <title>{title}</title>\n<style>{STYLE}</style>\n<main>\n{body}</main>\n</html>\n"
    )
}

fn table(table: &Table) -> String {
    let head: String = table.head.iter().map(|name| format!("<th scope=\"col\">{name}</th>")).collect();
    let cells = |row: &Vec<String>| row.iter().map(|cell| format!("<td>{}</td>", escaped(cell))).collect::<String>();
    let rows: String = table.rows.iter().map(|row| format!("<tr>{}</tr>\n", cells(row))).collect();
    format!("<h2>{}</h2>\n<table>\n<thead><tr>{head}</tr></thead>\n<tbody>\n{rows}</tbody>\n</table>\n", table.title)
}

/// For the text of an element.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_caller_has_said_is_text_on_the_page() {
        let violation = v1::Violation { call_id: "<script>&".into(), ..v1::Violation::default() };
        let audit = v1::AuditReport { complete: true, first_violations: vec![violation], ..v1::AuditReport::default() };
        let page = page(&v1::ComplianceReport { audit: Some(audit), ..v1::ComplianceReport::default() });
        assert!(page.contains("<td>&lt;script&gt;&amp;</td>") && !page.contains("<script"), "{page}");
    }
}
