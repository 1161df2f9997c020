//! Describes audit records in plain sentences, for the evidence page.

use std::collections::{BTreeMap, BTreeSet};

use dnc_audit::convert;
use dnc_clock::timestamp_at;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::reassigned::{AnswerKind, ReassignedAnswer, next_refresh};
use dnc_proto::v1::{AuditRecord, Evidence};
use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::calls::details::{
    CAUSE, DEFAULT_FIELDS, FILE, LINE, REPORTED_AT, REQUEST_DISMISSED, ROLLOUT_PASS, STOP_DISPOSITION, VERDICT,
    WRONG_NUMBER,
};
use crate::html::describe_reason;
use crate::violations::events::{SCRUB_ID_PREFIX, is_lead_mark, is_review, is_undated, original_added_ms, scrub_id};
use crate::violations::reassigned::parse_answer;
use crate::violations::review::{REFERENCE, REVIEWED_BY};
use crate::violations::stored::StoredVerdict;

/// The fields of a reported call, with their labels. The caller ID is the company's own number, so it is not redacted.
const CALL_FIELDS: [(&str, &str); 18] = [
    ("agent", "agent"),
    ("technology", "technology"),
    ("purpose", "purpose"),
    ("channel", "channel"),
    ("state", "state"),
    ("time_zone", "time zone"),
    ("calling_number", "caller ID"),
    ("caller_id_name", "caller ID name"),
    ("caller_id_proof", "right to use the caller ID"),
    ("duration_s", "duration in seconds"),
    ("disposition", "disposition"),
    ("transferred_to", "transferred to"),
    ("seller", "seller (the company, unless the log names one)"),
    ("telemarketer", "telemarketer"),
    ("subject", "subject"),
    ("script", "script"),
    ("prerecorded", "prerecorded"),
    ("called_party", "called party"),
];

/// The details of a change that contain text entered by a user.
const FREE_TEXT_DETAILS: [&str; 10] =
    [FILE, "source", REFERENCE, REVIEWED_BY, "call_id", "added_by", "removed_by", "granted_by", "reason", "scope"];

/// Writes sentences about one consumer's number, and redacts other people's numbers.
pub struct SentenceWriter<'a> {
    pub zone: &'a TimeZone,
    pub number: PhoneNumber,
    pub scrub_files: &'a BTreeMap<String, String>,
    /// These are named only if they had the number.
    pub other_state_lists: &'a BTreeSet<String>,
}

pub fn detail<'a>(record: &'a AuditRecord, name: &str) -> &'a str {
    record.details.get(name).map_or("", String::as_str)
}

/// Describes an exemption's basis, which records store as `ground`.
pub fn describe_basis(basis: &str) -> &'static str {
    match basis {
        "purchase" => "an established business relationship (a purchase)",
        "inquiry" => "an established business relationship (an inquiry)",
        "express_consent" => "express consent",
        _ => "written consent",
    }
}

pub fn describe_answer(ReassignedAnswer { answered_on, since, kind, is_undone, .. }: ReassignedAnswer) -> String {
    let question = format!(
        "On {answered_on}, the Reassigned Numbers Database was asked whether the number had been disconnected since {since}."
    );
    let text = match kind {
        AnswerKind::No => {
            format!(
                "{question} The answer was no, which is current until {}, because a disconnected number is not reassigned for 45 days.",
                next_refresh(answered_on)
            )
        }
        AnswerKind::NoData => format!("{question} It had no data, which gives no safe harbor."),
        AnswerKind::Yes => format!("{question} The answer was YES, which ends exemptions up to that date."),
        AnswerKind::NewOwner => {
            format!(
                "On {answered_on}, the company confirmed that the purchases from {since} on are the current owner's."
            )
        }
        AnswerKind::Deactivated => {
            format!("A carrier DEACTIVATED the number on {since}, which ends exemptions up to that date.")
        }
    };
    if is_undone { format!("The import of this answer was UNDONE: {text}") } else { text }
}

