//! The policy details in the audit records of checks and calls. The constants are the stored names
//! of those details.

use std::collections::BTreeMap;

use dnc_core::catalog::tenant::TenantOptions;
use dnc_core::policy::{AttemptDenial, AttemptsResult, CallOptions, Compliance};
use dnc_core::verdict::StateRulesResult;
use dnc_proof::facts::RecordOutcome;
use dnc_read::policy::PolicyResults;

use super::{comma_list, json};

/// The value is `met` (compliant) or `broken` (violated), or for a call also `doubtful` (indeterminate).
pub const HOURS: &str = "hours";
pub const HOURS_MODE: &str = "hours_mode";
pub const HOURS_RULE: &str = "hours_rule";
pub const HOURS_UNTIL: &str = "hours_until";
pub const NEXT_ALLOWED: &str = "hours_next_allowed";
pub const JURISDICTIONS: &str = "places";
pub const TIME_ZONES: &str = "time_zones";
/// Has the same values as [`HOURS`].
pub const CONSENT: &str = "consent";
pub const CONSENT_MODE: &str = "consent_mode";
pub const CONSENT_RULE: &str = "consent_rule";
pub const CONSENT_REQUIRED: &str = "consent_required";
pub const CONSENT_RECORDED: &str = "consent_recorded";
/// Has the same values as [`HOURS`], and is set only if there are findings.
pub const STATE_RULES: &str = "state_rules";
pub const STATE_RULES_MODE: &str = "state_rules_mode";
pub const STATE_FINDINGS: &str = "state_findings";
/// Set if written consent made up for a state's list.
pub const CONSENT_INSTEAD_OF_LIST: &str = "consent_instead_of_list";
/// Has the same values as [`HOURS`], and is set only for a check that has a limit.
pub const ATTEMPTS: &str = "attempts";
pub const ATTEMPTS_MODE: &str = "attempts_mode";
pub const ATTEMPTS_RULE: &str = "attempts_rule";
pub const ATTEMPTS_USED: &str = "attempts_used";
pub const ATTEMPTS_NEXT_ALLOWED: &str = "attempts_next_allowed";
pub const LINE_TYPE: &str = "line_type";
pub const CALL_PROFILE: &str = "call_kind";
/// Set if the client reported the call with an address, and with a profile (channel, purpose or technology),
/// respectively.
pub const ADDRESS_PROVIDED: &str = "address_stated";
pub const PROFILE_PROVIDED: &str = "call_kind_stated";
pub const RULES_VERSION: &str = "rules_version";

/// Joins a call's channel, purpose and technology, omitting empty ones.
pub fn format_profile(names: [&str; 3]) -> String {
    comma_list(names.into_iter().filter(|name| !name.is_empty()))
}

/// What a client stated about a call, for the context of a record. A ZIP code is stored as its state.
pub fn stated_facts(CallOptions { profile, address }: CallOptions) -> BTreeMap<String, String> {
    let ([channel, purpose, technology], state) = (profile.names(), comma_list(address.states().iter()));
    let zone = address.zone().map_or("", |zone| zone.name());
    let facts = [
        ("channel", channel),
        ("purpose", purpose),
        ("technology", technology),
        ("state", &state),
        ("time_zone", zone),
    ];
    facts.into_iter().filter(|(_, value)| !value.is_empty()).map(|(name, value)| (name.into(), value.into())).collect()
}

pub(super) fn with_state_rules(outcome: RecordOutcome, result: &StateRulesResult) -> RecordOutcome {
    outcome
        .with(STATE_RULES, result.compliance.as_str())
        .with(STATE_RULES_MODE, result.mode.as_str())
        .with(STATE_FINDINGS, dnc_diagnostic::messages(&result.findings).join("; "))
}

pub(super) fn with_attempts(outcome: RecordOutcome, result: &AttemptsResult) -> RecordOutcome {
    let compliance = match result.denial {
        None => Compliance::Compliant,
        Some(AttemptDenial::LimitReached) => Compliance::Violated,
        Some(_) => Compliance::Indeterminate,
    };
    outcome
        .with(ATTEMPTS, compliance.as_str())
        .with(ATTEMPTS_MODE, result.mode.as_str())
        .with(ATTEMPTS_RULE, result)
        .with(ATTEMPTS_USED, comma_list(result.used))
        .with(ATTEMPTS_NEXT_ALLOWED, comma_list(result.next_allowed_ms.map(dnc_clock::format_rfc3339)))
}

/// Adds the hours and consent results of a check.
pub fn with_results(mut outcome: RecordOutcome, results: &PolicyResults) -> RecordOutcome {
    let compliance = |allowed| if allowed { Compliance::Compliant } else { Compliance::Violated }.as_str();
    if let Some(hours) = results.hours.as_ref().map(|hours| hours.message()) {
        outcome = outcome
            .with(HOURS, compliance(hours.allowed))
            .with(HOURS_MODE, &hours.mode)
            .with(HOURS_RULE, &hours.rule)
            .with(HOURS_UNTIL, &hours.until)
            .with(NEXT_ALLOWED, &hours.next_allowed)
            .with(JURISDICTIONS, comma_list(&hours.places))
            .with(TIME_ZONES, comma_list(&hours.time_zones))
            .with(RULES_VERSION, &hours.version);
    }
    if let Some(consent) = results.consent.as_ref().map(|consent| consent.message()) {
        outcome = outcome
            .with(CONSENT, compliance(consent.allowed))
            .with(CONSENT_MODE, &consent.mode)
            .with(CONSENT_RULE, &consent.rule)
            .with(CONSENT_REQUIRED, &consent.required)
            .with(CONSENT_RECORDED, &consent.recorded)
            .with(LINE_TYPE, &consent.line_type)
            .with(CALL_PROFILE, format_profile([&consent.channel, &consent.purpose, &consent.technology]))
            .with(RULES_VERSION, &consent.version);
    }
    outcome
}

/// Adds a tenant's policy settings, including the full rules, because other records have only their version.
pub fn with_settings(outcome: RecordOutcome, options: &TenantOptions) -> RecordOutcome {
    let (policies, global) = (&options.policies, &options.global_rules);
    outcome
        .with(HOURS_MODE, policies.hours.as_str())
        .with(CONSENT_MODE, policies.consent.as_str())
        .with("policies", if policies.is_default() { String::new() } else { json(policies) })
        .with("global_policy_rules", if global.is_empty() { String::new() } else { json(global) })
}
