//! What a judgement and a malformed number look like to callers: once, for both forms.
//!
//! gRPC takes its messages from here, and REST shows them as `dnc_proto::json` has them.

use std::io::Write;
use std::sync::Arc;

use dnc_core::exemption::Ground;
use dnc_core::hex;
use dnc_core::ids::RequestId;
use dnc_core::number::{NumberError, PhoneNumber};
use dnc_core::verdict::{Cause, Evidence, Fault, Judgement, Missing, Reason, Verdict};
use dnc_proto::json::CheckAnswer;
use dnc_proto::{PreparedResponse, Preparing, v1};
use jiff::Timestamp;

use crate::judgement::SharedJudgement;
use crate::policy::PolicyResults;

/// How much of a text that is no number comes back with its error, in characters.
const MAX_ECHO_CHARS: usize = 64;

/// Bytes that an answer with the evidence of one list takes, about.
pub const WRITTEN: usize = 512;

/// The answer to a check of one number.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The number.
    pub number: PhoneNumber,
    /// What it is judged, with reasons and evidence.
    pub judged: Arc<SharedJudgement>,
    /// The catalog revision that judged.
    pub revision: u64,
    /// When.
    pub checked_at: Timestamp,
    /// The calling hours and consent.
    pub policy: PolicyResults,
}

/// Writes answers as the JSON of [`CheckAnswer`]. The judgement with its evidence is most of that text, and is serialized only once.
pub struct JsonWriter {
    /// The fields after the judgement, and the closing brace.
    end: Vec<u8>,
}

// === impl JsonWriter ===

impl JsonWriter {
    /// The size of an answer with the evidence of one list.
    pub const USUAL_BYTES: usize = 1_024;
    const START: &str = r#"{"phone_number":""#;

