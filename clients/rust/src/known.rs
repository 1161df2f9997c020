//! What is known of a bulk over all of its attempts: what one of them has done stays done, whatever becomes of a later
//! one, and an attempt whose answer did not come may have been done. Pure.

use dnc_proto::v1::{BulkSuppressionsResponse, SuppressionResult, WriteOutcome};
use tonic::{Response, Status};

use super::attempts::may_be_done;

/// What the attempts so far have shown.
#[derive(Default)]
pub struct Known {
    answer: Option<BulkSuppressionsResponse>,
    /// Attempts that are under way, or that ended without saying what they did.
    open: u32,
}

// === impl Known ===

impl Known {
    /// An attempt begins.
    pub fn begin(&mut self) {
        self.open += 1;
    }

    /// An attempt has ended; with all that is known now, if it was answered.
    pub fn end(
        &mut self,
        outcome: Result<Response<BulkSuppressionsResponse>, Status>,
    ) -> Result<Response<BulkSuppressionsResponse>, Status> {
        self.open -= u32::from(!outcome.as_ref().is_err_and(may_be_done));
        let (metadata, mut answer, extensions) = outcome?.into_parts();
        if let Some(before) = self.answer.take() {
            answer.results =
                before.results.into_iter().zip(answer.results).map(|(one, next)| later(one, next)).collect();
        }
        self.answer = Some(answer.clone());
        Ok(Response::from_parts(metadata, answer, extensions))
    }

    /// What is known at the end; nothing if there was no answer.
    pub fn told(self) -> Option<BulkSuppressionsResponse> {
        let mut answer = self.answer?;
        if self.open > 0 {
            for result in answer.results.iter_mut().filter(|result| result.outcome() == WriteOutcome::NotDone) {
                result.set_outcome(WriteOutcome::Unknown);
                result.error = format!("an earlier attempt may have succeeded; last attempt: {}", result.error);
            }
        }
        Some(answer)
    }
}

/// Items of which another attempt may know more.
pub fn open_items(answer: &BulkSuppressionsResponse) -> u32 {
    open(answer.results.iter().map(SuppressionResult::outcome))
}

/// How many of these outcomes another attempt may better.
pub fn open(outcomes: impl Iterator<Item = WriteOutcome>) -> u32 {
    let is_open = |outcome: &WriteOutcome| matches!(outcome, WriteOutcome::Unknown | WriteOutcome::NotDone);
    u32::try_from(outcomes.filter(is_open).count()).unwrap_or(u32::MAX)
}

fn is_open(result: &SuppressionResult) -> bool {
    matches!(result.outcome(), WriteOutcome::Unknown | WriteOutcome::NotDone)
}

/// What two attempts say of one item.
fn later(one: SuppressionResult, next: SuppressionResult) -> SuppressionResult {
    let may_be_in = one.outcome() == WriteOutcome::Unknown;
    if !is_open(&one) || may_be_in && next.outcome() == WriteOutcome::NotDone { one } else { next }
}

#[cfg(test)]
mod tests {
    use WriteOutcome::{Acknowledged, NotDone, Refused, Unknown};

    use super::*;

    fn answer(outcomes: &[WriteOutcome]) -> Result<Response<BulkSuppressionsResponse>, Status> {
        let result = |outcome: &WriteOutcome| SuppressionResult { outcome: (*outcome).into(), ..Default::default() };
        let results = outcomes.iter().map(result).collect();
        Ok(Response::new(BulkSuppressionsResponse { results, ..Default::default() }))
    }

    /// What is told after these attempts; `None` is one that was cut off.
    fn told(
        attempts: impl IntoIterator<Item = Option<Result<Response<BulkSuppressionsResponse>, Status>>>,
    ) -> Option<Vec<WriteOutcome>> {
        let mut known = Known::default();
        for attempt in attempts {
            known.begin();
            let _ = attempt.map(|outcome| known.end(outcome));
        }
        Some(known.told()?.results.iter().map(SuppressionResult::outcome).collect())
    }

    #[test]
    fn what_one_attempt_has_done_is_not_undone_by_a_later_one() {
        let first = answer(&[Acknowledged, Unknown, Unknown, NotDone, NotDone, Refused]);
        let second = answer(&[Unknown, NotDone, Acknowledged, Unknown, NotDone, NotDone]);
        let both = told([Some(first), Some(second)]);
        assert_eq!(both, Some(vec![Acknowledged, Unknown, Acknowledged, Unknown, NotDone, Refused]));
    }

    #[test]
    fn nothing_is_surely_not_done_after_an_attempt_whose_answer_did_not_come() {
        let cut_off = || None;
        let lost = || Some(Err(Status::unavailable("gone")));
        let refused = || Some(Err(Status::invalid_argument("no number")));
        let second = || Some(answer(&[Acknowledged, NotDone, Refused]));
        assert_eq!(told([cut_off(), second()]), Some(vec![Acknowledged, Unknown, Refused]));
        assert_eq!(told([second(), lost()]), Some(vec![Acknowledged, Unknown, Refused]));
        assert_eq!(told([refused(), second()]), Some(vec![Acknowledged, NotDone, Refused]));
        assert_eq!(told([cut_off(), lost()]), None);
    }
}
