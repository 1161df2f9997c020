//! The tables of a compliance report, for its page and for the command line.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use dnc_clock::{DAY_MS, HOUR_MS, MINUTE_MS};
use dnc_core::base::digits::thousands;
use dnc_proto::v1;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::calls::direct::DIRECT_ID;
use crate::html::{NOT_MET, Table, UNDETERMINED, describe_reason};
use crate::violations::review::Proposal;
use crate::violations::{UndeterminedCause, ViolationKind};

const MAX_SUMMARY_EXCEPTIONS: usize = 3;

/// Formats times in a report's time zone.
pub struct Clock(TimeZone);

impl Clock {
    pub fn new(audit: &v1::AuditReport) -> Self {
        Self(TimeZone::get(&audit.time_zone).unwrap_or(TimeZone::UTC))
    }

    pub fn name(&self) -> &str {
        self.0.iana_name().unwrap_or("UTC")
    }

    pub fn date_and_time(&self, time: &str) -> String {
        let format = |time: Timestamp| time.to_zoned(self.0.clone()).strftime("%b %-d, %Y, %-I:%M %p").to_string();
        time.parse().map_or_else(|_| time.into(), format)
    }

    /// Formats the times in a message.
    pub fn localize(&self, message: &str) -> String {
        let format = |word: &str| {
            let time = word.trim_end_matches([',', ':', ';']);
            self.date_and_time(time) + &word[time.len()..]
        };
        Vec::from_iter(message.split(' ').map(format)).join(" ")
    }
}

/// The code of a requirement's result, and its words. A router of release 0.4 or earlier returns only the `state`.
pub fn result(requirement: &v1::Safeguard) -> (&str, &str) {
    match (requirement.process.as_str(), requirement.state.as_str()) {
        ("", "met") => ("met", "met"),
        ("", "not_met") => ("not_met", NOT_MET),
        ("", state) => (state, UNDETERMINED),
        (process, _) => (process, &requirement.result),
    }
}

/// A sentence for each kind of exception and each obstacle.
fn exceptions(requirement: &v1::Safeguard) -> Vec<String> {
    let sentence = |kind: &v1::SafeguardException| {
        let reviews = [(kind.explained, "explained"), (kind.confirmed, "confirmed")].into_iter().filter(|it| it.0 > 0);
        let reviews = Vec::from_iter(reviews.map(|(count, result)| format!("{} {result}", thousands(count))));
        let reviews = if reviews.is_empty() { String::new() } else { format!(" ({})", reviews.join(", ")) };
        format!("{}: {}{reviews}.", kind.label, thousands(kind.count))
    };
    let evidence = requirement.process.is_empty().then(|| requirement.evidence.clone());
    requirement.exceptions.iter().map(sentence).chain(requirement.obstacles.iter().cloned()).chain(evidence).collect()
}

/// The sentences that fit on the first page.
pub fn first_exceptions(requirement: &v1::Safeguard) -> Vec<String> {
    let mut sentences = exceptions(requirement);
    if sentences.len() > MAX_SUMMARY_EXCEPTIONS {
        let others = sentences.split_off(MAX_SUMMARY_EXCEPTIONS - 1);
        sentences.push(format!("The appendix has {} more kinds.", others.len()));
    }
    sentences
}

/// The evidence for a requirement, with any exceptions that the first page has no room for.
fn evidence(requirement: &v1::Safeguard, clock: &Clock) -> String {
    let all = Some(exceptions(requirement)).filter(|sentences| sentences.len() > MAX_SUMMARY_EXCEPTIONS);
    let all = all.map(|sentences| format!(" All exceptions: {}", sentences.join(" "))).unwrap_or_default();
    clock.localize(&requirement.evidence) + &all
}

