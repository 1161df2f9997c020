//! The time, by the cluster's clock: the age of lists, business relationships and exemptions go by it.
//!
//! This machine's clock may be wrong. Every few seconds, when routers ask the nodes how they stand, each node says what time it
//! is; [`compare`] makes one time of that, and from then on this process goes by it. As long as nobody has told, nothing is
//! judged. Clocks that agree change nothing: the time is this machine's.

pub mod compare;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use arc_swap::ArcSwapOption;
use dnc_core::verdict::Now;
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use parking_lot::Mutex;
use tokio::sync::watch;
use tracing::{info, warn};

use self::compare::{ClockComparison, ClockOffset, NodeClock, compare};

/// This process's: a machine has one clock, which is wrong for all that runs on it.
static PROCESS: LazyLock<Clock> = LazyLock::new(|| Clock::over(machine_ms));

/// A clock that is set by those of the nodes.
pub struct Clock {
    /// The machine's, milliseconds since 1970.
    machine: fn() -> u64,
    set: ArcSwapOption<Set>,
    is_set: watch::Sender<bool>,
    /// Clocks that were told to be wrong, by the names of their processes.
    told: Mutex<BTreeMap<String, ClockOffset>>,
}

/// How a clock was set last.
struct Set {
    /// To what time, milliseconds since 1970, and when.
    ms: u64,
    at: Instant,
    /// How far the machine's was off then.
    off: ClockOffset,
}

/// The clock of this process.
pub fn process() -> &'static Clock {
    &PROCESS
}

/// Now, for judging; none until a node has told what time it is.
pub fn judging() -> Option<Now> {
    process().judging()
}

/// Now, for whatever shows how lists would be judged.
pub fn now() -> Now {
    at(now_ms())
}

/// The UTC date.
pub fn today() -> Date {
    now().today
}

/// Milliseconds since 1970.
pub fn now_ms() -> u64 {
    process().now_ms()
}

/// The same as a moment.
pub fn timestamp() -> Timestamp {
    moment(now_ms()).unwrap_or_default()
}

/// A moment, milliseconds since 1970, as text (RFC 3339); empty if it is none.
pub fn time(ms: u64) -> String {
    moment(ms).map(|at| at.to_string()).unwrap_or_default()
}

fn moment(ms: u64) -> Option<Timestamp> {
    i64::try_from(ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok())
}

fn at(ms: u64) -> Now {
    Now { today: moment(ms).unwrap_or_default().to_zoned(TimeZone::UTC).date(), ms }
}

fn machine_ms() -> u64 {
    u64::try_from(Timestamp::now().as_millisecond()).unwrap_or(0)
}

// === impl Clock ===

impl Clock {
    /// A clock over that of a machine. Nobody has set it.
    pub fn over(machine: fn() -> u64) -> Clock {
        Clock { machine, set: ArcSwapOption::empty(), is_set: watch::Sender::new(false), told: Mutex::default() }
    }

    /// Milliseconds since 1970.
    pub fn now_ms(&self) -> u64 {
        let machine_ms = (self.machine)();
        self.set.load().as_ref().map_or(machine_ms, |set| set.now_ms(machine_ms, set.at.elapsed()))
    }

    /// Now, for judging; none until it is set.
    pub fn judging(&self) -> Option<Now> {
        self.set.load().is_some().then(|| at(self.now_ms()))
    }

    /// By how many milliseconds the machine's clock is ahead.
    pub fn off_ms(&self) -> i64 {
        self.set.load().as_ref().map_or(0, |set| set.off.0)
    }

    /// Returns once it is set.
    pub async fn is_set(&self) {
        // It holds the sender itself.
        let _ = self.is_set.subscribe().wait_for(|is_set| *is_set).await;
    }

    /// The nodes' clocks and the machine's, compared.
    pub fn compare(&self, told: &[NodeClock]) -> Option<ClockComparison> {
        compare((self.machine)(), told)
    }

    /// Sets it by what the nodes say. What only some of them say does not set it anew: it goes on from where it was set.
    pub fn heed(&self, told: &[NodeClock]) {
        let Some(compared) = self.compare(told) else { return };
        if compared.by_most || self.set.load().is_none() {
            let set = Set { ms: compared.now_ms, at: Instant::now(), off: compared.router };
            self.set.store(Some(Arc::new(set)));
            self.is_set.send_replace(true);
        }
        self.tell(&compared);
    }

