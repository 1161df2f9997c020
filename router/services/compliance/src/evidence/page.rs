//! Renders the evidence for one number as a printable HTML page. The CSS class `bad` marks a violation, and `doubt`
//! marks a warning or an undetermined result.

use askama::Template;
use dnc_audit::convert;
use dnc_core::base::ids::RequestId;
use dnc_core::hex;
use dnc_core::optouts::exemption::REFUSED_REASON;
use dnc_core::policy::Relationship;
use dnc_diagnostic::Diagnostic;
use dnc_proof::entry::GapCause;
use dnc_proof::merkle::sha256;
use dnc_proto::v1;

use super::calls::{CallBox, call_boxes, unread_rows};
use super::sentences::{SentenceWriter, describe_basis, detail, format_number};
use super::{Dossier, RELEVANT_EVENTS, record_time_ms};
use crate::calls::RowKind;
use crate::calls::details::ROLLOUT_PASS;
use crate::html::{DISMISSED_REQUESTS, REQUESTS_NOT_ENTERED, Summary, Table, call_counts, log_coverage};
use crate::record_gaps::RecordGap;
use crate::violations::assessment::Assessment;
use crate::violations::reassigned::parse_answer;
use crate::violations::review::ReviewResult;

#[derive(Template)]
#[template(path = "evidence.html")]
struct EvidencePage<'a> {
    dossier: &'a Dossier,
    title: String,
    range: String,
    generated: String,
    summary: Summary,
    calls: Vec<CallBox>,
    /// Whether the number has any opt-out or exemption.
    has_entries: bool,
    /// The omissions that cannot change a result, and so are not in the summary.
    other_omissions: &'a [Diagnostic],
    tables: Vec<Table>,
    proof_sha256: String,
}

/// Renders the page as HTML. `proof` is the accompanying proof file, whose hash the page shows.
pub fn render(dossier: &Dossier, proof: &str) -> String {
    let writer = dossier.writer();
    let title = format!("Do Not Call records for {}", format_number(dossier.number));
    let range = match (*dossier.period.times.start(), *dossier.period.times.end()) {
        (0, u64::MAX) => "all records".into(),
        (0, until) => format!("until {}", writer.time(until)),
        (from, u64::MAX) => format!("from {}", writer.time(from)),
        (from, until) => format!("{} to {}", writer.time(from), writer.time(until)),
    };
    let rows = |wanted: &dyn Fn(&str) -> bool| {
        let mut records: Vec<_> = dossier.records.values().filter(|record| wanted(&record.event)).collect();
        records.sort_by_key(|record| record_time_ms(record));
        records
            .into_iter()
            .map(|record| vec![writer.time(record_time_ms(record)), writer.describe_event(record), record.id.clone()])
            .collect::<Vec<_>>()
    };
    let (changes, head) = (rows(&|event| RELEVANT_EVENTS.contains(&event)), &["Time", "What happened", "Record"]);
    let unlogged = unlogged_rows(dossier, &writer);
    let has_entries = !changes.is_empty() || !unlogged.is_empty();
    let tables = [
        Table {
            title: "Proof of consents and business relationships",
            head: &["Date", "Basis", "Proof", "Status"],
            rows: dossier.exemptions.iter().filter_map(|exemption| proof_row(exemption, &writer)).collect(),
        },
        Table { title: "Call log rows that were not evaluated", head, rows: unread_rows(dossier, &writer) },
        Table { title: "Calls that a rollout allowed", head, rows: rows(&|event| event == ROLLOUT_PASS) },
        Table { title: "Opt-outs, consents and business relationships, of any date", head, rows: changes },
        Table {
            title: "Entries that the system has, but that are not in the audit log and have no proof",
            head: &["Time", "What happened"],
            rows: unlogged,
        },
        Table {
            title: "Checks",
            head,
            rows: rows(&|event| ["check", crate::calls::details::NOT_DIALED].contains(&event)),
        },
    ];
    EvidencePage {
        dossier,
        title,
        range,
        generated: writer.time(dnc_clock::now_ms()),
        summary: summary(dossier, &writer),
        calls: call_boxes(dossier, &writer),
        has_entries,
        other_omissions: if may_lack_records(dossier) { &[] } else { &dossier.omissions },
        tables: tables.into_iter().filter(|table| !table.rows.is_empty()).collect(),
        proof_sha256: hex(&sha256(proof.as_bytes())),
    }
    .to_string()
}

