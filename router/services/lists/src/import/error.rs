//! Why an import failed. Every message says, or its kind implies, whether anything changed.

use std::error::Error as _;
use std::fmt::Write;

use dnc_cluster::WriteError;
use dnc_core::catalog::Refusal;
use dnc_core::command::ShardRefusal;
use dnc_core::failure::{Failure, Invalid, Kind};
use dnc_core::ids::{ShardId, VersionId};
use dnc_core::registry::{Objection, RegistryKind};
use dnc_diagnostic::{Diagnose, Diagnostic, Reason, reason};
use dnc_files::{AmbiguousChange, ListFileError};
use dnc_proto::v1;

use super::show;

/// Objections that a message names; the others are in the details.
const NAMED: usize = 5;

/// Why an import failed. Nothing has changed, unless the message says otherwise.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A field of the header or of a file is wrong.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// The parts came in another order than they must.
    #[error("{0}")]
    Protocol(&'static str),
    /// More than the limits allow.
    #[error("{0}")]
    TooLarge(String),
    /// A file cannot be read as a list.
    #[error("{}; nothing was changed", chain(.0))]
    List(#[from] ListFileError),
    /// Full lists and change lists in one load.
    #[error("{0}: full lists and change lists must be imported separately; nothing was changed")]
    MixedKinds(String),
    /// Changes whose order is not known.
    #[error("{0}; nothing was changed")]
    Ambiguous(#[from] AmbiguousChange),
    /// The files and what they are said to cover do not fit together.
    #[error("{0}; nothing was changed")]
    Coverage(Diagnostic),
    /// What is loaded does not fit what is active.
    #[error("{0}; nothing was changed")]
    DoesNotFit(Diagnostic),
    /// A version that waits until somebody says that it is right.
    #[error(
        "version {version} of {registry} is held because it failed a safety check: {}; nothing was changed. {}; \
         or, if the list is correct, force its activation",
        listed(.objections),
        remedies(.objections)
    )]
    Held {
        /// The registry's name.
        registry: String,
        /// The version.
        version: VersionId,
        /// What speaks against it.
        objections: Vec<Objection>,
    },
    /// A version that was never active, and was made from one that is not active any more.
    #[error("version {0} is based on a version that is no longer active; import the list again")]
    Outdated(VersionId),
    /// There is nothing to go back to.
    #[error("{0}; nothing was changed")]
    NoWayBack(&'static str),
    /// No such registry.
    #[error("there is no registry of this name")]
    UnknownRegistry,
    /// A registry whose entries change one by one.
    #[error("cannot import a list into a registry of type {0}; import the file as opt-outs instead")]
    LiveRegistry(RegistryKind),
    /// As many imports as may run are running.
    #[error("too many imports are running (limit: {max}); try again later")]
    TooMany {
        /// How many may run.
        max: usize,
    },
    /// This router does not know the cluster yet.
    #[error("this router is not connected to the cluster yet; nothing was changed, try again shortly")]
    NotReady,
    /// The caller's stream ended with an error.
    #[error("the upload failed: {0}; nothing was changed")]
    NotReceived(String),
    /// The caller was silent for too long.
    #[error("the upload timed out after {0} seconds without data; nothing was changed")]
    Silent(u64),
    /// The caller left.
    #[error("the client disconnected; nothing was changed")]
    CallerLeft,
    /// The router stops.
    #[error("this router is shutting down; nothing was changed, try again")]
    Stopping,
    /// The time is up.
    #[error("the import timed out; nothing was changed")]
    TooSlow,
    /// The files cannot be kept on this machine.
    #[error("cannot write the upload to the router's spool directory: {0}; nothing was changed")]
    Spool(#[from] std::io::Error),
    /// The meta group did not answer before anything was begun.
    #[error("the meta group did not respond; nothing was changed, try again")]
    NoDecision,
    /// The meta group refused.
    #[error("{0}; nothing was changed")]
    Refused(Refusal),
    /// A shard did not take its part.
    #[error("{}; nothing was changed, try again", unstaged(.0))]
    Write(#[from] WriteError),
    /// A shard refused its part.
    #[error("shard {shard} rejected its part of the list: {why}; nothing was changed")]
    ShardRefused {
        /// The shard.
        shard: ShardId,
        /// Why.
        why: ShardRefusal,
    },
    /// Replicas did not become ready.
    #[error("{0}; nothing was changed, try again")]
    NotVerified(String),
    /// It is not known whether the version became active.
    #[error(
        "version {0} may or may not be active, because the meta group did not respond; check with `dnc registry \
         list`, and try again if it is not"
    )]
    ActivationUnknown(VersionId),
    /// The version is active, but it is not sure that every router and node knows.
    #[error(
        "version {version} is active as of revision {revision}, but not all shards were notified in time: {why}; \
         a router that is disconnected from the cluster may still use the previous version"
    )]
    NotTold {
        /// The version.
        version: VersionId,
        /// The revision.
        revision: u64,
        /// What failed.
        why: String,
    },
    /// The shards hold another number of numbers than the lists make.
    #[error("the shards contain {found} numbers, but {expected} were loaded; nothing was changed")]
    WrongSum {
        /// What the shards hold together.
        found: u64,
        /// What they should.
        expected: u64,
    },
    /// A reply that cannot be.
    #[error("unexpected response from the cluster; nothing was changed")]
    Unexpected,
}

