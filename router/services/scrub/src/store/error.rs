//! Why scrub results cannot be stored, read or erased.

use dnc_core::base::failure::Failure;

#[derive(Debug, thiserror::Error, Failure)]
pub enum StoreError {
    /// Reference: The router has no stored scrub results with this ID; save a scrub's results from its response, or
    /// scrub the file again.
    #[error("the results of this job are not kept, because {0}")]
    #[failure(kind = NotFound, code = "results_not_kept")]
    NotKept(&'static str),
    /// Reference: The stored scrub results cannot be read or erased, and the message says why.
    #[error("cannot access the stored scrub results: {0}")]
    #[failure(kind = Unavailable, code = "results_unavailable")]
    Storage(#[from] dnc_audit::Error),
    #[error("cannot read the scrub results: {0}")]
    #[failure(kind = Unavailable, code = "results_unavailable")]
    Spool(#[from] std::io::Error),
    #[error("the stored scrub results are corrupt, or their key is not in scrub_results.key_file")]
    #[failure(kind = Precondition, code = "results_unavailable")]
    Key,
    #[error("scrub results cannot be erased from a bucket with versioning; set scrub_results.location to one without")]
    #[failure(kind = Precondition, code = "results_unavailable")]
    Versioned,
}

impl StoreError {
    pub const OFF: Self =
        Self::NotKept("this router keeps no scrub results; an operator can set scrub_results.location");
}

dnc_api::from_failures!(StoreError);