    /// Shows how far clocks are off, and says so of each when that begins and ends.
    fn tell(&self, compared: &ClockComparison) {
        let farthest = compared.nodes.iter().map(|(_, off)| *off).max_by_key(|off| off.0.unsigned_abs());
        for (of, off) in [("router", compared.router), ("nodes", farthest.unwrap_or_default())] {
            metrics::gauge!("dnc_clock_off_seconds", "of" => of).set(off.0 as f64 / 1_000.0);
        }
        let nodes = compared.nodes.iter().map(|(node, off)| (format!("node {node}"), *off));
        let mut told = self.told.lock();
        for (process, off) in nodes.chain([("this router".to_owned(), compared.router)]) {
            match (off.is_off(), told.contains_key(&process)) {
                (true, false) => {
                    warn!(process, "clock skew detected: {off}; using the cluster's time instead");
                    told.insert(process, off);
                }
                (false, true) => {
                    info!(process, "clock skew resolved");
                    told.remove(&process);
                }
                _ => {}
            }
        }
    }
}

// === impl Set ===

impl Set {
    /// What time it is, so long after: by the machine's clock, put right, or by the time that has passed. They differ if the machine
    /// slept, or if its clock was set meanwhile; until the nodes are heard again the later one counts, by which lists are older.
    fn now_ms(&self, machine_ms: u64, passed: Duration) -> u64 {
        let passed = u64::try_from(passed.as_millis()).unwrap_or(u64::MAX);
        machine_ms.saturating_add_signed(-self.off.0).max(self.ms.saturating_add(passed))
    }
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;
    use crate::compare::tests::clocks_of_nodes;

    /// Noon on 20 December 2026, and a machine that is ten days behind.
    const NOW: u64 = 1_797_768_000_000;
    const DAY: u64 = 86_400_000;

    fn slow() -> u64 {
        NOW - 10 * DAY
    }

    fn today(clock: &Clock) -> Option<Date> {
        clock.judging().map(|now| now.today)
    }

    #[tokio::test]
    async fn nothing_is_judged_before_a_node_has_told_the_time_and_then_all_by_that() {
        let clock = Clock::over(slow);
        assert_eq!(today(&clock), None);
        clock.heed(&clocks_of_nodes([None, None, None]));
        assert_eq!(today(&clock), None);
        clock.heed(&clocks_of_nodes([None, None, Some(NOW)]));
        clock.is_set().await;
        assert_eq!(today(&clock), Some(date(2026, 12, 20)));
        assert_eq!(clock.off_ms(), -864_000_000);
    }

    #[test]
    fn a_minority_of_nodes_does_not_set_a_clock_anew() {
        let clock = Clock::over(slow);
        clock.heed(&clocks_of_nodes([Some(NOW), Some(NOW), None]));
        clock.heed(&clocks_of_nodes([Some(NOW + 900 * DAY), None, None]));
        assert_eq!(today(&clock), Some(date(2026, 12, 20)));
        clock.heed(&clocks_of_nodes([Some(NOW + 900 * DAY), Some(NOW), Some(NOW)]));
        assert_eq!(today(&clock), Some(date(2026, 12, 20)));
    }

    #[test]
    fn between_two_rounds_no_list_gets_younger() {
        let after = Duration::from_secs(2);
        let agrees = Set { ms: NOW, at: Instant::now(), off: ClockOffset(0) };
        assert_eq!(agrees.now_ms(NOW + 2_000, after), NOW + 2_000);
        assert_eq!(agrees.now_ms(NOW - 10 * DAY, after), NOW + 2_000, "the machine's clock was set back");
        assert_eq!(agrees.now_ms(NOW + 3 * DAY, after), NOW + 3 * DAY, "the machine slept");
        let ahead = Set { off: ClockOffset(864_000_000), ..agrees };
        assert_eq!(ahead.now_ms(NOW + 2_000, after), NOW + 2_000, "the machine's clock was put right");
    }
}
