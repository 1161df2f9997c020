//! A limit on the requests per second to one remote server.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

/// Lets so many requests through a second, evenly. Clones share it.
#[derive(Clone)]
pub struct RateLimit {
    per_second: u16,
    next: Arc<Mutex<Option<Instant>>>,
}

// === impl RateLimit ===

impl RateLimit {
    /// So many requests a second; one at least.
    pub fn new(per_second: u16) -> Self {
        Self { per_second: per_second.max(1), next: Arc::default() }
    }

    /// How many requests it lets through a second.
    pub fn per_second(&self) -> u16 {
        self.per_second
    }

    /// Waits for the right to make a request.
    pub async fn wait(&self) {
        let at = self.take(Instant::now(), None);
        sleep_until(at.expect("there is always a time without a deadline")).await;
    }

    /// Waits for the right to make a request, or says at once that there is none before the deadline.
    pub async fn wait_until(&self, deadline: Instant) -> bool {
        match self.take(Instant::now(), Some(deadline)) {
            Some(at) => {
                sleep_until(at).await;
                true
            }
            None => false,
        }
    }

    /// The next time that is free.
    fn take(&self, now: Instant, deadline: Option<Instant>) -> Option<Instant> {
        let mut next = self.next.lock();
        let at = next.map_or(now, |next| next.max(now));
        if deadline.is_some_and(|deadline| at >= deadline) {
            return None;
        }
        *next = Some(at + Duration::from_secs(1) / u32::from(self.per_second));
        Some(at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn requests_are_spread_over_the_second() {
        let limit = RateLimit::new(4);
        let begin = Instant::now();
        for _ in 0..5 {
            limit.clone().wait().await;
        }
        assert_eq!(begin.elapsed(), Duration::from_secs(1));
        assert!(!limit.wait_until(Instant::now() + Duration::from_millis(249)).await);
        assert!(limit.wait_until(Instant::now() + Duration::from_millis(251)).await);
    }
}
