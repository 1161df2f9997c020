//! Records in plain sentences. Pure.

use dnc_audit::words::{self, moment};
use dnc_core::number::PhoneNumber;
use dnc_proto::v1::{AuditRecord, Evidence};
use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::calls::REPORTED_AT;
use crate::calls::verdict::{CAUSE, Doubt, VERDICT};
use crate::html::reason;
use crate::report::events::restored_from;

/// The labels of what a dialer reports about a call. Its own numbers are the company's.
const CALL_FIELDS: [(&str, &str); 12] = [
    ("calling_number", "caller ID"),
    ("caller_id_name", "caller ID name"),
    ("caller_id_proof", "right to use the caller ID"),
    ("duration_s", "duration in seconds"),
    ("disposition", "disposition"),
    ("transferred_to", "transferred to"),
    ("seller", "seller"),
    ("telemarketer", "telemarketer"),
    ("subject", "subject"),
    ("script", "script"),
    ("prerecorded", "prerecorded"),
    ("called_party", "called party"),
];

/// The details of a change that a person enters.
const ENTERED: [&str; 5] = ["added_by", "removed_by", "granted_by", "reason", "scope"];
/// The start of the call ID of a scrub's checks.
const SCRUB: &str = "scrub";

/// Writes for one consumer.
pub struct Writer<'a> {
    pub zone: &'a TimeZone,
    pub number: PhoneNumber,
}

pub fn detail<'a>(record: &'a AuditRecord, name: &str) -> &'a str {
    record.details.get(name).map_or("", String::as_str)
}

/// What an exemption of a basis is.
pub fn basis(ground: &str) -> &'static str {
    match ground {
        "purchase" => "an established business relationship (a purchase)",
        "inquiry" => "an established business relationship (an inquiry)",
        "express_consent" => "express consent",
        _ => "written consent",
    }
}

/// A number as people write it.
pub fn formatted(number: PhoneNumber) -> String {
    let text = number.to_string();
    match text.strip_prefix("+1").filter(|digits| digits.len() == 10) {
        Some(digits) => format!("({}) {}-{}", &digits[..3], &digits[3..6], &digits[6..]),
        None => text,
    }
}

