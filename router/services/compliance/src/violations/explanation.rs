//! The called person's local time and the rule that a call broke, for lists of calls.

use dnc_audit::convert::policy::{CONSENT_RULE, HOURS_RULE, STATE_FINDINGS, TIME_ZONES};
use dnc_clock::timestamp_at;
use dnc_proof::facts::RecordOutcome;
use jiff::tz::TimeZone;

use super::addresses::CheckAddresses;
use super::{AssessedCall, ViolationKind};

/// The texts in the record of a call. They are for its own address, or else for its area code.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Explanation {
    zones: String,
    hours_rule: String,
    consent_rule: String,
    state_findings: String,
}

impl Explanation {
    pub fn new(outcome: &RecordOutcome) -> Self {
        let [zones, hours_rule, consent_rule, state_findings] =
            [TIME_ZONES, HOURS_RULE, CONSENT_RULE, STATE_FINDINGS].map(|name| outcome.detail(name).to_owned());
        Self { zones, hours_rule, consent_rule, state_findings }
    }

    pub fn local_time(&self, call: &AssessedCall, addresses: &CheckAddresses) -> String {
        let zones = match self.zones.as_str() {
            "" => addresses.zones(call.result.facts.stated.states, call.number),
            names => names.split(", ").filter_map(|name| TimeZone::get(name).ok()).collect(),
        };
        let format = |zone| timestamp_at(call.at_ms).to_zoned(zone).strftime("%a %-I:%M %p %Z").to_string();
        dnc_diagnostic::distinct(zones.into_iter().map(format)).join(" or ")
    }

    /// Empty if the call broke no rule, or if its record does not name the rule.
    pub fn rule(&self, call @ AssessedCall { result, .. }: &AssessedCall) -> String {
        match result.violations.first().or_else(|| result.warnings().find_map(ViolationKind::parse)) {
            Some(ViolationKind::OptedOut | ViolationKind::AfterRequest) => "16 CFR 310.4(b)(1)(iii)(A)".into(),
            Some(ViolationKind::Listed) if result.verdict.is_on_federal_list() || call.was_refused_by_federal_list => {
                "16 CFR 310.4(b)(1)(iii)(B)".into()
            }
            Some(ViolationKind::Unknown | ViolationKind::Stale | ViolationKind::Unchecked) => {
                "16 CFR 310.4(b)(3)(iv)".into()
            }
            Some(ViolationKind::NoConsent) => self.consent_rule.clone(),
            Some(ViolationKind::OutsideHours) => self.hours_rule.clone(),
            Some(ViolationKind::StateRules) => self.state_findings.clone(),
            Some(ViolationKind::AttemptLimit) => result.excess.map(|excess| excess.to_string()).unwrap_or_default(),
            Some(ViolationKind::Listed) | None => String::new(),
        }
    }
}
