//! The errors of the audit log. The settings `audit.place` and `audit.keys_place` are the locations of the archive and
//! of its encryption keys.

use std::time::Duration;

use dnc_cluster::commit::ChangeError;
use dnc_cluster::{QueryError, WriteError};
use dnc_core::base::failure::{Failure, InvalidField};
use dnc_keyring::KeyFileError;

/// An error while recording, archiving or reading audit records.
#[derive(Debug, thiserror::Error, Failure)]
pub enum Error {
    /// A request field or a setting is invalid.
    #[error(transparent)]
    #[failure(transparent)]
    Invalid(#[from] InvalidField),
    /// The key file is unreadable or invalid.
    ///
    /// Reference: The router's encryption key file is unreadable or invalid; restore it from your saved copy.
    #[error(transparent)]
    #[failure(kind = Internal, code = "invalid_key_file")]
    KeyFile(#[from] KeyFileError),
    /// This router writes audit records, but has no archive configured.
    ///
    /// Reference: This router has no audit archive; use a router that has `audit.place` set.
    #[error("this router has no audit archive; use a router that has `audit.place` set")]
    #[failure(kind = Precondition, code = "no_archive")]
    NoArchive,
    /// No log is open, so nothing is recorded.
    #[error("no audit log is open; set `audit.place` and `audit.key_file` on a router")]
    #[failure(kind = Precondition, code = "audit_off")]
    Closed,
    /// The catalog is not loaded yet, or is being restored.
    #[error("the cluster is not ready for the audit log yet")]
    #[failure(kind = Unavailable, code = "not_ready")]
    NotReady,
    /// A client requested cluster-wide records with a tenant's API key.
    #[error("cluster-wide audit records require a cluster-wide API key")]
    #[failure(kind = Forbidden, code = "cluster_key_required")]
    ClusterKeyRequired,
    /// The record does not exist, or belongs to another tenant.
    ///
    /// Reference: The audit record does not exist, was erased or has expired.
    #[error("record not found; it may have been erased or have expired")]
    #[failure(kind = NotFound, code = "record_not_found")]
    RecordNotFound,
    /// Reference: A legal hold forbids erasing the tenant's records or reducing what is kept; lift the hold first.
    #[error("the tenant is under a legal hold; records cannot be erased until it is lifted")]
    #[failure(kind = Precondition, code = "legal_hold")]
    LegalHold,
    /// An operation on the archive's directory or bucket failed.
    ///
    /// Reference: The audit archive cannot be opened, read or written; check the router's access to `audit.place`.
    #[error("failed to {operation} {file} in the archive: {cause}")]
    #[failure(kind = Unavailable, code = "archive_unreachable", params(file))]
    Storage {
        /// The operation, as a verb such as `read`.
        operation: &'static str,
        /// The path within the archive.
        file: String,
        /// The underlying error message.
        cause: String,
        /// Whether a bucket denied access.
        is_key_rejected: bool,
    },
    /// A file of the archive is missing or was modified.
    ///
    /// Reference: A file of the audit archive is missing or was modified; restore it from a copy of the archive.
    #[error("{file} in the archive is corrupt: {cause}")]
    #[failure(kind = Precondition, code = "archive_corrupt", params(file))]
    Corrupt {
        /// The path within the archive.
        file: String,
        /// A description of the corruption.
        cause: String,
    },
    /// The configured archive contains a different log, or none.
    ///
    /// Reference: The configured archive does not contain this cluster's audit log; check that `audit.place` is correct
    /// and mounted.
    #[error(
        "this archive does not contain the cluster's audit log; check that `audit.place` exists and is mounted, and that \
         it points to the same files on every router that sets it. If the archive is lost, run `dnc audit close` to start a new log"
    )]
    #[failure(kind = Precondition, code = "wrong_archive")]
    OtherArchive,
    /// The cluster with this ID owns the archive. A second writer would fork the log.
    ///
    /// Reference: The audit archive belongs to another cluster; take over from that cluster, or use another archive.
    #[error(
        "this archive belongs to cluster {0}; if this cluster was restored to replace it, run `dnc backup take-over`; \
         otherwise close any open log (`dnc audit close`), and use another archive, or set `audit.take_over` to that ID \
         if the cluster is permanently gone"
    )]
    #[failure(kind = Precondition, code = "archive_of_other_cluster", params(cluster_id = _0))]
    OtherCluster(String),
    /// Another router changed the archive first.
    #[error("another router changed the archive concurrently; it is safe to retry")]
    #[failure(kind = Unavailable, code = "concurrent_change")]
    Conflict,
    /// The operation needs all records, but some are not archived yet.
    #[error("some records are not archived yet; it is safe to retry, and `dnc audit status` shows the cause")]
    #[failure(kind = Unavailable, code = "archive_behind")]
    Behind,
    /// No shard acknowledged the records before the deadline.
    #[error("the records were not replicated in time; it is safe to retry")]
    #[failure(kind = Unavailable, code = "outcome_unknown")]
    NotReplicated,
    /// The bucket retains deleted encryption keys, so erased records could still be decrypted.
    ///
    /// Reference: The archive's keys are in a bucket with versioning or object lock, so records cannot be erased; move
    /// the keys to a bucket without either.
    #[error(
        "the archive's keys are in a bucket with versioning or object lock, where a deleted key stays readable; copy them \
         to a bucket without either, set `audit.keys_place` to it, and destroy the old versions"
    )]
    #[failure(kind = Precondition, code = "versioned_key_bucket")]
    VersionedKeyBucket,
    /// A report cannot sort its records.
    #[error("failed to use a temporary file in the router's spool_dir: {0}")]
    #[failure(kind = Unavailable, code = "spool_failed")]
    Spool(#[from] std::io::Error),
    #[error("failed to write the export: {0}")]
    #[failure(kind = Internal, code = "internal")]
    Export(String),
    /// All slots for long-running jobs are in use.
    #[error("too many audit exports and reports are running on this router, in total or for this tenant; retry later")]
    #[failure(kind = Exhausted, code = "too_many_jobs")]
    Busy,
    /// A job exceeded this time limit.
    ///
    /// Reference: The operation exceeded its time limit.
    #[error("timed out after {} s", .0.as_secs())]
    #[failure(kind = Precondition, code = "timed_out")]
    TimedOut(Duration),
    /// Reference: The router is shutting down; retry on another router.
    #[error("this router is shutting down")]
    #[failure(kind = Unavailable, code = "shutting_down")]
    Stopping,
    /// A catalog change failed.
    #[error(transparent)]
    #[failure(transparent)]
    Change(#[from] ChangeError),
    /// A shard write failed.
    ///
    /// Reference: A shard did not respond or has no quorum; retry, and check the cluster's status if it persists.
    #[error(transparent)]
    #[failure(kind = Unavailable, code = "shard_unavailable")]
    Write(#[from] WriteError),
    /// A shard query failed.
    #[error(transparent)]
    #[failure(kind = Unavailable, code = "shard_unavailable")]
    Query(#[from] QueryError),
    /// A shard returned data that this release cannot decode, or a task panicked.
    #[error("failed to read {0}")]
    #[failure(kind = Internal, code = "internal")]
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
