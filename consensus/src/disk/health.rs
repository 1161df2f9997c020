//! Whether a disk is well: a pure function of what was seen of it, and when.

use std::fmt;
use std::mem::discriminant;
use std::time::Duration;

use super::DiskOptions;
use crate::error::NO_ROOM;

/// What was seen of a disk at one look.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observation {
    /// How long a sync has been under way that has not returned yet.
    pub syncing_for: Option<Duration>,
    /// Why an earlier write or sync failed; that does not pass until the store is opened anew.
    pub failure: Option<String>,
    /// How much is free; nothing if it cannot be told.
    pub space: Option<Space>,
}

/// Room on a disk, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// For whoever is not root.
    pub free: u64,
    /// In all.
    pub total: u64,
}

/// What is wrong with a disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ailment {
    /// There is less room than it needs.
    Full(Shortage),
    /// A sync takes too long.
    Stalled,
    /// A write or a sync has failed.
    Failed(String),
}

/// How much room there is where there should be more, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shortage {
    /// What is free.
    pub free: u64,
    /// What must be.
    pub needed: u64,
}

/// What is known of a disk. Times are since any one moment.
#[derive(Debug, Default)]
pub struct Health {
    /// What is wrong, or was a moment ago.
    ailment: Option<Ailment>,
    /// When something was last seen to be wrong.
    ill_at: Duration,
    /// When there was last too little room, or a write failed.
    full_at: Duration,
}

// === impl Health ===

impl Health {
    /// Takes a look into account; what is wrong from now on. A disk is ill at once, and well again only after a while: one
    /// that is well every other second would have leaderships run to and fro.
    pub fn see(&mut self, now: Duration, seen: &Observation, options: &DiskOptions) -> Option<&Ailment> {
        let fails = seen.failure.is_some() && !matches!(self.ailment, Some(Ailment::Failed(_)));
        if fails || shortage(seen, options).is_some() {
            self.full_at = now;
        }
        match wrong(seen, options) {
            Some(ailment) => {
                self.ailment = Some(ailment);
                self.ill_at = now;
            }
            None if now.saturating_sub(self.ill_at) >= Duration::from_millis(options.well_after_ms) => {
                self.ailment = None;
            }
            None => {}
        }
        self.ailment.as_ref()
    }

    /// Whether the store should be opened anew: a write failed for want of room, and for a while now there has been some. What else
    /// fails a disk is for somebody to look at.
    pub fn may_begin_anew(&self, now: Duration, options: &DiskOptions) -> bool {
        let lacked_room = |why: &str| why.contains(NO_ROOM);
        matches!(&self.ailment, Some(Ailment::Failed(why)) if lacked_room(why))
            && now.saturating_sub(self.full_at) >= Duration::from_millis(options.well_after_ms)
    }
}

/// What is wrong at this moment; the worst first.
fn wrong(seen: &Observation, options: &DiskOptions) -> Option<Ailment> {
    if let Some(why) = &seen.failure {
        return Some(Ailment::Failed(why.clone()));
    }
    if seen.syncing_for.is_some_and(|time| time > Duration::from_millis(options.stall_ms)) {
        return Some(Ailment::Stalled);
    }
    shortage(seen, options).map(Ailment::Full)
}

/// How much less room there is than there must be, if there is less.
fn shortage(seen: &Observation, options: &DiskOptions) -> Option<Shortage> {
    let space = seen.space?;
    let (free, needed) = (space.free, needed(space, options));
    (free < needed).then_some(Shortage { free, needed })
}

/// How much must be free on a disk of this size, in bytes.
pub fn needed(space: Space, options: &DiskOptions) -> u64 {
    (space.total / 100 * options.free_percent_min).max(options.free_mib_min << 20)
}

impl Ailment {
    /// There is no room even for what other leaders send.
    pub fn takes_no_appends(&self) -> bool {
        matches!(self, Self::Full(_))
    }

    /// It is the same that is wrong, though the figures may have changed.
    pub fn is_like(&self, other: &Self) -> bool {
        discriminant(self) == discriminant(other)
    }
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} MiB free, {} MiB required", self.free >> 20, self.needed >> 20)
    }
}

