//! Errors of list syncs and provider lookups.

use dnc_core::base::failure::{Failure, FailureKind, InvalidField};
use dnc_core::catalog::CatalogRejection;
use dnc_diagnostic::{Diagnose, Reason, reason};

/// Why starting a sync or looking up a number failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Invalid(#[from] InvalidField),
    #[error("there is no such registry")]
    UnknownRegistry,
    /// No registry of the requested type and jurisdiction can be synced.
    #[error("there is no {0} with a source URL")]
    NoMatchingRegistry(String),
    #[error("registry {0} has no source URL; set one")]
    NoSource(String),
    /// The registry stores individual opt-outs instead of list versions.
    #[error("registry {0} cannot be synced: its entries are added individually")]
    OptOutRegistry(String),
    #[error("registry {0} cannot be synced because it is disabled or retired")]
    Inactive(String),
    /// The named router is already syncing the registry.
    #[error("router {0} is syncing this registry; wait for it to finish")]
    AlreadySyncing(String),
    #[error("too many syncs are running on this router (limit: {max}); try again later")]
    TooManySyncs {
        /// The limit on concurrent syncs.
        max: usize,
    },
    /// The meta group, which stores the cluster's catalog, rejected this router's claim (lease) on the sync.
    #[error("{0}")]
    Rejected(CatalogRejection),
    /// The claim may or may not have been committed.
    #[error("the meta group did not confirm in time; check whether the sync is running before you start it again")]
    Unconfirmed,
    /// The meta group sent a response of the wrong type.
    #[error("unexpected response from the meta group")]
    Unexpected,
    #[error("this router is shutting down")]
    ShuttingDown,
    #[error("registry {0} has no lookup URL; set one")]
    NoLookupUrl(String),
    #[error("lookups in registry {0} exceed its rate limit; try again later")]
    RateLimited(String),
    /// The list's provider gave no usable response.
    #[error("{0}")]
    ProviderUnavailable(String),
    /// The stored API key cannot be decrypted, or this router has no decryption key.
    #[error("{0}")]
    KeyUnavailable(String),
}

// === impl Failure for Error ===

impl Failure for Error {
    fn kind(&self) -> FailureKind {
        match self {
            Error::Invalid(_) => FailureKind::Invalid,
            Error::UnknownRegistry | Error::NoMatchingRegistry(_) => FailureKind::NotFound,
            Error::Rejected(CatalogRejection::UnknownRegistry) => FailureKind::NotFound,
            Error::Rejected(CatalogRejection::NotBootstrapped) => FailureKind::Unavailable,
            Error::NoSource(_)
            | Error::OptOutRegistry(_)
            | Error::Inactive(_)
            | Error::AlreadySyncing(_)
            | Error::Rejected(_) => FailureKind::Precondition,
            Error::NoLookupUrl(_) | Error::KeyUnavailable(_) => FailureKind::Precondition,
            Error::TooManySyncs { .. } | Error::RateLimited(_) => FailureKind::Exhausted,
            Error::Unconfirmed | Error::ShuttingDown | Error::ProviderUnavailable(_) => FailureKind::Unavailable,
            Error::Unexpected => FailureKind::Internal,
        }
    }

    fn invalid_field(&self) -> Option<&InvalidField> {
        if let Error::Invalid(error) = self { Some(error) } else { None }
    }
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::Invalid(error) => error.reason(),
            Self::UnknownRegistry => reason!("registry_not_found"),
            Self::NoMatchingRegistry(..) => reason!("nothing_to_sync"),
            Self::NoSource(registry) => reason!("source_url_missing", registry),
            Self::OptOutRegistry(..) => reason!("not_for_registry_type"),
            Self::Inactive(registry) => reason!("registry_inactive", registry),
            Self::AlreadySyncing(router) => reason!("sync_in_progress", router),
            Self::TooManySyncs { max: limit } => reason!("too_many_jobs", limit),
            Self::Rejected(error) => error.reason(),
            Self::Unconfirmed => reason!("outcome_unknown"),
            Self::Unexpected => reason!("internal"),
            Self::ShuttingDown => reason!("shutting_down"),
            Self::NoLookupUrl(registry) => reason!("lookup_url_missing", registry),
            Self::RateLimited(..) => reason!("rate_limited"),
            Self::ProviderUnavailable(..) => reason!("source_unavailable"),
            Self::KeyUnavailable(..) => reason!("secret_unavailable"),
        }
    }
}
