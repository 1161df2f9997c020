//! The details that records of checks and calls have about calling hours and consent.

use dnc_core::policy::Compliance;
use dnc_core::tenant::TenantOptions;
use dnc_proof::facts::Outcome;
use dnc_read::policy::PolicyResults;

use super::{joined, json};

/// `met` or `broken`; for a call also `doubtful`.
pub const HOURS: &str = "hours";
pub const HOURS_MODE: &str = "hours_mode";
pub const HOURS_RULE: &str = "hours_rule";
pub const UNTIL: &str = "hours_until";
pub const NEXT_ALLOWED: &str = "hours_next_allowed";
pub const PLACES: &str = "places";
pub const TIME_ZONES: &str = "time_zones";
/// `met` or `broken`; for a call also `doubtful`.
pub const CONSENT: &str = "consent";
pub const CONSENT_MODE: &str = "consent_mode";
pub const CONSENT_RULE: &str = "consent_rule";
pub const CONSENT_REQUIRED: &str = "consent_required";
pub const CONSENT_RECORDED: &str = "consent_recorded";
pub const LINE_TYPE: &str = "line_type";
pub const CALL_KIND: &str = "call_kind";
/// Whether the report of a call had its own address, and its own channel, purpose or technology.
pub const ADDRESS_STATED: &str = "address_stated";
pub const KIND_STATED: &str = "call_kind_stated";
pub const VERSION: &str = "rules_version";

/// The channel, purpose and technology that are known.
pub fn call_kind(names: [&str; 3]) -> String {
    joined(names.into_iter().filter(|name| !name.is_empty()))
}

/// Adds the policy results of a check.
pub fn checked(mut outcome: Outcome, results: &PolicyResults) -> Outcome {
    let compliance = |allowed| if allowed { Compliance::Met } else { Compliance::Broken }.as_str();
    if let Some(hours) = results.hours.as_ref().map(|hours| hours.message()) {
        outcome = outcome
            .with(HOURS, compliance(hours.allowed))
            .with(HOURS_MODE, &hours.mode)
            .with(HOURS_RULE, &hours.rule)
            .with(UNTIL, &hours.until)
            .with(NEXT_ALLOWED, &hours.next_allowed)
            .with(PLACES, joined(&hours.places))
            .with(TIME_ZONES, joined(&hours.time_zones))
            .with(VERSION, &hours.version);
    }
    if let Some(consent) = results.consent.as_ref().map(|consent| consent.message()) {
        outcome = outcome
            .with(CONSENT, compliance(consent.allowed))
            .with(CONSENT_MODE, &consent.mode)
            .with(CONSENT_RULE, &consent.rule)
            .with(CONSENT_REQUIRED, &consent.required)
            .with(CONSENT_RECORDED, &consent.recorded)
            .with(LINE_TYPE, &consent.line_type)
            .with(CALL_KIND, call_kind([&consent.channel, &consent.purpose, &consent.technology]))
            .with(VERSION, &consent.version);
    }
    outcome
}

/// Adds a tenant's policy settings, with the rules behind each version.
pub fn settings(outcome: Outcome, options: &TenantOptions) -> Outcome {
    let (own, global) = (&options.policies, &options.global_rules);
    outcome
        .with(HOURS_MODE, own.hours.as_str())
        .with(CONSENT_MODE, own.consent.as_str())
        .with("policies", if own.is_default() { String::new() } else { json(own) })
        .with("global_policy_rules", if global.is_empty() { String::new() } else { json(global) })
}
