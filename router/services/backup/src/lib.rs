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
//! - Between full backups, routers write a [`change_log`], check its [`integrity`], and replay it after a shard
//!   [`recovery`].
//! - [`succession`] keeps a lost cluster and its replacement from both serving.
//!
//! A router runs one create, verify or restore at a time, and cancels it if the client disconnects. See `docs/contributing/adr/0014`
//! for the correctness argument.

mod api;
mod blocks;
mod catalog;
mod change_log;
mod choose;
mod continuous;
mod create;
mod deactivations;
mod error;
mod inspect;
mod integrity;
mod job_lease;
mod keys;
mod late_exemptions;
mod lines;
mod manifest;
mod merge;
mod plan;
mod progress;
mod recovery;
mod restore;
mod schedule;
mod shard_loader;
mod status;
mod store;
mod succession;
mod telemetry;
mod verify;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use dnc_clock as clock;
use dnc_cluster::SharedCluster;
use dnc_cluster::lease::VersionWatch;
use dnc_core::catalog::Catalog;
use dnc_core::catalog::access::{Principal, Role};
use dnc_proto::v1;
use dnc_remote::Location;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub use self::api::BackupApi;
pub use self::change_log::{LogCorruption, count_changes};
pub use self::continuous::ContinuousBackup;
pub use self::error::Error;
use self::manifest::Manifest;
pub use self::progress::Progress;
pub use self::schedule::BackupOptions;
pub use self::status::{BackupStatus, Damage, Integrity, ReplacedCluster, SearchObstacle};
use self::store::BackupStore;
pub use self::succession::GuardSources;

/// The total time limit for creating, verifying or restoring a backup.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(24 * 3_600);
/// The time limit for one shard request. Long enough to outlast a leader election.
const SHARD_TIMEOUT: Duration = Duration::from_secs(30);

/// Creates, lists, verifies and restores backups. Clones share the limit of one requested operation at a time.
#[derive(Clone)]
pub struct Backups {
    cluster: SharedCluster,
    list_options: Arc<dnc_lists::Options>,
    options: BackupOptions,
    operation_slot: Arc<Semaphore>,
    status: Arc<Mutex<BackupStatus>>,
    /// Notifies the scheduler that the change log needs a full backup.
    needs_backup: Arc<Notify>,
    /// Measures the age of the lease on scheduled backups and replays.
    job_lease_watch: VersionWatch,
    /// Requests an integrity check.
    needs_check: Arc<Notify>,
    /// When the last finished integrity check started.
    checks_finished: watch::Sender<Option<Instant>>,
    /// Requests that the guard look for marks now.
    needs_fence_update: Arc<Notify>,
    /// Ends the schedule's retry delay, which can be minutes, when an outage of the location is over.
    location_returned: Arc<Notify>,
    /// When the guard's last finished look started.
    fence_updates: watch::Sender<Option<Instant>>,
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
            job_lease_watch: VersionWatch::default(),
            needs_check: Arc::default(),
            checks_finished: watch::Sender::default(),
            needs_fence_update: Arc::default(),
            location_returned: Arc::default(),
            fence_updates: watch::Sender::default(),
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
        if self.status().search_obstacle.is_some() {
            return Err(Error::NotReady);
        }
        let work = async {
            let store =
                BackupStore::open_writable(url, &self.list_options.sync).await?.with_keys(&self.options).await?;
            create::run(&self.cluster, &store, &create::generate_name(clock::timestamp()), progress).await
        };
        let manifest = self.run_exclusive("create", progress, work).await?;
        self.needs_check.notify_one();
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
            let store = BackupStore::open(url, &self.list_options.sync).await?.with_keys(&self.options).await?;
            verify::with_change_log(&store, name, progress).await
        };
        self.run_exclusive("verify", progress, work).await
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
            // Unboxed, the copies of this future overflow the stack of a debug build.
            Box::pin(self.run_restore(&store, request, progress)).await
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

    fn own_id(&self) -> Result<u128, Error> {
        self.cluster.snapshot().catalog.bootstrap.as_ref().map(|config| config.cluster).ok_or(Error::NotReady)
    }

    /// [`Self::own_id`] as manifests have it.
    fn cluster_id(&self) -> Result<String, Error> {
        Ok(format!("{:032x}", self.own_id()?))
    }

    /// The time at the configured location, if that is a bucket.
    pub async fn bucket_time_ms(&self) -> Result<Option<u64>, Error> {
        self.open_own().await?.time_ms().await
    }

    /// Opens the configured location for reading, with the current keys.
    async fn open_own(&self) -> Result<BackupStore, Error> {
        if self.options.place.is_empty() {
            return Err(Error::NotConfigured);
        }
        BackupStore::open(&self.options.place, &self.list_options.sync).await?.with_keys(&self.options).await
    }

    async fn wait_until(&self, condition: fn(&Catalog) -> bool) {
        self.cluster.cache().wait_for_snapshot(|snapshot| condition(&snapshot.catalog)).await;
    }

    /// Runs a requested operation, or fails with [`Error::Busy`] if another is running. A scheduled backup does not
    /// count, because one starts right after a restore, when the operator may have to repeat that.
    async fn run_exclusive<T>(
        &self,
        op: &'static str,
        progress: &Progress,
        work: impl Future<Output = Result<T, Error>> + Send,
    ) -> Result<T, Error> {
        let _permit = self.operation_slot.try_acquire().map_err(|_| Error::Busy)?;
        self.run_operation(op, progress, work).await
    }

    /// Runs a long operation, and aborts it on client disconnect, shutdown or timeout.
    async fn run_operation<T>(
        &self,
        op: &'static str,
        progress: &Progress,
        work: impl Future<Output = Result<T, Error>> + Send,
    ) -> Result<T, Error> {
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
