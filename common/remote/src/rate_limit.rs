//! A limit on the requests per second to one remote server.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

/// Spaces requests evenly at a fixed rate. Clones share the limit.
#[derive(Clone)]
pub struct RateLimit {
    per_second: u16,
    next_slot: Arc<Mutex<Option<Instant>>>,
}

// === impl RateLimit ===

impl RateLimit {
    /// Creates a limit of `per_second` requests per second, at least 1.
    pub fn new(per_second: u16) -> Self {
        Self { per_second: per_second.max(1), next_slot: Arc::default() }
    }

    /// The allowed number of requests per second.
    pub fn per_second(&self) -> u16 {
        self.per_second
    }

    /// Waits until the next request may be sent.
    pub async fn wait(&self) {
        let slot = self.reserve(Instant::now(), None);
        sleep_until(slot.expect("reserving without a deadline cannot fail")).await;
    }

    /// Like [`Self::wait`], but returns `false` immediately if no slot is free before the deadline.
    pub async fn wait_with_deadline(&self, deadline: Instant) -> bool {
        match self.reserve(Instant::now(), Some(deadline)) {
            Some(slot) => {
                sleep_until(slot).await;
                true
            }
            None => false,
        }
    }

    /// Reserves the next free time slot. Returns `None` if it is not before the deadline.
    fn reserve(&self, now: Instant, deadline: Option<Instant>) -> Option<Instant> {
        let mut next = self.next_slot.lock();
        let slot = next.map_or(now, |next| next.max(now));
        if deadline.is_some_and(|deadline| slot >= deadline) {
            return None;
        }
        *next = Some(slot + Duration::from_secs(1) / u32::from(self.per_second));
        Some(slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn requests_are_spread_over_the_second() {
        let limit = RateLimit::new(4);
        let start = Instant::now();
        for _ in 0..5 {
            limit.clone().wait().await;
        }
        assert_eq!(start.elapsed(), Duration::from_secs(1));
        assert!(!limit.wait_with_deadline(Instant::now() + Duration::from_millis(249)).await);
        assert!(limit.wait_with_deadline(Instant::now() + Duration::from_millis(251)).await);
    }
}
