//! Errors of call logs and evidence.

use dnc_core::base::failure::{Failure, FailureKind, InvalidField};
use dnc_diagnostic::{Diagnose, Diagnostic, Reason, reason};

/// Why a call log was not imported, or evidence was not produced.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Invalid(#[from] InvalidField),
    /// The audit log cannot be read or written.
    #[error(transparent)]
    Audit(#[from] dnc_audit::Error),
    #[error("the range has more than {0} calls and related records; request a shorter range")]
    TooManyRecords(usize),
    /// A call log cannot be read.
    #[error("{0}")]
    File(Diagnostic),
    /// The import history cannot be read or changed.
    #[error(transparent)]
    History(#[from] dnc_optouts::suppress::Error),
    #[error("this import is not a call log")]
    NotCallLog,
}

impl From<tokio::task::JoinError> for Error {
    fn from(error: tokio::task::JoinError) -> Self {
        Self::Audit(error.into())
    }
}

impl Failure for Error {
    fn kind(&self) -> FailureKind {
        match self {
            Error::Invalid(_) => FailureKind::Invalid,
            Error::File(error) => dnc_files::failure_kind(&error.code),
            Error::Audit(error) => error.kind(),
            Error::History(error) => error.kind(),
            Error::TooManyRecords(_) | Error::NotCallLog => FailureKind::Precondition,
        }
    }

    fn retry_after(&self) -> Option<std::time::Duration> {
        match self {
            Error::Audit(error) => error.retry_after(),
            Error::History(error) => error.retry_after(),
            _ => None,
        }
    }

    fn invalid_field(&self) -> Option<&InvalidField> {
        match self {
            Error::Invalid(error) => Some(error),
            Error::Audit(error) => error.invalid_field(),
            Error::History(error) => error.invalid_field(),
            Error::TooManyRecords(_) | Error::File(_) | Error::NotCallLog => None,
        }
    }
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::Invalid(error) => error.reason(),
            Self::Audit(error) => error.reason(),
            Self::TooManyRecords(limit) => reason!("range_too_large", limit),
            Self::File(error) => error.reason(),
            Self::History(error) => error.reason(),
            Self::NotCallLog => reason!("not_a_call_log"),
        }
    }
}
