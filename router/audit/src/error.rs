//! Why something is not recorded, archived or shown.

use std::time::Duration;

use dnc_cluster::decide::ChangeError;
use dnc_cluster::{QueryError, WriteError};
use dnc_core::failure::{Failure, Invalid, Kind};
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
    #[error("this router has no archive of the audit log: ask one that has `audit.place`")]
    NoArchive,
    /// Nothing is recorded.
    #[error("no audit log is open: give a router `audit.place` and `audit.key_file`")]
    Closed,
    /// The catalog is not known yet, or is being restored.
    #[error("the cluster is not ready for the audit log yet")]
    NotReady,
    /// The records of the cluster, asked for with a tenant's key.
    #[error("the records of the whole cluster need a key that is no tenant's")]
    NotTheirs,
    /// No such record, or not this tenant's.
    #[error("there is no such record; it may have been erased, or have expired")]
    NoRecord,
    /// Nobody is erased.
    #[error("the tenant is under a legal hold: no record is erased until that is lifted")]
    Held,
    /// The folder or the bucket fails.
    #[error("{doing} {file} in the archive: {why}")]
    Place {
        /// What was tried.
        doing: &'static str,
        /// With which file.
        file: String,
        /// What came of it.
        why: String,
    },
    /// A file is not what was written.
    #[error("{file} in the archive is damaged: {why}")]
    Damaged {
        /// Which.
        file: String,
        /// How.
        why: String,
    },
    /// The place holds another log, or none.
    #[error(
        "this is not the archive of the cluster's audit log: all routers that have `audit.place` must see the same files there. If the \
         archive is lost, `dnc audit close` begins another log"
    )]
    OtherArchive,
    /// Two clusters would fork it.
    #[error("this archive belongs to cluster {0}: if that is gone for good, set `audit.take_over` to its id")]
    OtherCluster(String),
    /// Another router has archived the same records first.
    #[error("another router has changed the archive meanwhile; to repeat it is safe")]
    Overtaken,
    /// What must see all records cannot.
    #[error("some records are not in the archive yet; to repeat it is safe, and `dnc audit status` says why")]
    Behind,
    /// Records were not confirmed.
    #[error("the records were not replicated in time; to repeat it is safe")]
    NotReplicated,
    /// A report cannot hold so much.
    #[error("the period has more than {0} calls and opt-outs: ask for a shorter one")]
    TooMany(usize),
    /// An export cannot be written.
    #[error("write the export: {0}")]
    Export(String),
    /// Too much at once.
    #[error("too many audit exports and reports are running on this router, in total or for this tenant; retry later")]
    Busy,
    /// The time is up.
    #[error("it did not end within {} s", .0.as_secs())]
    TooSlow(Duration),
    /// The router ends.
    #[error("this router stops")]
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
    #[error("{0} cannot be read")]
    Unreadable(&'static str),
}

// === impl Error ===

impl Error {
    pub(crate) fn damaged(file: impl Into<String>, why: impl ToString) -> Error {
        Error::Damaged { file: file.into(), why: why.to_string() }
    }

    pub(crate) fn missing(file: impl Into<String>) -> Error {
        Error::damaged(file, "it is missing")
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
            | Error::TooMany(_)
            | Error::TooSlow(_) => Kind::Precondition,
            Error::Busy => Kind::Exhausted,
            Error::NotReady
            | Error::Place { .. }
            | Error::Overtaken
            | Error::Behind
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
