//! Import errors. Each message states, or its kind implies, whether anything changed.

use std::error::Error as _;
use std::fmt::Write;

use dnc_cluster::WriteError;
use dnc_core::base::failure::{Failure, FailureKind, InvalidField};
use dnc_core::base::ids::{ShardId, VersionId};
use dnc_core::catalog::CatalogRejection;
use dnc_core::registry::{Objection, RegistryKind};
use dnc_core::shard::command::ShardRejection;
use dnc_diagnostic::{Diagnose, Diagnostic, Reason, reason};
use dnc_files::{AmbiguousChange, ListFileError};
use dnc_proto::v1;

use super::messages;

/// How many objections (failed safety checks) a message lists. The error details have all of them.
const MAX_LISTED_OBJECTIONS: usize = 5;

/// Why an import failed. Nothing has changed, unless the message says otherwise.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A field of the header or of a file is invalid.
    #[error(transparent)]
    Invalid(#[from] InvalidField),
    /// The messages of the upload are missing or out of order.
    #[error("{0}")]
    Protocol(&'static str),
    /// The upload exceeds a size limit.
    #[error("{0}")]
    TooLarge(String),
    /// A file cannot be parsed as a list.
    #[error("{}; nothing was changed", format_chain(.0))]
    List(#[from] ListFileError),
    #[error("{0}: full lists and change lists must be imported separately; nothing was changed")]
    MixedKinds(String),
    /// The order of conflicting changes cannot be determined.
    #[error("{0}; nothing was changed")]
    Ambiguous(#[from] AmbiguousChange),
    /// The files do not match their declared coverage.
    #[error("{0}; nothing was changed")]
    Coverage(Diagnostic),
    /// The import is incompatible with the registry or its active version.
    #[error("{0}; nothing was changed")]
    Incompatible(Diagnostic),
    /// The version failed a safety check, and stays inactive unless an operator forces it.
    #[error(
        "version {version} of {registry} is held because it failed a safety check: {}; nothing was changed by this version. {}; \
         or, if the list is correct, force its activation",
        format_objections(.objections),
        format_remedies(.objections)
    )]
    Held {
        registry: String,
        /// The version that awaits review instead of being activated.
        version: VersionId,
        /// The safety checks that failed.
        objections: Vec<Objection>,
    },
    /// The version was never active, and its parent is no longer active.
    #[error("version {0} is based on a version that is no longer active; import the list again")]
    Outdated(VersionId),
    #[error("version {0} is not held for review, so it cannot be discarded")]
    NotHeld(VersionId),
    /// There is no version to roll back to.
    #[error("{0}; nothing was changed")]
    NoRollbackTarget(&'static str),
    #[error("there is no registry of this name")]
    UnknownRegistry,
    /// The registry stores individual opt-outs instead of list versions.
    #[error("cannot import a list into a registry of type {0}; import the file as opt-outs instead")]
    OptOutRegistry(RegistryKind),
    #[error("too many imports are running (limit: {max}); try again later")]
    TooManyImports {
        /// The limit on concurrent imports.
        max: usize,
    },
    /// This router has no usable catalog yet.
    #[error("this router is not connected to the cluster yet; nothing was changed, try again shortly")]
    NotReady,
    #[error("the upload failed: {0}; nothing was changed")]
    UploadFailed(String),
    /// The client sent nothing for this many seconds.
    #[error("the upload timed out after {0} seconds without data; nothing was changed")]
    IdleTimeout(u64),
    #[error("the client disconnected; nothing was changed")]
    ClientDisconnected,
    #[error("this router is shutting down; nothing was changed, try again")]
    ShuttingDown,
    #[error("the import timed out; nothing was changed")]
    TimedOut,
    /// The files cannot be written to the local spool directory.
    #[error("cannot write the upload to the router's spool directory: {0}; nothing was changed")]
    Spool(#[from] std::io::Error),
    /// The meta group, which stores the cluster's catalog, did not respond. The active version is unchanged.
    #[error("the meta group did not respond; nothing was changed, try again")]
    MetaUnavailable,
    /// The meta group rejected a catalog change.
    #[error("{0}; nothing was changed")]
    Rejected(CatalogRejection),
    #[error("{}; nothing was changed, try again", format_write_error(.0))]
    Write(#[from] WriteError),
    #[error("shard {shard} rejected its part of the list: {cause}; nothing was changed")]
    ShardRejected { shard: ShardId, cause: ShardRejection },
    /// Replicas did not become ready in time, or their checksums do not match.
    #[error("{0}; nothing was changed, try again")]
    NotVerified(String),
    /// The activation may or may not have been committed.
    #[error(
        "version {0} may or may not be active, because the meta group did not respond; check with `dnc registry \
         list`, and try again if it is not"
    )]
    ActivationUnknown(VersionId),
    /// The version is active, but some routers and nodes may not know it yet.
    #[error(
        "version {version} is active as of revision {revision}, but not all shards were notified in time: {cause}; \
         a router that is disconnected from the cluster may still use the previous version"
    )]
    NotPropagated {
        /// The version that was just activated.
        version: VersionId,
        /// The catalog revision of the activation.
        revision: u64,
        /// The error from notifying the shards.
        cause: String,
    },
    /// The count of numbers in the shards differs from the count computed from the files.
    #[error("the shards contain {actual} numbers, but {expected} were loaded; nothing was changed")]
    CountMismatch {
        /// The total across all shards.
        actual: u64,
        /// The total computed from the files.
        expected: u64,
    },
    /// An internal error, such as a response of the wrong type.
    #[error("unexpected response from the cluster; nothing was changed")]
    Unexpected,
}

