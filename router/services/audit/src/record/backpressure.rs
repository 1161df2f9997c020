//! Slows checks down to the rate at which their records are replicated, so that a healthy cluster drops none.
//!
//! A number with an opt-out or an exemption has its own outcome, and recording it can take longer than checking it. Bulk
//! checks wait first, which keeps the queue short for single checks. No check waits while the sender is stalled.

use std::time::Duration;

use dnc_pipeline::AuditBacklog;
use futures::future::BoxFuture;
use tokio::time::{Instant, timeout_at};

use super::Recorder;
use super::queue::MAX_FULL_BATCHES;

/// The numbers of full batches at which checks wait.
const BULK_BACKLOG: usize = MAX_FULL_BATCHES / 8;
const SINGLE_BACKLOG: usize = MAX_FULL_BATCHES * 3 / 4;
/// Bulk checks whose time is up are rejected at this many. One request can add 20.
const MAX_BULK_BACKLOG: usize = MAX_FULL_BATCHES / 4;
const MAX_SINGLE_DELAY: Duration = Duration::from_millis(100);
/// The sender is stalled if it has taken no batch for this long.
const STALL_TIME: Duration = Duration::from_secs(2);

impl Recorder {
    /// Returns `None` if the check can be recorded immediately.
    pub(crate) fn backpressure(&self, is_bulk: bool, deadline: Instant) -> Option<BoxFuture<'_, AuditBacklog>> {
        let backlog = if is_bulk { BULK_BACKLOG } else { SINGLE_BACKLOG };
        let has_turn = !is_bulk || self.inner.bulk_turn.try_lock().is_ok();
        if has_turn && self.congested_until(backlog).is_none() {
            return None;
        }
        // The response needs the rest of the time.
        let limit = deadline.saturating_duration_since(Instant::now()) * 7 / 8;
        let wait = async move {
            let _turn = if is_bulk { Some(self.inner.bulk_turn.lock().await) } else { None };
            let mut replicated = self.inner.replicated.subscribe();
            while let Some(stalled_at) = self.congested_until(backlog) {
                let _ = timeout_at(stalled_at, replicated.changed()).await;
            }
        };
        let wait = tokio::time::timeout(if is_bulk { limit } else { limit.min(MAX_SINGLE_DELAY) }, wait);
        Some(Box::pin(async {
            match wait.await {
                Ok(()) => AuditBacklog::Passed,
                Err(_) if self.congested_until(MAX_BULK_BACKLOG).is_none() => AuditBacklog::Long,
                Err(_) => AuditBacklog::TooLong,
            }
        }))
    }

    /// If the queue has this backlog and is still draining, returns when the sender would count as stalled.
    fn congested_until(&self, backlog: usize) -> Option<Instant> {
        let (batches, polled_at) = self.inner.queue.lock().backlog();
        Some(polled_at? + STALL_TIME).filter(|stalled_at| batches >= backlog && Instant::now() < *stalled_at)
    }
}
