//! Cluster time, which determines the age of lists, business relationships and exemptions.
//!
//! The local system clock may be wrong. Routers poll the nodes' status every few seconds, and each node reports its
//! time. [`mod@compare`] derives one time from those reports, and this process uses it from then on. No check is
//! evaluated until a node has reported. If the clocks agree, cluster time is the system time.

pub mod compare;
mod convert;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use arc_swap::ArcSwapOption;
pub use dnc_core::base::time::{DAY_MS, HOUR_MS, MINUTE_MS};
use dnc_core::verdict::CheckTime;
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use parking_lot::Mutex;
use tokio::sync::watch;
use tracing::{info, warn};

use self::compare::{ClockComparison, ClockOffset, NodeClock, compare};
use self::convert::checked_timestamp;
pub use self::convert::{format_rfc3339, format_time, timestamp_at, utc_date};

/// A day in UTC, which has no daylight saving time.
pub const DAY: Duration = Duration::from_millis(DAY_MS);

/// One per process, because a wrong system clock affects everything on the machine.
static PROCESS_CLOCK: LazyLock<Clock> = LazyLock::new(|| Clock::new(system_now_ms));

/// A clock that synchronizes with the nodes' clocks.
pub struct Clock {
    /// Reads the system clock, in Unix milliseconds.
    system_clock: fn() -> u64,
    last_sync: ArcSwapOption<SyncPoint>,
    synced: watch::Sender<bool>,
    /// Clocks whose skew has already been logged, by process name.
    logged_skews: Mutex<BTreeMap<String, ClockOffset>>,
}

/// The result of the last synchronization.
struct SyncPoint {
    /// The cluster time at `synced_at`, in Unix milliseconds.
    cluster_ms: u64,
    synced_at: Instant,
    /// The offset of the system clock at that instant.
    offset: ClockOffset,
}

/// The clock that all code in this process shares.
pub fn process_clock() -> &'static Clock {
    &PROCESS_CLOCK
}

/// The current time for evaluating checks, or `None` until a node has reported its time.
pub fn synced_now() -> Option<CheckTime> {
    process_clock().synced_now()
}

/// The current time for displaying the status of lists. Uses the system clock until a node has reported its time.
pub fn now() -> CheckTime {
    to_check_time(now_ms())
}

/// The current date in UTC.
pub fn today() -> Date {
    now().today
}

/// The cluster time in Unix milliseconds.
pub fn now_ms() -> u64 {
    process_clock().now_ms()
}

/// The cluster time as a [`Timestamp`].
pub fn timestamp() -> Timestamp {
    checked_timestamp(now_ms()).unwrap_or_default()
}

fn to_check_time(ms: u64) -> CheckTime {
    CheckTime { today: checked_timestamp(ms).unwrap_or_default().to_zoned(TimeZone::UTC).date(), ms }
}

fn system_now_ms() -> u64 {
    u64::try_from(Timestamp::now().as_millisecond()).unwrap_or(0)
}

// === impl Clock ===

impl Clock {
    /// Creates an unsynchronized clock on top of a system clock that returns Unix milliseconds.
    pub fn new(system_clock: fn() -> u64) -> Clock {
        Clock {
            system_clock,
            last_sync: ArcSwapOption::empty(),
            synced: watch::Sender::new(false),
            logged_skews: Mutex::default(),
        }
    }

    /// The cluster time in Unix milliseconds, or the system time until the first synchronization.
    pub fn now_ms(&self) -> u64 {
        let system_ms = (self.system_clock)();
        self.last_sync
            .load()
            .as_ref()
            .map_or(system_ms, |last_sync| last_sync.now_ms(system_ms, last_sync.synced_at.elapsed()))
    }

    /// The current time for evaluating checks, or `None` until the first synchronization.
    pub fn synced_now(&self) -> Option<CheckTime> {
        self.last_sync.load().is_some().then(|| to_check_time(self.now_ms()))
    }

    /// How far the system clock is ahead of cluster time, in milliseconds.
    pub fn offset_ms(&self) -> i64 {
        self.last_sync.load().as_ref().map_or(0, |last_sync| last_sync.offset.0)
    }

    /// Waits for the first synchronization.
    pub async fn wait_for_sync(&self) {
        // Cannot fail, because `self` owns the sender.
        let _ = self.synced.subscribe().wait_for(|synced| *synced).await;
    }

    /// Compares the system clock with the nodes' clocks. Returns `None` if no node reported its time.
    pub fn compare(&self, node_clocks: &[NodeClock]) -> Option<ClockComparison> {
        compare((self.system_clock)(), node_clocks)
    }