/// All non-empty tables of the audit section, or none if that section is incomplete.
pub fn tables(audit: &v1::AuditReport) -> Vec<Table> {
    let row = |item: &v1::Safeguard| vec![item.requirement.clone(), result(item).1.into(), exceptions(item).join(" ")];
    let results = Table {
        title: "TSR safe harbor, 16 CFR 310.4(b)(3)",
        head: &["Requirement", "Result", "Exceptions"],
        rows: audit.safe_harbor.iter().map(row).collect(),
    };
    shown(audit, [results].into_iter().chain(summary_tables(audit)).chain(detail_tables(audit)))
}

fn shown(audit: &v1::AuditReport, tables: impl IntoIterator<Item = Table>) -> Vec<Table> {
    tables.into_iter().filter(|table| audit.complete && !table.rows.is_empty()).collect()
}

pub fn summary_tables(audit: &v1::AuditReport) -> Vec<Table> {
    let kinds = ViolationKind::ALL
        .iter()
        .filter_map(|kind| Some(vec![kind.label().into(), thousands(*audit.violations_by_kind.get(kind.as_str())?)]));
    let rule = |rule: &v1::RuleResult| {
        let name = match rule.policy.as_str() {
            "hours" => "Calling hours",
            "consent" => "Consent",
            "state_rules" => "State lists and business relationships",
            "attempts" => "Attempt limits",
            other => other,
        };
        let counts = [rule.calls, rule.broken, rule.possibly_broken, rule.explained].map(thousands);
        [name.into()].into_iter().chain(counts).collect()
    };
    let tables = [
        Table { title: "Violations by kind", head: &["Worst finding", "Calls"], rows: kinds.collect() },
        Table {
            title: "State rules, calling hours and consent",
            head: &["Rule", "Calls", "Broken", "Uncertain", "Explained"],
            rows: audit.rules.iter().map(rule).collect(),
        },
    ];
    shown(audit, tables)
}

/// The tables of the appendix.
pub fn detail_tables(audit: &v1::AuditReport) -> Vec<Table> {
    let row = |label: &str, count: u64| vec![label.to_owned(), thousands(count)];
    let opt_outs = audit.opt_outs.unwrap_or_default();
    let breakdown = |label: &str, counts: &BTreeMap<String, u64>, describe: fn(&str) -> &str| {
        Vec::from_iter(counts.iter().map(|(name, count)| (format!("{label}: {}", describe(name)), *count)))
    };
    let named =
        |counts: &[(&str, u64)]| Vec::from_iter(counts.iter().map(|(name, count)| (String::from(*name), *count)));
    let counts = [
        named(&[("Checks recorded", audit.checks), ("CLEAR", audit.clear)]),
        breakdown("LISTED", &audit.listed_by_reason, describe_reason),
        breakdown("UNKNOWN", &audit.unknown_by_cause, describe_reason),
        breakdown("Calls that cannot be determined", &audit.undetermined_by_cause, violation_label),
        named(&[
            ("Check records erased (not included above)", audit.erased_checks),
            ("Attempts that were not dialed", audit.not_dialed),
            ("Opt-outs added to the internal DNC list", opt_outs.added),
            ("Of those, taken over from an earlier system", opt_outs.migrated),
            ("Opt-outs removed from the internal DNC list", opt_outs.removed),
            ("Opt-outs entered and undone (not included above)", opt_outs.undone),
        ]),
    ];
    let delay = vec![
        "Longest delay from a request until its opt-out took effect".into(),
        format_delay(opt_outs.honoured_within_ms),
    ];
    let totals = counts.iter().flatten().filter(|(_, count)| *count > 0).map(|(label, count)| row(label, *count));
    let mut missing = BTreeMap::<_, Vec<_>>::new();
    for item in &audit.missing_fields {
        let record = item.record.replace("t_o", "t-o").replace('_', " ");
        missing.entry((record, Reverse(item.missing))).or_default().push(field_label(&item.field));
    }
    let gap = |gap: &v1::RecordGap| {
        let review = gap.review.as_ref().map(describe_review).unwrap_or_default();
        vec![Clock::new(audit).localize(&gap.message), review, gap.finding_id.clone()]
    };
    let others = [
        Table {
            title: "Gaps and delays in the records",
            head: &["Finding", "Review", "Finding ID"],
            rows: audit.record_gaps.iter().map(gap).collect(),
        },
        Table {
            title: "Evidence for each requirement",
            head: &["Requirement", "Evidence"],
            rows: audit
                .safe_harbor
                .iter()
                .map(|item| vec![item.requirement.clone(), evidence(item, &Clock::new(audit))])
                .collect(),
        },
        Table {
            title: "Lists",
            head: &["List", "Updates", "Failed updates", "Greatest age at a CLEAR check"],
            rows: list_rows(audit),
        },
        Table { title: "Audit log totals", head: &["Item", "Count"], rows: totals.chain([delay]).collect() },
        Table {
            title: "Missing records of 16 CFR 310.5",
            head: &["Record", "Fields", "Records without them"],
            rows: missing
                .into_iter()
                .map(|((record, count), fields)| vec![record, fields.join(", "), thousands(count.0)])
                .collect(),
        },
    ];
    shown(audit, call_tables(audit).into_iter().chain(others))
}

