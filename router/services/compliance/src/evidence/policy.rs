//! Describes calling hours and consent results in plain sentences, for the evidence page.

use dnc_audit::convert::millis;
use dnc_audit::convert::policy::*;
use dnc_clock::timestamp_at;
use dnc_core::policy::Compliance;
use dnc_proto::v1::AuditRecord;
use jiff::tz::TimeZone;

use super::sentences::{SentenceWriter, detail};
use crate::calls::details::{CASES, STATES};
use crate::violations::assessment::Assessment;
use crate::violations::facts::{FactSource, TextHash};
use crate::violations::profiles::ProfileSet;

impl SentenceWriter<'_> {
    /// Describes a call's hours and consent results. The record's details apply only if no other record added a fact.
    pub fn describe_call_policy(&self, call: &AuditRecord, at_ms: u64, assessment: &Assessment) -> Vec<String> {
        let has_own_address = match assessment.facts.sources[5] {
            FactSource::Check => assessment.facts.stated.states == TextHash::new(detail(call, STATES)),
            source => matches!(source, FactSource::Missing | FactSource::Call),
        };
        let hours = assessment.policies[0].map(|compliance| {
            let start = match compliance {
                Compliance::Compliant => "The call was within the calling hours",
                Compliance::Indeterminate => "The call may have been outside the calling hours",
                Compliance::Violated => "The call was OUTSIDE THE CALLING HOURS",
            };
            if detail(call, HOURS) != compliance.as_str() || !has_own_address {
                return format!("{start}, by these facts.");
            }
            let local = |name| {
                Some(format!(
                    "{} in {name}",
                    timestamp_at(at_ms).to_zoned(TimeZone::get(name).ok()?).strftime("%a %-I:%M %p")
                ))
            };
            let times: Vec<String> = detail(call, TIME_ZONES).split(", ").filter_map(local).collect();
            let times = if times.is_empty() {
                String::new()
            } else {
                format!(" The called party's time was {}.", times.join(", or "))
            };
            format!("{start}{}.{times}", self.wrap_detail(call, HOURS_RULE, ": ", ""))
        });
        let consent = assessment.policies[1].map(|compliance| {
            let start = match compliance {
                Compliance::Compliant => "The consent rules were met: this kind of call needed no consent, or had it",
                Compliance::Indeterminate => "The call may have lacked the consent that it needed",
                Compliance::Violated => "The call LACKED THE CONSENT that it needed",
            };
            if assessment.is_after_refusal && compliance != Compliance::Compliant {
                return format!("{start}: a WITHDRAWAL OF CONSENT was entered only after the call.");
            }
            let has_own_profile =
                assessment.facts.profile == ProfileSet::with_values(detail(call, CALL_PROFILE).split(", "));
            let has_own_brand = detail(call, CASES).is_empty()
                || (assessment.facts.sources[3] == FactSource::Call && !call.brand.is_empty());
            if detail(call, CONSENT) != compliance.as_str() || !(has_own_profile && has_own_brand && has_own_address) {
                return format!("{start}, by these facts.");
            }
            let [line_type, required, recorded] =
                [LINE_TYPE, CONSENT_REQUIRED, CONSENT_RECORDED].map(|name| detail(call, name));
            format!(
                "{start}. Line type: {line_type}. Consent needed by the strictest reading: {required}{}. Consent on \
                 record at that time: {recorded}.",
                self.wrap_detail(call, CONSENT_RULE, " (", ")")
            )
        });
        let version = Some(self.wrap_detail(
            call,
            RULES_VERSION,
            "These results are from the law table and rules of the call's time: version ",
            ".",
        ))
        .filter(|sentence| !sentence.is_empty());
        let states =
            Some(self.wrap_detail(call, STATE_FINDINGS, "State rules: ", ".")).filter(|sentence| !sentence.is_empty());
        hours
            .into_iter()
            .chain(consent)
            .chain(states)
            .chain((!detail(call, CONSENT_INSTEAD_OF_LIST).is_empty()).then(|| {
                "The state's own list was not needed, because the written consent on record would override it.".into()
            }))
            .chain(describe_attempts(assessment))
            .chain(
                assessment
                    .may_be_reassigned
                    .then(|| "The number may have changed hands before this call: see its disconnection.".into()),
            )
            .chain(version)
            .collect()
    }

    /// Describes a check's hours and consent results.
    pub fn describe_check_policy(&self, check: &AuditRecord) -> String {
        let consent = self.wrap_detail(
            check,
            CONSENT_RULE,
            &format!(" It found no {} consent on record (", detail(check, CONSENT_REQUIRED)),
            ").",
        );
        let until = detail(check, HOURS_UNTIL)
            .parse()
            .map(|time| format!(" The calling hours allowed a call until {}.", self.time(millis(time))));
        until.unwrap_or_else(|_| self.wrap_detail(check, HOURS_RULE, " At that hour, ", "."))
            + &consent
            + &self.wrap_detail(check, STATE_FINDINGS, " State rules: ", ".")
            + &self.wrap_detail(check, ATTEMPTS_RULE, " Attempts: ", ".")
            + &self.wrap_detail(check, ATTEMPTS_USED, " Counted so far: ", ".")
    }

    /// Returns a detail between `before` and `after`, or an empty string if the record lacks it.
    fn wrap_detail(&self, record: &AuditRecord, name: &str, before: &str, after: &str) -> String {
        match detail(record, name) {
            "" => String::new(),
            text if name == RULES_VERSION => format!("{before}{text}{after}"),
            text => format!("{before}{}{after}", self.redact(text)),
        }
    }
}

fn describe_attempts(assessment: &Assessment) -> Option<String> {
    let result = match (assessment.policies[3]?, assessment.excess) {
        (Compliance::Compliant, _) => "By the calls that were reported, this one was within the attempt limits".into(),
        (_, None) => "The call's check found an attempt limit reached, but fewer earlier calls were reported".into(),
        (compliance, Some(excess)) => {
            let (start, count) = if compliance == Compliance::Violated {
                ("was OVER THE LIMIT", "")
            } else {
                ("may have been over the limit", "up to ")
            };
            format!("The call {start} of {excess}. Earlier calls in that window: {count}{}", excess.earlier_calls)
        }
    };
    Some(format!("{result}. Calls are counted by number, while most laws count by person."))
}
