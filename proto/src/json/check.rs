//! The JSON form of a check result. Verdicts, causes and reasons are strings, and `on_dnc_list` is derived from the
//! verdict. In the protobuf names, an exemption "lifts" (overrides) a listing, and a `word` is an enum value's JSON
//! name.

use jiff::Timestamp;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa::openapi::{ObjectBuilder, Type};

use super::to_timestamp;
use crate::v1::{
    CallingHours, CheckResponse, ConsentCheck, Evidence, LiftingExemption, MissingList, Reason, UnknownCause, Verdict,
};
/// The result for one number, in a single or bulk check.
#[derive(Serialize, ToSchema)]
#[schema(as = Answer)]
pub struct CheckAnswer<'a> {
    /// For reference: the number in E.164 format. For an invalid number, the input, which may be truncated.
    phone_number: &'a str,
    /// Explains `may_call`: `CLEAR`, `LISTED` or `UNKNOWN`; null if the number could not be checked.
    #[schema(pattern = "^(CLEAR|LISTED|UNKNOWN)$")]
    verdict: Option<&'static str>,
    /// Explains `may_call`: why the verdict is UNKNOWN.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = cause_schema)]
    unknown_cause: Option<&'static str>,
    /// **Act on this field: call only if it is true.** It includes the lists, opt-outs, rules and enforced policies.
    may_call: bool,
    /// The opposite of `may_call`, for older clients. It is also true for UNKNOWN, so do not copy such numbers to a
    /// permanent DNC list.
    on_dnc_list: bool,
    /// Explains `may_call`: the reasons for LISTED, most serious first; `unknown_` followed by the cause; or the
    /// error code for an invalid number.
    reasons: Vec<&'a str>,
    /// Explains `may_call`: the registries that list the number.
    sources: Vec<&'a str>,
    /// For your records: the lists, opt-outs and rules behind the verdict.
    evidence: &'a [Evidence],
    /// Explains `may_call`: the consent or business relationship that overrides a listing.
    #[serde(skip_serializing_if = "Option::is_none")]
    exemption: Option<&'a LiftingExemption>,
    /// Explains `may_call`: the missing or outdated lists that make the verdict UNKNOWN.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    missing: &'a [MissingList],
    /// For people: what the verdict depends on that a client might not expect, such as a waiver.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    notes: &'a [String],
    /// For your records: the same as `notes`, with codes and parameters.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    diagnostics: &'a [crate::v1::Diagnostic],
    /// Do not act on this: the verdict of the lists, opt-outs and rules alone. It is CLEAR even when an enforced policy
    /// forbids the call.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(pattern = "^(CLEAR|LISTED|UNKNOWN)$")]
    list_verdict: Option<&'static str>,
    /// Explains `may_call`, or warns in `report` mode: the findings of the state rules. Absent if there are none, that
    /// policy is off, or the lists forbid the call.
    #[serde(skip_serializing_if = "Option::is_none")]
    state_rules: Option<&'a crate::v1::StateRulesCheck>,
    /// Explains `may_call`, or warns in `report` mode: the attempt limit. Absent if that policy is off, no limit applies,
    /// or the call is not allowed anyway.
    #[serde(skip_serializing_if = "Option::is_none")]
    attempts: Option<&'a crate::v1::AttemptsCheck>,
    /// Explains `may_call`, or warns in `report` mode: the calling hours, unless that policy is off.
    #[serde(skip_serializing_if = "Option::is_none")]
    hours: Option<&'a CallingHours>,
    /// Explains `may_call`, or warns in `report` mode: the consent, unless that policy is off or the number could not be
    /// looked up.
    #[serde(skip_serializing_if = "Option::is_none")]
    consent: Option<&'a ConsentCheck>,
    /// For your records: the catalog revision used to evaluate the number.
    revision: u64,
    /// For your records: the time of the check.
    #[serde(skip_serializing_if = "Option::is_none")]
    checked_at: Option<Timestamp>,
    /// For your records: the request's call ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    call_id: Option<&'a str>,
    /// Explains `may_call`: why the number could not be checked.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a str>,
}

/// The JSON name of a verdict. An unrecognized verdict is UNKNOWN, never CLEAR.
pub fn verdict_word(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Clear => "CLEAR",
        Verdict::Listed => "LISTED",
        Verdict::Unknown | Verdict::Unspecified => "UNKNOWN",
    }
}

/// The JSON name of a reason for LISTED.
pub fn reason_word(reason: Reason) -> &'static str {
    reason.word()
}

/// The JSON name of a cause of UNKNOWN.
pub fn cause_word(cause: UnknownCause) -> &'static str {
    cause.word()
}

fn cause_schema() -> ObjectBuilder {
    let pattern = format!("^({})$", UnknownCause::WORDS.join("|"));
    ObjectBuilder::new()
        .schema_type(Type::String)
        .pattern(Some(pattern))
        .description(Some("Explains `may_call`: why the verdict is UNKNOWN."))
}

