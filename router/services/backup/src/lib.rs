//! Backups: all that a cluster holds, written to a folder or a bucket while it serves, and read back into a new one.
//!
//! A backup is a folder of files ([`store`]) and a manifest with their lengths and SHA-256 ([`manifest`]), which is
//! written last: without it there is no backup. [`create`] reads one revision of the catalog, then the tables of each
//! shard and the blocks of each active version; [`restore`] verifies all of it first, has the shards take it, and makes
//! it count in one change of the catalog. Where the router has keys for it, files are sealed ([`dnc_keyring::seal`]). Entries are lines of JSON ([`lines`]), lists are blocks ([`blocks`]).
//! Between backups, routers write a [`change_log`]. `docs/adr/0014` says why it is right. One of these runs at a time on a router; each ends when its caller leaves.

mod api;
mod blocks;
mod catalog;
mod change_log;
mod choose;
mod continuous;
mod create;
mod error;
mod integrity;
mod lines;
mod manifest;
mod plan;
mod predecessor;
mod progress;
mod refill;
mod restore;
mod schedule;
mod store;
mod telemetry;
mod verify;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use dnc_clock as clock;
use dnc_cluster::SharedCluster;
use dnc_core::access::{Principal, Role};
use dnc_proto::v1;
use dnc_remote::Location;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};
use tokio_util::sync::CancellationToken;

pub use self::api::BackupApi;
pub use self::change_log::Damage;
use self::change_log::{ChangeLog, Replay};
pub use self::continuous::{BackupStatus, ContinuousBackup};
pub use self::error::Error;
use self::manifest::Manifest;
pub use self::progress::Progress;
pub use self::schedule::BackupOptions;
use self::store::Store;

/// How long one of them may take in all.
const LIMIT: Duration = Duration::from_secs(24 * 3_600);
/// Time for a shard to answer a question: elections pass in it.
const ASK: Duration = Duration::from_secs(30);

/// Makes, lists, verifies and restores backups. Clones share the limit on how many run at a time.
#[derive(Clone)]
pub struct Backups {
    cluster: SharedCluster,
    lists: Arc<dnc_lists::Options>,
    schedule: BackupOptions,
    slot: Arc<Semaphore>,
    status: Arc<Mutex<BackupStatus>>,
    /// Tells the schedule that the change log needs a full backup.
    needs_backup: Arc<Notify>,
    stop: CancellationToken,
}

// === impl Backups ===

impl Backups {
    /// Backups of this cluster, until `stop`: then they give up.
    pub fn new(
        cluster: SharedCluster,
        lists: Arc<dnc_lists::Options>,
        schedule: BackupOptions,
        stop: CancellationToken,
    ) -> Self {
        let status =
            Arc::new(Mutex::new(BackupStatus { is_configured: !schedule.place.is_empty(), ..BackupStatus::default() }));
        Self { cluster, lists, schedule, slot: Arc::new(Semaphore::new(1)), status, needs_backup: Arc::default(), stop }
    }

    /// Fails unless the client may use a location. A backup has every tenant's opt-outs, so only an admin may choose freely.
    pub fn authorize(&self, by: &Principal, place: &str) -> Result<(), Error> {
        let is_configured = |location: Location| {
            location.is_below(std::slice::from_ref(&self.schedule.place)) || location.is_below(&self.lists.sync.places)
        };
        // A malformed location gets its own error later.
        let is_allowed =
            by.roles().any(|role| role == Role::Admin) || Location::parse(place).map_or(true, is_configured);
        if is_allowed { Ok(()) } else { Err(Error::UnconfiguredLocation) }
    }

    /// Makes a backup.
    pub async fn create(&self, place: &str, progress: &Progress) -> Result<v1::BackupResult, Error> {
        if self.status().is_predecessor_unknown {
            return Err(Error::NotReady);
        }
        let work = async {
            let store = Store::open_to_write(place, &self.lists.sync).await?.with_keys(&self.schedule).await?;
            create::run(&self.cluster, &store, &create::name(clock::timestamp()), progress).await
        };
        let manifest = self.bounded("create", progress, work).await?;
        Ok(v1::BackupResult { backup: Some(manifest.shown()), ..v1::BackupResult::default() })
    }

    /// The backups in a place, the newest first.
    pub async fn list(&self, place: &str) -> Result<v1::BackupList, Error> {
        let store = Store::open(place, &self.lists.sync).await?;
        verify::list(&store).await
    }

    /// Compares a backup and the change log after it with their checksums.
    pub async fn verify(&self, place: &str, name: &str, progress: &Progress) -> Result<v1::BackupResult, Error> {
        let work = async {
            let store = Store::open(place, &self.lists.sync).await?;
            let manifest = verify::manifest(&store, name).await?;
            verify::run(&store, &manifest, progress).await?;
            let log = ChangeLog::new(&store.with_keys(&self.schedule).await?, &manifest.cluster_id);
            Replay::verify(log, &manifest, progress).await?;
            Ok(manifest)
        };
        let manifest = self.bounded("verify", progress, work).await?;
        Ok(v1::BackupResult { backup: Some(manifest.shown()), ..v1::BackupResult::default() })
    }

    /// Restores a backup into a new cluster.
    pub async fn restore(
        &self,
        by: &Principal,
        request: &v1::RestoreBackupRequest,
        progress: &Progress,
    ) -> Result<v1::BackupResult, Error> {
        if request.with_keys && by.roles().all(|role| role != Role::Admin) {
            return Err(Error::KeysNeedAdmin);
        }
        let work = async {
            let store = Store::open(&request.place, &self.lists.sync).await?.with_keys(&self.schedule).await?;
            restore::run(&self.cluster, &self.lists.import, &store, request, progress).await
        };
        self.bounded("restore", progress, work).await
    }

    /// Says that opt-outs are there that came after the backup which the cluster was restored from.
    pub async fn confirm(&self) -> Result<v1::RestoreConfirmed, Error> {
        let known = restore::confirm(&self.cluster).await?;
        let backup = known.catalog.restored.as_ref().map(|restored| restored.backup_id());
        tracing::info!(revision = known.catalog.view_revision, "restore confirmed; numbers can be CLEAR again");
        Ok(v1::RestoreConfirmed {
            backup_id: backup.ok_or(Error::Unexpected)?.to_string(),
            revision: known.catalog.view_revision,
        })
    }

    fn cluster_id(&self) -> Result<String, Error> {
        let founded = self.cluster.known().catalog.founding.as_ref().map(|founding| founding.cluster);
        Ok(format!("{:032x}", founded.ok_or(Error::NotReady)?))
    }

    /// Does what takes long, within its limits: one at a time, until the caller leaves, the router stops or the time is up.
    async fn bounded<T>(
        &self,
        op: &'static str,
        progress: &Progress,
        work: impl Future<Output = Result<T, Error>> + Send,
    ) -> Result<T, Error> {
        let _slot = self.slot.try_acquire().map_err(|_| Error::Busy)?;
        let done = tokio::select! {
            // To stop goes first: what is done at once must not begin when the router ends.
            biased;
            () = self.stop.cancelled() => Err(Error::Stopping),
            done = tokio::time::timeout(LIMIT, work) => done.unwrap_or(Err(Error::TooSlow)),
            () = progress.gone() => Err(Error::CallerLeft),
        };
        telemetry::backup(op, done.is_ok());
        match &done {
            Ok(_) => tracing::info!(op, "backup operation finished"),
            Err(error) => tracing::warn!(op, %error, "backup operation failed"),
        }
        done
    }
}
