//! Checks the clean numbers of an earlier scrub again, as a scrub with one number in each row.

use std::sync::Arc;

use dnc_core::number::PhoneNumber;
use jiff::Timestamp;

use crate::checker::RetryingChecker;
use crate::decision::{PhoneResult, ScrubVerdict, decide};
use crate::receipt::Tally;
use crate::{CheckError, CheckReason, Checker, CleanNumbers, FileDigest, Receipt, Scrub};

/// The new result of a number that was clean.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecheckVerdict {
    Clear,
    Listed,
    Unknown,
    /// Its shard did not respond, so it may have any of the other results.
    Unavailable,
}

impl Scrub {
    /// Returns a verdict for each of the numbers, and the receipt. `input` is the file of the earlier scrub.
    pub async fn recheck(
        &self,
        clean: &CleanNumbers,
        input: FileDigest,
        checker: Arc<dyn Checker>,
    ) -> Result<(Vec<RecheckVerdict>, Receipt), CheckError> {
        let (started_at, checker) = (Timestamp::now(), RetryingChecker::new(checker));
        let (mut tally, mut verdicts) = (Tally::default(), Vec::with_capacity(clean.numbers().len()));
        for batch in clean.batches() {
            // A report questions calls to a marked number only as long as the scrub with the mark counts.
            checker.record(batch.marked().to_vec(), CheckReason::Marked).await?;
            let outcomes = checker.check(batch.numbers().to_vec(), batch.address_positions()).await?;
            tally.add_batch(&outcomes);
            for (number, index) in batch.numbers().iter().zip(&outcomes.index) {
                let outcome = &outcomes.distinct[*index];
                let row =
                    [PhoneResult { column: 0, number: PhoneNumber::from_u64(*number).ok(), outcome, hours: None }];
                tally.add_row(decide(&row, self.mode), outcome, &row);
                verdicts.push(match outcome.verdict {
                    ScrubVerdict::Clear => RecheckVerdict::Clear,
                    ScrubVerdict::Listed => RecheckVerdict::Listed,
                    _ if outcome.is_unavailable() => RecheckVerdict::Unavailable,
                    _ => RecheckVerdict::Unknown,
                });
            }
        }
        Ok((verdicts, tally.into_receipt(self, started_at, input, Vec::new(), Vec::new())))
    }
}