fn list_rows(audit: &v1::AuditReport) -> Vec<Vec<String>> {
    let names = audit.list_ages.iter().map(|list| &list.registry).chain(audit.syncs.iter().map(|sync| &sync.registry));
    let row = |name: &String| {
        let updates = |statuses: &[&str]| {
            let own = audit.syncs.iter().filter(|sync| sync.registry == *name);
            thousands(own.filter(|sync| statuses.contains(&&*sync.status)).count() as u64)
        };
        let age = audit.list_ages.iter().filter(|list| list.registry == *name).map(|list| list.age_days).max();
        let age = age.map_or("not used".into(), |days| format!("{days} {}", if days == 1 { "day" } else { "days" }));
        vec![dnc_core::registry::list_title(name), updates(&["done"]), updates(&["failed", "held"]), age]
    };
    BTreeSet::from_iter(names).into_iter().map(row).collect()
}

fn describe_review(review: &v1::FindingReview) -> String {
    let v1::FindingReview { result, reviewed_by, reference, reopened, .. } = review;
    format!(
        "{}{result} by {reviewed_by} ({reference})",
        if *reopened { "REOPENED by new facts; had been " } else { "" }
    )
}

/// The tables that list calls, worst first.
fn call_tables(audit: &v1::AuditReport) -> Vec<Table> {
    let clock = Clock::new(audit);
    let labeled = |parts: &[(&str, &String)]| {
        let parts = parts.iter().filter(|(_, text)| !text.is_empty());
        Vec::from_iter(parts.map(|(label, text)| format!("{label} {text}"))).join("; ")
    };
    let call = |item: &v1::Violation| {
        // A violation does not depend on the lists that are gone.
        let is_shown = |reason: &&String| {
            item.kinds.is_empty() || !(item.kinds.contains(reason) || UndeterminedCause::parse(reason).is_some())
        };
        let reasons = Vec::from_iter(item.reasons.iter().filter(is_shown).cloned());
        let describe = |codes: &Vec<String>| Vec::from_iter(codes.iter().map(|code| violation_label(code))).join("; ");
        let description = match [&item.kinds, &reasons].map(describe) {
            [kinds, _] if item.kind == ViolationKind::Listed.as_str() && item.verdict != "LISTED" => {
                format!("{kinds} (at its check)")
            }
            [kinds, reasons] if kinds.is_empty() || reasons.is_empty() => kinds + &reasons,
            [kinds, reasons] => format!("{kinds} ({reasons})"),
        };
        let description =
            if item.rule.is_empty() { description } else { format!("{description}. Rule: {}", item.rule) };
        let time = match item.local_time.as_str() {
            "" => clock.date_and_time(&item.called_at),
            local => format!("{} (their time: {local})", clock.date_and_time(&item.called_at)),
        };
        let proposal =
            || (!item.proposal.is_empty()).then(|| format!("proposed: {}", Proposal::explanation(&item.proposal)));
        let details = labeled(&[
            ("ID", &item.call_id),
            ("agent", &item.agent),
            ("campaign", &item.campaign),
            ("record", &item.call_record),
            ("check", &item.check_record),
            ("amendment", &item.amendment_record),
            ("amended", &clock.date_and_time(&item.amended_at)),
            ("finding", &item.finding_id),
        ]);
        let review = item.review.as_ref().map(describe_review).or_else(proposal).unwrap_or_default();
        vec![time, item.phone_number.clone(), description, review, details]
    };
    let calls = |[title, partial_title]: [&'static str; 2], total: u64, items: &[v1::Violation]| Table {
        title: if total > items.len() as u64 { partial_title } else { title },
        head: &["Called at", "Number", "Finding", "Review", "Call"],
        rows: items.iter().map(call).collect(),
    };
    let counts = |title, head: &'static [&'static str], counts: &BTreeMap<String, u64>| {
        let mut rows = Vec::from_iter(counts.iter().filter(|_| counts.keys().any(|name| !name.is_empty())));
        rows.sort_by_key(|(_, count)| Reverse(**count));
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
        (
            log.corrected_at.parse::<Timestamp>().ok(),
            vec![clock.date_and_time(&log.corrected_at), effect, format!("{} ({source})", log.reason)],
        )
    };
    let review = |review: &v1::FindingReview| {
        let subject = if review.result == "dismissed" { "requests not to be called" } else { "findings" };
        let reopened = if review.reopened { ", and REOPENED by new facts" } else { "" };
        let effect = format!("{subject} {}{reopened}: {}", review.result, thousands(review.findings));
        let source =
            labeled(&[("by", &review.reviewed_by), ("reference", &review.reference), ("record", &review.record)]);
        (
            review.reviewed_at.parse::<Timestamp>().ok(),
            vec![clock.date_and_time(&review.reviewed_at), effect, format!("{} ({source})", review.reason)],
        )
    };
    let corrections = audit.call_logs.iter().filter(|log| !log.correction.is_empty()).map(correction);
    let mut reviews = Vec::from_iter(audit.reviews.iter().map(review).chain(corrections));
    reviews.sort();
    vec![
        calls(
            ["Violations, worst first", "The 1,000 worst violations (dnc calls violations lists all)"],
            audit.violations,
            &audit.first_violations,
        ),
        counts("Violations by agent", &["Agent", "Violations"], &audit.violations_by_agent),
        counts("Violations by campaign", &["Campaign", "Violations"], &audit.violations_by_campaign),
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
                .map(|call| {
                    vec![clock.date_and_time(&call.called_at), call.phone_number.clone(), call.import_id.clone()]
                })
                .collect(),
        },
        Table {
            title: "Call log rows that were not evaluated",
            head: &["File", "Import", "Rejected", "Filtered out", "Inbound or internal"],
            rows: audit.call_logs.iter().filter_map(unread).collect(),
        },
        Table {
            title: "Files that need attention",
            head: &["File", "Import", "Problem"],
            rows: audit.call_logs.iter().filter_map(open_log).collect(),
        },
        Table {
            title: "Reviews and corrections",
            head: &["Time", "Effect on this period", "Reason"],
            rows: reviews.into_iter().map(|(_, row)| row).collect(),
        },
    ]
}

fn open_log(log: &v1::CallLogStatus) -> Option<Vec<String>> {
    let problem = match log.unread_notes {
        _ if log.unfinished => "Still running, or interrupted".into(),
        0 => return None,
        _ if log.import_id.parse() == Ok(DIRECT_ID) => "Unknown dispositions that are not confirmed as read".into(),
        count if !log.consent_source.is_empty() => {
            format!("Notes on consents that are not confirmed as read: {}", thousands(count))
        }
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
