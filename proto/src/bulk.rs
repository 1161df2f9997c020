//! Bulk answers that say their evidence once.

use crate::v1;

// === impl BulkCheckResponse ===

impl v1::BulkCheckResponse {
    /// The same answer with the evidence, missing lists, calling hours and consent of each result in it, instead of indexes.
    pub fn spelled_out(mut self) -> Self {
        let (evidence, missing) = (std::mem::take(&mut self.evidence), std::mem::take(&mut self.missing));
        let (hours, consents) = (std::mem::take(&mut self.hours), std::mem::take(&mut self.consents));
        for result in &mut self.results {
            result.hours = at(&hours, result.shared_hours.take().as_slice()).next().or(result.hours.take());
            result.consent = at(&consents, result.shared_consent.take().as_slice()).next().or(result.consent.take());
            result.evidence.extend(at(&evidence, &std::mem::take(&mut result.shared_evidence)));
            result.missing.extend(at(&missing, &std::mem::take(&mut result.shared_missing)));
        }
        self
    }
}

/// What stands in these places. A place that there is not says nothing: verdicts do not depend on it.
fn at<'a, T: Clone>(all: &'a [T], places: &'a [u32]) -> impl Iterator<Item = T> + 'a {
    places.iter().filter_map(|place| all.get(*place as usize).cloned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_result_gets_back_what_it_refers_to_and_others_stay_as_they_are() {
        let evidence = |registry: &str| v1::Evidence { registry: registry.into(), ..v1::Evidence::default() };
        let result = |shared_evidence| v1::CheckResponse { shared_evidence, ..v1::CheckResponse::default() };
        let own = v1::CheckResponse { evidence: vec![evidence("own")], ..v1::CheckResponse::default() };
        let answer = v1::BulkCheckResponse {
            results: vec![result(vec![1, 0]), result(vec![]), result(vec![1, 9]), own.clone()],
            evidence: vec![evidence("a"), evidence("b")],
            ..v1::BulkCheckResponse::default()
        };
        let spelled = answer.spelled_out();
        let with = |evidence| v1::CheckResponse { evidence, ..v1::CheckResponse::default() };
        let expected = [with(vec![evidence("b"), evidence("a")]), with(vec![]), with(vec![evidence("b")]), own];
        assert_eq!(spelled.results, expected);
        assert!(spelled.evidence.is_empty());
    }
}
