//! The tables of a compliance report, for its page and for the command line.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use dnc_clock::{DAY_MS, HOUR_MS, MINUTE_MS};
use dnc_core::base::digits::thousands;
use dnc_proto::v1;

use crate::calls::direct::DIRECT_ID;
use crate::html::{NOT_MET, Table, UNDETERMINED, describe_reason};
use crate::violations::{UndeterminedCause, ViolationKind};

/// Returns the non-empty tables of the audit section, or none if that section is incomplete.
pub fn tables(audit: &v1::AuditReport) -> Vec<Table> {
    let row = |label: &str, count: u64| vec![label.to_owned(), thousands(count)];
    let breakdown = |label: &str, counts: &BTreeMap<String, u64>, describe: fn(&str) -> &str| {
        counts.iter().map(|(name, count)| row(&format!("{label}: {}", describe(name)), *count)).collect::<Vec<_>>()
    };
    let opt_outs = audit.opt_outs.unwrap_or_default();
    let figures = [
        vec![row("Checks recorded", audit.checks), row("CLEAR", audit.clear), row("LISTED", audit.listed)],
        breakdown("LISTED", &audit.listed_by_reason, describe_reason),
        vec![row("UNKNOWN", audit.unknown)],
        breakdown("UNKNOWN", &audit.unknown_by_cause, describe_reason),
        vec![
            row("Check records erased (not included above)", audit.erased_checks),
            row("Calls reported", audit.calls),
            row("Violations", audit.violations),
        ],
        breakdown("Violations", &audit.violations_by_kind, violation_label),
        vec![row("Calls that cannot be determined", audit.undetermined)],
        breakdown("Cannot be determined", &audit.undetermined_by_cause, violation_label),
        vec![
            row("Opt-outs added to the internal DNC list", opt_outs.added),
            row("Opt-outs removed from the internal DNC list", opt_outs.removed),
        ],
        vec![row("Reported calls after an opt-out", opt_outs.calls_after)],
        vec![row("Reported calls between a request and its entry", opt_outs.calls_after_request)],
        vec![vec![
            "Longest delay from a request until its opt-out took effect".into(),
            format_delay(opt_outs.honoured_within_ms),
        ]],
    ];
    let safeguard = |item: &v1::Safeguard| {
        let status = match item.state.as_str() {
            "met" => "met",
            "not_met" => NOT_MET,
            _ => UNDETERMINED,
        };
        vec![item.requirement.clone(), status.into(), item.evidence.clone()]
    };
    let missing = |item: &v1::MissingField| {
        vec![item.record.replace("t_o", "t-o").replace('_', " "), field_label(&item.field), thousands(item.missing)]
    };
    let list_use = |item: &v1::ListUse| {
        vec![
            item.date.clone(),
            item.registry.clone(),
            item.version.to_string(),
            item.list_date.clone(),
            item.age_days.to_string(),
        ]
    };
    let sync = |item: &v1::SyncShown| {
        let texts = [&item.started_at, &item.registry, &item.trigger, &item.status].map(String::clone);
        texts.into_iter().chain([item.added.to_string(), item.removed.to_string(), item.message.clone()]).collect()
    };
    let mut tables = vec![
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
            rows: audit.list_ages.iter().map(list_use).collect(),
        },
        Table {
            title: "List updates (syncs and imports)",
            head: &["Started", "Registry", "Trigger", "Status", "Added", "Removed", "Message"],
            rows: audit.syncs.iter().map(sync).collect(),
        },
    ];
    tables.splice(1..1, call_tables(audit));
    tables.into_iter().filter(|table| audit.complete && !table.rows.is_empty()).collect()
}

