//! Evaluates disk health as a pure function of timestamped observations.

use std::fmt;
use std::mem::discriminant;
use std::time::Duration;

use super::DiskOptions;
use crate::error::ENOSPC_MESSAGE;

/// The result of polling a disk once.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observation {
    /// How long the current fsync has been running, if there is one.
    pub syncing_for: Option<Duration>,
    /// The error from an earlier write or sync. It persists until the store is reopened.
    pub failure: Option<String>,
    /// `None` if the disk space could not be determined.
    pub space: Option<DiskSpace>,
}

/// Disk space, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// The space available to unprivileged users.
    pub free: u64,
    /// The size of the file system.
    pub total: u64,
}

/// The reason that a disk is unhealthy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskProblem {
    /// Free space is below the required minimum.
    Full(Shortage),
    /// An fsync is taking too long.
    Stalled,
    /// A write or a sync has failed.
    Failed(String),
}

/// A shortage of disk space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shortage {
    /// The bytes that are free.
    pub free: u64,
    /// The bytes that must be free.
    pub needed: u64,
}

/// The health state of a disk. Times are measured from an arbitrary fixed point.
#[derive(Debug, Default)]
pub struct DiskHealth {
    /// The current or recent problem.
    problem: Option<DiskProblem>,
    /// When a problem was last observed.
    last_unhealthy_at: Duration,
    /// When space was last short, or a write failure was first observed.
    last_full_at: Duration,
}

// === impl DiskHealth ===

impl DiskHealth {
    /// Records an observation and returns the current problem. A disk becomes unhealthy immediately but recovers only
    /// after the recovery delay (`well_after_ms`), so that a flapping disk does not move leaderships back and forth.
    pub fn observe(&mut self, now: Duration, observation: &Observation, options: &DiskOptions) -> Option<&DiskProblem> {
        let newly_failed = observation.failure.is_some() && !matches!(self.problem, Some(DiskProblem::Failed(_)));
        if newly_failed || shortage(observation, options).is_some() {
            self.last_full_at = now;
        }
        match diagnose(observation, options) {
            Some(problem) => {
                self.problem = Some(problem);
                self.last_unhealthy_at = now;
            }
            None if now.saturating_sub(self.last_unhealthy_at) >= Duration::from_millis(options.well_after_ms) => {
                self.problem = None;
            }
            None => {}
        }
        self.problem.as_ref()
    }

    /// Whether the store should be reopened: a write failed because the disk was full, and space has been available for
    /// the recovery delay. Any other failure needs an operator.
    pub fn should_reopen(&self, now: Duration, options: &DiskOptions) -> bool {
        let is_disk_full = |error: &str| error.contains(ENOSPC_MESSAGE);
        matches!(&self.problem, Some(DiskProblem::Failed(error)) if is_disk_full(error))
            && now.saturating_sub(self.last_full_at) >= Duration::from_millis(options.well_after_ms)
    }
}

/// Returns the most severe problem in an observation.
fn diagnose(observation: &Observation, options: &DiskOptions) -> Option<DiskProblem> {
    if let Some(error) = &observation.failure {
        return Some(DiskProblem::Failed(error.clone()));
    }
    if observation.syncing_for.is_some_and(|time| time > Duration::from_millis(options.stall_ms)) {
        return Some(DiskProblem::Stalled);
    }
    shortage(observation, options).map(DiskProblem::Full)
}

/// Returns `None` if there is enough free space, or the amount is unknown.
fn shortage(observation: &Observation, options: &DiskOptions) -> Option<Shortage> {
    let space = observation.space?;
    let (free, needed) = (space.free, required_free_bytes(space, options));
    (free < needed).then_some(Shortage { free, needed })
}

/// The minimum free space for a disk of this size.
pub fn required_free_bytes(space: DiskSpace, options: &DiskOptions) -> u64 {
    (space.total / 100 * options.free_percent_min).max(options.free_mib_min << 20)
}

impl DiskProblem {
    /// Whether the disk lacks space even for entries replicated from other leaders.
    pub fn rejects_appends(&self) -> bool {
        matches!(self, Self::Full(_))
    }

    /// Whether both are the same variant, ignoring their details.
    pub fn is_same_kind(&self, other: &Self) -> bool {
        discriminant(self) == discriminant(other)
    }
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} MiB free, {} MiB required", self.free >> 20, self.needed >> 20)
    }
}