    /// A writer for the answers of one request. An empty `call_id` is left out.
    pub fn new(revision: u64, checked_at: Timestamp, call_id: &str) -> Self {
        let mut end = Vec::with_capacity(96);
        write!(end, r#","revision":{revision},"checked_at":"{checked_at}""#).expect("a vector grows");
        if !call_id.is_empty() {
            end.extend_from_slice(br#","call_id":"#);
            serde_json::to_writer(&mut end, call_id).expect("a string is JSON");
        }
        end.push(b'}');
        Self { end }
    }

    /// Appends one answer.
    pub fn write(&self, answer: &Answer, json: &mut Vec<u8>) {
        for part in [Self::START.as_bytes(), answer.number.text().as_bytes(), answer.judged.json().as_bytes()] {
            json.extend_from_slice(part);
        }
        answer.policy.write_json(json);
        json.extend_from_slice(&self.end);
    }

    /// The text between the number and the revision, which depends on the judgement alone.
    pub(crate) fn shared(judged: &SharedJudgement) -> String {
        let json = serde_json::to_string(&CheckAnswer::of(&shared(judged))).expect("strings and numbers are JSON");
        let middle = json.strip_prefix(Self::START).and_then(|json| json.strip_suffix(r#","revision":0}"#));
        middle.expect("the number comes first, and the fields of the request come last").to_owned()
    }
}

// === impl Answer ===

impl Answer {
    /// May it be called?
    pub fn verdict(&self) -> Verdict {
        self.judged.verdict()
    }

    /// The answer as a message.
    pub fn into_message(self, correlation_id: String) -> v1::CheckResponse {
        let judged = v1::CheckResponse {
            hours: self.policy.hours.as_ref().map(|hours| hours.message().clone()),
            consent: self.policy.consent.as_ref().map(|consent| consent.message().clone()),
            ..shared(&self.judged)
        };
        self.worded(correlation_id, judged)
    }

    /// The same for whoever words the judgement otherwise.
    pub fn worded(&self, correlation_id: String, judged: v1::CheckResponse) -> v1::CheckResponse {
        v1::CheckResponse {
            phone_number: self.number.to_string(),
            revision: self.revision,
            checked_at: Some(moment(self.checked_at)),
            correlation_id,
            ..judged
        }
    }

    /// The answer as a message that is written already.
    pub fn into_prepared(self, correlation_id: &str) -> PreparedResponse {
        let mut written = Vec::with_capacity(WRITTEN);
        self.write(correlation_id, &Preparing::new(self.revision, moment(self.checked_at)), &mut written);
        written.into()
    }

    /// Writes the same behind what is there, for one of several numbers that were judged together.
    pub fn write(&self, correlation_id: &str, together: &Preparing, buffer: &mut Vec<u8>) {
        together.write(self.judged.encoded(), self.number.text().as_bytes(), correlation_id, buffer);
        self.policy.write(buffer);
    }
}

/// What all answers with a judgement share.
pub fn shared(judged: &SharedJudgement) -> v1::CheckResponse {
    let (told, judged) = (judged.told(), judged.verdict());
    let cause = match judged {
        Verdict::Unknown(why) => cause(why),
        Verdict::Clear | Verdict::Listed => v1::UnknownCause::Unspecified,
    };
    v1::CheckResponse {
        verdict: verdict(judged).into(),
        list_verdict: verdict(judged.of_lists()).into(),
        unknown_cause: cause.into(),
        // Only CLEAR may be called.
        may_call: judged == Verdict::Clear,
        reasons: told.reasons.clone(),
        evidence: told.evidence.clone(),
        exemption: told.exemption.clone(),
        missing: told.missing.clone(),
        notes: told.notes.clone(),
        diagnostics: told.diagnostics.clone(),
        ..v1::CheckResponse::default()
    }
}

/// The answer that many numbers share.
pub fn packed(judgement: &Judgement) -> v1::PackedAnswer {
    v1::PackedAnswer {
        verdict: packed_verdict(judgement.verdict).into(),
        reasons: judgement.reasons.iter().map(|r| reason(*r).into()).collect(),
        evidence: judgement.evidence.iter().cloned().map(evidence).collect(),
        exemption: judgement.exemption.map(lifting),
        missing: judgement.missing.iter().map(missing).collect(),
        notes: dnc_diagnostic::messages(&judgement.notes),
        diagnostics: judgement.notes.clone(),
        valid_until: judgement.valid_until_ms.and_then(at),
    }
}

fn missing(missing: &Missing) -> v1::MissingList {
    let (list_date, days) = match missing.fault {
        Fault::Stale { list_date, days } => (list_date.to_string(), u32::try_from(days).unwrap_or(u32::MAX)),
        Fault::Future { list_date } => (list_date.to_string(), 0),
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

/// A verdict in one byte.
fn packed_verdict(verdict: Verdict) -> v1::PackedVerdict {
    match verdict {
        Verdict::Clear => v1::PackedVerdict::Clear,
        Verdict::Listed => v1::PackedVerdict::Listed,
        Verdict::Unknown(Cause::NotCovered) => v1::PackedVerdict::NotCovered,
        Verdict::Unknown(Cause::Stale) => v1::PackedVerdict::Stale,
        Verdict::Unknown(Cause::Unavailable) => v1::PackedVerdict::Unavailable,
        Verdict::Unknown(Cause::Restored) => v1::PackedVerdict::Restored,
        Verdict::Unknown(Cause::OutsideHours) => v1::PackedVerdict::OutsideHours,
        Verdict::Unknown(Cause::NoConsent) => v1::PackedVerdict::NoConsent,
    }
}

fn lifting((id, ground): (RequestId, Ground)) -> v1::LiftingExemption {
    v1::LiftingExemption { id: id.to_string(), ground: ground.as_str().into() }
}

/// The answer for a text that is not a number, in bulks and streams.
pub fn malformed(
    text: &str,
    error: v1::ItemError,
    correlation_id: String,
    revision: u64,
    checked_at: Timestamp,
) -> v1::CheckResponse {
    v1::CheckResponse {
        phone_number: echo(text),
        revision,
        checked_at: Some(moment(checked_at)),
        correlation_id,
        error: Some(error),
        ..v1::CheckResponse::default()
    }
}

/// What is wrong with a text that is not a number. Never repeats it.
pub fn invalid_number(error: NumberError) -> v1::ItemError {
    v1::ItemError { code: "invalid_number".into(), message: format!("not a phone number: {error}") }
}

/// As much of a text that is no number as goes back to whoever sent it.
fn echo(text: &str) -> String {
    text.chars().take(MAX_ECHO_CHARS).collect()
}

/// A moment as gRPC sends it.
pub fn moment(at: Timestamp) -> prost_types::Timestamp {
    prost_types::Timestamp { seconds: at.as_second(), nanos: at.subsec_nanosecond() }
}

/// The same for one that is given in milliseconds since 1970; none for 0.
pub fn at(ms: u64) -> Option<prost_types::Timestamp> {
    let ms = i64::try_from(ms).ok().filter(|ms| *ms > 0)?;
    Timestamp::from_millisecond(ms).ok().map(moment)
}

fn evidence(evidence: Evidence) -> v1::Evidence {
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
        lifted: evidence.lifted,
    }
}

fn verdict(verdict: Verdict) -> v1::Verdict {
    match verdict {
        Verdict::Clear => v1::Verdict::Clear,
        Verdict::Listed => v1::Verdict::Listed,
        Verdict::Unknown(_) => v1::Verdict::Unknown,
    }
}

fn cause(cause: Cause) -> v1::UnknownCause {
    match cause {
        Cause::NotCovered => v1::UnknownCause::NotCovered,
        Cause::Stale => v1::UnknownCause::Stale,
        Cause::Unavailable => v1::UnknownCause::Unavailable,
        Cause::Restored => v1::UnknownCause::Restored,
        Cause::OutsideHours => v1::UnknownCause::OutsideHours,
        Cause::NoConsent => v1::UnknownCause::NoConsent,
    }
}

fn reason(reason: Reason) -> v1::Reason {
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
    use crate::samples::{clear, listed, number};

    /// Listed by a rule and by a list, of which an exemption lifts the second.
    fn with_everything() -> Judgement {
        let mut judgement = listed("state");
        let rule = Some((RequestId(9), "no pay phones".to_owned()));
        judgement.evidence.push(Evidence { rule, version: None, source: None, ..judgement.evidence[0].clone() });
        judgement.evidence[0].lifted = true;
        judgement.reasons.push(Reason::MatchedSuppressionRule);
        Judgement { exemption: Some((RequestId(8), Ground::Consent)), ..judgement }
    }

    #[test]
    fn what_is_sent_prepared_is_what_the_message_says() {
        let unknown = |why| Judgement { verdict: Verdict::Unknown(why), ..clear("federal") };
        let judgements = [
            clear("federal"),
            listed("federal"),
            unknown(Cause::NotCovered),
            unknown(Cause::Stale),
            unknown(Cause::Restored),
            Judgement::unavailable(),
            with_everything(),
        ];
        for judgement in judgements {
            let judged = Arc::new(SharedJudgement::from(judgement));
            let both = PolicyResults {
                hours: Some(SharedResult::new(v1::CallingHours { mode: "report".into(), ..Default::default() })),
                consent: Some(SharedResult::new(v1::ConsentCheck { allowed: true, ..Default::default() })),
            };
            for (phone_number, policy) in [("2015550100", both), ("2015550101", PolicyResults::default())] {
                let (number, judged) = (number(phone_number), Arc::clone(&judged));
                let answer = Answer { number, judged, revision: 7, checked_at: Timestamp::UNIX_EPOCH, policy };
                let message = answer.clone().into_message("c".into());
                assert_eq!(message.may_call, answer.verdict() == Verdict::Clear);
                for call_id in ["", "a \"call\""] {
                    let mut json = Vec::new();
                    JsonWriter::new(answer.revision, answer.checked_at, call_id).write(&answer, &mut json);
                    let expected = serde_json::to_string(&CheckAnswer::of(&message).with_call_id(call_id));
                    assert_eq!(String::from_utf8(json).ok(), expected.ok());
                }
                assert_eq!(answer.into_prepared("c").into_message(), Ok(message));
            }
        }
    }

    #[test]
    fn words_in_json_are_those_of_the_core() {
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
        for known in reasons {
            assert_eq!(reason_word(reason(known)), known.as_str());
        }
        for known in [
            Cause::NotCovered,
            Cause::Stale,
            Cause::Unavailable,
            Cause::Restored,
            Cause::OutsideHours,
            Cause::NoConsent,
        ] {
            assert_eq!(cause_word(cause(known)), known.as_str());
        }
    }
}