// === impl Error ===

impl Error {
    /// Returns the outcome label for the import metrics.
    pub fn metric_label(&self) -> &'static str {
        match self {
            Error::ActivationUnknown(_) => "unknown",
            Error::NotPropagated { .. } => "not_told",
            Error::Held { .. } => "held",
            _ => match self.kind() {
                FailureKind::Invalid => "invalid",
                FailureKind::Unauthenticated
                | FailureKind::Forbidden
                | FailureKind::NotFound
                | FailureKind::Precondition
                | FailureKind::Exists => "refused",
                FailureKind::Aborted => "aborted",
                FailureKind::Exhausted => "exhausted",
                FailureKind::Unavailable => "unavailable",
                FailureKind::Internal => "failed",
            },
        }
    }
}

impl Error {
    /// Returns machine-readable details, for errors that have invalid lines or failed safety checks. `stopped` lists
    /// the areas that exceed the shrink or growth limit.
    pub fn details(&self) -> Option<v1::ImportFailure> {
        let bad_lines = match self {
            Error::List(ListFileError::TooManyBadLines { first, .. }) => first.iter().map(messages::bad_line).collect(),
            Error::List(ListFileError::FatalLine(line) | ListFileError::Truncated(line)) => {
                vec![messages::bad_line(line)]
            }
            Error::Held { registry, version, objections } => {
                return Some(v1::ImportFailure {
                    registry: registry.clone(),
                    held_version: version.0,
                    stopped: objections.iter().filter_map(messages::guard_violation).collect(),
                    objections: objections.iter().map(messages::objection).collect(),
                    ..v1::ImportFailure::default()
                });
            }
            _ => return None,
        };
        Some(v1::ImportFailure { bad_lines, ..v1::ImportFailure::default() })
    }
}

impl Failure for Error {
    fn kind(&self) -> FailureKind {
        match self {
            Error::Invalid(_)
            | Error::Protocol(_)
            | Error::TooLarge(_)
            | Error::Coverage(_)
            | Error::MixedKinds(_)
            | Error::Ambiguous(_)
            | Error::UploadFailed(_)
            | Error::IdleTimeout(_) => FailureKind::Invalid,
            // An OS error comes from the local spool file, and does not mean that the list is invalid.
            Error::List(ListFileError::Read { source, .. }) if source.raw_os_error().is_some() => {
                FailureKind::Unavailable
            }
            Error::List(error) => dnc_files::failure_kind(&error.reason().code),
            Error::UnknownRegistry
            | Error::Rejected(CatalogRejection::UnknownRegistry | CatalogRejection::UnknownVersion) => {
                FailureKind::NotFound
            }
            Error::Rejected(CatalogRejection::Superseded | CatalogRejection::IsDiscarded)
            | Error::ClientDisconnected => FailureKind::Aborted,
            Error::OptOutRegistry(_)
            | Error::Incompatible(_)
            | Error::Held { .. }
            | Error::Outdated(_)
            | Error::NotHeld(_)
            | Error::NoRollbackTarget(_)
            | Error::Rejected(_) => FailureKind::Precondition,
            Error::TooManyImports { .. } => FailureKind::Exhausted,
            Error::NotReady
            | Error::ShuttingDown
            | Error::TimedOut
            | Error::Spool(_)
            | Error::MetaUnavailable
            | Error::Write(_)
            | Error::NotVerified(_)
            | Error::ActivationUnknown(_)
            | Error::NotPropagated { .. } => FailureKind::Unavailable,
            Error::ShardRejected { .. } | Error::CountMismatch { .. } | Error::Unexpected => FailureKind::Internal,
        }
    }

