//! Computes staggered retry delays for rejected clients. Each client gets its own time slot, by which the router should
//! have completed several more requests. No I/O and no clock.
//!
//! One rejection should cost a dialer a few milliseconds, not a second. But rejections have a cost too: with 5 times as
//! many clients as admission slots, throughput is 14% lower if all retry after 100 ms than after 1 second. So the delay
//! grows with the number of rejected clients.

use std::time::Duration;

const MIN_DELAY: Duration = Duration::from_millis(10);
const MAX_DELAY: Duration = Duration::from_secs(1);
/// The minimum period over which throughput is measured.
const SAMPLE_PERIOD: Duration = Duration::from_millis(100);
/// The requests that should complete for each client that retries.
const COMPLETIONS_PER_RETRY: u32 = 8;

/// Assigns retry times to rejected clients.
#[derive(Debug, Default)]
pub struct RetrySchedule {
    /// The start of the current measurement. `completed` is the request count at that time.
    sample_start: Duration,
    completed: u64,
    /// The average time between completions at full load, once it is measured.
    interval: Option<Duration>,
    /// The latest retry time that was assigned.
    last_retry: Duration,
}

// === impl RetrySchedule ===

impl RetrySchedule {
    /// Returns the retry delay for a client that was rejected with `in_flight` slots in use. `completed` is the total
    /// number of requests completed so far.
    pub fn next_delay(&mut self, now: Duration, completed: u64, in_flight: usize) -> Duration {
        let elapsed = now.saturating_sub(self.sample_start);
        if elapsed >= SAMPLE_PERIOD {
            let count = u32::try_from(completed - self.completed).unwrap_or(u32::MAX);
            // A longer period without rejections had free slots, so it does not show the throughput at full load.
            if elapsed <= MAX_DELAY {
                self.interval = Some(elapsed / count.max(1));
            }
            (self.sample_start, self.completed) = (now, completed);
        }
        // Without a measurement, assume that all requests in flight complete within one sample period.
        let interval =
            self.interval.unwrap_or_else(|| SAMPLE_PERIOD / u32::try_from(in_flight).unwrap_or(u32::MAX).max(1));
        self.last_retry =
            (self.last_retry.max(now + MIN_DELAY) + interval * COMPLETIONS_PER_RETRY).min(now + MAX_DELAY);
        self.last_retry - now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates 500 ms with these numbers of rejections and completions per millisecond. Returns the last delay.
    fn last_delay(rejected: usize, completed: u64) -> Duration {
        let mut schedule = RetrySchedule::default();
        let mut delay = Duration::ZERO;
        for ms in 1..=500 {
            for _ in 0..rejected {
                delay = schedule.next_delay(Duration::from_secs(9) + Duration::from_millis(ms), ms * completed, 4_096);
            }
        }
        delay
    }

    #[test]
    fn delay_grows_with_rejections_up_to_one_second() {
        assert!(last_delay(1, 50) < MIN_DELAY * 2);
        let moderate = last_delay(8, 50);
        assert!((MIN_DELAY * 5..MAX_DELAY).contains(&moderate), "{moderate:?}");
        assert_eq!(last_delay(100, 50), MAX_DELAY);
        assert_eq!(last_delay(1, 0), MAX_DELAY, "no request completes");
    }

    #[test]
    fn simultaneous_rejections_get_staggered_delays() {
        let mut schedule = RetrySchedule::default();
        let delays: Vec<Duration> = (0..1_000).map(|_| schedule.next_delay(MAX_DELAY * 9, 0, 4_096)).collect();
        assert!(delays.windows(2).all(|pair| pair[0] < pair[1]), "{delays:?}");
        assert!(schedule.next_delay(MAX_DELAY * 20, 0, 4_096) < MIN_DELAY * 2, "the delay resets after an idle period");
    }
}