/// The entry in `reasons` for an UNKNOWN verdict with this cause.
fn unknown_reason(cause: UnknownCause) -> &'static str {
    match cause {
        UnknownCause::Unspecified => "unknown",
        UnknownCause::NotCovered => "unknown_not_covered",
        UnknownCause::Stale => "unknown_stale",
        UnknownCause::Unavailable => "unknown_unavailable",
        UnknownCause::Restored => "unknown_restored",
        UnknownCause::OutsideHours => "unknown_outside_hours",
        UnknownCause::NoConsent => "unknown_no_consent",
        UnknownCause::StateRules => "unknown_state_rules",
        UnknownCause::AttemptLimit => "unknown_attempt_limit",
    }
}

/// Why a number must not be called. Empty if it is CLEAR.
fn reasons(response: &CheckResponse) -> Vec<&str> {
    match (&response.error, response.verdict()) {
        (Some(error), _) => vec![&error.code],
        (None, Verdict::Clear) => Vec::new(),
        (None, Verdict::Listed) => response.reasons().map(reason_word).collect(),
        (None, Verdict::Unknown | Verdict::Unspecified) => vec![unknown_reason(response.unknown_cause())],
    }
}

/// The distinct registries that list the number, except where an exemption overrides the listing.
fn sources(evidence: &[Evidence]) -> Vec<&str> {
    let mut sources: Vec<&str> = Vec::new();
    let is_listing = |evidence: &&Evidence| evidence.listed && !evidence.lifted && !evidence.registry.is_empty();
    for evidence in evidence.iter().filter(is_listing) {
        if !sources.contains(&evidence.registry.as_str()) {
            sources.push(&evidence.registry);
        }
    }
    sources
}

// === impl CheckAnswer ===

impl<'a> CheckAnswer<'a> {
    /// Builds the JSON form of a response.
    pub fn of(response: &'a CheckResponse) -> Self {
        let verdict = response.error.is_none().then(|| response.verdict());
        Self {
            phone_number: &response.phone_number,
            verdict: verdict.map(verdict_word),
            unknown_cause: (verdict == Some(Verdict::Unknown)).then(|| cause_word(response.unknown_cause())),
            may_call: response.may_call,
            on_dnc_list: verdict != Some(Verdict::Clear),
            reasons: reasons(response),
            sources: sources(&response.evidence),
            evidence: &response.evidence,
            exemption: response.exemption.as_ref(),
            missing: &response.missing,
            notes: &response.notes,
            diagnostics: &response.diagnostics,
            list_verdict: Some(response.list_verdict())
                .filter(|verdict| *verdict != Verdict::Unspecified)
                .map(verdict_word),
            state_rules: response.state_rules.as_ref(),
            attempts: response.attempts.as_ref(),
            hours: response.hours.as_ref(),
            consent: response.consent.as_ref(),
            revision: response.revision,
            checked_at: to_timestamp(response.checked_at),
            call_id: None,
            error: response.error.as_ref().map(|error| error.message.as_str()),
        }
    }

    /// Sets the client's call ID, unless it is empty.
    pub fn with_call_id(self, call_id: &'a str) -> Self {
        Self { call_id: Some(call_id).filter(|id| !id.is_empty()), ..self }
    }
}

#[cfg(test)]
mod tests {
    use utoipa::PartialSchema;

    use super::*;

    #[test]
    fn schema_allows_every_unknown_cause() {
        let schema = serde_json::to_value(CheckAnswer::schema()).expect("JSON");
        let pattern = schema["properties"]["unknown_cause"]["pattern"].as_str().expect("a pattern");
        let allowed: Vec<_> = pattern.trim_matches(['^', '(', ')', '$']).split('|').collect();
        assert!(allowed.contains(&"restored"));
        assert!((0..64).flat_map(UnknownCause::try_from).all(|cause| allowed.contains(&cause_word(cause))));
    }

    #[test]
    fn non_clear_result_means_do_not_call_in_every_field() {
        let response_with = |verdict: Verdict, cause: UnknownCause| CheckResponse {
            verdict: verdict.into(),
            unknown_cause: cause.into(),
            may_call: verdict == Verdict::Clear,
            ..CheckResponse::default()
        };
        let error = Some(crate::v1::ItemError { code: "invalid_number".into(), message: "no number".into() });
        let listed = CheckResponse {
            reasons: vec![Reason::FederalDncRegistry.into()],
            ..response_with(Verdict::Listed, UnknownCause::Unspecified)
        };
        for (response, reason) in [
            (listed, "federal_dnc_registry"),
            (response_with(Verdict::Unknown, UnknownCause::NotCovered), "unknown_not_covered"),
            (response_with(Verdict::Unknown, UnknownCause::Stale), "unknown_stale"),
            (response_with(Verdict::Unspecified, UnknownCause::Unspecified), "unknown"),
            (
                CheckResponse { error, ..response_with(Verdict::Unspecified, UnknownCause::Unspecified) },
                "invalid_number",
            ),
        ] {
            let json = CheckAnswer::of(&response);
            assert!(json.on_dnc_list && !json.may_call && json.verdict != Some("CLEAR"), "{response:?}");
            assert_eq!(json.reasons, [reason]);
        }
        let clear = response_with(Verdict::Clear, UnknownCause::Unspecified);
        let json = CheckAnswer::of(&clear);
        assert!(json.may_call && !json.on_dnc_list && json.reasons.is_empty());
    }
}
