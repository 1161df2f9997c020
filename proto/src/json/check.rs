//! The answer to a check: verdicts, causes and reasons are words, and whether the number is on a list is said as well.

use jiff::Timestamp;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa::openapi::{ObjectBuilder, Type};

use super::read_moment;
use crate::v1::{
    CallingHours, CheckResponse, ConsentCheck, Evidence, LiftingExemption, MissingList, Reason, UnknownCause, Verdict,
};
/// The result for one number, in a single or bulk check.
#[derive(Serialize, ToSchema)]
#[schema(as = Answer)]
pub struct CheckAnswer<'a> {
    /// The number in E.164 format. For an invalid number, the input, which may be truncated.
    phone_number: &'a str,
    /// `CLEAR`, `LISTED` or `UNKNOWN`; null if the number could not be checked.
    #[schema(pattern = "^(CLEAR|LISTED|UNKNOWN)$")]
    verdict: Option<&'static str>,
    /// Why the verdict is UNKNOWN.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = cause_schema)]
    unknown_cause: Option<&'static str>,
    /// True only if the verdict is CLEAR.
    may_call: bool,
    /// Whether the number must not be called. True for every result except CLEAR, so a client that reads only this
    /// field fails closed. `reasons` shows whether the number is listed or could not be verified.
    on_dnc_list: bool,
    /// Why the number must not be called: the reasons for LISTED, most serious first; `unknown_` followed by the cause;
    /// or the error code for an invalid number.
    reasons: Vec<&'a str>,
    /// The registries that list the number.
    sources: Vec<&'a str>,
    evidence: &'a [Evidence],
    #[serde(skip_serializing_if = "Option::is_none")]
    exemption: Option<&'a LiftingExemption>,
    /// The missing or outdated lists that make the verdict UNKNOWN.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    missing: &'a [MissingList],
    /// What the verdict depends on that a client might not expect, such as a waiver.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    notes: &'a [String],
    /// The same as `notes`, with codes and parameters.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    diagnostics: &'a [crate::v1::Diagnostic],
    /// The verdict of the lists, opt-outs and rules alone. It is CLEAR when an enforced policy makes `verdict` UNKNOWN.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(pattern = "^(CLEAR|LISTED|UNKNOWN)$")]
    list_verdict: Option<&'static str>,
    /// The calling hours, unless that policy is off.
    #[serde(skip_serializing_if = "Option::is_none")]
    hours: Option<&'a CallingHours>,
    /// The consent, unless that policy is off or the number could not be looked up.
    #[serde(skip_serializing_if = "Option::is_none")]
    consent: Option<&'a ConsentCheck>,
    /// The catalog revision used to evaluate the number.
    revision: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    checked_at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    call_id: Option<&'a str>,
    /// Why the number could not be checked.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a str>,
}

/// The word for a verdict. What this program does not know is not CLEAR.
pub fn verdict_word(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Clear => "CLEAR",
        Verdict::Listed => "LISTED",
        Verdict::Unknown | Verdict::Unspecified => "UNKNOWN",
    }
}

/// The word for a reason.
pub fn reason_word(reason: Reason) -> &'static str {
    reason.word()
}

/// The word for a cause.
pub fn cause_word(cause: UnknownCause) -> &'static str {
    cause.word()
}

fn cause_schema() -> ObjectBuilder {
    let pattern = format!("^({})$", UnknownCause::WORDS.join("|"));
    ObjectBuilder::new()
        .schema_type(Type::String)
        .pattern(Some(pattern))
        .description(Some("Why the verdict is UNKNOWN."))
}

/// The same, as a reason not to call.
fn unknown_word(cause: UnknownCause) -> &'static str {
    match cause {
        UnknownCause::Unspecified => "unknown",
        UnknownCause::NotCovered => "unknown_not_covered",
        UnknownCause::Stale => "unknown_stale",
        UnknownCause::Unavailable => "unknown_unavailable",
        UnknownCause::Restored => "unknown_restored",
        UnknownCause::OutsideHours => "unknown_outside_hours",
        UnknownCause::NoConsent => "unknown_no_consent",
    }
}

/// Why a number must not be called; nothing if it may be.
fn reasons(answer: &CheckResponse) -> Vec<&str> {
    match (&answer.error, answer.verdict()) {
        (Some(error), _) => vec![&error.code],
        (None, Verdict::Clear) => Vec::new(),
        (None, Verdict::Listed) => answer.reasons().map(reason_word).collect(),
        (None, Verdict::Unknown | Verdict::Unspecified) => vec![unknown_word(answer.unknown_cause())],
    }
}