    fn invalid_field(&self) -> Option<&InvalidField> {
        if let Error::Invalid(error) = self { Some(error) } else { None }
    }
}

/// Describes a failed staging write. It omits that the write may have succeeded, because the version will never be
/// active.
fn format_write_error(error: &WriteError) -> String {
    match error {
        WriteError::OutcomeUnknown(shard) => format!("shard {shard} did not respond in time"),
        error => error.to_string(),
    }
}

/// Joins an error and its sources with colons.
fn format_chain(error: &ListFileError) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(source) = next {
        // Writing to a String does not fail.
        let _ = write!(text, ": {source}");
        next = source.source();
    }
    text
}

/// Joins the first few objections into a sentence fragment.
pub fn format_objections(objections: &[Objection]) -> String {
    let shown: Vec<String> = objections.iter().take(MAX_LISTED_OBJECTIONS).map(Objection::to_string).collect();
    let more = match objections.len().saturating_sub(MAX_LISTED_OBJECTIONS) {
        0 => String::new(),
        more => format!("; and {more} more"),
    };
    format!("{}{more}", shown.join("; "))
}

/// Joins the distinct remedies for the objections, capitalized to start a sentence.
fn format_remedies(objections: &[Objection]) -> String {
    let mut remedies: Vec<&str> = Vec::new();
    for remedy in objections.iter().map(Objection::remedy) {
        if !remedies.contains(&remedy) {
            remedies.push(remedy);
        }
    }
    let text = remedies.join("; ");
    let mut chars = text.chars();
    chars.next().map_or_else(String::new, |first| first.to_uppercase().chain(chars).collect())
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::Invalid(error) => error.reason(),
            Self::Protocol(..) => reason!("malformed_request"),
            Self::TooLarge(..) => reason!("file_too_large"),
            Self::List(error) => error.reason(),
            Self::MixedKinds(..) => reason!("mixed_list_kinds"),
            Self::Ambiguous(..) => reason!("ambiguous_change"),
            Self::Coverage(error) => error.reason(),
            Self::Incompatible(error) => error.reason(),
            Self::Held { registry, version, .. } => reason!("list_held", registry, version = version.0),
            Self::Outdated(..) => reason!("version_superseded"),
            Self::NotHeld(..) => reason!("version_not_held"),
            Self::NoRollbackTarget(..) => reason!("no_rollback_target"),
            Self::UnknownRegistry => reason!("registry_not_found"),
            Self::OptOutRegistry(..) => reason!("is_opt_out_registry"),
            Self::TooManyImports { max: limit } => reason!("too_many_jobs", limit),
            Self::NotReady => reason!("not_ready"),
            Self::UploadFailed(..) | Self::IdleTimeout(..) => reason!("upload_interrupted"),
            Self::ClientDisconnected => reason!("canceled"),
            Self::ShuttingDown => reason!("shutting_down"),
            Self::TimedOut => reason!("timed_out"),
            Self::Spool(..) => reason!("spool_failed"),
            Self::MetaUnavailable => reason!("meta_unavailable"),
            Self::Rejected(error) => error.reason(),
            Self::Write(..) => reason!("shard_unavailable"),
            Self::ShardRejected { cause: error, .. } => error.reason(),
            Self::NotVerified(..) => reason!("version_not_verified"),
            Self::ActivationUnknown(..) => reason!("outcome_unknown"),
            Self::NotPropagated { revision, .. } => reason!("committed_not_confirmed", revision),
            Self::CountMismatch { .. } | Self::Unexpected => reason!("internal"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_staging_outcome_reports_nothing_changed() {
        let message = Error::from(WriteError::OutcomeUnknown(ShardId(3))).to_string();
        assert_eq!(message, "shard 3 did not respond in time; nothing was changed, try again");
    }
}
