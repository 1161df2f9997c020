//! A disk that is full, stalls or fails: its process leaves leading to others and takes no writes; reads go on.
//!
//! [`health`] decides, from what is seen; this watches, and tells the groups and whoever asks. Nothing that is acknowledged
//! depends on it: that an acknowledgement follows the sync is the store's own rule.

mod health;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use nix::sys::statvfs::statvfs;
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use self::health::{Ailment, Health, Observation, Shortage, Space, needed};
use crate::config::StoreOptions;
use crate::error::StoreError;
use crate::host::Host;
use crate::store::{Hold, Store};

/// How often the disk is looked at.
const LOOK: Duration = Duration::from_millis(250);
/// How often it is looked at while there is no room to open a store.
const WAIT: Duration = Duration::from_secs(1);
/// So much more must be free before it is tried again, in bytes: each attempt leaves files behind.
const MORE: u64 = 1 << 20;

/// When a process leaves leading and writing to others, because its disk is not well.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DiskOptions {
    /// The disk counts as full when less than this is free, in MiB..
    pub free_mib_min: u64,
    /// ..or less than this part of it, in percent.
    pub free_percent_min: u64,
    /// It counts as stalled when a sync takes longer than this, in milliseconds.
    pub stall_ms: u64,
    /// It counts as well again after so long without either, in milliseconds.
    pub well_after_ms: u64,
}

/// How the disk of a process is, for whoever asks. Clones share it.
#[derive(Clone, Default)]
pub struct Disk {
    ailment: Arc<RwLock<Option<Ailment>>>,
}

// === impl DiskOptions ===

impl Default for DiskOptions {
    fn default() -> Self {
        DiskOptions { free_mib_min: 256, free_percent_min: 2, stall_ms: 2_000, well_after_ms: 10_000 }
    }
}

// === impl Disk ===

impl Disk {
    /// What is wrong with it, in words; nothing while it is well.
    pub fn ailment(&self) -> Option<String> {
        self.ailment.read().as_ref().map(ToString::to_string)
    }

    /// Opens the store in a folder. While there is no room even for that, says so and waits for some.
    pub async fn open_store(&self, folder: &Path, options: &DiskOptions) -> Result<Store, StoreError> {
        let mut lacked: Option<u64> = None;
        loop {
            let path = folder.to_owned();
            let space = spawn_blocking(move || space(&path)).await.unwrap_or_default();
            let free = space.map_or(0, |space| space.free);
            if lacked.is_none_or(|lacked| free >= lacked + MORE) {
                let path = folder.to_owned();
                let opened = spawn_blocking(move || Store::open(&path, StoreOptions::default())).await;
                match opened.unwrap_or(Err(StoreError::Interrupted)) {
                    Err(error) if error.lacks_room() => {}
                    opened => {
                        if lacked.is_some() {
                            tracing::info!(
                                folder = %folder.display(),
                                "disk space is available; continuing to open the store"
                            );
                            *self.ailment.write() = None;
                        }
                        return opened;
                    }
                }
                lacked = Some(free);
                // It lacks room whatever the settings call full.
                let needed = space.map_or(0, |space| needed(space, options)).max(free + MORE);
                let ailment = Ailment::Full(Shortage { free, needed });
                tracing::error!(
                    folder = %folder.display(),
                    why = %ailment,
                    "not enough disk space to open the store; waiting"
                );
                *self.ailment.write() = Some(ailment);
            }
            sleep(WAIT).await;
        }
    }

    /// Watches the disk of a host, by whose name it is spoken of. `tell` hears at each look whether it is ill. Returns when the
    /// store should be opened anew: a write failed for want of room, and there is some again.
    pub async fn watch(&self, host: &Host, who: &str, options: &DiskOptions, tell: impl Fn(bool)) {
        let (began, mut health) = (Instant::now(), Health::default());
        let mut ticks = interval(LOOK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let store = host.store().clone();
            let Ok(seen) = spawn_blocking(move || look(&store)).await else { continue };
            let ailment = health.see(began.elapsed(), &seen, options).cloned();
            let before = std::mem::replace(&mut *self.ailment.write(), ailment.clone());
            tell(ailment.is_some());
            match (&before, &ailment) {
                (None, None) => continue,
                (Some(before), Some(ailment)) if before.is_like(ailment) => {}
                (_, Some(ailment)) => {
                    tracing::error!(who, why = %ailment, "disk is unhealthy; now read-only and giving up leadership");
                }
                (Some(_), None) => tracing::info!(who, "disk is healthy again"),
            }
            let hold = |ailment: &Ailment| Hold {
                why: format!("{who} is read-only because {ailment}"),
                takes_no_appends: ailment.takes_no_appends(),
            };
            // At each look: groups that were starting at the last one are told too.
            host.set_hold(ailment.as_ref().map(hold));
            if health.may_begin_anew(began.elapsed(), options) {
                return;
            }
            if ailment.is_some() {
                // Bounded; who cannot take it now is asked again at the next look.
                host.hand_over().await;
            }
        }
    }
}

/// Blocks.
fn look(store: &Store) -> Observation {
    let state = store.disk();
    Observation { syncing_for: state.syncing_for, failure: state.failure, space: space(store.path()) }
}

/// Blocks.
fn space(folder: &Path) -> Option<Space> {
    let told = statvfs(folder).ok()?;
    let unit = told.fragment_size();
    Some(Space { free: told.blocks_available() * unit, total: told.blocks() * unit })
}
