//! Why something is not recorded, archived or shown.

use std::time::Duration;

use dnc_cluster::decide::ChangeError;
use dnc_cluster::{QueryError, WriteError};
use dnc_core::failure::{Failure, Invalid, Kind};
use dnc_diagnostic::{Diagnose, Reason, reason};
use dnc_keyring::BadKeyFile;

/// Why the audit log does not do what it is asked.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A field or a setting is wrong.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// The key file is none.
    #[error(transparent)]
    KeyFile(#[from] BadKeyFile),
    /// This router only records.
    #[error("this router has no audit archive; use a router that has `audit.place` set")]
    NoArchive,
    /// Nothing is recorded.
    #[error("no audit log is open; set `audit.place` and `audit.key_file` on a router")]
    Closed,
    /// The catalog is not known yet, or is being restored.
    #[error("the cluster is not ready for the audit log yet")]
    NotReady,
    /// The records of the cluster, asked for with a tenant's key.
    #[error("cluster-wide audit records require a cluster-wide API key")]
    NotTheirs,
    /// No such record, or not this tenant's.
    #[error("record not found; it may have been erased or have expired")]
    NoRecord,
    /// Nobody is erased.
    #[error("the tenant is under a legal hold; records cannot be erased until it is lifted")]
    Held,
    /// The folder or the bucket fails.
    #[error("failed to {doing} {file} in the archive: {why}")]
    Place {
        /// What was tried.
        doing: &'static str,
        /// With which file.
        file: String,
        /// What came of it.
        why: String,
    },
    /// A file is not what was written.
    #[error("{file} in the archive is corrupt: {why}")]
    Damaged {
        /// Which.
        file: String,
        /// How.
        why: String,
    },
    /// The place holds another log, or none.
    #[error(
        "this archive does not contain the cluster's audit log; check that `audit.place` exists and is mounted, and that \
         it points to the same files on every router that sets it. If the archive is lost, run `dnc audit close` to start a new log"
    )]
    OtherArchive,
    /// Two clusters would fork it.
    #[error(
        "this archive belongs to cluster {0}; if that cluster is permanently gone, set `audit.take_over` to its ID"
    )]
    OtherCluster(String),
    /// Another router has archived the same records first.
    #[error("another router changed the archive concurrently; it is safe to retry")]
    Overtaken,
    /// What must see all records cannot.
    #[error("some records are not archived yet; it is safe to retry, and `dnc audit status` shows the cause")]
    Behind,
    /// Records were not confirmed.
    #[error("the records were not replicated in time; it is safe to retry")]
    NotReplicated,
    /// Deleted keys would stay readable.
    #[error(
        "the archive's keys are in a bucket with versioning or object lock, where a deleted key stays readable; copy them \
         to a bucket without either, set `audit.keys_place` to it, and destroy the old versions"
    )]
    Versioned,
    /// A report cannot sort its records.
    #[error("failed to use a temporary file in the router's spool_dir: {0}")]
    Spool(#[from] std::io::Error),
    /// An export cannot be written.
    #[error("failed to write the export: {0}")]
    Export(String),
    /// Too much at once.
    #[error("too many audit exports and reports are running on this router, in total or for this tenant; retry later")]
    Busy,
    /// The time is up.
    #[error("timed out after {} s", .0.as_secs())]
    TooSlow(Duration),
    /// The router ends.
    #[error("this router is shutting down")]
    Stopping,
    /// The catalog was not changed.
    #[error(transparent)]
    Change(#[from] ChangeError),
    /// A shard takes no write.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// A shard does not answer.
    #[error(transparent)]
    Query(#[from] QueryError),
    /// A shard holds what this release cannot read, or work has panicked.
    #[error("failed to read {0}")]
    Unreadable(&'static str),
}

// === impl Error ===

impl Error {
    pub(crate) fn damaged(file: impl Into<String>, why: impl ToString) -> Error {
        Error::Damaged { file: file.into(), why: why.to_string() }
    }

    pub(crate) fn missing(file: impl Into<String>) -> Error {
        Error::damaged(file, "it is missing; restore it from a copy of the archive")
    }
}

impl From<tokio::task::JoinError> for Error {
    fn from(why: tokio::task::JoinError) -> Error {
        if why.is_cancelled() { Error::Stopping } else { Error::Unreadable("a block") }
    }
}

impl Failure for Error {
    fn kind(&self) -> Kind {
        match self {
            Error::Invalid(_) => Kind::Invalid,
            Error::NotTheirs => Kind::Forbidden,
            Error::NoRecord => Kind::NotFound,
            Error::NoArchive
            | Error::Closed
            | Error::Held
            | Error::OtherArchive
            | Error::OtherCluster(_)
            | Error::Damaged { .. }
            | Error::Versioned
            | Error::TooSlow(_) => Kind::Precondition,
            Error::Busy => Kind::Exhausted,
            Error::NotReady
            | Error::Place { .. }
            | Error::Overtaken
            | Error::Behind
            | Error::Spool(_)
            | Error::NotReplicated
            | Error::Stopping
            | Error::Write(_)
            | Error::Query(_) => Kind::Unavailable,
            Error::Change(why) => why.kind(),
            Error::KeyFile(_) | Error::Export(_) | Error::Unreadable(_) => Kind::Internal,
        }
    }

    fn invalid(&self) -> Option<&Invalid> {
        if let Error::Invalid(why) = self { Some(why) } else { None }
    }
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::Invalid(why) => why.reason(),
            Self::KeyFile(..) => reason!("invalid_key_file"),
            Self::NoArchive => reason!("no_archive"),
            Self::Closed => reason!("audit_off"),
            Self::NotReady => reason!("not_ready"),
            Self::NotTheirs => reason!("cluster_key_required"),
            Self::NoRecord => reason!("record_not_found"),
            Self::Held => reason!("legal_hold"),
            Self::Place { file, .. } => reason!("archive_unreachable", file),
            Self::Damaged { file, .. } => reason!("archive_corrupt", file),
            Self::OtherArchive => reason!("wrong_archive"),
            Self::OtherCluster(cluster_id) => reason!("archive_of_other_cluster", cluster_id),
            Self::Overtaken => reason!("concurrent_change"),
            Self::Behind => reason!("archive_behind"),
            Self::NotReplicated => reason!("outcome_unknown"),
            Self::Versioned => reason!("versioned_key_bucket"),
            Self::Spool(..) => reason!("spool_failed"),
            Self::Export(..) | Self::Unreadable(..) => reason!("internal"),
            Self::Busy => reason!("too_many_jobs"),
            Self::TooSlow(..) => reason!("timed_out"),
            Self::Stopping => reason!("shutting_down"),
            Self::Change(why) => why.reason(),
            Self::Write(..) | Self::Query(..) => reason!("shard_unavailable"),
        }
    }
}
