//! Errors of call logs and evidence.

use dnc_core::failure::{Failure, Invalid, Kind};
use dnc_diagnostic::{Diagnose, Diagnostic, Reason, reason};

/// Why a call log was not imported, or evidence was not produced.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A field is invalid.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// The audit log cannot be read or written.
    #[error(transparent)]
    Audit(#[from] dnc_audit::Error),
    /// The range has too many records for one evidence file.
    #[error("the range has more than {0} calls and related records; request a shorter range")]
    TooMany(usize),
    /// A call log cannot be read.
    #[error("{0}")]
    File(Diagnostic),
}

impl Failure for Error {
    fn kind(&self) -> Kind {
        match self {
            Error::Invalid(_) | Error::File(_) => Kind::Invalid,
            Error::Audit(why) => why.kind(),
            Error::TooMany(_) => Kind::Precondition,
        }
    }

    fn invalid(&self) -> Option<&Invalid> {
        match self {
            Error::Invalid(why) => Some(why),
            Error::Audit(why) => why.invalid(),
            Error::TooMany(_) | Error::File(_) => None,
        }
    }
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::Invalid(why) => why.reason(),
            Self::Audit(why) => why.reason(),
            Self::TooMany(limit) => reason!("range_too_large", limit),
            Self::File(why) => why.reason(),
        }
    }
}
