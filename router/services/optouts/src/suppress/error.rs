//! Why something about opt-outs was not done, or not answered.

use dnc_cluster::QueryError;
use dnc_cluster::decide::ChangeError;
use dnc_core::catalog::Refusal;
use dnc_core::command::ShardRefusal;
use dnc_core::failure::{Failure, Invalid, Kind};
use dnc_core::ids::RequestId;
use dnc_core::registry::RegistryKind;
use dnc_diagnostic::{Diagnose, Diagnostic, Reason, reason};

/// Why an opt-out was not added, removed, verified or found.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A field is wrong.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// Items of a bulk are wrong; nothing was written.
    #[error(
        "invalid items: {}, the first at position {}; nothing was written",
        .0.len(),
        .0.first().map_or(0, |fault| fault.position)
    )]
    Malformed(Vec<Fault>),
    /// An uploaded file that cannot be applied; nothing was written.
    #[error("{0}")]
    File(Diagnostic),
    /// No such registry, or that of another tenant.
    #[error("no registry has this name")]
    UnknownRegistry,
    /// A registry that comes as lists.
    #[error("a registry of type {0} is loaded from list files and has no individual entries")]
    BulkRegistry(RegistryKind),
    /// A registry that takes no more entries; those that it has still list.
    #[error("this registry is {0} and accepts no new entries; its existing entries still apply")]
    Closed(&'static str),
    /// A removal that does not say which of them it means.
    #[error(
        "the number has active opt-outs in several scopes: {}; set `scope` to the one to remove, or to `all`",
        .0.join(", ")
    )]
    SeveralScopes(Vec<String>),
    /// The shard says no.
    #[error(transparent)]
    Refused(ShardRefusal),
    /// Nothing was written.
    #[error("{why}; nothing was changed, so it is safe to retry (request_id {request_id})")]
    NotDone {
        /// What it failed of.
        why: String,
        /// Names the request.
        request_id: RequestId,
    },
    /// It may have been written.
    #[error(
        "the write was not confirmed in time and may have been applied; it is safe to retry with request_id \
         {request_id}"
    )]
    Unknown {
        /// Names the request.
        request_id: RequestId,
    },
    /// The same of one that needs no id to be repeated.
    #[error("the write was not confirmed in time and may have been applied; it is safe to retry")]
    Unconfirmed,
    /// Not all members of the cluster can do it yet.
    #[error(transparent)]
    Early(Refusal),
    /// A legal hold forbids erasure.
    #[error("the tenant is under a legal hold; nothing can be erased until it is lifted")]
    Held,
    /// The current catalog could not be read.
    #[error("cannot check for a legal hold, so nothing was erased: {0}")]
    HoldUnknown(#[source] ChangeError),
    /// The catalog is not here yet.
    #[error("this router has not loaded the catalog yet; nothing was changed, so it is safe to retry")]
    NotReady,
    /// The registries come back when the restore finishes.
    #[error("a backup is being restored; nothing was changed, so retry until the restore has finished")]
    Restoring,
    /// See [`crate::exempt::Error::NotRestored`].
    #[error("{}", crate::exempt::Error::NotRestored)]
    NotRestored,
    /// A question that was not answered.
    #[error("{0}; try again")]
    Unanswered(#[from] QueryError),
    /// Too many exports and imports at a time.
    #[error(
        "this router runs at most {0} exports and imports at a time, and this tenant's share of them is in use; retry later"
    )]
    Busy(usize),
    /// A line of an import that cannot be read.
    #[error("line {line}: {detail}; {done} earlier entries were imported, and it is safe to import them again")]
    BadLine {
        /// Counts from 1.
        line: u64,
        /// What is wrong. Never repeats what stands there.
        detail: String,
        /// Entries that are in.
        done: u64,
    },
    /// An import that could not go on.
    #[error("{why}; {done} entries were imported, and it is safe to retry the whole import")]
    Stopped {
        /// What it failed of.
        why: String,
        /// Entries that are in.
        done: u64,
    },
    /// An export that could not go on: what was sent is not all.
    #[error("the export ended early: {0}")]
    Cut(String),
    /// The shard answered what it should not have.
    #[error("the shard returned an unexpected response")]
    Unexpected,
}

/// One item of a bulk that is wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// Where it stands among the items, from 0.
    pub position: usize,
    /// What is wrong with it.
    pub why: Invalid,
}

// === impl Failure for Error ===

impl Failure for Error {
    fn kind(&self) -> Kind {
        match self {
            Error::Invalid(_) | Error::Malformed(_) | Error::File(_) | Error::BadLine { .. } => Kind::Invalid,
            Error::UnknownRegistry => Kind::NotFound,
            Error::BulkRegistry(_) | Error::Closed(_) | Error::SeveralScopes(_) | Error::Early(_) => Kind::Precondition,
            Error::Refused(ShardRefusal::WrongShard | ShardRefusal::BadBatch(_) | ShardRefusal::BadRun)
            | Error::Unexpected => Kind::Internal,
            Error::Refused(_) | Error::Held => Kind::Precondition,
            Error::HoldUnknown(why) => why.kind(),
            Error::Busy(_) => Kind::Exhausted,
            Error::NotDone { .. }
            | Error::Unknown { .. }
            | Error::Unconfirmed
            | Error::NotReady
            | Error::NotRestored
            | Error::Restoring
            | Error::Unanswered(_)
            | Error::Stopped { .. }
            | Error::Cut(_) => Kind::Unavailable,
        }
    }

    fn invalid(&self) -> Option<&Invalid> {
        if let Error::Invalid(why) = self { Some(why) } else { None }
    }
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::NotDone { request_id, .. } => reason!("write_not_applied", request_id = request_id.to_string()),
            Self::Unknown { request_id } => reason!("outcome_unknown", request_id = request_id.to_string()),
            Self::Invalid(why) => why.reason(),
            Self::Refused(why) => why.reason(),
            Self::NotReady => reason!("not_ready"),
            Self::NotRestored => reason!("awaiting_restore"),
            Self::Unanswered(..) => reason!("shard_unavailable"),
            Self::Unexpected => reason!("internal"),
            Self::Malformed(faults) => reason!(
                "invalid_items",
                count = faults.len(),
                cause = faults.first().map(|fault| fault.why.reason().code).unwrap_or_default()
            ),
            Self::File(why) => why.reason(),
            Self::UnknownRegistry => reason!("registry_not_found"),
            Self::BulkRegistry(..) => reason!("not_for_registry_type"),
            Self::Closed(..) => reason!("registry_inactive"),
            Self::SeveralScopes(scopes) => reason!("several_scopes", scopes),
            Self::Unconfirmed => reason!("outcome_unknown"),
            Self::Early(why) => why.reason(),
            Self::Held => reason!("legal_hold"),
            Self::HoldUnknown(..) => reason!("meta_unavailable"),
            Self::Restoring => reason!("restore_in_progress"),
            Self::Busy(limit) => reason!("too_many_jobs", limit),
            Self::BadLine { line, done: applied, .. } => reason!("invalid_export_line", line, applied),
            Self::Stopped { done: applied, .. } => reason!("import_stopped", applied),
            Self::Cut(..) => reason!("export_incomplete"),
        }
    }
}