/// The proof's location is not redacted, because it is of no use with digits missing.
fn proof_row(exemption: &v1::Exemption, writer: &SentenceWriter<'_>) -> Option<Vec<String>> {
    let parts = [
        ("", exemption.proof.clone()),
        ("SHA-256: ", exemption.proof_sha256.clone()),
        ("The request for consent: ", writer.redact(&exemption.consent_request)),
    ];
    let parts =
        Vec::from_iter(parts.iter().filter(|(_, text)| !text.is_empty()).map(|(label, text)| format!("{label}{text}")));
    let time = |text: &str| text.parse().ok().map(|time| writer.time(convert::millis(time)));
    let end =
        exemption.removal.as_ref().and_then(|removal| time(&removal.removed_at)).map(|time| format!("ended on {time}"));
    let end = end.or_else(|| time(&exemption.expires_at).map(|time| format!("valid until {time}")));
    let status = time(&exemption.granted_at).map(|time| format!("recorded on {time}")).into_iter().chain(end);
    let basis = format!("{}{}", describe_basis(&exemption.ground), writer.terms(&exemption.brand, false, false));
    (!parts.is_empty())
        .then(|| vec![exemption.since.clone(), basis, parts.join("; "), Vec::from_iter(status).join("; ")])
}

/// Whether the log's omissions may hide a call or a request of this number. Lost checks matter only to a call that lacks its
/// own, and that call says so.
fn may_lack_records(dossier: &Dossier) -> bool {
    let period = &dossier.period;
    let is_open = |gap| period.with_review(gap).review_result() != Some(ReviewResult::Explained);
    let mut lost = period.omissions.gaps.iter().filter(|gap| gap.cause == GapCause::Lost);
    dossier.omissions.iter().any(|note| match note.code.as_str() {
        "audit_gap" => false,
        "records_erased" => is_open(period.erasures()),
        _ => true,
    }) || lost.any(|gap| is_open(RecordGap::in_log(gap, false)))
}

fn summary(dossier: &Dossier, writer: &SentenceWriter<'_>) -> Summary {
    let (calls, (violations, undetermined)) = (dossier.assessed_calls.len() as u64, dossier.counts());
    let count = |test: &dyn Fn(&Assessment) -> bool| {
        let open = dossier.assessed_calls.iter().filter(|call| call.review_result() != Some(ReviewResult::Explained));
        open.filter(|call| test(&call.result)).count() as u64
    };
    let warned = |name| count(&|result| result.warnings().any(|warning| warning == name));
    let without_number = dossier.period.corrections.rows().filter(|(row, _)| row.number == 0 && row.may_be_call());
    let counts = [
        (REQUESTS_NOT_ENTERED, dossier.requests_not_entered),
        (DISMISSED_REQUESTS, dossier.dismissed_requests),
        (
            "Call logs with a note or an unknown disposition that may be about this number, and that no one has confirmed reading",
            dossier.logs_with_notes,
        ),
        ("Calls outside the calling hours", warned("outside_hours")),
        ("Calls that may have been outside the calling hours", warned("possibly_outside_hours")),
        ("Calls without the needed consent", warned("no_consent")),
        ("Calls that may have lacked the needed consent", warned("possibly_no_consent")),
        ("Calls over an attempt limit", warned("attempt_limit")),
        ("Calls that may have been over an attempt limit", warned("possibly_attempt_limit")),
        ("Calls that broke state rules, or may have", warned("state_rules") + warned("possibly_state_rules")),
        (
            "Calls that a rollout allowed although the number was not CLEAR",
            dossier.records.values().filter(|record| record.event == ROLLOUT_PASS).count() as u64,
        ),
        ("Calls whose records disagree about a fact", count(&|result| result.facts.has_conflict())),
        ("Call reports that were withdrawn with their import", dossier.withdrawn.len() as u64),
        (
            "Withdrawn reports that showed a violation",
            dossier.withdrawn.iter().filter(|(call, _)| call.result.is_violation()).count() as u64,
        ),
        (
            "Call log rows with this number that were skipped as inbound, or dismissed",
            dossier.rows.iter().filter(|row| !row.may_be_call() && row.kind != RowKind::NotDialed).count() as u64,
        ),
        (
            "Rejected call log rows of this period whose number cannot be read",
            without_number.map(|(_, count)| count).sum(),
        ),
    ];
    let counts = counts.into_iter().filter(|(_, count)| *count > 0).map(|(text, count)| format!("{text}: {count}."));
    let (doubts, may_lack_records) = (Vec::from_iter(counts), may_lack_records(dossier));
    let omissions =
        dossier.omissions.iter().filter(|_| may_lack_records).map(|omission| format!("Incomplete: {omission}."));
    let doubts = [doubts, omissions.collect()].concat();
    let (open_violations, open_findings) = (count(&Assessment::is_violation), count(&Assessment::has_finding));
    let explained = dossier.assessed_calls.iter().filter(|call| call.review_result() == Some(ReviewResult::Explained));
    let explained = Some(explained.count()).filter(|count| *count > 0);
    let explained = explained.map(|count| format!("Calls whose finding a review has explained: {count}."));
    let start_ms = dossier.period.coverage.start_ms;
    let totals = match calls {
        0 if !doubts.is_empty() => "The available records have no evaluated call to this number in this period.".into(),
        0 if *dossier.period.times.start() < start_ms => {
            "No call to this number was reported for the part of this period that the audit log covers.".into()
        }
        0 => "No call to this number was reported for this period.".into(),
        _ => call_counts(calls, violations, undetermined),
    };
    let class = match () {
        () if open_violations > 0 => "bad",
        () if open_findings > 0 || !doubts.is_empty() => "doubt",
        () => "",
    };
    let coverage = log_coverage(&writer.time(start_ms), &writer.time(dnc_clock::now_ms()));
    Summary { class, lines: [totals].into_iter().chain(explained).chain([coverage]).chain(doubts).collect() }
}

