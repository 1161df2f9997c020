//! Why a backup was not made, or not restored.

use dnc_cluster::decide::ChangeError;
use dnc_cluster::{QueryError, WriteError};
use dnc_core::command::ShardRefusal;
use dnc_core::failure::{Failure, Invalid, Kind};
use dnc_core::ids::ShardId;
use dnc_core::release::{LEVEL, VERSION};
use dnc_diagnostic::{Diagnose, Diagnostic, Reason, reason};
use dnc_keyring::BadKeyFile;
use dnc_lists::import;
use dnc_remote::SourceError;

/// Why a backup was not made, verified or restored.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The location needs an admin's key.
    #[error("only an admin key may use a backup location that is not under the router's backup.place or sync.places")]
    UnconfiguredLocation,
    /// The backup has settings that the cluster's feature level does not support.
    #[error("the backup needs feature level {0}; finish the upgrade (`dnc cluster upgrade`), and restore again")]
    NeedsLevel(u32),
    /// A field is wrong.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// The place of backups cannot be opened.
    #[error("failed to open the backup location: {0}")]
    Place(#[from] SourceError),
    /// The place of backups does not do what it is asked.
    #[error("failed to {doing} {file}: {why}")]
    Store {
        /// What was being done.
        doing: &'static str,
        /// To which file.
        file: String,
        /// What is wrong.
        why: String,
    },
    /// No such backup.
    #[error("backup {0} was not found in this location")]
    Unknown(String),
    /// It has no manifest.
    #[error("backup {0} is incomplete: it has no manifest, because it is still being created or was interrupted")]
    Incomplete(String),
    /// A backup of another release.
    #[error("the backup has format {0}, which this release cannot read")]
    Format(u32),
    /// A backup of a cluster that had gone on without this release.
    #[error(
        "the backup was created by dnc {software} at feature level {level}, but dnc {VERSION} supports only level \
         {LEVEL}: restore it with dnc {software} or later; nothing was changed"
    )]
    Newer {
        /// The release that made it.
        software: String,
        /// The feature level of its cluster.
        level: u32,
    },
    /// It is encrypted with a key that is not here.
    #[error(
        "the backup is encrypted with key {0}, which this router does not have: add it to the file set in \
         backup.key_file"
    )]
    NoKey(String),
    /// The router's own keys cannot be read.
    #[error("backup.key_file: {0}")]
    Keys(#[from] BadKeyFile),
    /// A file is not what was written.
    #[error("backup file {file} is corrupt: {why}; no further changes were made")]
    Damaged {
        /// The file.
        file: String,
        /// What is wrong with it.
        why: String,
    },
    /// The backup is intact, but cannot be continued to the present.
    #[error(
        "the backup is intact, but file {file} of its change log is corrupt, so a restore is complete only through \
         {complete_through}; create a new full backup: dnc backup create"
    )]
    ChangeLogDamaged {
        /// The first corrupt file.
        file: String,
        /// The time.
        complete_through: String,
    },
    /// Something else is under way.
    #[error("this router is already creating, verifying or restoring a backup; retry when that has finished")]
    Busy,
    /// The catalog is not here yet.
    #[error("this router has no cluster metadata yet, or the shards are not placed; retry later")]
    NotReady,
    /// There is nothing to make a backup of.
    #[error("the cluster is being restored from a backup, and its data is incomplete until the restore finishes")]
    Restoring,
    /// Its backup would hide the predecessor's, and there is nothing to confirm.
    #[error("this cluster replaces another one and is not restored yet: restore it, or start fresh")]
    AwaitingRestore,
    /// No single backup fits the request.
    #[error("{0}")]
    NoChoice(Diagnostic),
    /// Otherwise, write access to a backup would grant admin access.
    #[error("only an admin key may restore API keys")]
    KeysNeedAdmin,
    /// Something is there already.
    #[error("the cluster is not empty: {0}; restore the backup into a new cluster")]
    NotEmpty(String),
    /// A shard did not answer.
    #[error("{0}")]
    Unanswered(#[from] QueryError),
    /// A shard did not take what it was given.
    #[error("{0}; it is safe to retry the restore")]
    NotWritten(#[from] WriteError),
    /// A shard refused what it was given.
    #[error("shard {shard} rejected part of the backup: {why}")]
    Refused {
        /// Which shard.
        shard: ShardId,
        /// Why.
        why: ShardRefusal,
    },
    /// The catalog was not changed.
    #[error(transparent)]
    Change(#[from] ChangeError),
    /// The replicas do not have what was sealed.
    #[error(transparent)]
    NotReadyYet(#[from] import::Error),
    /// A version was replaced twice while it was read.
    #[error("the version of {0} that was active when the backup started is no longer retained; start the backup again")]
    VersionGone(String),
    /// What the shards hold of a version is not what was sealed.
    #[error("the stored data of the active version of {0} does not match its checksum")]
    OtherVersion(String),
    /// The caller left.
    #[error("the client disconnected")]
    CallerLeft,
    /// The router stops.
    #[error("the router is shutting down")]
    Stopping,
    /// The time is up.
    #[error("the operation timed out after 24 hours")]
    TooSlow,
    /// A shard or the meta group answered what it should not have.
    #[error("the cluster returned an unexpected response")]
    Unexpected,
}

// === impl Error ===

impl Error {
    /// A file of a backup that is not what was written.
    pub fn damaged(file: &str, why: impl Into<String>) -> Self {
        Error::Damaged { file: file.into(), why: why.into() }
    }
}

impl Failure for Error {
    fn kind(&self) -> Kind {
        match self {
            Error::UnconfiguredLocation | Error::KeysNeedAdmin => Kind::Forbidden,
            Error::NeedsLevel(_) => Kind::Precondition,
            Error::Invalid(_) | Error::Place(_) => Kind::Invalid,
            Error::Unknown(_) => Kind::NotFound,
            Error::Incomplete(_)
            | Error::Format(_)
            | Error::Newer { .. }
            | Error::NoKey(_)
            | Error::Keys(_)
            | Error::Damaged { .. }
            | Error::ChangeLogDamaged { .. }
            | Error::Restoring
            | Error::AwaitingRestore
            | Error::NoChoice(_)
            | Error::NotEmpty(_)
            | Error::Refused { .. }
            | Error::Store { .. } => Kind::Precondition,
            Error::VersionGone(_) => Kind::Aborted,
            Error::Busy => Kind::Exhausted,
            Error::NotReady
            | Error::Unanswered(_)
            | Error::NotWritten(_)
            | Error::CallerLeft
            | Error::Stopping
            | Error::TooSlow => Kind::Unavailable,
            Error::Change(why) => why.kind(),
            Error::NotReadyYet(why) => why.kind(),
            Error::OtherVersion(_) | Error::Unexpected => Kind::Internal,
        }
    }

    fn invalid(&self) -> Option<&Invalid> {
        if let Error::Invalid(why) = self { Some(why) } else { None }
    }
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::UnconfiguredLocation | Self::KeysNeedAdmin => reason!("admin_key_required"),
            Self::NeedsLevel(level) => reason!("upgrade_required", level),
            Self::Invalid(why) => why.reason(),
            Self::Place(..) => reason!("backup_location_unreachable"),
            Self::Store { file, .. } => reason!("backup_location_unreachable", file),
            Self::Unknown(backup) => reason!("backup_not_found", backup),
            Self::Incomplete(backup) => reason!("backup_incomplete", backup),
            Self::Format(..) | Self::Newer { .. } => reason!("backup_too_new"),
            Self::NoKey(key) => reason!("backup_key_missing", key),
            Self::Keys(..) => reason!("invalid_key_file"),
            Self::Damaged { file, .. } => reason!("backup_corrupt", file),
            Self::ChangeLogDamaged { file, complete_through } => reason!("change_log_corrupt", file, complete_through),
            Self::Busy => reason!("too_many_jobs"),
            Self::NotReady => reason!("not_ready"),
            Self::Restoring => reason!("restore_in_progress"),
            Self::AwaitingRestore => reason!("awaiting_restore"),
            Self::NoChoice(why) => why.reason(),
            Self::NotEmpty(..) => reason!("cluster_not_empty"),
            Self::Unanswered(..) | Self::NotWritten(..) => reason!("shard_unavailable"),
            Self::Refused { why, .. } => why.reason(),
            Self::Change(why) => why.reason(),
            Self::NotReadyYet(why) => why.reason(),
            Self::VersionGone(registry) => reason!("version_discarded", registry),
            Self::OtherVersion(registry) => reason!("version_not_verified", registry),
            Self::CallerLeft => reason!("canceled"),
            Self::Stopping => reason!("shutting_down"),
            Self::TooSlow => reason!("timed_out"),
            Self::Unexpected => reason!("internal"),
        }
    }
}
