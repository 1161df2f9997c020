//! Collects the reviews and dismissals that apply to a period.

use std::collections::BTreeMap;

use dnc_clock::format_rfc3339;
use dnc_proto::v1;

use super::violations::DEFAULT_PAGE_SIZE;
use crate::violations::OpenRequest;
use crate::violations::corrections::Corrections;
use crate::violations::review::Review;

/// The reviews of one request have the same time and author. The key also says whether they are reopened.
#[derive(Default)]
pub struct ReviewTally(BTreeMap<(u64, String, bool), v1::FindingReview>);

impl ReviewTally {
    pub fn add(&mut self, review: &Review, reopened: bool) {
        self.count((review.at_ms, review.author.clone(), reopened), || v1::FindingReview {
            reopened,
            ..review.to_proto()
        });
    }

    pub fn add_dismissal(&mut self, request: &OpenRequest, corrections: &Corrections) {
        let Some(dismissal) = corrections.request_dismissal(request.number, request.times[0], request.import) else {
            return;
        };
        self.count((dismissal.at_ms, dismissal.author.clone(), false), || v1::FindingReview {
            result: "dismissed".into(),
            reason: dismissal.reason.clone(),
            reviewed_by: dismissal.author.clone(),
            reviewed_at: format_rfc3339(dismissal.at_ms),
            record: dismissal.record.to_string(),
            ..Default::default()
        });
    }

    fn count(&mut self, key: (u64, String, bool), new: impl FnOnce() -> v1::FindingReview) {
        self.0.entry(key).or_insert_with(new).findings += 1;
        if self.0.len() > DEFAULT_PAGE_SIZE as usize {
            self.0.pop_last();
        }
    }

    pub fn finish(self) -> Vec<v1::FindingReview> {
        self.0.into_values().collect()
    }
}