    /// Synchronizes with the times that the nodes reported. Once synchronized, the clock changes only if a majority of
    /// nodes reported.
    pub fn synchronize(&self, node_clocks: &[NodeClock]) {
        let Some(comparison) = self.compare(node_clocks) else { return };
        if comparison.has_majority || self.last_sync.load().is_none() {
            let last_sync =
                SyncPoint { cluster_ms: comparison.now_ms, synced_at: Instant::now(), offset: comparison.router };
            self.last_sync.store(Some(Arc::new(last_sync)));
            self.synced.send_replace(true);
        }
        self.report_skew(&comparison);
    }

    /// Updates the offset gauges, and logs when each clock's skew starts and ends.
    fn report_skew(&self, comparison: &ClockComparison) {
        let largest_offset =
            comparison.nodes.iter().map(|(_, offset)| *offset).max_by_key(|offset| offset.0.unsigned_abs());
        for (label, offset) in [("router", comparison.router), ("nodes", largest_offset.unwrap_or_default())] {
            metrics::gauge!("dnc_clock_off_seconds", "of" => label).set(offset.0 as f64 / 1_000.0);
        }
        let nodes = comparison.nodes.iter().map(|(node, offset)| (format!("node {node}"), *offset));
        let mut logged_skews = self.logged_skews.lock();
        for (process, offset) in nodes.chain([("this router".to_owned(), comparison.router)]) {
            match (offset.is_skewed(), logged_skews.contains_key(&process)) {
                (true, false) => {
                    warn!(process, "clock skew detected: {offset}; using the cluster's time instead");
                    logged_skews.insert(process, offset);
                }
                (false, true) => {
                    info!(process, "clock skew resolved");
                    logged_skews.remove(&process);
                }
                _ => {}
            }
        }
    }
}

// === impl SyncPoint ===

impl SyncPoint {
    /// The cluster time `elapsed` after this synchronization.
    ///
    /// There are 2 estimates: the corrected system time, and the synchronized time plus `elapsed`. They differ if the
    /// machine was suspended or its clock was changed. Until the next synchronization the later one wins, because it is
    /// safer to overestimate the age of a list.
    fn now_ms(&self, system_ms: u64, elapsed: Duration) -> u64 {
        let elapsed = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
        system_ms.saturating_add_signed(-self.offset.0).max(self.cluster_ms.saturating_add(elapsed))
    }
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;
    use crate::compare::tests::clocks_of_nodes;

    /// Noon on December 20, 2026.
    const NOW_MS: u64 = 1_797_768_000_000;

    fn ten_days_behind() -> u64 {
        NOW_MS - 10 * DAY_MS
    }

    fn today(clock: &Clock) -> Option<Date> {
        clock.synced_now().map(|now| now.today)
    }

    #[tokio::test]
    async fn clock_is_unsynced_until_a_node_reports_its_time() {
        let clock = Clock::new(ten_days_behind);
        assert_eq!(today(&clock), None);
        clock.synchronize(&clocks_of_nodes([None, None, None]));
        assert_eq!(today(&clock), None);
        clock.synchronize(&clocks_of_nodes([None, None, Some(NOW_MS)]));
        clock.wait_for_sync().await;
        assert_eq!(today(&clock), Some(date(2026, 12, 20)));
        assert_eq!(clock.offset_ms(), -864_000_000);
    }

    #[test]
    fn minority_of_nodes_cannot_change_a_synced_clock() {
        let clock = Clock::new(ten_days_behind);
        clock.synchronize(&clocks_of_nodes([Some(NOW_MS), Some(NOW_MS), None]));
        clock.synchronize(&clocks_of_nodes([Some(NOW_MS + 900 * DAY_MS), None, None]));
        assert_eq!(today(&clock), Some(date(2026, 12, 20)));
        clock.synchronize(&clocks_of_nodes([Some(NOW_MS + 900 * DAY_MS), Some(NOW_MS), Some(NOW_MS)]));
        assert_eq!(today(&clock), Some(date(2026, 12, 20)));
    }

    #[test]
    fn time_never_goes_backward_between_syncs() {
        let elapsed = Duration::from_secs(2);
        let in_sync = SyncPoint { cluster_ms: NOW_MS, synced_at: Instant::now(), offset: ClockOffset(0) };
        assert_eq!(in_sync.now_ms(NOW_MS + 2_000, elapsed), NOW_MS + 2_000);
        assert_eq!(in_sync.now_ms(NOW_MS - 10 * DAY_MS, elapsed), NOW_MS + 2_000, "the machine's clock was set back");
        assert_eq!(in_sync.now_ms(NOW_MS + 3 * DAY_MS, elapsed), NOW_MS + 3 * DAY_MS, "the machine slept");
        let ahead = SyncPoint { offset: ClockOffset(864_000_000), ..in_sync };
        assert_eq!(ahead.now_ms(NOW_MS + 2_000, elapsed), NOW_MS + 2_000, "the machine's clock was corrected");
    }
}
