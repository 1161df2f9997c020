//! The errors of the audit log. The settings `audit.place` and `audit.keys_place` are the locations of the archive and
//! of its encryption keys.

use std::time::Duration;

use dnc_cluster::commit::ChangeError;
use dnc_cluster::{QueryError, WriteError};
use dnc_core::base::failure::{Failure, FailureKind, InvalidField};
use dnc_diagnostic::{Diagnose, Reason, reason};
use dnc_keyring::KeyFileError;

/// An error while recording, archiving or reading audit records.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A request field or a setting is invalid.
    #[error(transparent)]
    Invalid(#[from] InvalidField),
    /// The key file is unreadable or invalid.
    #[error(transparent)]
    KeyFile(#[from] KeyFileError),
    /// This router writes audit records, but has no archive configured.
    #[error("this router has no audit archive; use a router that has `audit.place` set")]
    NoArchive,
    /// No log is open, so nothing is recorded.
    #[error("no audit log is open; set `audit.place` and `audit.key_file` on a router")]
    Closed,
    /// The catalog is not loaded yet, or is being restored.
    #[error("the cluster is not ready for the audit log yet")]
    NotReady,
    /// A client requested cluster-wide records with a tenant's API key.
    #[error("cluster-wide audit records require a cluster-wide API key")]
    ClusterKeyRequired,
    /// The record does not exist, or belongs to another tenant.
    #[error("record not found; it may have been erased or have expired")]
    RecordNotFound,
    #[error("the tenant is under a legal hold; records cannot be erased until it is lifted")]
    LegalHold,
    /// An operation on the archive's directory or bucket failed.
    #[error("failed to {operation} {file} in the archive: {cause}")]
    Storage {
        /// The operation, as a verb such as `read`.
        operation: &'static str,
        /// The path within the archive.
        file: String,
        /// The underlying error message.
        cause: String,
    },
    /// A file of the archive is missing or was modified.
    #[error("{file} in the archive is corrupt: {cause}")]
    Corrupt {
        /// The path within the archive.
        file: String,
        /// A description of the corruption.
        cause: String,
    },
    /// The configured archive contains a different log, or none.
    #[error(
        "this archive does not contain the cluster's audit log; check that `audit.place` exists and is mounted, and that \
         it points to the same files on every router that sets it. If the archive is lost, run `dnc audit close` to start a new log"
    )]
    OtherArchive,
    /// The cluster with this ID owns the archive. A second writer would fork the log.
    #[error(
        "this archive belongs to cluster {0}; if this cluster was restored to replace it, run `dnc backup take-over`; \
         otherwise close any open log (`dnc audit close`), and use another archive, or set `audit.take_over` to that ID \
         if the cluster is permanently gone"
    )]
    OtherCluster(String),
    /// Another router changed the archive first.
    #[error("another router changed the archive concurrently; it is safe to retry")]
    Conflict,
    /// The operation needs all records, but some are not archived yet.
    #[error("some records are not archived yet; it is safe to retry, and `dnc audit status` shows the cause")]
    Behind,
    /// No shard acknowledged the records before the deadline.
    #[error("the records were not replicated in time; it is safe to retry")]
    NotReplicated,
    /// The bucket retains deleted encryption keys, so erased records could still be decrypted.
    #[error(
        "the archive's keys are in a bucket with versioning or object lock, where a deleted key stays readable; copy them \
         to a bucket without either, set `audit.keys_place` to it, and destroy the old versions"
    )]
    VersionedKeyBucket,
    /// A report cannot sort its records.
    #[error("failed to use a temporary file in the router's spool_dir: {0}")]
    Spool(#[from] std::io::Error),
    #[error("failed to write the export: {0}")]
    Export(String),
    /// All slots for long-running jobs are in use.
    #[error("too many audit exports and reports are running on this router, in total or for this tenant; retry later")]
    Busy,
    /// A job exceeded this time limit.
    #[error("timed out after {} s", .0.as_secs())]
    TimedOut(Duration),
    #[error("this router is shutting down")]
    Stopping,
    /// A catalog change failed.
    #[error(transparent)]
    Change(#[from] ChangeError),
    /// A shard write failed.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// A shard query failed.
    #[error(transparent)]
    Query(#[from] QueryError),
    /// A shard returned data that this release cannot decode, or a task panicked.
    #[error("failed to read {0}")]
    Unreadable(&'static str),
}

// === impl Error ===

impl Error {
    pub(crate) fn corrupt(file: impl Into<String>, cause: impl ToString) -> Error {
        Error::Corrupt { file: file.into(), cause: cause.to_string() }
    }

    pub(crate) fn missing(file: impl Into<String>) -> Error {
        Error::corrupt(file, "it is missing; restore it from a copy of the archive")
    }
}

impl From<tokio::task::JoinError> for Error {
    fn from(error: tokio::task::JoinError) -> Error {
        if error.is_cancelled() { Error::Stopping } else { Error::Unreadable("a block") }
    }
}

impl Failure for Error {
    fn kind(&self) -> FailureKind {
        match self {
            Error::Invalid(_) => FailureKind::Invalid,
            Error::ClusterKeyRequired => FailureKind::Forbidden,
            Error::RecordNotFound => FailureKind::NotFound,
            Error::NoArchive
            | Error::Closed
            | Error::LegalHold
            | Error::OtherArchive
            | Error::OtherCluster(_)
            | Error::Corrupt { .. }
            | Error::VersionedKeyBucket
            | Error::TimedOut(_) => FailureKind::Precondition,
            Error::Busy => FailureKind::Exhausted,
            Error::NotReady
            | Error::Storage { .. }
            | Error::Conflict
            | Error::Behind
            | Error::Spool(_)
            | Error::NotReplicated
            | Error::Stopping
            | Error::Write(_)
            | Error::Query(_) => FailureKind::Unavailable,
            Error::Change(error) => error.kind(),
            Error::KeyFile(_) | Error::Export(_) | Error::Unreadable(_) => FailureKind::Internal,
        }
    }

    fn invalid_field(&self) -> Option<&InvalidField> {
        if let Error::Invalid(error) = self { Some(error) } else { None }
    }
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::Invalid(error) => error.reason(),
            Self::KeyFile(..) => reason!("invalid_key_file"),
            Self::NoArchive => reason!("no_archive"),
            Self::Closed => reason!("audit_off"),
            Self::NotReady => reason!("not_ready"),
            Self::ClusterKeyRequired => reason!("cluster_key_required"),
            Self::RecordNotFound => reason!("record_not_found"),
            Self::LegalHold => reason!("legal_hold"),
            Self::Storage { file, .. } => reason!("archive_unreachable", file),
            Self::Corrupt { file, .. } => reason!("archive_corrupt", file),
            Self::OtherArchive => reason!("wrong_archive"),
            Self::OtherCluster(cluster_id) => reason!("archive_of_other_cluster", cluster_id),
            Self::Conflict => reason!("concurrent_change"),
            Self::Behind => reason!("archive_behind"),
            Self::NotReplicated => reason!("outcome_unknown"),
            Self::VersionedKeyBucket => reason!("versioned_key_bucket"),
            Self::Spool(..) => reason!("spool_failed"),
            Self::Export(..) | Self::Unreadable(..) => reason!("internal"),
            Self::Busy => reason!("too_many_jobs"),
            Self::TimedOut(..) => reason!("timed_out"),
            Self::Stopping => reason!("shutting_down"),
            Self::Change(error) => error.reason(),
            Self::Write(..) | Self::Query(..) => reason!("shard_unavailable"),
        }
    }
}