/// Returns table rows for the opt-outs and exemptions that predate the audit log, or whose records are gone.
fn unlogged_rows(dossier: &Dossier, writer: &SentenceWriter<'_>) -> Vec<Vec<String>> {
    let is_logged = |event: &str, id: RequestId| {
        dossier.records.values().any(|record| record.event == event && detail(record, "entry_id") == id.to_string())
    };
    let mut rows = Vec::new();
    for (_, opt_out, removal) in &dossier.stored.opt_outs {
        if !is_logged(convert::OPT_OUT_ADDED, opt_out.id) {
            let requested =
                opt_out.requested_ms.map(|ms| format!(" It had been requested on {}.", writer.request_time(ms)));
            rows.push((
                opt_out.added_ms,
                format!("The number was added to the internal DNC list.{}", requested.unwrap_or_default()),
            ));
        }
        let removal = removal.as_ref().filter(|_| !is_logged(convert::OPT_OUT_REMOVED, opt_out.id));
        rows.extend(removal.map(|removal| {
            let cause = if removal.is_undone() { " as a mistake" } else { "" };
            (removal.removed_ms, format!("An entry was removed from the internal DNC list{cause}."))
        }));
    }
    for (exemption, removal) in &dossier.stored.exemptions {
        // A revocation that found no exemption is stored as one that ended when it was granted.
        if removal.as_ref().is_some_and(|removal| removal.request == Some(exemption.id)) {
            rows.push((exemption.granted_ms, "Consent was revoked while no exemption was on record.".into()));
            continue;
        }
        let is_contract = exemption.relationship() == Some(Relationship::Contract);
        let terms = writer.terms(&exemption.brand(), exemption.is_informational(), is_contract);
        if let Some(removal) = removal.as_ref().filter(|removal| removal.reason == REFUSED_REASON) {
            let (date, undone) = (exemption.since, if removal.is_undone() { " That import was undone." } else { "" });
            let row = (exemption.granted_ms, format!("Consent{terms} was refused or withdrawn, as of {date}.{undone}"));
            rows.extend((!is_logged(convert::CONSENT_REFUSED, exemption.id)).then_some(row));
            continue;
        }
        if !is_logged(convert::EXEMPTION_GRANTED, exemption.id) {
            rows.push((
                exemption.granted_ms,
                format!(
                    "An exemption was recorded: {}{terms}, dated {}.",
                    describe_basis(exemption.basis.as_str()),
                    exemption.since
                ),
            ));
        }
        let removal = removal.as_ref().filter(|_| !is_logged(convert::EXEMPTION_ENDED, exemption.id));
        rows.extend(removal.map(|removal| (removal.removed_ms, "An exemption was revoked or otherwise ended.".into())));
    }
    let logged = dossier.records.values().filter(|record| record.event == convert::REASSIGNED_ANSWER);
    let logged = Vec::from_iter(logged.filter_map(|record| parse_answer(|name| detail(record, name))));
    for answer in dossier.stored.answers.0.iter().filter(|answer| !logged.contains(answer)) {
        rows.push((convert::midnight_ms(answer.answered_on), super::sentences::describe_answer(*answer)));
    }
    rows.sort();
    rows.into_iter().map(|(at_ms, description)| vec![writer.time(at_ms), description]).collect()
}
