//! Online backups of a cluster to a directory or an S3 bucket, and restores into a new cluster.
//!
//! A backup is a directory of files ([`store`]) plus a [`manifest`] with their sizes and SHA-256 hashes. The manifest
//! is written last, so a backup without one is incomplete. Opt-outs, exemptions and counters are stored as JSON Lines
//! ([`lines`]), and lists as [`blocks`] of 10,000 numbers. If the router has backup keys, all files but the manifest
//! are encrypted ([`dnc_keyring::seal`]). In settings and requests, `place` is the URL of a backup location.
//!
//! - [`create`] reads one revision of the catalog (the cluster metadata), then each shard's tables and the blocks of
//!   each active list version.
//! - [`restore`] verifies the whole backup, writes it to the shards, and activates it with a single catalog change.
//! - Between full backups, routers write a [`change_log`].
//!
//! A router runs one create, verify or restore at a time, and cancels it if the client disconnects. See `docs/adr/0014`
//! for the correctness argument.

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
mod restore;
mod schedule;
mod shard_loader;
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
pub use self::change_log::LogCorruption;
use self::change_log::{ChangeLog, Replay};
pub use self::continuous::{BackupStatus, ContinuousBackup};
pub use self::error::Error;
use self::manifest::Manifest;
pub use self::progress::Progress;
pub use self::schedule::BackupOptions;
use self::store::BackupStore;

/// The total time limit for creating, verifying or restoring a backup.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(24 * 3_600);
/// The time limit for one shard request. Long enough to outlast a leader election.
const SHARD_TIMEOUT: Duration = Duration::from_secs(30);

/// Creates, lists, verifies and restores backups. Clones share the limit of one long operation at a time.
#[derive(Clone)]
pub struct Backups {
    cluster: SharedCluster,
    list_options: Arc<dnc_lists::Options>,
    options: BackupOptions,
    operation_slot: Arc<Semaphore>,
    status: Arc<Mutex<BackupStatus>>,
    /// Notifies the scheduler that the change log needs a full backup.
    needs_backup: Arc<Notify>,
    stop: CancellationToken,
}

// === impl Backups ===

impl Backups {
    /// Creates the service. Canceling `stop` aborts any running operation.
    pub fn new(
        cluster: SharedCluster,
        list_options: Arc<dnc_lists::Options>,
        options: BackupOptions,
        stop: CancellationToken,
    ) -> Self {
        let status =
            Arc::new(Mutex::new(BackupStatus { is_configured: !options.place.is_empty(), ..BackupStatus::default() }));
        Self {
            cluster,
            list_options,
            options,
            operation_slot: Arc::new(Semaphore::new(1)),
            status,
            needs_backup: Arc::default(),
            stop,
        }
    }

    /// Fails unless the client may use the backup location `url`. A backup contains every tenant's opt-outs, so only an
    /// admin may choose an arbitrary location.
    pub fn authorize(&self, principal: &Principal, url: &str) -> Result<(), Error> {
        let is_configured = |location: Location| {
            location.is_below(std::slice::from_ref(&self.options.place))
                || location.is_below(&self.list_options.sync.places)
        };
        // A malformed location gets its own error later.
        let is_allowed =
            principal.roles().any(|role| role == Role::Admin) || Location::parse(url).map_or(true, is_configured);
        if is_allowed { Ok(()) } else { Err(Error::UnconfiguredLocation) }
    }

    /// Creates a full backup at the given location URL. Fails while it is unknown whether this cluster replaces a lost
    /// one (its predecessor).
    pub async fn create(&self, url: &str, progress: &Progress) -> Result<v1::BackupResult, Error> {
        if self.status().is_predecessor_unknown {
            return Err(Error::NotReady);
        }
        let work = async {
            let store =
                BackupStore::open_writable(url, &self.list_options.sync).await?.with_keys(&self.options).await?;
            create::run(&self.cluster, &store, &create::generate_name(clock::timestamp()), progress).await
        };
        let manifest = self.run_exclusive("create", progress, work).await?;
        Ok(v1::BackupResult { backup: Some(manifest.to_proto()), ..v1::BackupResult::default() })
    }

