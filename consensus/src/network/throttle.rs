//! Limits the number of concurrent outgoing snapshots, and the combined bandwidth of snapshots and log replication to
//! learners, across all groups of a process.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep_until};

/// Below this rate, a transfer would time out as stalled.
const MIN_BYTES_PER_SECOND: u64 = 512 << 10;

/// Low enough that, even at the minimum rate, every transfer sends a chunk before its progress timeout.
const MAX_CONCURRENT_TRANSFERS: usize = 4;

/// The process-wide concurrency and rate limiter.
#[derive(Debug)]
pub(crate) struct Throttle {
    slots: Arc<Semaphore>,
    /// Bytes per second. 0 means unlimited.
    rate: AtomicU64,
    /// When the bytes reserved so far will have been sent at the configured rate.
    next_send_at: Mutex<Option<Instant>>,
}

// === impl Throttle ===

impl Throttle {
    pub(crate) fn new() -> Self {
        let slots = Arc::new(Semaphore::new(MAX_CONCURRENT_TRANSFERS));
        Self { slots, rate: AtomicU64::new(0), next_send_at: Mutex::new(None) }
    }

    /// Waits for a transfer slot, which is held until the permit is dropped.
    pub(crate) async fn acquire_slot(&self) -> OwnedSemaphorePermit {
        self.slots.clone().acquire_owned().await.expect("never closed")
    }

    /// Sets the rate in bytes per second, or removes the limit with 0. Takes effect with the next message.
    pub(crate) fn set_rate(&self, rate: u64) {
        let rate = if rate == 0 { 0 } else { rate.max(MIN_BYTES_PER_SECOND) };
        self.rate.store(rate, Ordering::Relaxed);
    }

    /// Waits until the rate allows sending `bytes`.
    pub(crate) async fn acquire_bytes(&self, bytes: usize) {
        if let Some(until) = self.reserve(bytes, Instant::now()) {
            sleep_until(until).await;
        }
    }

    /// Reserves bandwidth for `bytes` and returns when they may be sent, or `None` for immediately. Their cost delays
    /// the next caller.
    fn reserve(&self, bytes: usize, now: Instant) -> Option<Instant> {
        let rate = self.rate.load(Ordering::Relaxed);
        if rate == 0 {
            return None;
        }
        let cost_micros = u64::try_from(bytes).unwrap_or(u64::MAX).saturating_mul(1_000_000) / rate;
        let mut next_send_at = self.next_send_at.lock();
        // Unused bandwidth does not accumulate.
        let send_at = next_send_at.map_or(now, |at| at.max(now));
        *next_send_at = Some(send_at + Duration::from_micros(cost_micros));
        (send_at > now).then_some(send_at)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;
    use crate::config::{CHUNK_BYTES_SOFT_LIMIT, HostOptions};

    #[test]
    fn concurrency_limit_prevents_timeouts_at_the_minimum_rate() {
        let throttle = Throttle::new();
        let mut slots: Vec<_> =
            (0..MAX_CONCURRENT_TRANSFERS).filter_map(|_| throttle.acquire_slot().now_or_never()).collect();
        assert_eq!(slots.len(), MAX_CONCURRENT_TRANSFERS);
        assert!(throttle.acquire_slot().now_or_never().is_none());
        slots.pop();
        assert!(throttle.acquire_slot().now_or_never().is_some());

        throttle.set_rate(1);
        let start = Instant::now();
        let send_times =
            (0..MAX_CONCURRENT_TRANSFERS + 1).filter_map(|_| throttle.reserve(CHUNK_BYTES_SOFT_LIMIT, start));
        let longest_wait = send_times.last().expect("all but the first wait") - start;
        assert!(longest_wait * 2 <= Duration::from_millis(HostOptions::default().snapshot_progress_ms));
    }

    #[test]
    fn rate_is_enforced_without_bursts_after_idling() {
        let throttle = Throttle::new();
        let start = Instant::now();
        assert_eq!(throttle.reserve(1 << 30, start), None, "no delay without a rate limit");
        throttle.set_rate(1 << 20);
        assert_eq!(throttle.reserve(1 << 20, start), None);
        assert_eq!(throttle.reserve(1 << 20, start), Some(start + Duration::from_secs(1)));
        assert_eq!(throttle.reserve(1, start), Some(start + Duration::from_secs(2)));
        let later = start + Duration::from_secs(60);
        assert_eq!(throttle.reserve(1 << 20, later), None);
        assert_eq!(throttle.reserve(1, later), Some(later + Duration::from_secs(1)));
    }

    #[test]
    fn rate_below_the_minimum_is_raised() {
        let throttle = Throttle::new();
        throttle.set_rate(1);
        let start = Instant::now();
        throttle.reserve(512 << 10, start);
        assert_eq!(throttle.reserve(1, start), Some(start + Duration::from_secs(1)));
    }
}
