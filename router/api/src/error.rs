//! The error of any operation.

use std::time::Duration;

use dnc_core::failure::{Failure, Invalid, Kind};
use dnc_diagnostic::{Diagnose, Reason};
use dnc_proto::v1;

/// The result of an operation.
pub type Result<T> = std::result::Result<T, Error>;

/// The error of an operation. The error types of the services convert to it.
pub struct Error(pub Box<Details>);

/// What gRPC and REST report about a failure.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Details {
    kind: Kind,
    message: String,
    reason: Reason,
    retry_after: Option<Duration>,
    invalid: Option<Invalid>,
    /// The bad lines or failed safety checks of an import or activation.
    pub import: Option<v1::ImportFailure>,
}

impl Error {
    /// Captures a service's error.
    pub fn new(failure: &dyn Failure) -> Self {
        Self(Box::new(Details {
            kind: failure.kind(),
            message: failure.to_string(),
            reason: failure.reason(),
            retry_after: failure.retry_after(),
            invalid: failure.invalid().cloned(),
            import: None,
        }))
    }
}

/// Lets `?` convert these error types to [`Error`]. A blanket `impl<F: Failure> From<F>` would overlap with conversions between
/// openraft's associated types in dnc-consensus.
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
    Invalid,
    dnc_pipeline::AuthError,
    dnc_pipeline::Rejection,
    dnc_pipeline::TenantError,
    crate::upload::UploadError
);

impl Failure for Details {
    fn kind(&self) -> Kind {
        self.kind
    }

    fn retry_after(&self) -> Option<Duration> {
        self.retry_after
    }

    fn invalid(&self) -> Option<&Invalid> {
        self.invalid.as_ref()
    }
}

impl Diagnose for Details {
    fn reason(&self) -> Reason {
        self.reason.clone()
    }
}