impl fmt::Display for Ailment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Full(shortage) => write!(f, "its disk is full: {shortage}"),
            Self::Stalled => f.write_str("its disk is stalled: an fsync has not returned"),
            Self::Failed(why) if why.contains(NO_ROOM) => {
                write!(f, "its disk is full, or was: a write failed; the store reopens once there is space: {why}")
            }
            Self::Failed(why) => write!(f, "its disk failed, and the process must be restarted: {why}"),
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

    fn at(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn syncing(ms: u64) -> Observation {
        Observation { syncing_for: Some(at(ms)), ..Observation::default() }
    }

    fn free(free: u64, total: u64) -> Observation {
        Observation { space: Some(Space { free: free * MIB, total: total * MIB }), ..Observation::default() }
    }

    #[test]
    fn a_disk_is_ill_at_once_and_well_after_a_while() {
        let mut health = Health::default();
        assert_eq!(health.see(at(0), &syncing(2_000), &options()), None);
        assert_eq!(health.see(at(100), &syncing(2_001), &options()), Some(&Ailment::Stalled));
        assert_eq!(health.see(at(200), &Observation::default(), &options()), Some(&Ailment::Stalled));
        assert_eq!(health.see(at(10_099), &Observation::default(), &options()), Some(&Ailment::Stalled));
        assert_eq!(health.see(at(10_100), &Observation::default(), &options()), None);
    }

    #[test]
    fn a_disk_is_full_below_either_mark() {
        let full = |seen| Health::default().see(at(0), &seen, &options()).map(ToString::to_string);
        let says = |free, needed| Some(format!("its disk is full: {free} MiB free, {needed} MiB required"));
        assert_eq!(full(free(256, 1_000)), None);
        assert_eq!(full(free(255, 1_000)), says(255, 256));
        assert_eq!(full(free(2_000, 100_000)), None);
        assert_eq!(full(free(1_999, 100_000)), says(1_999, 2_000));
    }

    #[test]
    fn who_failed_for_want_of_room_begins_anew_when_there_has_been_some_for_a_while() {
        let failed = |why: &str, space| Observation { failure: Some(why.into()), ..free(space, 1_000) };
        let no_room = "IO error: No space left on device: While appending to file";
        let mut health = Health::default();
        health.see(at(1_000), &failed(no_room, 0), &options());
        for (now, space, anew) in [(5_000, 0, false), (6_000, 900, false), (14_999, 900, false), (15_000, 900, true)] {
            health.see(at(now), &failed(no_room, space), &options());
            assert_eq!(health.may_begin_anew(at(now), &options()), anew, "{now}");
        }
        // A write that fails says that there was none, whatever counts as full.
        let mut health = Health::default();
        for (now, anew) in [(60_000, false), (69_999, false), (70_000, true)] {
            health.see(at(now), &failed(no_room, 900), &options());
            assert_eq!(health.may_begin_anew(at(now), &options()), anew, "{now}");
        }
        let mut health = Health::default();
        for now in [60_000, 90_000] {
            health.see(at(now), &failed("EIO", 900), &options());
            assert!(!health.may_begin_anew(at(now), &options()));
        }
    }

    #[test]
    fn a_failed_sync_is_worse_than_all_else_and_full_takes_no_appends() {
        let seen = Observation { failure: Some("EIO".into()), ..free(0, 100) };
        let mut health = Health::default();
        let ailment = health.see(at(0), &seen, &options()).cloned().expect("ill");
        assert_eq!(ailment, Ailment::Failed("EIO".into()));
        let full = |free| Ailment::Full(Shortage { free, needed: 9 });
        assert!(!ailment.takes_no_appends() && full(1).takes_no_appends());
        assert!(full(1).is_like(&full(2)) && !ailment.is_like(&full(1)));
    }

    proptest! {
        /// Whatever was seen: it is ill whenever something is wrong, and well only if nothing was for as long as it takes.
        #[test]
        fn it_is_ill_exactly_while_something_was_wrong_lately(
            looks in proptest::collection::vec((1u64..4_000, 0u64..4_000), 1..60),
        ) {
            let mut health = Health::default();
            let (mut now, mut last_ill) = (0, None);
            for (pause, syncing_ms) in looks {
                now += pause;
                if syncing_ms > 2_000 {
                    last_ill = Some(now);
                }
                let ill = health.see(at(now), &syncing(syncing_ms), &options()).is_some();
                prop_assert_eq!(ill, last_ill.is_some_and(|last| now - last < 10_000));
            }
        }
    }
}
