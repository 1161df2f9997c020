//! Extracts per-number results from a packed (compact bulk) check response.
//!
//! `verdicts` has one byte per number, and `answers` has the distinct results. `answer` has each number's index in
//! `answers`, or is empty if the verdict byte alone identifies the result.

use crate::v1;

impl v1::PackedCheckResponse {
    /// The index in `answers` of the result for the number at a position. `None` if the number is invalid or has no
    /// result.
    pub fn answer_index(&self, position: usize) -> Option<usize> {
        let verdict_byte = i32::from(*self.verdicts.get(position)?);
        match self.answer.get(position) {
            Some(index) => Some(*index as usize)
                .filter(|index| self.answers.get(*index).is_some_and(|shared| shared.verdict == verdict_byte)),
            None if self.answer.is_empty() => self.answers.iter().position(|shared| shared.verdict == verdict_byte),
            None => None,
        }
    }

    /// Returns the result that a bulk check would return for the number at `position`, without the number, correlation
    /// ID, revision and time. `None` if the position is out of range or the message is inconsistent.
    pub fn result(&self, position: usize) -> Option<v1::CheckResponse> {
        let verdict_byte = i32::from(*self.verdicts.get(position)?);
        let verdict = v1::PackedVerdict::try_from(verdict_byte).ok()?;
        if verdict == v1::PackedVerdict::Invalid {
            let error_index = self.errors.binary_search_by_key(&position, |error| error.at as usize).ok()?;
            return Some(v1::CheckResponse {
                error: self.errors[error_index].error.clone(),
                ..v1::CheckResponse::default()
            });
        }
        let shared = &self.answers[self.answer_index(position)?];
        let (verdict, cause) = match verdict {
            v1::PackedVerdict::Clear => (v1::Verdict::Clear, v1::UnknownCause::Unspecified),
            v1::PackedVerdict::Listed => (v1::Verdict::Listed, v1::UnknownCause::Unspecified),
            v1::PackedVerdict::NotCovered => (v1::Verdict::Unknown, v1::UnknownCause::NotCovered),
            v1::PackedVerdict::Stale => (v1::Verdict::Unknown, v1::UnknownCause::Stale),
            v1::PackedVerdict::Unavailable => (v1::Verdict::Unknown, v1::UnknownCause::Unavailable),
            v1::PackedVerdict::Restored => (v1::Verdict::Unknown, v1::UnknownCause::Restored),
            v1::PackedVerdict::OutsideHours => (v1::Verdict::Unknown, v1::UnknownCause::OutsideHours),
            v1::PackedVerdict::NoConsent => (v1::Verdict::Unknown, v1::UnknownCause::NoConsent),
            v1::PackedVerdict::StateRules => (v1::Verdict::Unknown, v1::UnknownCause::StateRules),
            v1::PackedVerdict::AttemptLimit => (v1::Verdict::Unknown, v1::UnknownCause::AttemptLimit),
            v1::PackedVerdict::Unspecified | v1::PackedVerdict::Invalid => return None,
        };
        let is_blocked_by_policy = matches!(
            cause,
            v1::UnknownCause::OutsideHours
                | v1::UnknownCause::NoConsent
                | v1::UnknownCause::StateRules
                | v1::UnknownCause::AttemptLimit
        );
        Some(v1::CheckResponse {
            verdict: verdict.into(),
            list_verdict: if is_blocked_by_policy { v1::Verdict::Clear } else { verdict }.into(),
            hours: self.hours_index.get(position).and_then(|index| self.hours.get(*index as usize)).cloned(),
            unknown_cause: cause.into(),
            may_call: verdict == v1::Verdict::Clear,
            reasons: shared.reasons.clone(),
            evidence: shared.evidence.clone(),
            exemption: shared.exemption.clone(),
            missing: shared.missing.clone(),
            ..v1::CheckResponse::default()
        })
    }
}