impl Writer<'_> {
    pub fn time(&self, ms: u64) -> String {
        moment(ms).to_zoned(self.zone.clone()).strftime("%a %b %-d, %Y, %-I:%M:%S %p %Z").to_string()
    }

    fn time_in(&self, record: &AuditRecord, name: &str) -> Option<String> {
        detail(record, name).parse::<Timestamp>().ok().map(|time| self.time(words::millis(time)))
    }

    /// A request time. Midnight UTC stands for a date without a time.
    pub fn request_time(&self, ms: u64) -> String {
        if ms.is_multiple_of(86_400_000) { words::day(ms).strftime("%a %b %-d, %Y").to_string() } else { self.time(ms) }
    }

    /// Text that a person or a dialer entered, without other people's numbers.
    pub fn text(&self, text: &str) -> String {
        let is_part = |c: char| c.is_ascii_digit() || "+()-. ".contains(c);
        let own = (self.number.to_u64() % 10_000_000_000).to_string();
        let mut masked = text.to_owned();
        for run in text
            .split(|c| !is_part(c))
            .map(|run| run.trim_matches(|c: char| !c.is_ascii_digit() && c != '(' && c != '+'))
        {
            let digits: String = run.chars().filter(char::is_ascii_digit).collect();
            // Asterisk's call IDs are seconds since 1970, a dot and a counter.
            let is_id = run.starts_with('1') && run.find('.') == Some(10);
            let is_own = digits.len() <= 13 && digits.ends_with(&own);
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

    /// Whether entered text of a record has other people's numbers.
    pub fn withholds_from(&self, record: &AuditRecord) -> bool {
        let names = CALL_FIELDS.map(|(name, _)| name).into_iter().filter(|name| *name != "calling_number");
        let details = names.chain(ENTERED).map(|name| detail(record, name));
        let call_id = Some(&*record.call_id).filter(|id| !id.starts_with(SCRUB));
        details.chain(call_id).chain([&*record.brand, &*record.campaign]).any(|text| self.text(text) != text)
    }

    /// A verdict, as a phrase that follows "was".
    fn verdict(&self, record: &AuditRecord, verdict: &str, cause: &str) -> String {
        let reasons: Vec<&str> = record.reasons.iter().map(|name| reason(name)).collect();
        match (verdict, detail(record, "ground")) {
            ("CLEAR", "") => "CLEAR".into(),
            ("CLEAR", ground) => format!("CLEAR, because {} overrode its listing", basis(ground)),
            ("LISTED", _) => format!("LISTED, because {}", reasons.join(", and ")),
            _ => format!("UNKNOWN, because {}", reason(cause)),
        }
    }

    /// A sentence for each list behind a verdict.
    pub fn lists(&self, record: &AuditRecord) -> Vec<String> {
        let sentence = |Evidence { registry, listed, version, list_date, file, file_sha256, .. }: &Evidence| {
            let source = match file_sha256.as_str() {
                "" => String::new(),
                sha256 => format!(" It was loaded from the file {} with SHA-256 {sha256}.", self.text(file)),
            };
            let dated = if list_date.is_empty() { String::new() } else { format!(", dated {list_date},") };
            format!(
                "The list \"{registry}\" in version {version}{dated} {} the number.{source}",
                if *listed { "had" } else { "did not have" }
            )
        };
        record.evidence.iter().filter(|it| it.version > 0).map(sentence).collect()
    }

    /// The stored verdict of a call.
    pub fn at_call(&self, call: &AuditRecord) -> String {
        match detail(call, VERDICT) {
            verdict @ ("CLEAR" | "LISTED" | "UNKNOWN") => {
                format!("At the time of the call, the number was {}.", self.verdict(call, verdict, detail(call, CAUSE)))
            }
            _ => {
                let doubt = Doubt::parse(detail(call, CAUSE)).unwrap_or(Doubt::NotRecorded);
                format!(
                    "The number's status at the time of the call cannot be determined, because {}.",
                    doubt.explanation()
                )
            }
        }
    }

    /// What the dialer reported.
    pub fn reported(&self, call: &AuditRecord) -> String {
        let own = [("call ID", call.call_id.as_str()), ("brand", &call.brand), ("campaign", &call.campaign)];
        let fields = own.into_iter().chain(CALL_FIELDS.map(|(name, label)| (label, detail(call, name))));
        let shown = |(label, text): (&str, &str)| {
            format!("{label}: {}", if label == "caller ID" { text.into() } else { self.text(text) })
        };
        let fields: Vec<String> = fields.filter(|(_, text)| !text.is_empty()).map(shown).collect();
        let with = if fields.is_empty() { String::new() } else { format!(", with {}", fields.join("; ")) };
        format!("The call was reported on {}{with}.", self.time_in(call, REPORTED_AT).unwrap_or_default())
    }

    /// A check or a change, without its time.
    pub fn event(&self, record: &AuditRecord) -> String {
        let by = |name: &str| {
            Some(detail(record, name))
                .filter(|it| !it.is_empty())
                .map_or(String::new(), |it| format!(" by {}", self.text(it)))
        };
        let until =
            |name| self.time_in(record, name).map_or(String::new(), |time| format!(" It was valid until {time}."));
        let why = || {
            Some(detail(record, "reason"))
                .filter(|it| !it.is_empty())
                .map_or(String::new(), |it| format!(" The reason given: {}.", self.text(it)))
        };
        match record.event.as_str() {
            "check" => {
                let how = match record.call_id.strip_prefix(SCRUB) {
                    Some(_) => format!("scrubbed in a lead file ({})", record.call_id),
                    None if record.call_id.is_empty() => "checked".into(),
                    None => format!("checked (call ID {})", self.text(&record.call_id)),
                };
                let verdict = self.verdict(record, &record.verdict, &record.unknown_cause);
                let scope: String = [("brand", &record.brand), ("campaign", &record.campaign)]
                    .iter()
                    .filter(|(_, name)| !name.is_empty())
                    .map(|(kind, name)| format!(" for the {kind} {}", self.text(name)))
                    .collect();
                format!(
                    "The number was {how}{scope}. The result was {verdict}.{}{}",
                    until(words::VALID_UNTIL),
                    self.policy_of_check(record)
                )
            }
            words::SUPPRESSED => {
                let whose = if detail(record, "origin") == "company" {
                    "at the company's own decision"
                } else {
                    "at the consumer's request"
                };
                let scope = match detail(record, "scope") {
                    "tenant" => "all calls".into(),
                    scope => format!("the {}", self.text(scope)),
                };
                let time = |name| detail(record, name).parse().ok().map(words::millis);
                let requested =
                    time("requested_at").map(|ms| format!(" The consumer had asked on {}.", self.request_time(ms)));
                let added = restored_from(detail(record, "added_at"), super::time_of(record));
                let added = added.map(|ms| format!(" It was imported or restored, and dates from {}.", self.time(ms)));
                let dates =
                    format!("{}{}{}", requested.unwrap_or_default(), added.unwrap_or_default(), until("expires_at"));
                format!("The number was added to the internal DNC list{}, {whose}, for {scope}.{dates}", by("added_by"))
            }
            words::RELEASED => format!("An entry was removed from the internal DNC list{}.{}", by("removed_by"), why()),
            words::GRANTED => {
                let (basis, since) = (basis(detail(record, "ground")), detail(record, "since"));
                let proof = Some(detail(record, "proof_sha256")).filter(|it| !it.is_empty());
                let proof = proof.map_or(String::new(), |it| format!(" Its proof has the SHA-256 {it}."));
                let (by, until) = (by("granted_by"), until("expires_at"));
                let brand = Some(detail(record, "limited_to_brand")).filter(|it| !it.is_empty());
                let brand = brand.map_or(String::new(), |it| format!(" for the brand {}", self.text(it)));
                format!("An exemption was recorded{by}: {basis}{brand}, dated {since}.{until}{proof}")
            }
            words::ENDED => format!("An exemption was revoked or otherwise ended{}.{}", by("removed_by"), why()),
            _ => "The names and notes stored with this number were erased.".into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_peoples_numbers_are_withheld_from_entered_text() {
        let writer = Writer { zone: &TimeZone::UTC, number: PhoneNumber::parse("2015550100").expect("a number") };
        for (text, expected) in [
            ("also (201) 555-0199, her husband", "also [digits withheld], her husband"),
            ("2015550100 2015550199", "[digits withheld]"),
            ("call-12015550199", "call-[digits withheld]"),
            ("asked from +1 201-555-0100 on 2026-12-01", "asked from +1 201-555-0100 on 2026-12-01"),
            ("1797000000.1234", "1797000000.1234"),
        ] {
            assert_eq!(writer.text(text), expected);
        }
    }
}
