//! Errors of list syncs and provider lookups.

use dnc_core::base::failure::{Failure, FailureKind, InvalidField};
use dnc_core::catalog::CatalogRejection;

/// Why starting a sync or looking up a number failed.
#[derive(Debug, thiserror::Error, Failure)]
pub enum Error {
    #[error(transparent)]
    #[failure(transparent)]
    Invalid(#[from] InvalidField),
    #[error("there is no such registry")]
    #[failure(kind = NotFound, code = "registry_not_found")]
    UnknownRegistry,
    /// No registry of the requested type and jurisdiction can be synced.
    ///
    /// Reference: No registry of the requested type and jurisdiction has a source URL.
    #[error("there is no {0} with a source URL")]
    #[failure(kind = NotFound, code = "nothing_to_sync")]
    NoMatchingRegistry(String),
    /// Reference: The registry has no source URL to sync from; set one.
    #[error("registry {0} has no source URL; set one")]
    #[failure(kind = Precondition, code = "source_url_missing", params(registry = _0))]
    NoSource(String),
    /// The registry stores individual opt-outs instead of list versions.
    #[error("registry {0} cannot be synced: its entries are added individually")]
    #[failure(kind = Precondition, code = "not_for_registry_type")]
    OptOutRegistry(String),
    /// Reference: The registry is disabled or retired, so it accepts no new entries or syncs.
    #[error("registry {0} cannot be synced because it is disabled or retired")]
    #[failure(kind = Precondition, code = "registry_inactive", params(registry = _0))]
    Inactive(String),
    /// The named router is already syncing the registry.
    #[error("router {0} is syncing this registry; wait for it to finish")]
    #[failure(kind = Precondition, code = "sync_in_progress", params(router = _0))]
    AlreadySyncing(String),
    #[error("too many syncs are running on this router (limit: {max}); try again later")]
    #[failure(kind = Exhausted, code = "too_many_jobs", params(limit = max))]
    TooManySyncs {
        /// The limit on concurrent syncs.
        max: usize,
    },
    /// The meta group, which stores the cluster's catalog, rejected this router's lease on the sync.
    #[error("{0}")]
    #[failure(kind = rejection_kind(_0), reason_of = _0)]
    Rejected(CatalogRejection),
    /// The lease may or may not have been committed.
    #[error("the meta group did not confirm in time; check whether the sync is running before you start it again")]
    #[failure(kind = Unavailable, code = "outcome_unknown")]
    Unconfirmed,
    /// The meta group sent a response of the wrong type.
    #[error("unexpected response from the meta group")]
    #[failure(kind = Internal, code = "internal")]
    Unexpected,
    #[error("this router is shutting down")]
    #[failure(kind = Unavailable, code = "shutting_down")]
    ShuttingDown,
    /// Reference: The registry has no lookup URL; set one.
    #[error("registry {0} has no lookup URL; set one")]
    #[failure(kind = Precondition, code = "lookup_url_missing", params(registry = _0))]
    NoLookupUrl(String),
    #[error("lookups in registry {0} exceed its rate limit; try again later")]
    #[failure(kind = Exhausted, code = "rate_limited")]
    RateLimited(String),
    /// The list's provider gave no usable response.
    ///
    /// Reference: The list's provider gave no usable response; retry later.
    #[error("{0}")]
    #[failure(kind = Unavailable, code = "source_unavailable")]
    ProviderUnavailable(String),
    /// The stored API key cannot be decrypted, or this router has no decryption key.
    #[error("{0}")]
    #[failure(kind = Precondition, code = "secret_unavailable")]
    KeyUnavailable(String),
}

/// The kind of a rejection at the start of a sync, which can differ from the rejection's own kind.
fn rejection_kind(rejection: &CatalogRejection) -> FailureKind {
    match rejection {
        CatalogRejection::UnknownRegistry => FailureKind::NotFound,
        CatalogRejection::NotBootstrapped => FailureKind::Unavailable,
        _ => FailureKind::Precondition,
    }
}
