//! The error type of backup operations.

use dnc_cluster::commit::ChangeError;
use dnc_cluster::{QueryError, WriteError};
use dnc_core::base::failure::{Failure, InvalidField};
use dnc_core::base::ids::ShardId;
use dnc_core::base::release::{MAX_FEATURE_LEVEL, VERSION};
use dnc_core::shard::command::ShardRejection;
use dnc_diagnostic::Diagnostic;
use dnc_keyring::KeyFileError;
use dnc_lists::import;
use dnc_remote::SourceError;

/// A failure to create, verify or restore a backup.
#[derive(Debug, thiserror::Error, Failure)]
pub enum Error {
    /// The location is not in the router's settings, so it requires an admin key.
    ///
    /// Reference: Only an admin key may restore API keys, or use a backup location that is not in the router's
    /// settings.
    #[error("only an admin key may use a backup location that is not under the router's backup.place or sync.places")]
    #[failure(kind = Forbidden, code = "admin_key_required")]
    UnconfiguredLocation,
    /// The backup has settings that the cluster's feature level does not support.
    #[error("this needs feature level {0}; finish the upgrade (`dnc cluster upgrade`), and try again")]
    #[failure(kind = Precondition, code = "upgrade_required", params(level = _0))]
    NeedsLevel(u32),
    #[error(transparent)]
    #[failure(transparent)]
    Invalid(#[from] InvalidField),
    /// Reference: The backup location cannot be opened, read or written; check its address and the router's access to
    /// it.
    #[error("failed to open the backup location: {0}")]
    #[failure(kind = Invalid, code = "backup_location_unreachable")]
    Location(#[from] SourceError),
    /// An I/O operation on the backup location failed.
    #[error("failed to {action} {file}: {reason}")]
    #[failure(kind = Precondition, code = "backup_location_unreachable", params(file))]
    Store {
        /// The operation as a verb, such as `read`.
        action: &'static str,
        /// The affected file or directory.
        file: String,
        /// The underlying error message.
        reason: String,
    },
    /// Reference: The location has no backup with this name.
    #[error("backup {0} was not found in this location")]
    #[failure(kind = NotFound, code = "backup_not_found", params(backup = _0))]
    NotFound(String),
    /// Reference: The backup has no manifest, because it is still being created or was interrupted.
    #[error("backup {0} is incomplete: it has no manifest, because it is still being created or was interrupted")]
    #[failure(kind = Precondition, code = "backup_incomplete", params(backup = _0))]
    Incomplete(String),
    /// Reference: A later release created the backup; restore it with that release or a newer one.
    #[error("the backup has format {0}, which this release cannot read")]
    #[failure(kind = Precondition, code = "backup_too_new")]
    UnsupportedFormat(u32),
    /// The backup's feature level is higher than this release supports.
    #[error(
        "the backup was created by dnc {dnc_version} at feature level {level}, but dnc {VERSION} supports only level \
         {MAX_FEATURE_LEVEL}: restore it with dnc {dnc_version} or later; nothing was changed"
    )]
    #[failure(kind = Precondition, code = "backup_too_new")]
    TooNew {
        /// The release that created the backup.
        dnc_version: String,
        /// The feature level of the source cluster.
        level: u32,
    },
    /// Reference: The backup or change log is encrypted with a key that the router does not have; add it to
    /// `backup.key_file`.
    #[error(
        "the backup is encrypted with key {0}, which this router does not have: add it to the file set in \
         backup.key_file"
    )]
    #[failure(kind = Precondition, code = "backup_key_missing", params(key = _0))]
    MissingKey(String),
    #[error(
        "the change log is encrypted with key {key} after {readable_through}, and this router does not have that key; add \
         it to backup.key_file, or, if it is lost, restore until that time"
    )]
    #[failure(kind = Precondition, code = "backup_key_missing", params(key))]
    MissingLogKey { key: String, readable_through: String },
    /// The router's backup key file cannot be loaded.
    #[error("backup.key_file: {0}")]
    #[failure(kind = Precondition, code = "invalid_key_file")]
    KeyFile(#[from] KeyFileError),
    /// A backup file is missing or fails validation.
    #[error("backup file {file} is corrupt: {reason}; no further changes were made")]
    #[failure(kind = Precondition, code = "backup_corrupt", params(file))]
    Corrupt {
        file: String,
        /// The check that failed.
        reason: String,
    },
    /// The full backup is intact, but the change log after it is corrupt.
    ///
    /// Reference: A part of the change log is corrupt or missing, so a restore lacks some changes; create a new full
    /// backup.
    #[error(
        "the backup is intact, but {} of its change log is {}, so a restore is complete only through \
         {complete_through}; create a new full backup: dnc backup create",
        file.as_ref().map_or("a file".into(), |file| format!("file {file}")),
        if file.is_some() { "corrupt" } else { "missing" }
    )]
    #[failure(
        kind = Precondition,
        code = "change_log_corrupt",
        params(file = file.clone().unwrap_or_default(), complete_through)
    )]
    ChangeLogCorrupt {
        /// The first corrupt file; `None` if files are missing.
        file: Option<String>,
        /// The time through which a restore would be complete, in RFC 3339 format.
        complete_through: String,
    },
    /// Another backup operation is running on this router.
    #[error("this router is already creating, verifying or restoring a backup; retry when that has finished")]
    #[failure(kind = Exhausted, code = "too_many_jobs")]
    Busy,
    #[error("this router has no cluster metadata yet, or the shards are not placed; retry later")]
    #[failure(kind = Unavailable, code = "not_ready")]
    NotReady,
    /// The cluster cannot be backed up while a restore is in progress.
    #[error("the cluster is being restored from a backup, and its data is incomplete until the restore finishes")]
    #[failure(kind = Precondition, code = "restore_in_progress")]
    Restoring,
    /// The cluster replaces a lost one and has not been restored. Backing it up would hide the lost cluster's backups,
    /// and there is no restore to confirm.
    #[error("this cluster replaces another one and is not restored yet: restore it, or start fresh")]
    #[failure(kind = Precondition, code = "awaiting_restore")]
    AwaitingRestore,
    /// A backup would claim changes that the recovered shards may lack.
    ///
    /// Reference: Shards were recovered, and the change log has not been replayed on them yet; wait for the replay.
    #[error("shards were recovered, and the change log has not been replayed on them yet; retry when it has")]
    #[failure(kind = Precondition, code = "recovery_not_replayed")]
    Recovering,
    /// The location has no backup that the change log can continue.
    ///
    /// Reference: The location has no complete backup that fits the request.
    #[error("the backup location has no usable full backup of this cluster")]
    #[failure(kind = Precondition, code = "no_suitable_backup")]
    NoBackup,
    /// Reference: The cluster that this one replaces has logged changes that are missing here; restore from it again.
    #[error(
        "cluster {cluster:032x}, which this one replaces, has logged {changes} changes that are missing here; bring them \
         over first: dnc backup restore LOCATION --latest --cluster {cluster:032x}"
    )]
    #[failure(
        kind = Precondition,
        code = "changes_not_restored",
        params(cluster_id = format!("{cluster:032x}"), changes)
    )]
    ChangesNotRestored { cluster: u128, changes: u64 },
    /// Reference: The change log of the replaced cluster cannot be read, so it may have opt-outs that are missing here;
    /// make it readable, and restore again.
    #[error(
        "cannot read the change log of cluster {cluster:032x}, which this one replaces, so it may have opt-outs that are \
         missing here ({reason}); make it readable and restore again. If only its head.json is damaged, restore again and \
         delete that file. If the location is lost, set another one"
    )]
    #[failure(
        kind = Precondition,
        code = "replaced_cluster_unreadable",
        params(cluster_id = format!("{cluster:032x}"))
    )]
    PredecessorUnreadable { cluster: u128, reason: String },
    /// Reference: No backup location is configured; set `backup.place`, or use a router that has it.
    #[error("this router has no backup location; run this through a router that has backup.place")]
    #[failure(kind = Precondition, code = "backup_off")]
    NotConfigured,
    /// No backup matches the request, or the source cluster is ambiguous.
    #[error("{0}")]
    #[failure(kind = Precondition, reason_of = _0)]
    NoSuitableBackup(Diagnostic),
    /// Restoring API keys requires an admin. Otherwise, write access to a backup would grant admin access.
    #[error("only an admin key may restore API keys")]
    #[failure(kind = Forbidden, code = "admin_key_required")]
    KeysNeedAdmin,
    #[error("the cluster is not empty: {0}; restore the backup into a new cluster")]
    #[failure(kind = Precondition, code = "cluster_not_empty")]
    NotEmpty(String),
    #[error("{0}")]
    #[failure(kind = Unavailable, code = "shard_unavailable")]
    Query(#[from] QueryError),
    #[error("{0}; it is safe to retry the restore")]
    #[failure(kind = Unavailable, code = "shard_unavailable")]
    Write(#[from] WriteError),
    #[error("shard {shard} rejected part of the backup: {reason}")]
    #[failure(kind = Precondition, reason_of = reason)]
    Rejected { shard: ShardId, reason: ShardRejection },
    /// A catalog change failed.
    #[error(transparent)]
    #[failure(transparent)]
    Change(#[from] ChangeError),
    /// The replicas have not loaded a restored list version with the expected checksum.
    #[error(transparent)]
    #[failure(kind = _0.kind(), reason_of = _0)]
    ReplicasNotReady(#[from] import::Error),
    /// A list version was superseded twice, and so discarded, while it was being read.
    #[error("the version of {0} that was active when the backup started is no longer retained; start the backup again")]
    #[failure(kind = Aborted, code = "version_discarded", params(registry = _0))]
    VersionDiscarded(String),
    /// The shards' data for a list version does not match the checksum in the catalog.
    ///
    /// Reference: The replicas did not load the list version in time, or its checksums do not match; try again.
    #[error("the stored data of the active version of {0} does not match its checksum")]
    #[failure(kind = Internal, code = "version_not_verified", params(registry = _0))]
    ChecksumMismatch(String),
    #[error("the client disconnected")]
    #[failure(kind = Unavailable, code = "canceled")]
    ClientDisconnected,
    #[error("the router is shutting down")]
    #[failure(kind = Unavailable, code = "shutting_down")]
    ShuttingDown,
    #[error("the operation timed out after 24 hours")]
    #[failure(kind = Unavailable, code = "timed_out")]
    TimedOut,
    /// A shard or the meta group returned an unexpected response.
    #[error("the cluster returned an unexpected response")]
    #[failure(kind = Internal, code = "internal")]
    Unexpected,
}

// === impl Error ===

impl Error {
    pub fn corrupt(file: &str, reason: impl Into<String>) -> Self {
        Error::Corrupt { file: file.into(), reason: reason.into() }
    }
}
