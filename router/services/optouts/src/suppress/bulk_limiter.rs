//! Limits the bulk entries in flight from this router to the shards, across all clients.
//!
//! A single-number write queues behind the bulk commands for its shard and competes with them for CPU. While single
//! writes are arriving, bulk requests are therefore throttled to one small command at a time.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use dnc_core::base::ids::TenantId;
use dnc_core::shard::command::MAX_BATCH;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout, timeout_at};

/// Enough entries in flight to keep the shards busy.
const MAX_IN_FLIGHT: usize = 4_000;
/// A write releases its permits after this long. A healthy shard has finished by then, and a stuck one must not block
/// writes to the others.
const MAX_PERMIT_HOLD: Duration = Duration::from_secs(1);
/// For this long after a single write, bulk commands run one at a time with at most [`THROTTLED_BATCH`] entries.
const THROTTLE_WINDOW: Duration = Duration::from_secs(5);
const THROTTLED_BATCH: usize = 32;
/// A command this close to its deadline is not throttled. Otherwise, slow disks or distant nodes would make its request
/// time out.
const DEADLINE_MARGIN: Duration = Duration::from_secs(3);

/// A limiter for bulk writes. Clones share the same limits.
#[derive(Clone)]
pub struct BulkLimiter {
    permits: Arc<Semaphore>,
    /// A tenant's commands queue here first, so that at most [`MAX_IN_FLIGHT`] of its entries hold or wait for the
    /// shared permits.
    tenant_permits: Arc<Semaphore>,
    by_tenant: Arc<Mutex<HashMap<TenantId, Arc<Semaphore>>>>,
    throttle_lock: Arc<Semaphore>,
    last_single_write: Arc<Mutex<Option<Instant>>>,
}

impl Default for BulkLimiter {
    fn default() -> Self {
        BulkLimiter {
            permits: Arc::new(Semaphore::new(MAX_IN_FLIGHT)),
            tenant_permits: Arc::new(Semaphore::new(MAX_IN_FLIGHT)),
            by_tenant: Arc::default(),
            throttle_lock: Arc::new(Semaphore::new(1)),
            last_single_write: Arc::default(),
        }
    }
}

impl BulkLimiter {
    /// Returns a handle that uses the queue of `tenant`.
    pub fn for_tenant(&self, tenant: TenantId) -> Self {
        let tenant_permits =
            Arc::clone(self.by_tenant.lock().entry(tenant).or_insert_with(|| Arc::new(Semaphore::new(MAX_IN_FLIGHT))));
        Self { tenant_permits, ..self.clone() }
    }

    /// Records the start of a single-number write, which throttles bulk writes.
    pub fn record_single_write(&self) {
        *self.last_single_write.lock() = Some(Instant::now());
    }

    /// Returns the current limit on the entries in one command.
    pub fn max_batch_len(&self, deadline: Instant) -> usize {
        if self.is_throttled() && Instant::now() + DEADLINE_MARGIN < deadline { THROTTLED_BATCH } else { MAX_BATCH }
    }

    /// Runs `write` once permits for `entries` entries are available, or without permits at the deadline.
    pub async fn write<T>(&self, entries: usize, deadline: Instant, write: impl Future<Output = T>) -> T {
        let count = u32::try_from(entries.min(MAX_IN_FLIGHT)).expect("a small constant");
        let tenant_permits = timeout_at(deadline, self.tenant_permits.acquire_many(count)).await;
        let max_wait = deadline.saturating_duration_since(Instant::now()).saturating_sub(DEADLINE_MARGIN);
        let throttle_permit =
            if self.is_throttled() { timeout(max_wait, self.throttle_lock.acquire()).await.ok() } else { None };
        let permits = timeout_at(deadline, self.permits.acquire_many(count)).await;
        let mut write = pin!(write);
        if let Ok(result) = timeout(MAX_PERMIT_HOLD, &mut write).await {
            return result;
        }
        drop((tenant_permits, throttle_permit, permits));
        write.await
    }

    fn is_throttled(&self) -> bool {
        self.last_single_write.lock().is_some_and(|last| last.elapsed() < THROTTLE_WINDOW)
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stuck_write_releases_its_permits() {
        let (limiter, started) = (BulkLimiter::default(), Instant::now());
        let deadline = started + Duration::from_secs(5);
        let stuck = timeout_at(deadline, limiter.write(MAX_IN_FLIGHT, deadline, pending::<()>()));
        let (stuck, other_wait) = tokio::join!(stuck, async {
            limiter.write(500, deadline, ready(())).await;
            started.elapsed()
        });
        assert!(stuck.is_err());
        assert!(other_wait <= MAX_PERMIT_HOLD + Duration::from_millis(10), "{other_wait:?}");
    }

    const WRITE_LATENCY: Duration = Duration::from_millis(500);

    fn max_batch_len(limiter: &BulkLimiter) -> usize {
        limiter.max_batch_len(Instant::now() + Duration::from_secs(5))
    }

    /// Measures how long `commands` concurrent writes take, given a 5-second deadline.
    async fn time_writes(limiter: &BulkLimiter, commands: usize) -> Duration {
        let started = Instant::now();
        let write =
            |_| limiter.write(10, started + Duration::from_secs(5), async { tokio::time::sleep(WRITE_LATENCY).await });
        futures::future::join_all((0..commands).map(write)).await;
        started.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn single_write_makes_bulk_commands_small_and_sequential() {
        let limiter = BulkLimiter::default();
        assert_eq!((max_batch_len(&limiter), time_writes(&limiter, 3).await), (MAX_BATCH, WRITE_LATENCY));
        limiter.record_single_write();
        assert_eq!((max_batch_len(&limiter), time_writes(&limiter, 3).await), (THROTTLED_BATCH, 3 * WRITE_LATENCY));
        tokio::time::advance(THROTTLE_WINDOW).await;
        assert_eq!((max_batch_len(&limiter), time_writes(&limiter, 3).await), (MAX_BATCH, WRITE_LATENCY));
    }

    #[tokio::test(start_paused = true)]
    async fn throttling_stops_before_the_deadline() {
        let limiter = BulkLimiter::default();
        limiter.record_single_write();
        assert!(time_writes(&limiter, 16).await < Duration::from_secs(3));
    }
}
