//! Merges the results of all attempts of a bulk write. An item that one attempt applied stays applied regardless of
//! later attempts, and an attempt whose response was lost may have been applied. No I/O.

use dnc_proto::v1::{BulkSuppressionsResponse, SuppressionResult, WriteOutcome};
use tonic::{Response, Status};

use super::attempts::may_have_applied;

/// The merged results of the attempts so far.
#[derive(Default)]
pub struct BulkOutcome {
    response: Option<BulkSuppressionsResponse>,
    /// The number of attempts that are in flight, or that failed but may have been applied.
    in_doubt: u32,
}

// === impl BulkOutcome ===

impl BulkOutcome {
    /// Records the start of an attempt.
    pub fn start_attempt(&mut self) {
        self.in_doubt += 1;
    }

    /// Records the outcome of an attempt. On success, returns its response merged with the earlier ones.
    pub fn finish_attempt(
        &mut self,
        outcome: Result<Response<BulkSuppressionsResponse>, Status>,
    ) -> Result<Response<BulkSuppressionsResponse>, Status> {
        self.in_doubt -= u32::from(!outcome.as_ref().is_err_and(may_have_applied));
        let (metadata, mut response, extensions) = outcome?.into_parts();
        if let Some(previous) = self.response.take() {
            response.results = previous
                .results
                .into_iter()
                .zip(response.results)
                .map(|(earlier, latest)| merge(earlier, latest))
                .collect();
        }
        self.response = Some(response.clone());
        Ok(Response::from_parts(metadata, response, extensions))
    }

    /// Returns the final merged response, or `None` if no attempt got a response.
    pub fn into_response(self) -> Option<BulkSuppressionsResponse> {
        let mut response = self.response?;
        if self.in_doubt > 0 {
            for result in response.results.iter_mut().filter(|result| result.outcome() == WriteOutcome::NotDone) {
                result.set_outcome(WriteOutcome::Unknown);
                result.error = format!("an earlier attempt may have succeeded; last attempt: {}", result.error);
            }
        }
        Some(response)
    }
}

/// Counts the items that a retry may resolve.
pub fn unresolved_items(response: &BulkSuppressionsResponse) -> u32 {
    count_unresolved(response.results.iter().map(SuppressionResult::outcome))
}

/// Counts the outcomes that are not final.
pub fn count_unresolved(outcomes: impl Iterator<Item = WriteOutcome>) -> u32 {
    let is_unresolved = |outcome: &WriteOutcome| matches!(outcome, WriteOutcome::Unknown | WriteOutcome::NotDone);
    u32::try_from(outcomes.filter(is_unresolved).count()).unwrap_or(u32::MAX)
}

fn is_unresolved(result: &SuppressionResult) -> bool {
    matches!(result.outcome(), WriteOutcome::Unknown | WriteOutcome::NotDone)
}

/// Merges the results of 2 attempts for the same item.
fn merge(earlier: SuppressionResult, latest: SuppressionResult) -> SuppressionResult {
    let maybe_applied = earlier.outcome() == WriteOutcome::Unknown;
    if !is_unresolved(&earlier) || maybe_applied && latest.outcome() == WriteOutcome::NotDone {
        earlier
    } else {
        latest
    }
}

#[cfg(test)]
mod tests {
    use WriteOutcome::{Acknowledged, NotDone, Refused, Unknown};

    use super::*;

    fn response(outcomes: &[WriteOutcome]) -> Result<Response<BulkSuppressionsResponse>, Status> {
        let result = |outcome: &WriteOutcome| SuppressionResult { outcome: (*outcome).into(), ..Default::default() };
        let results = outcomes.iter().map(result).collect();
        Ok(Response::new(BulkSuppressionsResponse { results, ..Default::default() }))
    }

    /// Returns the final outcomes after these attempts. A `None` attempt was canceled in flight.
    fn final_outcomes(
        attempts: impl IntoIterator<Item = Option<Result<Response<BulkSuppressionsResponse>, Status>>>,
    ) -> Option<Vec<WriteOutcome>> {
        let mut merged = BulkOutcome::default();
        for attempt in attempts {
            merged.start_attempt();
            let _ = attempt.map(|outcome| merged.finish_attempt(outcome));
        }
        Some(merged.into_response()?.results.iter().map(SuppressionResult::outcome).collect())
    }

    #[test]
    fn later_attempt_does_not_override_final_outcome() {
        let first = response(&[Acknowledged, Unknown, Unknown, NotDone, NotDone, Refused]);
        let second = response(&[Unknown, NotDone, Acknowledged, Unknown, NotDone, NotDone]);
        let both = final_outcomes([Some(first), Some(second)]);
        assert_eq!(both, Some(vec![Acknowledged, Unknown, Acknowledged, Unknown, NotDone, Refused]));
    }

    #[test]
    fn lost_response_turns_not_done_into_unknown() {
        let canceled = || None;
        let lost = || Some(Err(Status::unavailable("gone")));
        let rejected = || Some(Err(Status::invalid_argument("no number")));
        let second = || Some(response(&[Acknowledged, NotDone, Refused]));
        assert_eq!(final_outcomes([canceled(), second()]), Some(vec![Acknowledged, Unknown, Refused]));
        assert_eq!(final_outcomes([second(), lost()]), Some(vec![Acknowledged, Unknown, Refused]));
        assert_eq!(final_outcomes([rejected(), second()]), Some(vec![Acknowledged, NotDone, Refused]));
        assert_eq!(final_outcomes([canceled(), lost()]), None);
    }
}
