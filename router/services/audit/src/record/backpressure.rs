//! Slows checks down to the rate at which their records are replicated.
//!
//! A number with an opt-out or an exemption has its own outcome, and recording it can take longer than checking it. Bulk
//! checks wait first, which keeps the queue short for single checks. No check waits while the sender is stalled.

use std::sync::Arc;
use std::time::Duration;

use dnc_core::base::ids::TenantId;
use dnc_pipeline::{CheckRecord, Receipt};
use foldhash::HashMap;
use futures::future::BoxFuture;
use tokio::time::{Instant, timeout_at};

use super::Recorder;
use super::queue::{MAX_FULL_BATCHES, Queue};

/// The numbers of full batches at which checks wait.
const BULK_BACKLOG: usize = MAX_FULL_BATCHES / 8;
const SINGLE_BACKLOG: usize = MAX_FULL_BATCHES * 3 / 4;
/// Bulk checks are rejected at this many. One request can add 20.
const MAX_BULK_BACKLOG: usize = MAX_FULL_BATCHES / 4;
const MAX_SINGLE_DELAY: Duration = Duration::from_millis(100);
/// The sender is stalled if it has taken no batch for this long.
const STALL_TIME: Duration = Duration::from_secs(2);

/// Admits waiting bulk checks one at a time, round-robin among tenants.
#[derive(Default)]
pub(super) struct BulkTurns {
    by_tenant: parking_lot::Mutex<HashMap<TenantId, Arc<tokio::sync::Mutex<()>>>>,
    shared: tokio::sync::Mutex<()>,
}

impl BulkTurns {
    async fn acquire(&self, tenant: TenantId) -> impl Send {
        let own = {
            let mut by_tenant = self.by_tenant.lock();
            by_tenant.retain(|_, turn| Arc::strong_count(turn) > 1);
            Arc::clone(by_tenant.entry(tenant).or_default())
        };
        (own.lock_owned().await, self.shared.lock().await)
    }
}

impl Recorder {
    /// Returns `None` if the check can be recorded immediately.
    pub(crate) fn backpressure(
        &self,
        tenant: TenantId,
        is_bulk: bool,
        deadline: Instant,
    ) -> Option<BoxFuture<'_, bool>> {
        let backlog = if is_bulk { BULK_BACKLOG } else { SINGLE_BACKLOG };
        let congestion = move || congested_until(&self.inner.queue.lock(), backlog);
        let has_turn = !is_bulk || self.inner.bulk_turns.shared.try_lock().is_ok();
        if has_turn && congestion().is_none() {
            return None;
        }
        // The response needs the rest of the time.
        let limit = deadline.saturating_duration_since(Instant::now()) * 7 / 8;
        let wait = async move {
            let _turn = if is_bulk { Some(self.inner.bulk_turns.acquire(tenant).await) } else { None };
            let mut replicated = self.inner.replicated.subscribe();
            while let Some(stalled_at) = congestion() {
                let _ = timeout_at(stalled_at, replicated.changed()).await;
            }
        };
        let wait = tokio::time::timeout(if is_bulk { limit } else { limit.min(MAX_SINGLE_DELAY) }, wait);
        Some(Box::pin(async { wait.await.is_ok() }))
    }

    /// Tests the backlog and adds the records under one lock, so that concurrent requests cannot fill the queue.
    pub(crate) fn try_record_bulk(&self, record: &CheckRecord<'_>) -> Option<Receipt> {
        let mut has_capacity = false;
        let receipt = self.enqueue(|queue| {
            has_capacity = congested_until(queue, MAX_BULK_BACKLOG).is_none();
            has_capacity && queue.push_checks(record)
        });
        has_capacity.then_some(receipt)
    }
}

/// If the queue has this backlog and is still draining, returns when the sender would count as stalled.
fn congested_until(queue: &Queue, backlog: usize) -> Option<Instant> {
    let (batches, polled_at) = queue.backlog();
    Some(polled_at? + STALL_TIME).filter(|stalled_at| batches >= backlog && Instant::now() < *stalled_at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_tenant_waits_for_only_one_request_of_each_other_tenant() {
        let (turns, order) = (&BulkTurns::default(), &parking_lot::Mutex::new(Vec::new()));
        let request = |tenant| async move {
            let _turn = turns.acquire(TenantId(tenant)).await;
            tokio::task::yield_now().await;
            order.lock().push(tenant);
        };
        futures::future::join_all([1, 1, 1, 2].map(request)).await;
        assert_eq!(*order.lock(), [1, 2, 1, 1]);
    }
}
