//! Describes a number's calls and unread rows, for the evidence page.

use dnc_core::base::ids::RequestId;
use dnc_proto::v1::{AuditRecord, EvidenceCall};

use super::sentences::{SentenceWriter, detail};
use super::{Dossier, record_time_ms};
use crate::calls::RowKind;
use crate::calls::details::{DEFAULT_FIELDS, MINUTE, OTHER, POSSIBLE_BRANDS, TIME_PRECISION, UNMATCHED_TEXT};
use crate::violations::events::UNLOGGED;
use crate::violations::facts::{CallFacts, FACTS, FactSource};
use crate::violations::profiles::PROFILE_FIELDS;
use crate::violations::review::{CallReview, Proposal, Review, ReviewResult};
use crate::violations::stored::StoredVerdict;
use crate::violations::{AssessedCall, Conclusion, UndeterminedCause, ViolationKind};

pub struct CallBox {
    pub class: &'static str,
    pub time: String,
    pub status: String,
    pub record: String,
    pub lines: Vec<String>,
    pub lists: Vec<String>,
}

/// The calls that count, worst first, and then the withdrawn ones.
pub fn call_boxes(dossier: &Dossier, writer: &SentenceWriter<'_>) -> Vec<CallBox> {
    let withdrawn = dossier.withdrawn.iter().map(|(call, import)| {
        let mut original = call_box(dossier, call, writer);
        original.lines.insert(
            0,
            format!(
                "{} This report no longer counts. The rest of this box is what it shows on its own.",
                correction(dossier, Some(*import), writer)
            ),
        );
        CallBox { class: "doubt", status: "WITHDRAWN".into(), ..original }
    });
    worst_first(dossier).map(|call| call_box(dossier, call, writer)).chain(withdrawn).collect()
}

/// The same calls, for the API.
pub fn call_results(dossier: &Dossier) -> Vec<EvidenceCall> {
    let convert = |call: &AssessedCall| {
        let AssessedCall { at_ms, call_id, record, result, .. } = call;
        let (name, reasons) = match result.conclusion() {
            Conclusion::Violation(_) => ("violation", result.violations.codes()),
            Conclusion::Undetermined(_) => ("undetermined", result.doubts.codes()),
            Conclusion::Compliant => ("clear", Vec::new()),
        };
        EvidenceCall {
            called_at: dnc_clock::format_rfc3339(*at_ms),
            call_id: call_id.to_string(),
            call_record: record.to_string(),
            result: name.into(),
            reasons,
            warnings: result.warnings().map(String::from).collect(),
            assumed: result.is_assumed,
            review: call.review_result().map_or("", ReviewResult::as_str).into(),
        }
    };
    let withdrawn =
        dossier.withdrawn.iter().map(|(call, _)| EvidenceCall { result: "withdrawn".into(), ..convert(call) });
    worst_first(dossier).map(convert).chain(withdrawn).collect()
}

fn worst_first(dossier: &Dossier) -> impl Iterator<Item = &AssessedCall> {
    let mut calls = Vec::from_iter(&dossier.assessed_calls);
    calls.sort_by_key(|call| call.result.conclusion());
    calls.into_iter()
}

pub fn unread_rows(dossier: &Dossier, writer: &SentenceWriter<'_>) -> Vec<Vec<String>> {
    let rows = dossier.rows.iter().map(|row| {
        let (record, [first, last]) = (&dossier.records[&row.record], row.times.map(|ms| writer.time(ms)));
        let action = match row.kind {
            RowKind::Rejected => format!(
                "rejected ({}), and may be a call to this number",
                writer.redact(&detail(record, "reason").replace('_', " "))
            ),
            RowKind::Filtered => "left out by a row filter, and may be a call to this number".into(),
            RowKind::Inbound => "skipped as an inbound or internal call".into(),
            RowKind::NotDialed => "an attempt that was not dialed".into(),
        };
        let correction = correction(dossier, row.import.filter(|_| row.is_dismissed), writer);
        let time = if first == last { first } else { format!("{first} to {last}") };
        vec![
            time,
            format!("A row{} was {action}. {correction}", writer.describe_origin(record)),
            row.record.to_string(),
        ]
    });
    rows.collect()
}

fn correction(dossier: &Dossier, import: Option<RequestId>, writer: &SentenceWriter<'_>) -> String {
    let Some(correction) = import.and_then(|import| dossier.period.corrections.by_import.get(&import)) else {
        return String::new();
    };
    let action = if correction.is_withdrawal { "Its import was withdrawn" } else { "It was dismissed" };
    let by =
        if correction.author.is_empty() { String::new() } else { format!(" by {}", writer.redact(&correction.author)) };
    format!(
        "{action} on {}{by} (record {}). The reason given: {}.",
        writer.time(correction.at_ms),
        correction.record,
        writer.redact(&correction.reason)
    )
}

