//! When refused callers come back: each in a turn of its own, which comes as soon as the router has answered some others. Without I/O
//! and clocks.
//!
//! A dialer that is refused once loses some milliseconds by it and no second. Yet to refuse costs too: with five times as many
//! callers as places, a seventh less is answered when all of them come back after 100 ms than when they come after a second. So the more
//! of them there are, the longer they wait.

use std::time::Duration;

/// The shortest wait, and the longest.
const SHORTEST: Duration = Duration::from_millis(10);
const LONGEST: Duration = Duration::from_secs(1);
/// Over so long it is measured how fast requests are answered.
const MEASURE: Duration = Duration::from_millis(100);
/// Requests that are answered for each caller that comes back.
const ANSWERED_EACH: u32 = 8;

/// The turns of those who were refused.
#[derive(Debug, Default)]
pub struct Turns {
    /// When measuring began, and how many requests had been answered by then.
    since: Duration,
    answered: u64,
    /// How long one takes to be answered while others wait, once that is known.
    each: Option<Duration>,
    /// When the last turn is.
    last: Duration,
}

// === impl Turns ===

impl Turns {
    /// How long one more caller is to wait who found so many places taken. `answered`: requests so far.
    pub fn next(&mut self, now: Duration, answered: u64, places: usize) -> Duration {
        let past = now.saturating_sub(self.since);
        if past >= MEASURE {
            let count = u32::try_from(answered - self.answered).unwrap_or(u32::MAX);
            // Over a longer time there were places free, which says nothing of how fast requests are answered when there are none.
            if past <= LONGEST {
                self.each = Some(past / count.max(1));
            }
            (self.since, self.answered) = (now, answered);
        }
        // Until it is known, as if all of them were answered within that time.
        let each = self.each.unwrap_or_else(|| MEASURE / u32::try_from(places).unwrap_or(u32::MAX).max(1));
        self.last = (self.last.max(now + SHORTEST) + each * ANSWERED_EACH).min(now + LONGEST);
        self.last - now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Has callers refused every millisecond for half a second, while so many requests are answered in each; the last wait.
    fn wait(refused: usize, answered: u64) -> Duration {
        let mut turns = Turns::default();
        let mut wait = Duration::ZERO;
        for ms in 1..=500 {
            for _ in 0..refused {
                wait = turns.next(Duration::from_secs(9) + Duration::from_millis(ms), ms * answered, 4_096);
            }
        }
        wait
    }

    #[test]
    fn few_who_are_refused_come_back_soon_and_many_later_but_within_a_second() {
        assert!(wait(1, 50) < SHORTEST * 2);
        let some = wait(8, 50);
        assert!((SHORTEST * 5..LONGEST).contains(&some), "{some:?}");
        assert_eq!(wait(100, 50), LONGEST);
        assert_eq!(wait(1, 0), LONGEST, "nothing is answered");
    }

    #[test]
    fn those_who_are_refused_at_a_time_come_back_one_after_the_other() {
        let mut turns = Turns::default();
        let waits: Vec<Duration> = (0..1_000).map(|_| turns.next(LONGEST * 9, 0, 4_096)).collect();
        assert!(waits.windows(2).all(|two| two[0] < two[1]), "{waits:?}");
        assert!(turns.next(LONGEST * 20, 0, 4_096) < SHORTEST * 2, "later it starts over");
    }
}
