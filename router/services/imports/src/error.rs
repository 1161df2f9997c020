//! Why an upload stopped: because of its file, its request, its destination or the process that runs it.

use dnc_core::base::failure::InvalidField;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::ListFileError;
use tokio::task::JoinError;

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error of the engine's caller. The engine only displays it and returns it.
pub type DestinationError = Box<dyn std::error::Error + Send + Sync>;

/// An error from reading or applying a file.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A field of the request is invalid.
    #[error(transparent)]
    Invalid(#[from] InvalidField),
    /// The file cannot be parsed.
    #[error(transparent)]
    Unreadable(#[from] ListFileError),
    /// The file was parsed, but must not be applied.
    #[error(transparent)]
    Rejected(#[from] Diagnostic),
    /// The file could not be read again from the local disk.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// The thread that reads the file panicked or was aborted.
    #[error("reading failed unexpectedly")]
    ReaderFailed(#[from] JoinError),
    /// The upload was asked to stop, or nothing waits for its rows any longer.
    #[error("{0}")]
    Canceled(&'static str),
    /// The cluster did not acknowledge every revocation, so it is not safe to grant.
    #[error("{0} may still be active, and none were granted; try again")]
    NotRevoked(String),
    #[error("cannot parse an exemption that the router returned: {0}")]
    MalformedExemption(String),
    #[error("withdrawals have no preview")]
    NoPreview,
    /// The [`Destination`](crate::upload::Destination), or a callback of the caller, failed.
    #[error(transparent)]
    Destination(DestinationError),
    /// Says which step of the upload failed, or what the failure means for the tenant.
    #[error("{context}")]
    Step { context: &'static str, source: Box<Error> },
}

impl Error {
    pub(crate) const CANCELED: Self = Self::Canceled("the upload was canceled");

    /// Wraps an error of the engine's caller.
    pub fn destination(error: impl Into<DestinationError>) -> Self {
        Self::Destination(error.into())
    }

    /// The file has more rows than a router keeps in memory.
    pub(crate) fn too_many_rows(message: String) -> Self {
        Self::Rejected(reason!("file_unreadable").message(message))
    }

    pub(crate) fn malformed_exemption(cause: impl std::fmt::Display) -> Self {
        Self::MalformedExemption(cause.to_string())
    }

    pub(crate) fn context(self, context: &'static str) -> Self {
        Self::Step { context, source: Box::new(self) }
    }

    /// The message, followed by those of its sources.
    pub(crate) fn full_message(&self) -> String {
        let chain = std::iter::successors(Some(self as &dyn std::error::Error), |error| error.source());
        chain.map(ToString::to_string).collect::<Vec<_>>().join(": ")
    }
}