fn call_box(dossier: &Dossier, assessed: &AssessedCall, writer: &SentenceWriter<'_>) -> CallBox {
    let (record, result) = (&dossier.records[&assessed.results_from.unwrap_or(assessed.record)], &assessed.result);
    let (class, status, conclusion) = match result.conclusion() {
        Conclusion::Compliant => {
            (if result.warnings().next().is_some() { "doubt" } else { "" }, "CLEAR and scrubbed", None)
        }
        Conclusion::Violation(_) => {
            let kinds = Vec::from_iter(result.violations.iter().map(|kind| explanation(kind, result.verdict)));
            ("bad", "VIOLATION", Some(format!("This call is a violation: {}.", kinds.join(". Also, "))))
        }
        Conclusion::Undetermined(_) => {
            let causes = Vec::from_iter(result.doubts.iter().map(UndeterminedCause::explanation)).join(". Also, ");
            (
                "doubt",
                "cannot be determined",
                Some(format!("Whether this call was allowed cannot be determined, because {causes}.")),
            )
        }
    };
    let reports =
        [&assessed.record].into_iter().chain(&assessed.other_reports).filter_map(|id| dossier.records.get(id));
    let [source, scrub, address] =
        [result.facts_check, result.check, result.address_check].map(|id| dossier.records.get(&id?));
    let verdict = match result.is_by_check {
        true => Some(
            "The lists of that time are no longer stored, so the number's status on them is taken from its check."
                .into(),
        ),
        false => writer.describe_call_verdict(record, result.verdict),
    };
    let mut lines = Vec::from_iter(conclusion.into_iter().chain(verdict));
    lines.extend(result.is_covered_by_scrub.then(|| {
        "The number joined the National DNC list after its scrub, which was still valid: 16 CFR 310.4(b)(3)(iv).".into()
    }));
    lines.extend(assessed.proposal.map(|proposal| {
        format!("In the call's favor, {} (record {}).", Proposal::explanation(proposal.as_str()), proposal.record())
    }));
    lines.extend(assessed.review.as_deref().map(|latest| describe_review(latest, writer)));
    lines.extend(result.amendment.map(|(at_ms, id)| {
        let (time, what) =
            (writer.time(at_ms), "an earlier opt-out or refusal was entered after the call had been reported");
        match id {
            UNLOGGED => format!("Amended by {time}: {what}, while the audit log was closed."),
            _ => format!("Amended on {time}: {what} (record {id})."),
        }
    }));
    lines.extend(assessed.results_from.map(|id| {
        format!(
            "The lists and settings of that time are known from the call's earlier, withdrawn report (record {id})."
        )
    }));
    lines.push(describe_facts(result.facts, &Vec::from_iter(reports.clone().chain(source).chain(address)), writer));
    if result.doubts.iter().any(|cause| cause == UndeterminedCause::Brand) {
        lines.extend(reports.clone().find_map(|report| describe_other_brands(report, writer)));
    }
    lines.extend(writer.describe_call_policy(record, assessed.at_ms, result));
    let mut lists = writer.describe_lists(record);
    for (label, check) in [
        ("The check that counts for this call", scrub),
        ("The check that supplied its facts", source.filter(|_| source != scrub)),
        ("The check that supplied the address", address.filter(|_| address != scrub)),
        ("The scrub of a file that said not to call", result.lead_mark.and_then(|id| dossier.records.get(&id))),
    ] {
        let Some(check) = check else { continue };
        lines.push(format!(
            "{label} (record {}) was on {}. {}",
            check.id,
            writer.time(record_time_ms(check)),
            writer.describe_event(check)
        ));
    }
    let earlier = Vec::from_iter(
        scrub.into_iter().flat_map(|check| writer.describe_lists(check)).filter(|sentence| !lists.contains(sentence)),
    );
    lists.extend(earlier.into_iter().map(|sentence| format!("At the check: {sentence}")));
    lines.extend(reports.map(|report| writer.describe_report(report)));
    let remarks = result.warnings().map(|warning| match warning {
        "outside_hours" => ", outside the calling hours",
        "no_consent" => ", without consent",
        "state_rules" => ", against state rules",
        "possibly_state_rules" => ", possibly against state rules",
        "attempt_limit" => ", over an attempt limit",
        "possibly_attempt_limit" => ", possibly over an attempt limit",
        "possibly_no_consent" => ", possibly without consent",
        _ => ", possibly outside the calling hours",
    });
    let review = assessed.review_result().map(|result| match result {
        ReviewResult::Explained => ", explained in a review",
        ReviewResult::Confirmed => ", confirmed in a review",
    });
    let status = [status].into_iter().chain(remarks).chain(review).collect();
    let class = if assessed.review_result() == Some(ReviewResult::Explained) { "" } else { class };
    let time = if detail(record, TIME_PRECISION) == MINUTE {
        writer.minute(assessed.at_ms)
    } else {
        writer.time(assessed.at_ms)
    };
    CallBox { class, time, status, record: assessed.record.to_string(), lines, lists }
}

