//! Tells whether another cluster is running, by watching its change log. A running cluster advances its log every 5
//! seconds, even if it has no changes, unless its head announces a longer pause.

use std::time::Duration;

use dnc_clock::now_ms;
use tokio::time::{Instant, sleep};

use crate::Error;
use crate::change_log::{ChangeLog, Head};

/// The longest that the log of a running cluster stands still, which is when its writer fails.
const MAX_STALL: Duration = Duration::from_secs(20);
/// A log is watched for at least one round, even if it looks old, because the two clusters' clocks may differ.
const MIN_WATCH: Duration = Duration::from_secs(7);
/// A log that is this old is not watched at all.
const ABANDONED_AGE: Duration = Duration::from_secs(2 * 24 * 3_600);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Watches a log until it advances or has stood still for too long. Returns its last head, and whether it advanced.
pub async fn watch(log: &ChangeLog) -> Result<(Option<Head>, bool), Error> {
    let Some(first) = log.head().await? else { return Ok((None, false)) };
    let (started, max_stall) = (Instant::now(), MAX_STALL + first.idle_pause());
    loop {
        let (age, watched) =
            (Duration::from_millis(now_ms().saturating_sub(first.checkpoint.through_ms)), started.elapsed());
        if age >= ABANDONED_AGE
            || watched >= max_stall
            || (watched >= MIN_WATCH + first.idle_pause() && age >= max_stall)
        {
            return Ok((Some(first), false));
        }
        sleep(POLL_INTERVAL).await;
        if let Some(head) = log.head().await?.filter(|head| head.checkpoint != first.checkpoint) {
            return Ok((Some(head), true));
        }
    }
}
