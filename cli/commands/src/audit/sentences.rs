//! One short sentence for each audit record of a number.

use dnc_core::registry::list_title;
use dnc_proto::v1::AuditRecord;

use crate::sanitize;

/// Free text is cut to this many characters. JSON output has all of it.
const MAX_TEXT_CHARS: usize = 32;

/// The record's time, to the second, and what happened.
pub fn describe(record: &AuditRecord) -> String {
    let time = record.at.get(..19).unwrap_or(&record.at).replace('T', " ");
    let person = record.details.iter().find(|(name, value)| name.ends_with("_by") && !value.is_empty());
    let names = [person.map_or("", |(_, name)| name), &record.checked_by, &record.key];
    let by = names.into_iter().find(|name| !name.is_empty()).map(|name| format!(" by {}", shortened(name)));
    let detail = Some(detail(record)).filter(|text| !text.is_empty()).map(|text| format!(": {text}"));
    format!("{time}  {}{}{}", action(record), by.unwrap_or_default(), detail.unwrap_or_default())
}

fn action(record: &AuditRecord) -> String {
    match record.event.as_str() {
        "check" if record.call_id.starts_with("scrub-") => "scrubbed".into(),
        "check" => "checked".into(),
        "call" => "call reported".into(),
        "call_stopped" => "call denied at the gate".into(),
        "call_let_pass" => "call allowed during a rollout".into(),
        event => event.replace("opt_out", "opt-out").replace('_', " "),
    }
}

fn detail(record: &AuditRecord) -> String {
    let field = |name: &str| record.details.get(name).map_or("", String::as_str);
    if record.verdict.is_empty() {
        let codes = ["ground", "why"].map(|name| field(name).replace('_', " "));
        let text = [field("reason"), &codes[0], &codes[1], field("verdict")].into_iter().find(|text| !text.is_empty());
        return shortened(text.unwrap_or_default());
    }
    let list = record.evidence.iter().find(|list| list.listed && !list.lifted && list.version > 0);
    let is_opt_out = record.evidence.iter().any(|evidence| !evidence.suppression_id.is_empty());
    let warnings = [("hours", "outside calling hours"), ("consent", "without consent")];
    let warning = warnings.into_iter().find(|(policy, _)| field(policy) == "broken");
    match (record.verdict.as_str(), list, warning) {
        ("LISTED", _, _) if is_opt_out => "LISTED, on the internal DNC list".into(),
        ("LISTED", Some(list), _) => format!("LISTED, on the {}", list_title(&list.registry)),
        ("LISTED", None, _) => format!("LISTED, {}", record.reasons.join(", ").replace('_', " ")),
        ("CLEAR", _, Some((_, warning))) => format!("CLEAR, but {warning}"),
        ("CLEAR", _, None) => "CLEAR".into(),
        (verdict, ..) => format!("{verdict}, {}", record.unknown_cause.replace('_', " ")),
    }
}

fn shortened(text: &str) -> String {
    if text.is_empty() { String::new() } else { console::truncate_str(&sanitize(text), MAX_TEXT_CHARS, "...").into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(event: &str, verdict: &str, details: &[(&str, &str)]) -> AuditRecord {
        let details = details.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        let (at, key) = ("2026-12-21T14:30:00.250Z".into(), "dialer".into());
        AuditRecord { at, key, event: event.into(), verdict: verdict.into(), details, ..AuditRecord::default() }
    }

    #[test]
    fn a_record_is_one_short_sentence() {
        assert_eq!(
            describe(&record("check", "CLEAR", &[("consent", "broken")])),
            "2026-12-21 14:30:00  checked by dialer: CLEAR, but without consent"
        );
        let reason = "asked\n".repeat(100);
        assert_eq!(
            describe(&record("opt_out_added", "", &[("added_by", "agent-7"), ("reason", &reason)])),
            "2026-12-21 14:30:00  opt-out added by agent-7: asked asked asked asked asked..."
        );
    }
}