// === impl Error ===

impl Error {
    /// The word for it in metrics.
    pub fn word(&self) -> &'static str {
        match self {
            Error::ActivationUnknown(_) => "unknown",
            Error::NotTold { .. } => "not_told",
            Error::Held { .. } => "held",
            _ => match self.kind() {
                Kind::Invalid => "invalid",
                Kind::Unauthenticated | Kind::Forbidden | Kind::NotFound | Kind::Precondition | Kind::Exists => {
                    "refused"
                }
                Kind::Aborted => "aborted",
                Kind::Exhausted => "exhausted",
                Kind::Unavailable => "unavailable",
                Kind::Internal => "failed",
            },
        }
    }
}

impl Error {
    /// What a program can read of it, if there is more than its message.
    pub fn details(&self) -> Option<v1::ImportFailure> {
        let bad_lines = match self {
            Error::List(ListFileError::TooManyBadLines { first, .. }) => first.iter().map(show::bad_line).collect(),
            Error::List(ListFileError::FatalLine(line) | ListFileError::Truncated(line)) => vec![show::bad_line(line)],
            Error::Held { registry, version, objections } => {
                return Some(v1::ImportFailure {
                    registry: registry.clone(),
                    held_version: version.0,
                    stopped: objections.iter().filter_map(show::stopped).collect(),
                    objections: objections.iter().map(show::objection).collect(),
                    ..v1::ImportFailure::default()
                });
            }
            _ => return None,
        };
        Some(v1::ImportFailure { bad_lines, ..v1::ImportFailure::default() })
    }
}

impl Failure for Error {
    fn kind(&self) -> Kind {
        match self {
            Error::Invalid(_)
            | Error::Protocol(_)
            | Error::TooLarge(_)
            | Error::Coverage(_)
            | Error::MixedKinds(_)
            | Error::Ambiguous(_)
            | Error::NotReceived(_)
            | Error::Silent(_) => Kind::Invalid,
            // Files are kept on this machine while they are read; if that fails it is not the list's fault.
            Error::List(ListFileError::Read { source, .. }) if source.raw_os_error().is_some() => Kind::Unavailable,
            Error::List(_) => Kind::Invalid,
            Error::UnknownRegistry | Error::Refused(Refusal::UnknownRegistry | Refusal::UnknownVersion) => {
                Kind::NotFound
            }
            Error::Refused(Refusal::Superseded | Refusal::IsDiscarded) | Error::CallerLeft => Kind::Aborted,
            Error::LiveRegistry(_)
            | Error::DoesNotFit(_)
            | Error::Held { .. }
            | Error::Outdated(_)
            | Error::NoWayBack(_)
            | Error::Refused(_) => Kind::Precondition,
            Error::TooMany { .. } => Kind::Exhausted,
            Error::NotReady
            | Error::Stopping
            | Error::TooSlow
            | Error::Spool(_)
            | Error::NoDecision
            | Error::Write(_)
            | Error::NotVerified(_)
            | Error::ActivationUnknown(_)
            | Error::NotTold { .. } => Kind::Unavailable,
            Error::ShardRefused { .. } | Error::WrongSum { .. } | Error::Unexpected => Kind::Internal,
        }
    }

