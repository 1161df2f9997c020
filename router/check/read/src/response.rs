//! Converts check results and invalid numbers to API responses, for both gRPC and REST.
//!
//! gRPC sends these messages as they are. REST sends their JSON form, which `dnc_proto::json` defines. In protobuf
//! names, an answer is a result, `ground` is an exemption's legal basis, and `lifted` means overridden by an exemption.

use std::io::Write;
use std::sync::Arc;

use dnc_core::base::ids::RequestId;
use dnc_core::hex;
use dnc_core::number::{NumberError, PhoneNumber};
use dnc_core::optouts::exemption::Basis;
use dnc_core::policy::Compliance;
use dnc_core::verdict::{Cause, Evaluation, Evidence, ListFault, MissingList, Reason, Verdict};
use dnc_proto::json::CheckAnswer;
use dnc_proto::{CheckResponseEncoder, PreparedResponse, v1};
use jiff::Timestamp;

use crate::evaluation::SharedEvaluation;
use crate::policy::PolicyResults;

/// The most characters of an invalid input that are echoed with its error.
const MAX_ECHO_CHARS: usize = 64;

/// The approximate size of an encoded response with the evidence of one list.
pub const TYPICAL_RESPONSE_BYTES: usize = 512;

#[derive(Clone, Debug)]
pub struct NumberResult {
    pub number: PhoneNumber,
    /// The verdict, with reasons and evidence.
    pub evaluation: Arc<SharedEvaluation>,
    /// The ID of the number's opt-out or exemption, which `evaluation` lacks.
    pub id: Option<RequestId>,
    /// The catalog revision that the number was evaluated against.
    pub revision: u64,
    pub checked_at: Timestamp,
    /// The calling hours and consent.
    pub policy: PolicyResults,
}

/// Writes results as the JSON of [`CheckAnswer`]. The evaluation with its evidence is most of that text, and is
/// serialized only once.
pub struct JsonWriter {
    /// The fields after the evaluation, and the closing brace.
    suffix: Vec<u8>,
}

// === impl JsonWriter ===

impl JsonWriter {
    /// The approximate size of a JSON result with the evidence of one list.
    pub const TYPICAL_BYTES: usize = 1_024;
    const PREFIX: &str = r#"{"phone_number":""#;

