//! Errors of operations on opt-outs and exemptions.

use dnc_cluster::commit::ChangeError;
use dnc_cluster::{QueryError, WriteError};
use dnc_core::base::failure::{Failure, FailureKind, InvalidField};
use dnc_core::base::ids::RequestId;
use dnc_core::catalog::CatalogRejection;
use dnc_core::registry::RegistryKind;
use dnc_core::shard::command::{ShardRejection, ShardReply};
use dnc_diagnostic::{Diagnose, Diagnostic, Reason, reason};

/// An error from reading or writing opt-outs or exemptions.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Invalid(#[from] InvalidField),
    /// Some items of a bulk request are invalid. Nothing was written.
    #[error(
        "invalid items: {}, the first at position {}; nothing was written",
        .0.len(),
        .0.first().map_or(0, |fault| fault.position)
    )]
    InvalidItems(Vec<ItemError>),
    /// An uploaded file that cannot be applied; nothing was written.
    #[error("{0}")]
    InvalidFile(Diagnostic),
    /// The registry does not exist, or belongs to another tenant.
    #[error("no registry has this name")]
    UnknownRegistry,
    /// The registry is imported from list files, so it has no individual entries.
    #[error("a registry of type {0} is loaded from list files and has no individual entries")]
    ImportedRegistry(RegistryKind),
    /// The registry is retired or disabled. It accepts no new entries, but its existing ones still block calls.
    #[error("this registry is {0} and accepts no new entries; its existing entries still apply")]
    RegistryInactive(&'static str),
    /// The number has opt-outs in these scopes, and the removal did not specify one.
    #[error(
        "the number has active opt-outs in several scopes: {}; set `scope` to the one to remove, or to `all`",
        .0.join(", ")
    )]
    SeveralScopes(Vec<String>),
    #[error(
        "not removed: the opt-in or first removal on {opted_in} is not later than the opt-out of {opted_out}; for a new opt-in, remove this number separately"
    )]
    OptedOutSince { opted_out: String, opted_in: String },
    #[error(transparent)]
    Rejected(ShardRejection),
    #[error("{reason}; nothing was changed, so it is safe to retry (request_id {request_id})")]
    NotApplied {
        /// The cause of the failure.
        reason: String,
        /// The ID to use for a retry.
        request_id: RequestId,
    },
    #[error(
        "the write was not confirmed in time and may have been applied; it is safe to retry with request_id \
         {request_id}"
    )]
    OutcomeUnknown {
        /// The ID that makes a retry idempotent.
        request_id: RequestId,
    },
    /// Like [`Error::OutcomeUnknown`], for a write that is safe to retry without a request ID.
    #[error("the write was not confirmed in time and may have been applied; it is safe to retry")]
    Unconfirmed,
    /// Some processes in the cluster do not support the operation yet.
    #[error(transparent)]
    LevelTooLow(CatalogRejection),
    #[error("the tenant is under a legal hold; nothing can be erased until it is lifted")]
    LegalHold,
    /// The latest catalog could not be read to check for a legal hold.
    #[error("cannot check for a legal hold, so nothing was erased: {0}")]
    HoldCheckFailed(#[source] ChangeError),
    #[error("this router has not loaded the catalog yet; nothing was changed, so it is safe to retry")]
    NotReady,
    /// The registry is unavailable until the restore finishes.
    #[error("a backup is being restored; nothing was changed, so retry until the restore has finished")]
    Restoring,
    /// The change could conflict with the backup's exemptions.
    #[error(
        "exemptions cannot be changed until the cluster is restored from its backup; nothing was changed, so retry later"
    )]
    NotRestored,
    #[error("{0}; try again")]
    Query(#[from] QueryError),
    /// Too many concurrent exports and imports.
    #[error(
        "this router runs at most {0} exports and imports at a time, and this tenant's share of them is in use; retry later"
    )]
    Busy(usize),
    /// A line of an import cannot be parsed.
    #[error("line {line}: {detail}; {imported} earlier entries were imported, and it is safe to import them again")]
    InvalidLine {
        /// The 1-based line number.
        line: u64,
        /// A description of the error. It never quotes the line's content.
        detail: String,
        /// How many entries were imported before the error.
        imported: u64,
    },
    /// An import stopped partway.
    #[error("{reason}; {imported} entries were imported, and it is safe to retry the whole import")]
    ImportStopped {
        /// The cause of the failure.
        reason: String,
        /// How many entries were imported before the failure.
        imported: u64,
    },
    /// An export stopped partway, so the data sent is incomplete.
    #[error("the export ended early: {0}")]
    ExportIncomplete(String),
    #[error("no import or scrub has this ID")]
    UnknownImport,
    #[error("this import has finished or was undone, or its record has another kind, source or mode; start a new one")]
    ImportNotRunning,
    #[error(
        "only imports of opt-outs, exemptions and calls can be undone, but this record's kind is {0}; to reverse a removal, search the removed opt-outs, and add only those numbers again"
    )]
    NotUndoable(&'static str),
    #[error("the number has no such opt-out")]
    UnknownOptOut,
    /// An undo must name its opt-out. These are some of the IDs that can be undone.
    #[error("the number has had several opt-outs, so name the one to undo by its ID: [{}]", .0.join(", "))]
    SeveralOptOuts(Vec<String>),
    #[error("the undo stopped partway ({0}); repeat it to resume")]
    UndoStopped(String),
    #[error("the shard returned an unexpected response")]
    Unexpected,
}