/// The registries that list the number, each once; a listing that an exemption lifts is none.
fn sources(evidence: &[Evidence]) -> Vec<&str> {
    let mut sources: Vec<&str> = Vec::new();
    let listing = |evidence: &&Evidence| evidence.listed && !evidence.lifted && !evidence.registry.is_empty();
    for evidence in evidence.iter().filter(listing) {
        if !sources.contains(&evidence.registry.as_str()) {
            sources.push(&evidence.registry);
        }
    }
    sources
}

// === impl CheckAnswer ===

impl<'a> CheckAnswer<'a> {
    /// An answer's fields under the names that they are shown by.
    pub fn of(answer: &'a CheckResponse) -> Self {
        let verdict = answer.error.is_none().then(|| answer.verdict());
        Self {
            phone_number: &answer.phone_number,
            verdict: verdict.map(verdict_word),
            unknown_cause: (verdict == Some(Verdict::Unknown)).then(|| cause_word(answer.unknown_cause())),
            may_call: answer.may_call,
            on_dnc_list: verdict != Some(Verdict::Clear),
            reasons: reasons(answer),
            sources: sources(&answer.evidence),
            evidence: &answer.evidence,
            exemption: answer.exemption.as_ref(),
            missing: &answer.missing,
            notes: &answer.notes,
            diagnostics: &answer.diagnostics,
            list_verdict: Some(answer.list_verdict()).filter(|it| *it != Verdict::Unspecified).map(verdict_word),
            hours: answer.hours.as_ref(),
            consent: answer.consent.as_ref(),
            revision: answer.revision,
            checked_at: read_moment(answer.checked_at),
            call_id: None,
            error: answer.error.as_ref().map(|error| error.message.as_str()),
        }
    }

    /// With the caller's id of the call, unless it is empty.
    pub fn with_call_id(self, call_id: &'a str) -> Self {
        Self { call_id: Some(call_id).filter(|id| !id.is_empty()), ..self }
    }
}

#[cfg(test)]
mod tests {
    use utoipa::PartialSchema;

    use super::*;

    #[test]
    fn the_schema_allows_every_cause_that_is_sent() {
        let schema = serde_json::to_value(CheckAnswer::schema()).expect("JSON");
        let pattern = schema["properties"]["unknown_cause"]["pattern"].as_str().expect("a pattern");
        let allowed: Vec<_> = pattern.trim_matches(['^', '(', ')', '$']).split('|').collect();
        assert!(allowed.contains(&"restored"));
        assert!((0..64).flat_map(UnknownCause::try_from).all(|cause| allowed.contains(&cause_word(cause))));
    }

    #[test]
    fn whatever_is_not_clear_reads_as_do_not_call_in_every_field() {
        let of = |verdict: Verdict, cause: UnknownCause| CheckResponse {
            verdict: verdict.into(),
            unknown_cause: cause.into(),
            may_call: verdict == Verdict::Clear,
            ..CheckResponse::default()
        };
        let error = Some(crate::v1::ItemError { code: "invalid_number".into(), message: "no number".into() });
        let listed = CheckResponse {
            reasons: vec![Reason::FederalDncRegistry.into()],
            ..of(Verdict::Listed, UnknownCause::Unspecified)
        };
        for (answer, reason) in [
            (listed, "federal_dnc_registry"),
            (of(Verdict::Unknown, UnknownCause::NotCovered), "unknown_not_covered"),
            (of(Verdict::Unknown, UnknownCause::Stale), "unknown_stale"),
            (of(Verdict::Unspecified, UnknownCause::Unspecified), "unknown"),
            (CheckResponse { error, ..of(Verdict::Unspecified, UnknownCause::Unspecified) }, "invalid_number"),
        ] {
            let shown = CheckAnswer::of(&answer);
            assert!(shown.on_dnc_list && !shown.may_call && shown.verdict != Some("CLEAR"), "{answer:?}");
            assert_eq!(shown.reasons, [reason]);
        }
        let clear = of(Verdict::Clear, UnknownCause::Unspecified);
        let shown = CheckAnswer::of(&clear);
        assert!(shown.may_call && !shown.on_dnc_list && shown.reasons.is_empty());
    }
}
