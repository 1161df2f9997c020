//! Per-key rate limiting with the generic cell rate algorithm (GCRA, ITU-T I.371), which needs one integer of state per
//! key.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Burst tolerance: a client may run 1 second ahead of its rate.
const BURST_NANOS: u64 = NANOS_PER_SEC;
const NANOS_PER_SEC: u64 = 1_000_000_000;

/// Limits the phone numbers that a client can check per second.
///
/// A client within its limit may send a request of any size, and the cost delays its later requests. A batch of 1,000
/// numbers therefore counts as 1,000 checks, but no batch is too large for a small limit.
#[derive(Debug)]
pub struct RateLimiter {
    nanos_per_number: u64,
    /// The time at which all usage so far is paid off (GCRA's theoretical arrival time), in nanoseconds on the clock of
    /// `now`.
    busy_until: AtomicU64,
}

// === impl RateLimiter ===

impl RateLimiter {
    /// Creates a limiter. A rate of 0 is treated as 1.
    pub fn new(numbers_per_s: u32) -> RateLimiter {
        RateLimiter { nanos_per_number: NANOS_PER_SEC / u64::from(numbers_per_s.max(1)), busy_until: AtomicU64::new(0) }
    }

    /// The delay until the next request is allowed, or zero if it is allowed now. `now` can be measured from any epoch,
    /// as long as all calls use the same one.
    pub fn wait_time(&self, now: Duration) -> Duration {
        let allowed = nanos(now).saturating_add(BURST_NANOS);
        Duration::from_nanos(self.busy_until.load(Ordering::Relaxed).saturating_sub(allowed))
    }

    /// Charges a request for `numbers` phone numbers against the limit.
    pub fn spend(&self, numbers: usize, now: Duration) {
        let cost = self.nanos_per_number.saturating_mul(numbers as u64);
        let advance = |busy: u64| Some(busy.max(nanos(now)).saturating_add(cost));
        // Cannot fail, because the closure always returns `Some`.
        let _ = self.busy_until.fetch_update(Ordering::Relaxed, Ordering::Relaxed, advance);
    }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn allows_one_second_burst_then_steady_rate() {
        let rate = RateLimiter::new(10);
        let mut admitted = 0;
        while rate.wait_time(SECOND).is_zero() {
            rate.spend(1, SECOND);
            admitted += 1;
        }
        assert_eq!(admitted, 11);
        assert_eq!(rate.wait_time(SECOND), SECOND / 10);
        assert!(rate.wait_time(SECOND + SECOND / 10).is_zero());
    }

    #[test]
    fn batch_cost_delays_later_requests() {
        let rate = RateLimiter::new(100);
        assert!(rate.wait_time(SECOND).is_zero());
        rate.spend(1_000, SECOND);
        assert_eq!(rate.wait_time(SECOND), SECOND * 9);
        assert!(rate.wait_time(SECOND * 10).is_zero());
    }
}
