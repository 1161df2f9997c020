//! Repeats a batch whose items were not all confirmed.

use std::time::Duration;

use dnc_optouts::suppress::{BulkItemOutcome, BulkWriteResult, Error};
use dnc_retry::RetryPolicy;
use tokio::time::{Instant, sleep};

use super::stop::failure_reason;

/// How long a batch is retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_POLICY: RetryPolicy = RetryPolicy::jittered(Duration::from_millis(100), Duration::from_secs(2));

/// Retries a batch until every item is acknowledged or rejected, or [`RETRY_TIMEOUT`] passes.
pub async fn with_retries<F: Future<Output = Result<BulkWriteResult, Error>>>(
    send: impl Fn() -> F,
) -> Result<BulkWriteResult, Error> {
    let (deadline, mut backoff) = (Instant::now() + RETRY_TIMEOUT, RETRY_POLICY.backoff());
    // The highest acknowledged count of any attempt. `None` until an attempt may have written something.
    let mut written = None;
    loop {
        let result = send().await.map_err(|error| match written {
            Some(imported) => Error::ImportStopped { reason: failure_reason(error), imported },
            None => error,
        })?;
        let count = |test: fn(&BulkItemOutcome) -> bool| result.items.iter().filter(|item| test(&item.outcome)).count();
        if count(|outcome| matches!(outcome, BulkItemOutcome::Acknowledged | BulkItemOutcome::Unknown)) > 0 {
            written = written.max(Some(result.acknowledged()));
        }
        match count(|outcome| matches!(outcome, BulkItemOutcome::NotApplied(_) | BulkItemOutcome::Unknown)) {
            0 => return Ok(result),
            pending if Instant::now() >= deadline => {
                let reason =
                    format!("{pending} numbers were not confirmed in time, and the rest of the file was not sent");
                return Err(Error::ImportStopped { reason, imported: written.unwrap_or(0) });
            }
            _ => sleep(backoff.next_delay()).await,
        }
    }
}