fn describe_review(latest: &CallReview, writer: &SentenceWriter<'_>) -> String {
    let Review { at_ms, record, result, reason, reference, author, .. } = &latest.review;
    let [reason, reference, author] = [reason, reference, author].map(|text| writer.redact(text));
    format!(
        "On {}, {author} reviewed this finding as {} (record {record}). The reason given: {}. The reference: {reference}.{}",
        writer.time(*at_ms),
        result.as_str(),
        reason.trim_end_matches('.'),
        if latest.is_reopened { " New facts have REOPENED it since, so that review no longer counts." } else { "" }
    )
}

fn describe_other_brands(report: &AuditRecord, writer: &SentenceWriter<'_>) -> Option<String> {
    match detail(report, POSSIBLE_BRANDS) {
        "" if detail(report, UNMATCHED_TEXT).is_empty() => None,
        "" => Some("The call's report has other text, which may name a brand.".into()),
        brands => Some(format!("Another field of the call's report suggests the brand {}.", writer.redact(brands))),
    }
}

/// Names each fact of a call, and where it came from.
fn describe_facts(facts: CallFacts, records: &[&AuditRecord], writer: &SentenceWriter<'_>) -> String {
    let describe = |(index, fact): (usize, UndeterminedCause)| {
        let stated = records.iter().map(|record| match fact {
            UndeterminedCause::Brand => &record.brand,
            UndeterminedCause::Campaign => &record.campaign,
            _ => detail(record, "state"),
        });
        let limit = if facts.sources[index] == FactSource::Conflict { usize::MAX } else { 1 };
        let stated = || dnc_diagnostic::distinct(stated.filter(|text| !text.is_empty()).take(limit));
        let values = PROFILE_FIELDS.get(index).map_or_else(stated, |field| facts.profile.names(*field));
        let (name, value) = (fact.as_str(), writer.redact(&values.join(" or ")));
        let mut defaults = records.iter().flat_map(|record| detail(record, DEFAULT_FIELDS).split(", "));
        let is_default = defaults.any(|field| match field {
            "state" | "zip" | "time_zone" => fact == UndeterminedCause::Address,
            "prerecorded" => fact == UndeterminedCause::Technology,
            _ => field == name,
        });
        match facts.sources[index] {
            FactSource::Call if fact == UndeterminedCause::Address && value == OTHER => {
                "address: the reported one is NOT UNDERSTOOD, or its columns DISAGREE".into()
            }
            FactSource::Missing if fact == UndeterminedCause::Address => "state: that of the area code".into(),
            FactSource::Missing => format!("{name}: not known"),
            FactSource::Default => format!("{name}: {value} (the company's default)"),
            FactSource::Check => format!("{name}: {value} (from its check)"),
            FactSource::Call if is_default => format!("{name}: {value} (SET BY THE IMPORTER, unless the row had it)"),
            FactSource::Call => format!("{name}: {value} (as reported)"),
            FactSource::Conflict if records.iter().any(|record| detail(record, name) == OTHER) => {
                format!("{name}: the reported value is NOT UNDERSTOOD, or another field of the call contradicts it")
            }
            FactSource::Conflict => format!("{name}: {value} (the records DISAGREE)"),
        }
    };
    // Most companies have no brands, and a missing name that matters is given as a cause.
    let is_shown = |(index, fact): &(usize, UndeterminedCause)| {
        facts.sources[*index] != FactSource::Missing
            || ![UndeterminedCause::Brand, UndeterminedCause::Campaign].contains(fact)
    };
    format!(
        "The facts used were {}.",
        Vec::from_iter(FACTS.into_iter().enumerate().filter(is_shown).map(describe)).join("; ")
    )
}

/// A clause that says whether the check or the verdict at the call made it a violation.
fn explanation(kind: ViolationKind, verdict: StoredVerdict) -> &'static str {
    match (kind, verdict) {
        (ViolationKind::Listed, StoredVerdict::Listed(_)) => "the number was LISTED at the time of the call",
        (ViolationKind::Listed, _) => "its check had found the number LISTED",
        (ViolationKind::Unknown, StoredVerdict::Unknown(_)) => {
            "the number could not be verified at the time of the call"
        }
        (ViolationKind::Unknown, _) => "its check could not verify the number",
        _ => kind.explanation(),
    }
}