/// The tables that list calls, worst first.
fn call_tables(audit: &v1::AuditReport) -> Vec<Table> {
    let labeled = |parts: &[(&str, &String)]| {
        let parts = parts.iter().filter(|(_, text)| !text.is_empty());
        Vec::from_iter(parts.map(|(label, text)| format!("{label} {text}"))).join("; ")
    };
    let call = |item: &v1::Violation| {
        let reasons = Vec::from_iter(item.reasons.iter().filter(|reason| !item.kinds.contains(reason)).cloned());
        let describe = |codes: &Vec<String>| Vec::from_iter(codes.iter().map(|code| violation_label(code))).join("; ");
        let description = match [&item.kinds, &reasons].map(describe) {
            [kinds, reasons] if kinds.is_empty() || reasons.is_empty() => kinds + &reasons,
            [kinds, reasons] => format!("{kinds} ({reasons})"),
        };
        let names = labeled(&[("ID", &item.call_id), ("agent", &item.agent), ("campaign", &item.campaign)]);
        let records = [
            ("call", &item.call_record),
            ("check", &item.check_record),
            ("amendment", &item.amendment_record),
            ("amended", &item.amended_at),
        ];
        vec![item.called_at.clone(), item.phone_number.clone(), description, names, labeled(&records)]
    };
    let calls = |[title, partial_title]: [&'static str; 2], total: u64, items: &[v1::Violation]| Table {
        title: if total > items.len() as u64 { partial_title } else { title },
        head: &["Called at", "Number", "Finding", "Call", "Records"],
        rows: items.iter().map(call).collect(),
    };
    let counts = |title, head: &'static [&'static str], counts: &BTreeMap<String, u64>, is_ranked: bool| {
        let mut rows = Vec::from_iter(counts.iter().filter(|_| counts.keys().any(|name| !name.is_empty())));
        rows.sort_by_key(|(_, count)| is_ranked.then_some(Reverse(**count)));
        let row = |(name, count): (&String, &u64)| {
            vec![if name.is_empty() { "(not reported)".into() } else { name.clone() }, thousands(*count)]
        };
        Table { title, head, rows: rows.into_iter().map(row).collect() }
    };
    let unread = |log: &v1::CallLogStatus| {
        let counts = [log.rejected, log.filtered, log.inbound];
        (counts != [0; 3])
            .then(|| [log.file_name.clone(), log.import_id.clone()].into_iter().chain(counts.map(thousands)).collect())
    };
    let correction = |log: &v1::CallLogStatus| {
        let effects = [
            ("calls withdrawn:", log.withdrawn_calls),
            ("violations among them:", log.withdrawn_violations),
            ("rows dismissed:", log.dismissed),
        ];
        let effects = effects
            .into_iter()
            .filter(|(_, count)| *count > 0)
            .map(|(label, count)| format!("{label} {}", thousands(count)))
            .chain((log.correction == "notes_read").then(|| "notes confirmed as read".into()));
        let effect = format!("{} (import {}): {}", log.file_name, log.import_id, Vec::from_iter(effects).join("; "));
        let source = labeled(&[("by", &log.corrected_by), ("record", &log.correction_record)]);
        vec![log.corrected_at.clone(), effect, format!("{} ({source})", log.reason)]
    };
    vec![
        calls(
            ["Violations, worst first", "The 1,000 worst violations (dnc calls violations lists all)"],
            audit.violations,
            &audit.first_violations,
        ),
        counts("Violations by agent", &["Agent", "Violations"], &audit.violations_by_agent, true),
        counts("Violations by campaign", &["Campaign", "Violations"], &audit.violations_by_campaign, true),
        counts("Violations by day", &["Date", "Violations"], &audit.violations_by_day, false),
        calls(
            [
                "Calls that broke a policy that was not enforced",
                "The first 1,000 calls that broke a policy that was not enforced",
            ],
            audit.policy_breaches,
            &audit.first_policy_breaches,
        ),
        calls(
            ["Calls that cannot be determined", "The first 1,000 calls that cannot be determined"],
            audit.undetermined,
            &audit.first_undetermined,
        ),
        calls(
            [
                "Calls that a rollout allowed although they were not CLEAR",
                "The first 1,000 calls that a rollout allowed although they were not CLEAR",
            ],
            audit.rollout_passes,
            &audit.first_rollout_passes,
        ),
        Table {
            title: "Requests in calls and customer files that were not entered as opt-outs (up to 1,000)",
            head: &["Requested at", "Number", "Import"],
            rows: audit
                .open_requests
                .iter()
                .map(|call| vec![call.called_at.clone(), call.phone_number.clone(), call.import_id.clone()])
                .collect(),
        },
        Table {
            title: "Call log rows that were not evaluated",
            head: &["File", "Import", "Rejected", "Filtered out", "Inbound or internal"],
            rows: audit.call_logs.iter().filter_map(unread).collect(),
        },
        Table {
            title: "Call logs that need attention",
            head: &["File", "Import", "Problem"],
            rows: audit.call_logs.iter().filter_map(open_log).collect(),
        },
        Table {
            title: "Corrections of call logs",
            head: &["Corrected at", "File, and effect on this period", "Reason"],
            rows: audit.call_logs.iter().filter(|log| !log.correction.is_empty()).map(correction).collect(),
        },
    ]
}

fn open_log(log: &v1::CallLogStatus) -> Option<Vec<String>> {
    let problem = match log.unread_notes {
        _ if log.unfinished => "Still running, or interrupted".into(),
        0 => return None,
        _ if log.import_id.parse() == Ok(DIRECT_ID) => "Unknown dispositions that are not confirmed as read".into(),
        count => format!("Notes and unknown results that are not confirmed as read: {}", thousands(count)),
    };
    Some(vec![log.file_name.clone(), log.import_id.clone(), problem])
}

/// The words for a type of violation, a cause of doubt, a policy warning or the reason for a verdict.
fn violation_label(code: &str) -> &str {
    let cause = || UndeterminedCause::parse(code).map(UndeterminedCause::label);
    ViolationKind::parse(code).map(ViolationKind::label).or_else(cause).unwrap_or_else(|| match code {
        "possibly_outside_hours" => "Possibly outside calling hours",
        "possibly_no_consent" => "Possibly no consent",
        "possibly_state_rules" => "Possibly against a state rule",
        "possibly_attempt_limit" => "Possibly over an attempt limit",
        _ => describe_reason(code),
    })
}

fn field_label(field: &str) -> String {
    field.trim_end_matches("_s").replace("_id", "_ID").replace('_', " ")
}

fn format_delay(ms: u64) -> String {
    if ms == 0 {
        return "none on record".into();
    }
    let units = [(DAY_MS, "days"), (HOUR_MS, "hours"), (MINUTE_MS, "minutes"), (1_000, "seconds")];
    units
        .into_iter()
        .find(|(unit, _)| ms >= 2 * unit)
        .map_or(format!("{ms} ms"), |(unit, name)| format!("{:.1} {name}", (ms * 10).div_ceil(unit) as f64 / 10.0))
}
