//! Disk monitoring. While the disk is full, stalled or failed, the process transfers its leaderships and rejects
//! writes, but still serves reads.
//!
//! This module polls the disk, lets [`health`] evaluate the observations, and publishes the result to the Raft groups
//! and other callers. Durability does not depend on it: the store itself acknowledges a write only after syncing it.

mod health;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use nix::sys::statvfs::statvfs;
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use self::health::{DiskHealth, DiskProblem, DiskSpace, Observation, Shortage, required_free_bytes};
use crate::config::StoreOptions;
use crate::error::StoreError;
use crate::host::Host;
use crate::storage::store::{ReadOnlyMode, Store};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often free space is polled while the disk is too full to open the store.
const OPEN_RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The additional free space required before retrying to open the store, because each attempt leaves files behind.
const RETRY_MIN_FREED_BYTES: u64 = 1 << 20;

/// The thresholds at which a disk is unhealthy, which makes the process read-only and give up its leaderships.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DiskOptions {
    /// The disk is full if fewer MiB than this are free.
    pub free_mib_min: u64,
    /// The disk is also full if less than this percentage is free.
    pub free_percent_min: u64,
    /// The disk is stalled if an fsync takes longer than this, in milliseconds.
    pub stall_ms: u64,
    /// The disk is healthy again after it has been neither full nor stalled for this long, in milliseconds.
    pub well_after_ms: u64,
}

/// Tracks the health of the process's disk. Clones share their state.
#[derive(Clone, Default)]
pub struct DiskMonitor {
    problem: Arc<RwLock<Option<DiskProblem>>>,
    capacity: Arc<RwLock<DiskCapacity>>,
}

/// Both are 0 until the disk has been sampled.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskCapacity {
    pub total_bytes: u64,
    /// The space that is left before the disk counts as full.
    pub usable_bytes: u64,
}

// === impl DiskOptions ===

impl Default for DiskOptions {
    fn default() -> Self {
        DiskOptions { free_mib_min: 256, free_percent_min: 2, stall_ms: 2_000, well_after_ms: 10_000 }
    }
}

// === impl DiskMonitor ===

impl DiskMonitor {
    /// Describes the disk's current problem, or returns `None` if it is healthy.
    pub fn problem(&self) -> Option<String> {
        self.problem.read().as_ref().map(ToString::to_string)
    }

    pub fn capacity(&self) -> DiskCapacity {
        *self.capacity.read()
    }

    /// Opens the store in `dir`. If the disk is too full for that, logs an error and waits for free space.
    pub async fn open_store(&self, dir: &Path, options: &DiskOptions) -> Result<Store, StoreError> {
        let mut free_at_failure: Option<u64> = None;
        loop {
            let path = dir.to_owned();
            let space = spawn_blocking(move || disk_space(&path)).await.unwrap_or_default();
            let free = space.map_or(0, |space| space.free);
            if free_at_failure.is_none_or(|free_at_failure| free >= free_at_failure + RETRY_MIN_FREED_BYTES) {
                let path = dir.to_owned();
                let opened = spawn_blocking(move || Store::open(&path, StoreOptions::default())).await;
                match opened.unwrap_or(Err(StoreError::Interrupted)) {
                    Err(error) if error.is_disk_full() => {}
                    opened => {
                        if free_at_failure.is_some() {
                            tracing::info!(
                                folder = %dir.display(),
                                "disk space is available; continuing to open the store"
                            );
                            *self.problem.write() = None;
                        }
                        return opened;
                    }
                }
                free_at_failure = Some(free);
                // The disk is too full even if it meets the configured thresholds.
                let needed =
                    space.map_or(0, |space| required_free_bytes(space, options)).max(free + RETRY_MIN_FREED_BYTES);
                let problem = DiskProblem::Full(Shortage { free, needed });
                tracing::error!(
                    folder = %dir.display(),
                    why = %problem,
                    "not enough disk space to open the store; waiting"
                );
                *self.problem.write() = Some(problem);
            }
            sleep(OPEN_RETRY_INTERVAL).await;
        }
    }

    /// Monitors a host's disk, and calls `report_unhealthy` with the result of each poll. `process_name` appears in
    /// logs and errors.
    ///
    /// Returns when the store should be reopened: a write failed because the disk was full, and space is available
    /// again.
    pub async fn watch(&self, host: &Host, process_name: &str, options: &DiskOptions, report_unhealthy: impl Fn(bool)) {
        let (started, mut health) = (Instant::now(), DiskHealth::default());
        let mut ticks = interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let store = host.store().clone();
            let Ok(observation) = spawn_blocking(move || sample_disk(&store)).await else { continue };
            if let Some(space) = observation.space {
                let usable_bytes = space.free.saturating_sub(required_free_bytes(space, options));
                *self.capacity.write() = DiskCapacity { total_bytes: space.total, usable_bytes };
            }
            let problem = health.observe(started.elapsed(), &observation, options).cloned();
            let previous = std::mem::replace(&mut *self.problem.write(), problem.clone());
            report_unhealthy(problem.is_some());
            match (&previous, &problem) {
                (None, None) => continue,
                (Some(previous), Some(problem)) if previous.is_same_kind(problem) => {}
                (_, Some(problem)) => {
                    tracing::error!(who = process_name, why = %problem, "disk is unhealthy; now read-only and giving up leadership");
                }
                (Some(_), None) => tracing::info!(who = process_name, "disk is healthy again"),
            }
            let to_read_only = |problem: &DiskProblem| ReadOnlyMode {
                reason: format!("{process_name} is read-only because {problem}"),
                rejects_appends: problem.rejects_appends(),
            };
            // Repeated on every poll, to reach groups that were still starting during the previous one.
            host.set_read_only(problem.as_ref().map(to_read_only));
            if health.should_reopen(started.elapsed(), options) {
                return;
            }
            if problem.is_some() {
                // Transfer all leaderships, with a timeout. Failed transfers are retried on the next poll.
                host.hand_over().await;
            }
        }
    }
}

/// Samples the store's sync state and free space. Does blocking I/O.
fn sample_disk(store: &Store) -> Observation {
    let state = store.disk_state();
    Observation { syncing_for: state.syncing_for, failure: state.failure, space: disk_space(store.path()) }
}

/// Returns the free and total space of the file system that contains `dir`. Does blocking I/O.
fn disk_space(dir: &Path) -> Option<DiskSpace> {
    let stats = statvfs(dir).ok()?;
    let unit = stats.fragment_size();
    Some(DiskSpace { free: stats.blocks_available() * unit, total: stats.blocks() * unit })
}
