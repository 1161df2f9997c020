//! The error type of backup operations.
//!
//! The *feature level* is the set of features that all cluster members support.

use dnc_cluster::commit::ChangeError;
use dnc_cluster::{QueryError, WriteError};
use dnc_core::base::failure::{Failure, FailureKind, InvalidField};
use dnc_core::base::ids::ShardId;
use dnc_core::base::release::{MAX_FEATURE_LEVEL, VERSION};
use dnc_core::shard::command::ShardRejection;
use dnc_diagnostic::{Diagnose, Diagnostic, Reason, reason};
use dnc_keyring::KeyFileError;
use dnc_lists::import;
use dnc_remote::SourceError;

/// A failure to create, verify or restore a backup.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The location is not in the router's settings, so it requires an admin key.
    #[error("only an admin key may use a backup location that is not under the router's backup.place or sync.places")]
    UnconfiguredLocation,
    /// The backup has settings that the cluster's feature level does not support.
    #[error("this needs feature level {0}; finish the upgrade (`dnc cluster upgrade`), and try again")]
    NeedsLevel(u32),
    #[error(transparent)]
    Invalid(#[from] InvalidField),
    #[error("failed to open the backup location: {0}")]
    Location(#[from] SourceError),
    /// An I/O operation on the backup location failed.
    #[error("failed to {action} {file}: {reason}")]
    Store {
        /// The operation as a verb, such as `read`.
        action: &'static str,
        /// The affected file or directory.
        file: String,
        /// The underlying error message.
        reason: String,
    },
    #[error("backup {0} was not found in this location")]
    NotFound(String),
    #[error("backup {0} is incomplete: it has no manifest, because it is still being created or was interrupted")]
    Incomplete(String),
    #[error("the backup has format {0}, which this release cannot read")]
    UnsupportedFormat(u32),
    /// The backup's feature level is higher than this release supports.
    #[error(
        "the backup was created by dnc {dnc_version} at feature level {level}, but dnc {VERSION} supports only level \
         {MAX_FEATURE_LEVEL}: restore it with dnc {dnc_version} or later; nothing was changed"
    )]
    TooNew {
        /// The release that created the backup.
        dnc_version: String,
        /// The feature level of the source cluster.
        level: u32,
    },
    #[error(
        "the backup is encrypted with key {0}, which this router does not have: add it to the file set in \
         backup.key_file"
    )]
    MissingKey(String),
    #[error(
        "the change log is encrypted with key {key} after {readable_through}, and this router does not have that key; add \
         it to backup.key_file, or, if it is lost, restore until that time"
    )]
    MissingLogKey { key: String, readable_through: String },
    /// The router's backup key file cannot be loaded.
    #[error("backup.key_file: {0}")]
    KeyFile(#[from] KeyFileError),
    /// A backup file is missing or fails validation.
    #[error("backup file {file} is corrupt: {reason}; no further changes were made")]
    Corrupt {
        file: String,
        /// The check that failed.
        reason: String,
    },
    /// The full backup is intact, but the change log after it is corrupt.
    #[error(
        "the backup is intact, but {} of its change log is {}, so a restore is complete only through \
         {complete_through}; create a new full backup: dnc backup create",
        file.as_ref().map_or("a file".into(), |file| format!("file {file}")),
        if file.is_some() { "corrupt" } else { "missing" }
    )]
    ChangeLogCorrupt {
        /// The first corrupt file; `None` if files are missing.
        file: Option<String>,
        /// The time through which a restore would be complete, in RFC 3339 format.
        complete_through: String,
    },
    /// Another backup operation is running on this router.
    #[error("this router is already creating, verifying or restoring a backup; retry when that has finished")]
    Busy,
    #[error("this router has no cluster metadata yet, or the shards are not placed; retry later")]
    NotReady,
    /// The cluster cannot be backed up while a restore is in progress.
    #[error("the cluster is being restored from a backup, and its data is incomplete until the restore finishes")]
    Restoring,
    /// The cluster replaces a lost one and has not been restored. Backing it up would hide the lost cluster's backups,
    /// and there is no restore to confirm.
    #[error("this cluster replaces another one and is not restored yet: restore it, or start fresh")]
    AwaitingRestore,
    /// A backup would claim changes that the recovered shards may lack.
    #[error("shards were recovered, and the change log has not been replayed on them yet; retry when it has")]
    Recovering,
    /// The location has no backup that the change log can continue.
    #[error("the backup location has no usable full backup of this cluster")]
    NoBackup,
    #[error(
        "cluster {cluster:032x}, which this one replaces, has logged {changes} changes that are missing here; bring them \
         over first: dnc backup restore LOCATION --latest --cluster {cluster:032x}"
    )]
    ChangesNotRestored { cluster: u128, changes: u64 },
    #[error(
        "cannot read the change log of cluster {cluster:032x}, which this one replaces, so it may have opt-outs that are \
         missing here ({reason}); make it readable and restore again. If only its head.json is damaged, restore again and \
         delete that file. If the location is lost, set another one"
    )]
    PredecessorUnreadable { cluster: u128, reason: String },
    #[error("this router has no backup location; run this through a router that has backup.place")]
    NotConfigured,
    /// No backup matches the request, or the source cluster is ambiguous.
    #[error("{0}")]
    NoSuitableBackup(Diagnostic),
    /// Restoring API keys requires an admin. Otherwise, write access to a backup would grant admin access.
    #[error("only an admin key may restore API keys")]
    KeysNeedAdmin,
    #[error("the cluster is not empty: {0}; restore the backup into a new cluster")]
    NotEmpty(String),
    #[error("{0}")]
    Query(#[from] QueryError),
    #[error("{0}; it is safe to retry the restore")]
    Write(#[from] WriteError),
    #[error("shard {shard} rejected part of the backup: {reason}")]
    Rejected { shard: ShardId, reason: ShardRejection },
    /// A catalog change failed.
    #[error(transparent)]
    Change(#[from] ChangeError),
    /// The replicas have not loaded a restored list version with the expected checksum.
    #[error(transparent)]
    ReplicasNotReady(#[from] import::Error),
    /// A list version was superseded twice, and so discarded, while it was being read.
    #[error("the version of {0} that was active when the backup started is no longer retained; start the backup again")]
    VersionDiscarded(String),
    /// The shards' data for a list version does not match the checksum in the catalog.
    #[error("the stored data of the active version of {0} does not match its checksum")]
    ChecksumMismatch(String),
    #[error("the client disconnected")]
    ClientDisconnected,
    #[error("the router is shutting down")]
    ShuttingDown,
    #[error("the operation timed out after 24 hours")]
    TimedOut,
    /// A shard or the meta group returned an unexpected response.
    #[error("the cluster returned an unexpected response")]
    Unexpected,
}

// === impl Error ===

impl Error {
    pub fn corrupt(file: &str, reason: impl Into<String>) -> Self {
        Error::Corrupt { file: file.into(), reason: reason.into() }
    }
}

impl Failure for Error {
    fn kind(&self) -> FailureKind {
        match self {
            Error::UnconfiguredLocation | Error::KeysNeedAdmin => FailureKind::Forbidden,
            Error::NeedsLevel(_) => FailureKind::Precondition,
            Error::Invalid(_) | Error::Location(_) => FailureKind::Invalid,
            Error::NotFound(_) => FailureKind::NotFound,
            Error::Incomplete(_)
            | Error::UnsupportedFormat(_)
            | Error::TooNew { .. }
            | Error::MissingKey(_)
            | Error::MissingLogKey { .. }
            | Error::KeyFile(_)
            | Error::Corrupt { .. }
            | Error::ChangeLogCorrupt { .. }
            | Error::Restoring
            | Error::AwaitingRestore
            | Error::Recovering
            | Error::NoBackup
            | Error::ChangesNotRestored { .. }
            | Error::PredecessorUnreadable { .. }
            | Error::NotConfigured
            | Error::NoSuitableBackup(_)
            | Error::NotEmpty(_)
            | Error::Rejected { .. }
            | Error::Store { .. } => FailureKind::Precondition,
            Error::VersionDiscarded(_) => FailureKind::Aborted,
            Error::Busy => FailureKind::Exhausted,
            Error::NotReady
            | Error::Query(_)
            | Error::Write(_)
            | Error::ClientDisconnected
            | Error::ShuttingDown
            | Error::TimedOut => FailureKind::Unavailable,
            Error::Change(error) => error.kind(),
            Error::ReplicasNotReady(error) => error.kind(),
            Error::ChecksumMismatch(_) | Error::Unexpected => FailureKind::Internal,
        }
    }

    fn invalid_field(&self) -> Option<&InvalidField> {
        if let Error::Invalid(error) = self { Some(error) } else { None }
    }
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::UnconfiguredLocation | Self::KeysNeedAdmin => reason!("admin_key_required"),
            Self::NeedsLevel(level) => reason!("upgrade_required", level),
            Self::Invalid(error) => error.reason(),
            Self::Location(..) => reason!("backup_location_unreachable"),
            Self::Store { file, .. } => reason!("backup_location_unreachable", file),
            Self::NotFound(backup) => reason!("backup_not_found", backup),
            Self::Incomplete(backup) => reason!("backup_incomplete", backup),
            Self::UnsupportedFormat(..) | Self::TooNew { .. } => reason!("backup_too_new"),
            Self::MissingKey(key) | Self::MissingLogKey { key, .. } => reason!("backup_key_missing", key),
            Self::KeyFile(..) => reason!("invalid_key_file"),
            Self::Corrupt { file, .. } => reason!("backup_corrupt", file),
            Self::ChangeLogCorrupt { file, complete_through } => {
                reason!("change_log_corrupt", file = file.clone().unwrap_or_default(), complete_through)
            }
            Self::Busy => reason!("too_many_jobs"),
            Self::NotReady => reason!("not_ready"),
            Self::Restoring => reason!("restore_in_progress"),
            Self::AwaitingRestore => reason!("awaiting_restore"),
            Self::Recovering => reason!("recovery_not_replayed"),
            Self::NoBackup => reason!("no_suitable_backup"),
            Self::ChangesNotRestored { cluster, changes } => {
                reason!("changes_not_restored", cluster_id = format!("{cluster:032x}"), changes)
            }
            Self::PredecessorUnreadable { cluster, .. } => {
                reason!("replaced_cluster_unreadable", cluster_id = format!("{cluster:032x}"))
            }
            Self::NotConfigured => reason!("backup_off"),
            Self::NoSuitableBackup(error) => error.reason(),
            Self::NotEmpty(..) => reason!("cluster_not_empty"),
            Self::Query(..) | Self::Write(..) => reason!("shard_unavailable"),
            Self::Rejected { reason: error, .. } => error.reason(),
            Self::Change(error) => error.reason(),
            Self::ReplicasNotReady(error) => error.reason(),
            Self::VersionDiscarded(registry) => reason!("version_discarded", registry),
            Self::ChecksumMismatch(registry) => reason!("version_not_verified", registry),
            Self::ClientDisconnected => reason!("canceled"),
            Self::ShuttingDown => reason!("shutting_down"),
            Self::TimedOut => reason!("timed_out"),
            Self::Unexpected => reason!("internal"),
        }
    }
}