/// The validation error of one item in a bulk request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ItemError {
    /// The item's 0-based index in the request.
    pub position: usize,
    /// The field that is invalid, and the reason.
    pub error: InvalidField,
}

/// Converts the outcome of a single write to its reply, or to an error that says whether it may have been applied.
pub(crate) fn write_result(
    outcome: Result<ShardReply, WriteError>,
    request_id: RequestId,
) -> Result<ShardReply, Error> {
    match outcome {
        Ok(ShardReply::Rejected(error)) => Err(Error::Rejected(error)),
        Ok(reply) => Ok(reply),
        Err(
            error @ (WriteError::NoLeader(_)
            | WriteError::NotAccepting { .. }
            | WriteError::NotPlaced
            | WriteError::Fenced(_)),
        ) => Err(Error::NotApplied { reason: error.to_string(), request_id }),
        Err(WriteError::OutcomeUnknown(_) | WriteError::InvalidReply(_)) => Err(Error::OutcomeUnknown { request_id }),
    }
}

// === impl Failure for Error ===

impl Failure for Error {
    fn kind(&self) -> FailureKind {
        match self {
            Error::InvalidFile(error) => dnc_files::failure_kind(&error.code),
            Error::Invalid(_) | Error::InvalidItems(_) | Error::InvalidLine { .. } => FailureKind::Invalid,
            Error::UnknownRegistry | Error::UnknownImport | Error::UnknownOptOut => FailureKind::NotFound,
            Error::ImportedRegistry(_)
            | Error::RegistryInactive(_)
            | Error::SeveralScopes(_)
            | Error::OptedOutSince { .. }
            | Error::ImportNotRunning
            | Error::NotUndoable(_)
            | Error::SeveralOptOuts(_)
            | Error::LevelTooLow(_) => FailureKind::Precondition,
            Error::Rejected(
                ShardRejection::WrongShard | ShardRejection::InvalidBatchSize(_) | ShardRejection::InvalidBlocks,
            )
            | Error::Unexpected => FailureKind::Internal,
            Error::Rejected(_) | Error::LegalHold => FailureKind::Precondition,
            Error::HoldCheckFailed(error) => error.kind(),
            Error::Busy(_) => FailureKind::Exhausted,
            Error::NotApplied { .. }
            | Error::OutcomeUnknown { .. }
            | Error::Unconfirmed
            | Error::NotReady
            | Error::NotRestored
            | Error::Restoring
            | Error::Query(_)
            | Error::UndoStopped(_)
            | Error::ImportStopped { .. }
            | Error::ExportIncomplete(_) => FailureKind::Unavailable,
        }
    }

    fn invalid_field(&self) -> Option<&InvalidField> {
        if let Error::Invalid(error) = self { Some(error) } else { None }
    }
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::NotApplied { request_id, .. } => reason!("write_not_applied", request_id = request_id.to_string()),
            Self::OutcomeUnknown { request_id } => reason!("outcome_unknown", request_id = request_id.to_string()),
            Self::Invalid(error) => error.reason(),
            Self::Rejected(error) => error.reason(),
            Self::NotReady => reason!("not_ready"),
            Self::NotRestored => reason!("awaiting_restore"),
            Self::Query(..) => reason!("shard_unavailable"),
            Self::Unexpected => reason!("internal"),
            Self::InvalidItems(errors) => reason!(
                "invalid_items",
                count = errors.len(),
                cause = errors.first().map(|item| item.error.reason().code).unwrap_or_default()
            ),
            Self::InvalidFile(error) => error.reason(),
            Self::UnknownRegistry => reason!("registry_not_found"),
            Self::ImportedRegistry(..) => reason!("not_for_registry_type"),
            Self::RegistryInactive(..) => reason!("registry_inactive"),
            Self::SeveralScopes(scopes) => reason!("several_scopes", scopes),
            Self::OptedOutSince { .. } => reason!("opted_out_after_opt_in"),
            Self::Unconfirmed => reason!("outcome_unknown"),
            Self::LevelTooLow(error) => error.reason(),
            Self::UnknownImport => reason!("import_not_found"),
            Self::ImportNotRunning => reason!("import_not_running"),
            Self::NotUndoable(..) => reason!("import_not_undoable"),
            Self::UnknownOptOut => reason!("opt_out_not_found"),
            Self::SeveralOptOuts(ids) => reason!("several_opt_outs", ids),
            Self::UndoStopped(..) => reason!("undo_stopped"),
            Self::LegalHold => reason!("legal_hold"),
            Self::HoldCheckFailed(..) => reason!("meta_unavailable"),
            Self::Restoring => reason!("restore_in_progress"),
            Self::Busy(limit) => reason!("too_many_jobs", limit),
            Self::InvalidLine { line, imported: applied, .. } => reason!("invalid_export_line", line, applied),
            Self::ImportStopped { imported: applied, .. } => reason!("import_stopped", applied),
            Self::ExportIncomplete(..) => reason!("export_incomplete"),
        }
    }
}