impl fmt::Display for DiskProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Full(shortage) => write!(f, "its disk is full: {shortage}"),
            Self::Stalled => f.write_str("its disk is stalled: an fsync has not returned"),
            Self::Failed(error) if error.contains(ENOSPC_MESSAGE) => {
                write!(f, "its disk is full, or was: a write failed; the store reopens once there is space: {error}")
            }
            Self::Failed(error) => write!(f, "its disk failed, and the process must be restarted: {error}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const MIB: u64 = 1 << 20;

    fn options() -> DiskOptions {
        DiskOptions::default()
    }

    fn millis(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn syncing(ms: u64) -> Observation {
        Observation { syncing_for: Some(millis(ms)), ..Observation::default() }
    }

    fn with_free_mib(free: u64, total: u64) -> Observation {
        Observation { space: Some(DiskSpace { free: free * MIB, total: total * MIB }), ..Observation::default() }
    }

    #[test]
    fn disk_turns_unhealthy_immediately_and_recovers_after_a_delay() {
        let mut health = DiskHealth::default();
        assert_eq!(health.observe(millis(0), &syncing(2_000), &options()), None);
        assert_eq!(health.observe(millis(100), &syncing(2_001), &options()), Some(&DiskProblem::Stalled));
        assert_eq!(health.observe(millis(200), &Observation::default(), &options()), Some(&DiskProblem::Stalled));
        assert_eq!(health.observe(millis(10_099), &Observation::default(), &options()), Some(&DiskProblem::Stalled));
        assert_eq!(health.observe(millis(10_100), &Observation::default(), &options()), None);
    }

    #[test]
    fn disk_is_full_below_either_threshold() {
        let full =
            |observation| DiskHealth::default().observe(millis(0), &observation, &options()).map(ToString::to_string);
        let message = |free, needed| Some(format!("its disk is full: {free} MiB free, {needed} MiB required"));
        assert_eq!(full(with_free_mib(256, 1_000)), None);
        assert_eq!(full(with_free_mib(255, 1_000)), message(255, 256));
        assert_eq!(full(with_free_mib(2_000, 100_000)), None);
        assert_eq!(full(with_free_mib(1_999, 100_000)), message(1_999, 2_000));
    }

    #[test]
    fn store_reopens_after_enospc_once_space_stays_available() {
        let failed = |error: &str, space| Observation { failure: Some(error.into()), ..with_free_mib(space, 1_000) };
        let enospc = "IO error: No space left on device: While appending to file";
        let mut health = DiskHealth::default();
        health.observe(millis(1_000), &failed(enospc, 0), &options());
        for (now, space, should_reopen) in
            [(5_000, 0, false), (6_000, 900, false), (14_999, 900, false), (15_000, 900, true)]
        {
            health.observe(millis(now), &failed(enospc, space), &options());
            assert_eq!(health.should_reopen(millis(now), &options()), should_reopen, "{now}");
        }
        // ENOSPC proves that the disk was full, regardless of the configured thresholds.
        let mut health = DiskHealth::default();
        for (now, should_reopen) in [(60_000, false), (69_999, false), (70_000, true)] {
            health.observe(millis(now), &failed(enospc, 900), &options());
            assert_eq!(health.should_reopen(millis(now), &options()), should_reopen, "{now}");
        }
        let mut health = DiskHealth::default();
        for now in [60_000, 90_000] {
            health.observe(millis(now), &failed("EIO", 900), &options());
            assert!(!health.should_reopen(millis(now), &options()));
        }
    }

    #[test]
    fn failed_sync_takes_precedence_and_full_disk_rejects_appends() {
        let observation = Observation { failure: Some("EIO".into()), ..with_free_mib(0, 100) };
        let mut health = DiskHealth::default();
        let problem =
            health.observe(millis(0), &observation, &options()).cloned().expect("the disk should be unhealthy");
        assert_eq!(problem, DiskProblem::Failed("EIO".into()));
        let full = |free| DiskProblem::Full(Shortage { free, needed: 9 });
        assert!(!problem.rejects_appends() && full(1).rejects_appends());
        assert!(full(1).is_same_kind(&full(2)) && !problem.is_same_kind(&full(1)));
    }

    proptest! {
        /// A disk is unhealthy from any bad observation until the recovery delay has passed without another.
        #[test]
        fn disk_is_unhealthy_exactly_when_a_problem_is_recent(
            polls in proptest::collection::vec((1u64..4_000, 0u64..4_000), 1..60),
        ) {
            let mut health = DiskHealth::default();
            let (mut now, mut last_unhealthy) = (0, None);
            for (pause, syncing_ms) in polls {
                now += pause;
                if syncing_ms > 2_000 {
                    last_unhealthy = Some(now);
                }
                let unhealthy = health.observe(millis(now), &syncing(syncing_ms), &options()).is_some();
                prop_assert_eq!(unhealthy, last_unhealthy.is_some_and(|last| now - last < 10_000));
            }
        }
    }
}
