//! Why a sync was not started, or a number not looked up.

use dnc_core::catalog::Refusal;
use dnc_core::failure::{Failure, Invalid, Kind};
use dnc_diagnostic::{Diagnose, Reason, reason};

/// Why a sync was not started, or a number not looked up.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A field is wrong.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// No such registry.
    #[error("there is no such registry")]
    UnknownRegistry,
    /// None of this type and jurisdiction that could be synced.
    #[error("there is no {0} with a source URL")]
    NoneOfThem(String),
    /// It has no source.
    #[error("registry {0} has no source URL; set one")]
    NoSource(String),
    /// It changes entry by entry.
    #[error("registry {0} cannot be synced: its entries are added individually")]
    Live(String),
    /// It is not consulted.
    #[error("registry {0} cannot be synced because it is disabled or retired")]
    Inactive(String),
    /// Another router syncs it.
    #[error("router {0} is syncing this registry; wait for it to finish")]
    Syncing(String),
    /// As many syncs run here as may.
    #[error("too many syncs are running on this router (limit: {max}); try again later")]
    TooMany {
        /// How many may run.
        max: usize,
    },
    /// The meta group refused.
    #[error("{0}")]
    Refused(Refusal),
    /// It is not known whether the claim was made.
    #[error("the meta group did not confirm in time; check whether the sync is running before you start it again")]
    Unconfirmed,
    /// The meta group answered what it should not have.
    #[error("unexpected response from the meta group")]
    Unexpected,
    /// This router stops.
    #[error("this router is shutting down")]
    Stopping,
    /// It has nowhere to look a number up.
    #[error("registry {0} has no lookup URL; set one")]
    NoLookup(String),
    /// As many numbers are looked up as may be.
    #[error("lookups in registry {0} exceed its rate limit; try again later")]
    LimitReached(String),
    /// The place where the list comes from did not answer.
    #[error("{0}")]
    NoAnswer(String),
    /// The stored key does not open, or there is none to open it with.
    #[error("{0}")]
    Key(String),
}

// === impl Failure for Error ===

impl Failure for Error {
    fn kind(&self) -> Kind {
        match self {
            Error::Invalid(_) => Kind::Invalid,
            Error::UnknownRegistry | Error::NoneOfThem(_) => Kind::NotFound,
            Error::Refused(Refusal::UnknownRegistry) => Kind::NotFound,
            Error::Refused(Refusal::NotFounded) => Kind::Unavailable,
            Error::NoSource(_) | Error::Live(_) | Error::Inactive(_) | Error::Syncing(_) | Error::Refused(_) => {
                Kind::Precondition
            }
            Error::NoLookup(_) | Error::Key(_) => Kind::Precondition,
            Error::TooMany { .. } | Error::LimitReached(_) => Kind::Exhausted,
            Error::Unconfirmed | Error::Stopping | Error::NoAnswer(_) => Kind::Unavailable,
            Error::Unexpected => Kind::Internal,
        }
    }

    fn invalid(&self) -> Option<&Invalid> {
        if let Error::Invalid(why) = self { Some(why) } else { None }
    }
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::Invalid(why) => why.reason(),
            Self::UnknownRegistry => reason!("registry_not_found"),
            Self::NoneOfThem(..) => reason!("nothing_to_sync"),
            Self::NoSource(registry) => reason!("source_url_missing", registry),
            Self::Live(..) => reason!("not_for_registry_type"),
            Self::Inactive(registry) => reason!("registry_inactive", registry),
            Self::Syncing(router) => reason!("sync_in_progress", router),
            Self::TooMany { max: limit } => reason!("too_many_jobs", limit),
            Self::Refused(why) => why.reason(),
            Self::Unconfirmed => reason!("outcome_unknown"),
            Self::Unexpected => reason!("internal"),
            Self::Stopping => reason!("shutting_down"),
            Self::NoLookup(registry) => reason!("lookup_url_missing", registry),
            Self::LimitReached(..) => reason!("rate_limited"),
            Self::NoAnswer(..) => reason!("source_unavailable"),
            Self::Key(..) => reason!("secret_unavailable"),
        }
    }
}