    /// Creates a writer for the results of one request. An empty `call_id` is omitted.
    pub fn new(revision: u64, checked_at: Timestamp, call_id: &str) -> Self {
        let mut suffix = Vec::with_capacity(96);
        write!(suffix, r#","revision":{revision},"checked_at":"{checked_at}""#).expect("writing to a Vec cannot fail");
        if !call_id.is_empty() {
            suffix.extend_from_slice(br#","call_id":"#);
            serde_json::to_writer(&mut suffix, call_id).expect("a string is JSON");
        }
        suffix.push(b'}');
        Self { suffix }
    }

    /// Appends one result to `json`.
    pub fn write(&self, result: &NumberResult, json: &mut Vec<u8>) {
        json.extend_from_slice(Self::PREFIX.as_bytes());
        json.extend_from_slice(result.number.text().as_bytes());
        result.evaluation.json().write(result.id, json);
        result.policy.write_json(json);
        json.extend_from_slice(&self.suffix);
    }

    /// The JSON between the number and the revision, which depends only on the evaluation.
    pub(crate) fn shared_fragment(evaluation: &SharedEvaluation, id: Option<RequestId>) -> Vec<u8> {
        let json = serde_json::to_string(&CheckAnswer::of(&shared_fields(evaluation, id)))
            .expect("strings and numbers are JSON");
        let middle = json.strip_prefix(Self::PREFIX).and_then(|json| json.strip_suffix(r#","revision":0}"#));
        middle.expect("the number comes first, and the fields of the request come last").into()
    }
}

// === impl NumberResult ===

impl NumberResult {
    /// The verdict. Only a CLEAR number may be called.
    pub fn verdict(&self) -> Verdict {
        self.evaluation.verdict()
    }

    /// Converts the result to a protobuf message.
    pub fn into_message(self, correlation_id: String) -> v1::CheckResponse {
        v1::CheckResponse {
            phone_number: self.number.to_string(),
            revision: self.revision,
            checked_at: Some(timestamp_to_proto(self.checked_at)),
            correlation_id,
            hours: self.policy.hours.as_ref().map(|hours| hours.message().clone()),
            consent: self.policy.consent.as_ref().map(|consent| consent.message().clone()),
            ..shared_fields(&self.evaluation, self.id)
        }
    }

    /// Encodes the result as a response that is ready to send.
    pub fn into_prepared(self, correlation_id: &str) -> PreparedResponse {
        let mut encoded = Vec::with_capacity(TYPICAL_RESPONSE_BYTES);
        self.write(
            correlation_id,
            &CheckResponseEncoder::new(self.revision, timestamp_to_proto(self.checked_at)),
            &mut encoded,
        );
        encoded.into()
    }

    /// Appends the encoded response to `buffer`. `encoder` has the fields that are common to the numbers of one lookup.
    pub fn write(&self, correlation_id: &str, encoder: &CheckResponseEncoder, buffer: &mut Vec<u8>) {
        self.evaluation.encoded().write(self.id, buffer);
        encoder.write(self.number.text().as_bytes(), correlation_id, buffer);
        self.policy.write(buffer);
    }
}

/// Returns a response with only the fields that depend on the evaluation and its ID.
pub fn shared_fields(evaluation: &SharedEvaluation, id: Option<RequestId>) -> v1::CheckResponse {
    let (message, verdict) = (evaluation.to_proto(id), evaluation.verdict());
    let cause = match verdict {
        Verdict::Unknown(cause) => cause_to_proto(cause),
        Verdict::Clear | Verdict::Listed => v1::UnknownCause::Unspecified,
    };
    v1::CheckResponse {
        verdict: verdict_to_proto(verdict).into(),
        list_verdict: verdict_to_proto(verdict.before_policies()).into(),
        unknown_cause: cause.into(),
        // Only CLEAR may be called.
        may_call: verdict == Verdict::Clear,
        reasons: message.reasons,
        evidence: message.evidence,
        exemption: message.exemption,
        missing: message.missing,
        notes: message.notes,
        diagnostics: message.diagnostics,
        attempts: evaluation.evaluation().attempts.as_deref().map(crate::policy::attempts_to_proto),
        state_rules: evaluation.evaluation().state_rules.as_ref().map(|result| v1::StateRulesCheck {
            allowed: result.compliance == Compliance::Compliant,
            mode: result.mode.as_str().into(),
            findings: result.findings.clone(),
        }),
        ..v1::CheckResponse::default()
    }
}

/// Converts an evaluation to the message that many numbers of a packed response share.
pub fn evaluation_to_proto(evaluation: &Evaluation) -> v1::PackedAnswer {
    v1::PackedAnswer {
        verdict: packed_verdict(evaluation.verdict).into(),
        reasons: evaluation.reasons.iter().map(|r| reason_to_proto(*r).into()).collect(),
        evidence: evaluation.evidence.iter().cloned().map(evidence_to_proto).collect(),
        exemption: evaluation.exemption.map(exemption_to_proto),
        missing: evaluation.missing.iter().map(missing_to_proto).collect(),
        notes: dnc_diagnostic::messages(&evaluation.notes),
        diagnostics: evaluation.notes.clone(),
        valid_until: evaluation.valid_until_ms.and_then(millis_to_proto),
        expiring_registry: None,
        warnings: Vec::new(),
    }
}

fn missing_to_proto(missing: &MissingList) -> v1::MissingList {
    let (list_date, days) = match missing.fault {
        ListFault::Stale { list_date, days } => (list_date.to_string(), u32::try_from(days).unwrap_or(u32::MAX)),
        ListFault::Future { list_date } => (list_date.to_string(), 0),
        _ => Default::default(),
    };
    v1::MissingList {
        registry: missing.registry.clone().unwrap_or_default(),
        r#type: missing.kind.as_str().into(),
        fault: missing.fault.as_str().into(),
        list_date,
        days_too_old: days,
        message: missing.to_string(),
        remedy: missing.remedy(),
    }
}

/// Combines a verdict and its cause into one byte-sized value.
pub fn packed_verdict(verdict: Verdict) -> v1::PackedVerdict {
    match verdict {
        Verdict::Clear => v1::PackedVerdict::Clear,
        Verdict::Listed => v1::PackedVerdict::Listed,
        Verdict::Unknown(Cause::NotCovered) => v1::PackedVerdict::NotCovered,
        Verdict::Unknown(Cause::Stale) => v1::PackedVerdict::Stale,
        Verdict::Unknown(Cause::Unavailable) => v1::PackedVerdict::Unavailable,
        Verdict::Unknown(Cause::Restored) => v1::PackedVerdict::Restored,
        Verdict::Unknown(Cause::OutsideHours) => v1::PackedVerdict::OutsideHours,
        Verdict::Unknown(Cause::NoConsent) => v1::PackedVerdict::NoConsent,
        Verdict::Unknown(Cause::StateRules) => v1::PackedVerdict::StateRules,
        Verdict::Unknown(Cause::AttemptLimit) => v1::PackedVerdict::AttemptLimit,
    }
}

fn exemption_to_proto((id, basis): (RequestId, Basis)) -> v1::LiftingExemption {
    v1::LiftingExemption { id: id.to_string(), ground: basis.as_str().into() }
}

/// The response for an input of a bulk check or stream that is not a phone number.
pub fn invalid_input_response(
    text: &str,
    error: v1::ItemError,
    correlation_id: String,
    revision: u64,
    checked_at: Timestamp,
) -> v1::CheckResponse {
    v1::CheckResponse {
        phone_number: echo(text),
        revision,
        checked_at: Some(timestamp_to_proto(checked_at)),
        correlation_id,
        error: Some(error),
        ..v1::CheckResponse::default()
    }
}

/// The error for an input that is not a phone number. It never includes the input.
pub fn invalid_number(error: NumberError) -> v1::ItemError {
    v1::ItemError { code: "invalid_number".into(), message: format!("not a phone number: {error}") }
}

/// Truncates an invalid input for the response.
fn echo(text: &str) -> String {
    text.chars().take(MAX_ECHO_CHARS).collect()
}

/// Converts a timestamp to its protobuf form.
pub fn timestamp_to_proto(at: Timestamp) -> prost_types::Timestamp {
    prost_types::Timestamp { seconds: at.as_second(), nanos: at.subsec_nanosecond() }
}

/// Converts Unix milliseconds to a protobuf timestamp. Returns `None` for 0 or a value that is out of range.
pub fn millis_to_proto(ms: u64) -> Option<prost_types::Timestamp> {
    let ms = i64::try_from(ms).ok().filter(|ms| *ms > 0)?;
    Timestamp::from_millisecond(ms).ok().map(timestamp_to_proto)
}

fn evidence_to_proto(evidence: Evidence) -> v1::Evidence {
    let (list_date, file, file_sha256) = match evidence.source {
        Some(source) => (source.list_date.to_string(), source.file, hex(&source.sha256)),
        None => Default::default(),
    };
    let (rule_id, description) = evidence.rule.unzip();
    v1::Evidence {
        registry: evidence.registry,
        listed: evidence.listed,
        version: evidence.version.map_or(0, |version| version.0),
        list_date,
        file,
        file_sha256,
        suppression_id: evidence.suppression.map_or_else(String::new, |id| id.to_string()),
        rule_id: rule_id.map_or_else(String::new, |id| id.to_string()),
        rule: description.unwrap_or_default(),
        lifted: evidence.overridden,
    }
}

fn verdict_to_proto(verdict: Verdict) -> v1::Verdict {
    match verdict {
        Verdict::Clear => v1::Verdict::Clear,
        Verdict::Listed => v1::Verdict::Listed,
        Verdict::Unknown(_) => v1::Verdict::Unknown,
    }
}

fn cause_to_proto(cause: Cause) -> v1::UnknownCause {
    match cause {
        Cause::NotCovered => v1::UnknownCause::NotCovered,
        Cause::Stale => v1::UnknownCause::Stale,
        Cause::Unavailable => v1::UnknownCause::Unavailable,
        Cause::Restored => v1::UnknownCause::Restored,
        Cause::OutsideHours => v1::UnknownCause::OutsideHours,
        Cause::NoConsent => v1::UnknownCause::NoConsent,
        Cause::StateRules => v1::UnknownCause::StateRules,
        Cause::AttemptLimit => v1::UnknownCause::AttemptLimit,
    }
}

fn reason_to_proto(reason: Reason) -> v1::Reason {
    match reason {
        Reason::ConsumerOptOut => v1::Reason::ConsumerOptOut,
        Reason::InternalSuppression => v1::Reason::InternalSuppression,
        Reason::LitigationList => v1::Reason::LitigationList,
        Reason::MatchedSuppressionRule => v1::Reason::MatchedSuppressionRule,
        Reason::StateDncRegistry => v1::Reason::StateDncRegistry,
        Reason::FederalDncRegistry => v1::Reason::FederalDncRegistry,
        Reason::WirelessList => v1::Reason::WirelessList,
        Reason::PartnerList => v1::Reason::PartnerList,
    }
}

#[cfg(test)]
mod tests {
    use dnc_proto::json::{cause_word, reason_word};

    use super::*;
    use crate::policy::SharedResult;
    use crate::samples::{clear_evaluation, listed_evaluation, number};

    /// An evaluation with a matching rule, and a listing that an exemption overrides.
    fn with_rule_and_exemption() -> Evaluation {
        let mut evaluation = listed_evaluation("state");
        let rule = Some((RequestId(9), "no pay phones".to_owned()));
        evaluation.evidence.push(Evidence { rule, version: None, source: None, ..evaluation.evidence[0].clone() });
        evaluation.evidence[0].overridden = true;
        evaluation.reasons.push(Reason::MatchedSuppressionRule);
        Evaluation { exemption: Some((RequestId(8), Basis::WrittenConsent)), ..evaluation }
    }

    #[test]
    fn cached_encodings_match_the_message() {
        let unknown = |cause| Evaluation { verdict: Verdict::Unknown(cause), ..clear_evaluation("federal") };
        let evaluations = [
            clear_evaluation("federal"),
            listed_evaluation("federal"),
            unknown(Cause::NotCovered),
            unknown(Cause::Stale),
            unknown(Cause::Restored),
            Evaluation::unavailable(),
            with_rule_and_exemption(),
        ];
        for evaluation in evaluations {
            let expected = shared_fields(&evaluation.clone().into(), None);
            let (id, evaluation) = (evaluation.sole_id(), Arc::new(SharedEvaluation::from(evaluation.into_class().0)));
            assert_eq!(shared_fields(&evaluation, id), expected);
            let both = PolicyResults {
                hours: Some(SharedResult::new(v1::CallingHours { mode: "report".into(), ..Default::default() })),
                consent: Some(SharedResult::new(v1::ConsentCheck { allowed: true, ..Default::default() })),
            };
            for (phone_number, policy) in [("2015550100", both), ("2015550101", PolicyResults::default())] {
                let (number, evaluation) = (number(phone_number), Arc::clone(&evaluation));
                let result =
                    NumberResult { number, evaluation, id, revision: 7, checked_at: Timestamp::UNIX_EPOCH, policy };
                let message = result.clone().into_message("c".into());
                assert_eq!(message.may_call, result.verdict() == Verdict::Clear);
                for call_id in ["", "a \"call\""] {
                    let mut json = Vec::new();
                    JsonWriter::new(result.revision, result.checked_at, call_id).write(&result, &mut json);
                    let expected = serde_json::to_string(&CheckAnswer::of(&message).with_call_id(call_id));
                    assert_eq!(String::from_utf8(json).ok(), expected.ok());
                }
                assert_eq!(result.into_prepared("c").into_message(), Ok(message));
            }
        }
    }

    #[test]
    fn json_enum_names_match_dnc_core() {
        use Reason::*;
        let reasons = [
            ConsumerOptOut,
            InternalSuppression,
            LitigationList,
            MatchedSuppressionRule,
            StateDncRegistry,
            FederalDncRegistry,
            WirelessList,
            PartnerList,
        ];
        for variant in reasons {
            assert_eq!(reason_word(reason_to_proto(variant)), variant.as_str());
        }
        for variant in [
            Cause::NotCovered,
            Cause::Stale,
            Cause::Unavailable,
            Cause::Restored,
            Cause::OutsideHours,
            Cause::NoConsent,
            Cause::StateRules,
        ] {
            assert_eq!(cause_word(cause_to_proto(variant)), variant.as_str());
        }
    }
}
