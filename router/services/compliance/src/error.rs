//! Errors of call logs and evidence.

use dnc_core::failure::{Failure, FailureKind, InvalidField};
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
}

impl Failure for Error {
    fn kind(&self) -> FailureKind {
        match self {
            Error::Invalid(_) => FailureKind::Invalid,
            Error::File(error) => dnc_files::failure_kind(&error.code),
            Error::Audit(error) => error.kind(),
            Error::TooManyRecords(_) => FailureKind::Precondition,
        }
    }

    fn invalid_field(&self) -> Option<&InvalidField> {
        match self {
            Error::Invalid(error) => Some(error),
            Error::Audit(error) => error.invalid_field(),
            Error::TooManyRecords(_) | Error::File(_) => None,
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
        }
    }
}
