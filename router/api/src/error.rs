//! The error of any operation.

use std::time::Duration;

use dnc_core::base::failure::{Failure, FailureKind, InvalidField};
use dnc_diagnostic::{Diagnose, Reason};
use dnc_proto::v1;

pub type Result<T> = std::result::Result<T, Error>;

/// The error of an operation. The error types of the services convert to it.
pub struct Error(pub Box<ErrorData>);

/// The fields that gRPC and REST report for a failure.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct ErrorData {
    kind: FailureKind,
    message: String,
    reason: Reason,
    retry_after: Option<Duration>,
    invalid_field: Option<InvalidField>,
    /// The invalid lines or failed safety checks of a list import or activation.
    pub import: Option<v1::ImportFailure>,
}

impl Error {
    /// For a failure that no caller needs a type for.
    pub fn of(kind: FailureKind, diagnostic: dnc_diagnostic::Diagnostic) -> Self {
        let (reason, message) = (diagnostic.reason(), diagnostic.message);
        Self(Box::new(ErrorData { kind, message, reason, retry_after: None, invalid_field: None, import: None }))
    }

    /// Captures a service's error.
    pub fn new(failure: &dyn Failure) -> Self {
        Self(Box::new(ErrorData {
            kind: failure.kind(),
            message: failure.to_string(),
            reason: failure.reason(),
            retry_after: failure.retry_after(),
            invalid_field: failure.invalid_field().cloned(),
            import: None,
        }))
    }
}

/// Lets `?` convert these error types to [`Error`]. A blanket `impl<F: Failure> From<F>` would overlap with conversions
/// between openraft's associated types in dnc-consensus.
#[macro_export]
macro_rules! from_failures {
    ($($failure:ty),* $(,)?) => {$(
        impl From<$failure> for $crate::Error {
            fn from(failure: $failure) -> Self {
                Self::new(&failure)
            }
        }
    )*};
}

from_failures!(
    InvalidField,
    dnc_cluster::commit::ChangeError,
    dnc_pipeline::AuthError,
    dnc_pipeline::Rejection,
    dnc_pipeline::TenantError,
    crate::upload::UploadError
);

impl Failure for ErrorData {
    fn kind(&self) -> FailureKind {
        self.kind
    }

    fn retry_after(&self) -> Option<Duration> {
        self.retry_after
    }

    fn invalid_field(&self) -> Option<&InvalidField> {
        self.invalid_field.as_ref()
    }
}

impl Diagnose for ErrorData {
    fn reason(&self) -> Reason {
        self.reason.clone()
    }
}