    /// Lists the backups in a location, newest first.
    pub async fn list(&self, url: &str) -> Result<v1::BackupList, Error> {
        let store = BackupStore::open(url, &self.list_options.sync).await?;
        verify::list(&store).await
    }

    /// Verifies the checksums of a backup and of the change log that follows it.
    pub async fn verify(&self, url: &str, name: &str, progress: &Progress) -> Result<v1::BackupResult, Error> {
        let work = async {
            let store = BackupStore::open(url, &self.list_options.sync).await?;
            let manifest = verify::read_manifest(&store, name).await?;
            verify::run(&store, &manifest, progress).await?;
            let log = ChangeLog::new(&store.with_keys(&self.options).await?, &manifest.cluster_id);
            Replay::verify(log, &manifest, progress).await?;
            Ok(manifest)
        };
        let manifest = self.run_exclusive("verify", progress, work).await?;
        Ok(v1::BackupResult { backup: Some(manifest.to_proto()), ..v1::BackupResult::default() })
    }

    /// Restores a backup into a new cluster.
    pub async fn restore(
        &self,
        principal: &Principal,
        request: &v1::RestoreBackupRequest,
        progress: &Progress,
    ) -> Result<v1::BackupResult, Error> {
        if request.with_keys && principal.roles().all(|role| role != Role::Admin) {
            return Err(Error::KeysNeedAdmin);
        }
        let work = async {
            let store =
                BackupStore::open(&request.place, &self.list_options.sync).await?.with_keys(&self.options).await?;
            restore::run(&self.cluster, &self.list_options.import, &store, request, progress).await
        };
        self.run_exclusive("restore", progress, work).await
    }

    /// Confirms that the opt-outs received after the restored backup have been reapplied, so checks can return CLEAR
    /// again.
    pub async fn confirm_restore(&self) -> Result<v1::RestoreConfirmed, Error> {
        let snapshot = restore::confirm(&self.cluster).await?;
        let backup = snapshot.catalog.restored.as_ref().map(|restored| restored.backup_id());
        tracing::info!(revision = snapshot.catalog.view_revision, "restore confirmed; numbers can be CLEAR again");
        Ok(v1::RestoreConfirmed {
            backup_id: backup.ok_or(Error::Unexpected)?.to_string(),
            revision: snapshot.catalog.view_revision,
        })
    }

    fn cluster_id(&self) -> Result<String, Error> {
        let id = self.cluster.snapshot().catalog.bootstrap.as_ref().map(|config| config.cluster);
        Ok(format!("{:032x}", id.ok_or(Error::NotReady)?))
    }

    /// Runs a long operation, or fails with [`Error::Busy`] if another is running. Aborts it on client disconnect,
    /// shutdown or timeout.
    async fn run_exclusive<T>(
        &self,
        op: &'static str,
        progress: &Progress,
        work: impl Future<Output = Result<T, Error>> + Send,
    ) -> Result<T, Error> {
        let _permit = self.operation_slot.try_acquire().map_err(|_| Error::Busy)?;
        let result = tokio::select! {
            // Poll `stop` first, so that no work starts during shutdown, even if it would finish immediately.
            biased;
            () = self.stop.cancelled() => Err(Error::ShuttingDown),
            result = tokio::time::timeout(OPERATION_TIMEOUT, work) => result.unwrap_or(Err(Error::TimedOut)),
            () = progress.disconnected() => Err(Error::ClientDisconnected),
        };
        telemetry::record_operation(op, result.is_ok());
        match &result {
            Ok(_) => tracing::info!(op, "backup operation finished"),
            Err(error) => tracing::warn!(op, %error, "backup operation failed"),
        }
        result
    }
}
