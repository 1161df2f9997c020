//! Reading packed answers.

use crate::v1;

impl v1::PackedCheckResponse {
    /// The index in `answers` of the result for the number at a position. `None` if the number is invalid or has no result.
    pub fn answer_index(&self, at: usize) -> Option<usize> {
        let byte = i32::from(*self.verdicts.get(at)?);
        match self.answer.get(at) {
            Some(index) => {
                Some(*index as usize).filter(|index| self.answers.get(*index).is_some_and(|it| it.verdict == byte))
            }
            None if self.answer.is_empty() => self.answers.iter().position(|answer| answer.verdict == byte),
            None => None,
        }
    }

    /// What a bulk would have answered for the number at a position, but for what it repeats of the request (the number, its
    /// correlation id) and of the response (revision, time). `None` where there is no such number, or the message is not whole.
    pub fn result(&self, at: usize) -> Option<v1::CheckResponse> {
        let byte = i32::from(*self.verdicts.get(at)?);
        let verdict = v1::PackedVerdict::try_from(byte).ok()?;
        if verdict == v1::PackedVerdict::Invalid {
            let place = self.errors.binary_search_by_key(&at, |error| error.at as usize).ok()?;
            return Some(v1::CheckResponse { error: self.errors[place].error.clone(), ..v1::CheckResponse::default() });
        }
        let answer = &self.answers[self.answer_index(at)?];
        let (verdict, cause) = match verdict {
            v1::PackedVerdict::Clear => (v1::Verdict::Clear, v1::UnknownCause::Unspecified),
            v1::PackedVerdict::Listed => (v1::Verdict::Listed, v1::UnknownCause::Unspecified),
            v1::PackedVerdict::NotCovered => (v1::Verdict::Unknown, v1::UnknownCause::NotCovered),
            v1::PackedVerdict::Stale => (v1::Verdict::Unknown, v1::UnknownCause::Stale),
            v1::PackedVerdict::Unavailable => (v1::Verdict::Unknown, v1::UnknownCause::Unavailable),
            v1::PackedVerdict::Restored => (v1::Verdict::Unknown, v1::UnknownCause::Restored),
            v1::PackedVerdict::OutsideHours => (v1::Verdict::Unknown, v1::UnknownCause::OutsideHours),
            v1::PackedVerdict::NoConsent => (v1::Verdict::Unknown, v1::UnknownCause::NoConsent),
            v1::PackedVerdict::Unspecified | v1::PackedVerdict::Invalid => return None,
        };
        let is_withheld = matches!(cause, v1::UnknownCause::OutsideHours | v1::UnknownCause::NoConsent);
        Some(v1::CheckResponse {
            verdict: verdict.into(),
            list_verdict: if is_withheld { v1::Verdict::Clear } else { verdict }.into(),
            hours: self.hours_index.get(at).and_then(|index| self.hours.get(*index as usize)).cloned(),
            unknown_cause: cause.into(),
            may_call: verdict == v1::Verdict::Clear,
            reasons: answer.reasons.clone(),
            evidence: answer.evidence.clone(),
            exemption: answer.exemption.clone(),
            missing: answer.missing.clone(),
            ..v1::CheckResponse::default()
        })
    }
}
