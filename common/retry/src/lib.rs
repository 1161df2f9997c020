//! How the whole program repeats work: [`retry`] repeats an operation that failed, with the delays of a
//! [`RetryPolicy`], and [`Periodic`] runs a background task in rounds.
//!
//! The caller decides what is retryable. A loop that changes its target or its delay between attempts drives a
//! [`Backoff`] itself. All waits use tokio's clock and only jitter is random, so the simulation stays deterministic.

mod attempts;
mod periodic;

use std::time::Duration;

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

pub use self::attempts::{retry, retry_until_done};
pub use self::periodic::Periodic;

/// How delays between attempts grow: each is twice the previous one, up to a maximum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetryPolicy {
    first: Duration,
    max: Duration,
    jitter: bool,
}

/// The delays of one retry loop.
#[derive(Clone, Debug)]
pub struct Backoff {
    policy: RetryPolicy,
    next: Duration,
}

/// Waits for `delay`. Returns false if `stop` is canceled first.
async fn pause(delay: Duration, stop: Option<&CancellationToken>) -> bool {
    match stop {
        Some(stop) => stop.run_until_cancelled(sleep(delay)).await.is_some(),
        None => {
            sleep(delay).await;
            true
        }
    }
}

// === impl RetryPolicy ===

impl RetryPolicy {
    /// Delays from `first` to `max`, each shortened at random by up to 50%, so that clients that failed together do not
    /// retry together.
    pub const fn jittered(first: Duration, max: Duration) -> Self {
        Self { first, max, jitter: true }
    }

    /// Delays from `first` to `max`. Code that runs in the deterministic simulation needs this, because the seed must
    /// decide every delay.
    pub const fn without_jitter(first: Duration, max: Duration) -> Self {
        Self { first, max, jitter: false }
    }

    /// The same delay before every retry.
    pub const fn fixed(delay: Duration) -> Self {
        Self::without_jitter(delay, delay)
    }

    /// Starts a retry loop.
    pub const fn backoff(self) -> Backoff {
        Backoff { policy: self, next: self.first }
    }
}

// === impl Backoff ===

impl Backoff {
    /// The delay before the next attempt.
    pub fn next_delay(&mut self) -> Duration {
        let delay = self.next;
        self.next = delay.saturating_mul(2).min(self.policy.max);
        if self.policy.jitter { delay.mul_f64(rand::random_range(0.5..=1.0)) } else { delay }
    }

    /// The longest that the next delay can be. Does not advance the sequence.
    pub fn peek(&self) -> Duration {
        self.next
    }

    /// Returns to the first delay, after a success.
    pub fn reset(&mut self) {
        self.next = self.policy.first;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: fn(u64) -> Duration = Duration::from_millis;

    #[test]
    fn delays_double_up_to_the_maximum_and_restart_after_a_reset() {
        let mut backoff = RetryPolicy::without_jitter(MS(50), MS(300)).backoff();
        assert_eq!([(); 5].map(|()| backoff.next_delay()), [50, 100, 200, 300, 300].map(MS));
        backoff.reset();
        assert_eq!(backoff.next_delay(), MS(50));
    }

    #[test]
    fn jitter_shortens_a_delay_by_half_at_most() {
        let mut backoff = RetryPolicy::jittered(MS(50), MS(2_000)).backoff();
        let mut shortened = 0;
        for _ in 0..100 {
            let (longest, delay) = (backoff.peek(), backoff.next_delay());
            assert!((longest / 2..=longest).contains(&delay), "{delay:?} of {longest:?}");
            shortened += usize::from(delay < longest);
        }
        assert!(shortened > 0);
    }
}