/// Formats a North American number as `(201) 555-0100`, and any other in E.164.
pub fn format_number(number: PhoneNumber) -> String {
    let text = number.to_string();
    match text.strip_prefix("+1").filter(|digits| digits.len() == 10) {
        Some(digits) => format!("({}) {}-{}", &digits[..3], &digits[3..6], &digits[6..]),
        None => text,
    }
}

impl SentenceWriter<'_> {
    pub fn time(&self, ms: u64) -> String {
        timestamp_at(ms).to_zoned(self.zone.clone()).strftime("%a %b %-d, %Y, %-I:%M:%S %p %Z").to_string()
    }

    pub fn minute(&self, ms: u64) -> String {
        timestamp_at(ms).to_zoned(self.zone.clone()).strftime("%a %b %-d, %Y, %-I:%M %p %Z (no seconds)").to_string()
    }

    fn detail_time(&self, record: &AuditRecord, name: &str) -> Option<String> {
        detail(record, name).parse::<Timestamp>().ok().map(|time| self.time(convert::millis(time)))
    }

    /// Formats the time of an opt-out request. Midnight UTC represents a date without a time.
    pub fn request_time(&self, ms: u64) -> String {
        if ms.is_multiple_of(dnc_clock::DAY_MS) {
            dnc_clock::utc_date(ms).strftime("%a %b %-d, %Y").to_string()
        } else if ms.is_multiple_of(60_000) {
            self.minute(ms)
        } else {
            self.time(ms)
        }
    }

    /// Masks other people's phone numbers in text that a user or a dialer entered.
    pub fn redact(&self, text: &str) -> String {
        let is_phone_char = |c: char| c.is_ascii_digit() || "+()-. ".contains(c);
        let own_digits = (self.number.to_u64() % 10_000_000_000).to_string();
        let mut masked = text.to_owned();
        let is_import_id = |word: &str| word.len() == 32 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
        let entered = text.rsplit_once(' ').filter(|(_, last)| is_import_id(last.trim_end_matches(')')));
        for run in entered
            .map_or(text, |(start, _)| start)
            .split(|c| !is_phone_char(c))
            .map(|run| run.trim_matches(|c: char| !c.is_ascii_digit() && c != '(' && c != '+'))
        {
            let digits: String = run.chars().filter(char::is_ascii_digit).collect();
            // Asterisk's call IDs are seconds since 1970, a dot and a counter.
            let is_id = run.starts_with('1') && run.find('.') == Some(10);
            let is_own = digits.len() <= 13 && digits.ends_with(&own_digits);
            let is_date = run.len() >= 10
                && run[..10].parse::<jiff::civil::Date>().is_ok()
                && run.as_bytes()[4] == b'-'
                && digits.len() <= 10;
            if digits.len() >= 10 && !is_id && !is_own && !is_date {
                masked = masked.replace(run, "[digits withheld]");
            }
        }
        masked
    }

    /// Whether a record's free text contains other people's numbers.
    pub fn needs_redaction(&self, record: &AuditRecord) -> bool {
        let names = CALL_FIELDS.map(|(name, _)| name).into_iter().filter(|name| *name != "calling_number");
        let details = names.chain(FREE_TEXT_DETAILS).map(|name| detail(record, name));
        let call_id = Some(&*record.call_id).filter(|id| !id.starts_with(SCRUB_ID_PREFIX));
        details.chain(call_id).chain([&*record.brand, &*record.campaign]).any(|text| self.redact(text) != text)
    }

    /// A verdict, as a phrase that follows "was".
    fn describe_verdict(&self, record: &AuditRecord, verdict: &str, cause: &str) -> String {
        let reasons: Vec<&str> = record.reasons.iter().map(|name| describe_reason(name)).collect();
        match (verdict, detail(record, "ground")) {
            ("CLEAR", "") => "CLEAR".into(),
            ("CLEAR", basis) => format!("CLEAR, because {} overrode its listing", describe_basis(basis)),
            ("LISTED", _) => format!("LISTED, because {}", reasons.join(", and ")),
            _ => format!("UNKNOWN, because {}", describe_reason(cause)),
        }
    }

    /// A sentence for each list behind a verdict.
    pub fn describe_lists(&self, record: &AuditRecord) -> Vec<String> {
        let sentence = |Evidence { registry, listed, version, list_date, file, file_sha256, .. }: &Evidence| {
            let source = match file_sha256.as_str() {
                "" => String::new(),
                sha256 => format!(" It was loaded from the file {} with SHA-256 {sha256}.", self.redact(file)),
            };
            let dated = if list_date.is_empty() { String::new() } else { format!(", dated {list_date},") };
            format!(
                "The {} in version {version}{dated} {} the number.{source}",
                dnc_core::registry::list_title(registry),
                if *listed { "had" } else { "did not have" }
            )
        };
        let can_apply = |list: &&Evidence| list.listed || !self.other_state_lists.contains(&list.registry);
        record.evidence.iter().filter(|list| list.version > 0).filter(can_apply).map(sentence).collect()
    }

    /// Describes the verdict for a call's merged facts, unless it is undetermined.
    pub fn describe_call_verdict(&self, call: &AuditRecord, verdict: StoredVerdict) -> Option<String> {
        let phrase = match (verdict, verdict.as_str()) {
            (StoredVerdict::Undetermined(_), _) => return None,
            (StoredVerdict::Clear, name) if name == detail(call, VERDICT) => {
                self.describe_verdict(call, name, detail(call, CAUSE))
            }
            (StoredVerdict::Clear, _) => "CLEAR for the call's brand and campaign".into(),
            (_, name) => {
                format!("{name}, because {}", Vec::from_iter(verdict.reasons().map(describe_reason)).join(", and "))
            }
        };
        Some(format!("At the time of the call, the number's status on the lists was {phrase}."))
    }

    /// The words that name a record's place in a call log, if it came from one.
    pub fn describe_origin(&self, record: &AuditRecord) -> String {
        match (detail(record, FILE), detail(record, LINE)) {
            ("", _) => String::new(),
            (file, "") => format!(" in {}", self.redact(file)),
            (file, line) => format!(" in {} (line {line})", self.redact(file)),
        }
    }

    /// Describes when a call was reported, and with which fields.
    pub fn describe_report(&self, call: &AuditRecord) -> String {
        let common = [("call ID", call.call_id.as_str()), ("brand", &call.brand), ("campaign", &call.campaign)];
        let fields = common.into_iter().chain(CALL_FIELDS.map(|(name, label)| (label, detail(call, name))));
        let format_field = |(label, text): (&str, &str)| {
            format!("{label}: {}", if label == "caller ID" { text.into() } else { self.redact(text) })
        };
        let fields: Vec<String> = fields.filter(|(_, text)| !text.is_empty()).map(format_field).collect();
        let field_list = if fields.is_empty() { String::new() } else { format!(", with {}", fields.join("; ")) };
        let (time, origin) = (self.detail_time(call, REPORTED_AT).unwrap_or_default(), self.describe_origin(call));
        let defaults = match detail(call, DEFAULT_FIELDS) {
            "" => String::new(),
            names => {
                format!(" The importer supplied these fields for every row without a value: {}.", self.redact(names))
            }
        };
        format!("The call was reported on {time}{origin}{field_list} (record {}).{defaults}", call.id)
    }

    /// Describes a check or a change, without its time.
    pub fn describe_event(&self, record: &AuditRecord) -> String {
        let by = |name: &str| {
            Some(detail(record, name))
                .filter(|value| !value.is_empty())
                .map_or(String::new(), |value| format!(" by {}", self.redact(value)))
        };
        let until =
            |name| self.detail_time(record, name).map_or(String::new(), |time| format!(" It was valid until {time}."));
        let given_reason = || {
            Some(detail(record, "reason"))
                .filter(|value| !value.is_empty())
                .map_or(String::new(), |value| format!(" The reason given: {}.", self.redact(value)))
        };
        match record.event.as_str() {
            "check" => {
                let file = match scrub_id(&record.call_id).and_then(|id| self.scrub_files.get(id)) {
                    Some(name) => format!("the lead file {}", self.redact(name)),
                    None => "a lead file".into(),
                };
                let action = match record.call_id.strip_prefix(SCRUB_ID_PREFIX) {
                    _ if is_lead_mark(&record.call_id) => {
                        format!("marked do-not-call in {file} ({}), and checked", record.call_id)
                    }
                    Some(_) => format!("scrubbed in {file} ({})", record.call_id),
                    None if record.call_id.is_empty() => "checked".into(),
                    None => format!("checked (call ID {})", self.redact(&record.call_id)),
                };
                let verdict = self.describe_verdict(record, &record.verdict, &record.unknown_cause);
                let scope: String = [("brand", &record.brand), ("campaign", &record.campaign)]
                    .iter()
                    .filter(|(_, name)| !name.is_empty())
                    .map(|(kind, name)| format!(" for the {kind} {}", self.redact(name)))
                    .collect();
                let stated = ["technology", "purpose", "channel", "state"].map(|name| detail(record, name));
                let stated = convert::comma_list(stated.into_iter().filter(|text| !text.is_empty()));
                let scope = if stated.is_empty() { scope } else { format!("{scope}, stating {stated}") };
                format!(
                    "The number was {action}{scope}. The result was {verdict}.{}{}",
                    until(convert::VALID_UNTIL),
                    self.describe_check_policy(record)
                )
            }
            convert::OPT_OUT_ADDED => {
                let origin = match detail(record, "origin") {
                    origin if is_review(origin, detail(record, "added_by")) => {
                        "because of a reply from the consumer that needed review"
                    }
                    "company" => "at the company's own decision",
                    _ => "at the consumer's request",
                };
                let scope = match detail(record, "scope") {
                    "tenant" => "all calls".into(),
                    scope => format!("the {}", self.redact(scope)),
                };
                let time = |name| detail(record, name).parse().ok().map(convert::millis);
                let is_own = detail(record, "origin") == "company" && !is_review("company", detail(record, "added_by"));
                let who = if is_own { "The company had decided" } else { "The consumer had asked" };
                let requested = time("requested_at").map(|ms| format!(" {who} on {}.", self.request_time(ms)));
                let requested = requested.or_else(|| {
                    is_undated(detail(record, convert::MISSING_FIELDS))
                        .then(|| " Its import gave no date for the request.".into())
                });
                let added = original_added_ms(detail(record, "added_at"), super::record_time_ms(record));
                let added = added.map(|ms| format!(" It was imported or restored, and dates from {}.", self.time(ms)));
                let dates =
                    format!("{}{}{}", requested.unwrap_or_default(), added.unwrap_or_default(), until("expires_at"));
                format!(
                    "The number was added to the internal DNC list{}, {origin}, for {scope}.{dates}",
                    by("added_by")
                )
            }
            crate::calls::details::NOT_DIALED => format!(
                "The call {} was reported as not dialed, and stopped counting as an attempt.",
                self.redact(detail(record, "call_id"))
            ),
            convert::REASSIGNED_ANSWER => {
                let answer = parse_answer(|name| detail(record, name)).map(describe_answer).unwrap_or_default();
                let source = Some(detail(record, "source")).filter(|source| !source.is_empty());
                let source = source.map_or(String::new(), |source| format!(" Its source: {}.", self.redact(source)));
                format!("{answer} This was recorded{}.{source}", by("added_by"))
            }
            ROLLOUT_PASS => {
                let reasons = Vec::from_iter(detail(record, "why").split(", ").map(describe_reason)).join(", and ");
                format!(
                    "A call to the number was allowed although {reasons}, because that list was not fully enforced."
                )
            }
            convert::OPT_OUT_REMOVED => {
                format!(
                    "One entry was removed from the internal DNC list{}; any others stayed.{}",
                    by("removed_by"),
                    given_reason()
                )
            }
            convert::EXEMPTION_GRANTED => {
                let (basis, since) = (describe_basis(detail(record, "ground")), detail(record, "since"));
                let proof = Some(detail(record, "proof_sha256")).filter(|value| !value.is_empty());
                let proof = proof.map_or(String::new(), |value| format!(" Its proof has the SHA-256 {value}."));
                let (by, until) = (by("granted_by"), until("expires_at"));
                let has = |name| !detail(record, name).is_empty();
                let terms =
                    self.terms(detail(record, "limited_to_brand"), has("limited_to_purpose"), has("open_contract"));
                format!("An exemption was recorded{by}: {basis}{terms}, dated {since}.{until}{proof}")
            }
            convert::CONSENT_REFUSED => {
                let (terms, date) =
                    (self.terms(detail(record, "limited_to_brand"), false, false), detail(record, "since"));
                let what = match detail(record, convert::DO_NOT_CALL) {
                    "" => format!("Consent{terms} was refused or withdrawn"),
                    _ => format!("A customer file said not to call{terms}"),
                };
                format!("{what}, as of {date}. This was recorded{}.", by("added_by"))
            }
            STOP_DISPOSITION => format!(
                "A call report suggests a request not to call again, dated {}{}{}.",
                self.detail_time(record, "earliest").map(|time| format!("between {time} and ")).unwrap_or_default(),
                self.detail_time(record, "requested_at").unwrap_or_default(),
                self.describe_origin(record)
            ),
            WRONG_NUMBER => format!(
                "A call was marked as a wrong number, dated {}{}. That ends no exemption.",
                self.detail_time(record, "called_at").unwrap_or_default(),
                self.describe_origin(record)
            ),
            REQUEST_DISMISSED => {
                format!(
                    "A request not to call again, or a wrong number, was dismissed as misread{}.{}",
                    by("removed_by"),
                    given_reason()
                )
            }
            convert::REFUSAL_UNDONE => {
                format!("The import of a refusal was undone{}.{}", by("removed_by"), given_reason())
            }
            convert::EXEMPTION_ENDED => {
                let end = if detail(record, convert::UNDONE).is_empty() {
                    "revoked or replaced"
                } else {
                    "undone as a mistake"
                };
                format!("An exemption was {end}{}.{}", by("removed_by"), given_reason())
            }
            _ => "The names and notes stored with this number were erased.".into(),
        }
    }

    /// The words that follow the basis of an exemption.
    pub fn terms(&self, brand: &str, is_informational: bool, is_open_contract: bool) -> String {
        let terms = [
            (is_open_contract, " with an open contract"),
            (is_informational, " to informational calls only"),
            (!brand.is_empty(), &format!(" for the brand {}", self.redact(brand))),
        ];
        terms.into_iter().filter_map(|(applies, words)| applies.then_some(words)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_peoples_numbers_are_withheld_from_entered_text() {
        let (number, (scrub_files, other_state_lists)) =
            (PhoneNumber::parse("2015550100").expect("a number"), &Default::default());
        let writer = SentenceWriter { zone: &TimeZone::UTC, number, scrub_files, other_state_lists };
        for (text, expected) in [
            ("also (201) 555-0199, her husband", "also [digits withheld], her husband"),
            ("2015550100 2015550199", "[digits withheld]"),
            ("call-12015550199", "call-[digits withheld]"),
            ("asked from +1 201-555-0100 on 2026-12-01", "asked from +1 201-555-0100 on 2026-12-01"),
            ("(by e5e20155501990000000000000000aaa)", "(by e5e20155501990000000000000000aaa)"),
            ("1797000000.1234", "1797000000.1234"),
        ] {
            assert_eq!(writer.redact(text), expected);
        }
    }
}
