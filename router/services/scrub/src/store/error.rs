//! Why scrub results cannot be stored, read or erased.

use dnc_core::base::failure::{Failure, FailureKind};
use dnc_diagnostic::{Diagnose, Reason, reason};

#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error("the results of this job are not kept, because {0}")]
    NotKept(&'static str),
    #[error("cannot access the stored scrub results: {0}")]
    Storage(#[from] dnc_audit::Error),
    #[error("cannot read the scrub results: {0}")]
    Spool(#[from] std::io::Error),
    #[error("the stored scrub results are corrupt, or their key is not in scrub_results.key_file")]
    Key,
    #[error("scrub results cannot be erased from a bucket with versioning; set scrub_results.location to one without")]
    Versioned,
}

dnc_api::from_failures!(StoreError);

impl Failure for StoreError {
    fn kind(&self) -> FailureKind {
        match self {
            Self::NotKept(_) => FailureKind::NotFound,
            Self::Storage(_) | Self::Spool(_) => FailureKind::Unavailable,
            Self::Key | Self::Versioned => FailureKind::Precondition,
        }
    }
}

impl Diagnose for StoreError {
    fn reason(&self) -> Reason {
        match self {
            Self::NotKept(_) => reason!("results_not_kept"),
            _ => reason!("results_unavailable"),
        }
    }
}
