//! A compliance report as tables, and as one page that loads nothing and prints well.

use dnc_proto::v1;

const STYLE: &str = "body{font:11pt/1.45 system-ui,sans-serif;max-width:60em;margin:2em auto;padding:0 1em;color:#111}\
    h2{font-size:13pt;margin:1.6em 0 .4em;break-after:avoid}table{border-collapse:collapse;width:100%}\
    th,td{text-align:left;vertical-align:top;padding:.25em .8em .25em 0;border-bottom:1px solid #bbb;overflow-wrap:break-word}\
    tr{break-inside:avoid}pre{white-space:pre-wrap;overflow-wrap:anywhere;font-size:9pt}\
    @page{margin:18mm}@media print{body{margin:0;max-width:none;font-size:9.5pt}}";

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
        vec![row("checks recorded", audit.checks), row("CLEAR", audit.clear), row("LISTED", audit.listed)],
        by("LISTED", &audit.listed_by_reason),
        vec![row("UNKNOWN", audit.unknown)],
        by("UNKNOWN", &audit.unknown_by_cause),
        vec![
            row("checks erased", audit.erased_checks),
            row("calls reported", audit.calls),
            row("violations", audit.violations),
        ],
        by("violations", &audit.violations_by_kind),
        vec![row("opt-outs added", opt_outs.added), row("opt-outs removed", opt_outs.removed)],
        vec![row("calls after an opt-out", opt_outs.calls_after)],
        vec![row("milliseconds from an opt-out to the last CLEAR, at most", opt_outs.honoured_within_ms)],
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
            title: "Safe harbor, 16 CFR 310.4(b)(3)",
            head: &["Requirement", "State", "Evidence"],
            rows: audit.safe_harbor.iter().map(safeguard).collect(),
        },
        Table { title: "Records", head: &["What", "Count"], rows: figures.concat() },
        Table {
            title: "Violations, the first thousand at most",
            head: &["Called at", "Number", "Kind", "Call id", "Record of the call", "Record of the check"],
            rows: audit.first_violations.iter().map(violation).collect(),
        },
        Table {
            title: "Gaps",
            head: &["What is missing"],
            rows: audit.gaps.iter().map(|gap| vec![gap.message.clone()]).collect(),
        },
        Table {
            title: "Lists behind CLEAR answers, the oldest of each day",
            head: &["Day", "Registry", "Version", "Date of the list", "Days old"],
            rows: audit.list_ages.iter().map(used).collect(),
        },
        Table {
            title: "Syncs and imports",
            head: &["Started", "Registry", "By", "Status", "Added", "Removed", "Message"],
            rows: audit.syncs.iter().map(sync).collect(),
        },
    ];
    tables.into_iter().filter(|table| audit.complete && !table.rows.is_empty()).collect()
}

/// The page.
pub fn page(report: &v1::ComplianceReport) -> String {
    let period = report.period.clone().unwrap_or_default();
    let title =
        escaped(&format!("Do-Not-Call compliance of {}, {} to {}", report.tenant, period.start_date, period.end_date));
    let absent = || v1::AuditReport {
        note: "no audit log was read: these are counts alone".into(),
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
        title: "Checks by day, as routers have counted them",
        head: &["Day", "Checks", "CLEAR", "LISTED", "UNKNOWN"],
        rows: report.days.iter().map(day).collect(),
    };
    let mut body = format!("<h1>{title}</h1>\n<p>Days and times are UTC.</p>\n");
    if !audit.note.is_empty() {
        body += &format!("<p><strong>Note: {}.</strong></p>\n", escaped(&audit.note));
    }
    body.extend(tables(&audit).iter().chain([&days]).map(table));
    if audit.complete {
        body += "<h2>Checkpoint of the audit log</h2>\n<p><code>dnc audit prove</code> proves any record that this report rests on.</p>\n";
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