    fn invalid(&self) -> Option<&Invalid> {
        if let Error::Invalid(why) = self { Some(why) } else { None }
    }
}

/// Why a part was not staged. That it may have been after all is nothing to the caller: its version never answers checks.
fn unstaged(why: &WriteError) -> String {
    match why {
        WriteError::Unknown(shard) => format!("shard {shard} did not respond in time"),
        why => why.to_string(),
    }
}

/// An error and what it comes from, as one sentence.
fn chain(error: &ListFileError) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(source) = next {
        // Writing to a String does not fail.
        let _ = write!(text, ": {source}");
        next = source.source();
    }
    text
}

/// What speaks against a version, as part of a sentence.
pub fn listed(objections: &[Objection]) -> String {
    let named: Vec<String> = objections.iter().take(NAMED).map(Objection::to_string).collect();
    let more = match objections.len().saturating_sub(NAMED) {
        0 => String::new(),
        more => format!("; and {more} more"),
    };
    format!("{}{more}", named.join("; "))
}

/// What to do about it, each once, as the beginning of a sentence.
fn remedies(objections: &[Objection]) -> String {
    let mut remedies: Vec<&str> = Vec::new();
    for remedy in objections.iter().map(Objection::remedy) {
        if !remedies.contains(&remedy) {
            remedies.push(remedy);
        }
    }
    let text = remedies.join("; ");
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::Invalid(why) => why.reason(),
            Self::Protocol(..) => reason!("malformed_request"),
            Self::TooLarge(..) => reason!("file_too_large"),
            Self::List(why) => why.reason(),
            Self::MixedKinds(..) => reason!("mixed_list_kinds"),
            Self::Ambiguous(..) => reason!("ambiguous_change"),
            Self::Coverage(why) => why.reason(),
            Self::DoesNotFit(why) => why.reason(),
            Self::Held { registry, version, .. } => reason!("list_held", registry, version = version.0),
            Self::Outdated(..) => reason!("version_superseded"),
            Self::NoWayBack(..) => reason!("no_rollback_target"),
            Self::UnknownRegistry => reason!("registry_not_found"),
            Self::LiveRegistry(..) => reason!("is_opt_out_registry"),
            Self::TooMany { max: limit } => reason!("too_many_jobs", limit),
            Self::NotReady => reason!("not_ready"),
            Self::NotReceived(..) | Self::Silent(..) => reason!("upload_interrupted"),
            Self::CallerLeft => reason!("canceled"),
            Self::Stopping => reason!("shutting_down"),
            Self::TooSlow => reason!("timed_out"),
            Self::Spool(..) => reason!("spool_failed"),
            Self::NoDecision => reason!("meta_unavailable"),
            Self::Refused(why) => why.reason(),
            Self::Write(..) => reason!("shard_unavailable"),
            Self::ShardRefused { why, .. } => why.reason(),
            Self::NotVerified(..) => reason!("version_not_verified"),
            Self::ActivationUnknown(..) => reason!("outcome_unknown"),
            Self::NotTold { revision, .. } => reason!("committed_not_confirmed", revision),
            Self::WrongSum { .. } | Self::Unexpected => reason!("internal"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_that_may_have_been_staged_is_an_import_that_changed_nothing() {
        let said = Error::from(WriteError::Unknown(ShardId(3))).to_string();
        assert_eq!(said, "shard 3 did not respond in time; nothing was changed, try again");
    }
}
