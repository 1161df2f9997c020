//! Why there is no subscription, or a webhook is not changed or not taken.

use dnc_cluster::decide::ChangeError;
use dnc_core::failure::{Failure, Invalid, Kind};
use dnc_diagnostic::{Diagnose, Reason, reason};
use dnc_keyring::secrets::SecretError;
use dnc_optouts::suppress;

/// What has gone wrong.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A field is wrong.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// Events that the key may not have.
    #[error("check and violation events require the compliance:read permission")]
    NotTheirs,
    /// Its places mean nothing here.
    #[error(
        "this cursor is from another cluster, or from before a restore; subscribe without it, then export the \
         opt-outs again"
    )]
    OtherCluster,
    /// Too many subscribers.
    #[error("this router has reached its subscriber limit, in total or for this tenant; use another router")]
    Full,
    /// Too many inbound messages.
    #[error("too many inbound messages for this tenant are in progress; retry shortly")]
    Busy,
    /// It is not known where the feeds end.
    #[error("this router has not loaded the catalog yet, or a shard is not responding; retry shortly")]
    NotReady,
    /// A request that its provider has not signed, or one to no webhook: a stranger is not told which.
    #[error("no inbound webhook has this name, or the request is not signed with its secret")]
    NotSigned,
    /// Bandwidth sends its password only after this response.
    #[error("no inbound webhook has this name, or the request is not signed with its secret")]
    NeedsPassword,
    /// The customer's own URL did not accept a forwarded request.
    #[error("any opt-out is recorded, but forwarding the request failed: {0}")]
    NotForwarded(String),
    /// There is nothing to resolve.
    #[error("this number has no such reply waiting for a review")]
    NoReview,
    /// A secret cannot be kept or opened.
    #[error("webhook secret: {0}")]
    Secret(#[from] SecretError),
    /// An inbound message cannot be verified. The provider must send it again, or its opt-out is lost.
    #[error(
        "this router cannot decrypt the webhook's secret, so the request cannot be verified; check its secret_key_file"
    )]
    NoSecret,
    /// The catalog was not changed.
    #[error(transparent)]
    Change(#[from] ChangeError),
    /// A STOP has not become an opt-out.
    #[error(transparent)]
    OptOut(#[from] suppress::Error),
}

// === impl Failure for Error ===

impl Failure for Error {
    fn kind(&self) -> Kind {
        match self {
            Error::Invalid(_) => Kind::Invalid,
            Error::NotTheirs => Kind::Forbidden,
            Error::OtherCluster | Error::Secret(_) => Kind::Precondition,
            Error::Full | Error::Busy => Kind::Exhausted,
            Error::NotReady | Error::NotForwarded(_) | Error::NoSecret => Kind::Unavailable,
            Error::NoReview => Kind::NotFound,
            Error::NotSigned | Error::NeedsPassword => Kind::Unauthenticated,
            Error::Change(why) => why.kind(),
            Error::OptOut(why) => why.kind(),
        }
    }

    fn invalid(&self) -> Option<&Invalid> {
        if let Error::Invalid(why) = self { Some(why) } else { None }
    }
}

impl From<dnc_core::catalog::Refusal> for Error {
    fn from(why: dnc_core::catalog::Refusal) -> Error {
        ChangeError::Refused(why).into()
    }
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::Invalid(why) => why.reason(),
            Self::NotTheirs => reason!("permission_denied"),
            Self::OtherCluster => reason!("cursor_of_other_cluster"),
            Self::Full => reason!("too_many_subscribers"),
            Self::Busy => reason!("rate_limited"),
            Self::NotReady => reason!("not_ready"),
            Self::NotSigned | Self::NeedsPassword => reason!("invalid_signature"),
            Self::NotForwarded(..) => reason!("forwarding_failed"),
            Self::NoReview => reason!("review_not_found"),
            Self::Secret(..) | Self::NoSecret => reason!("secret_unavailable"),
            Self::Change(why) => why.reason(),
            Self::OptOut(why) => why.reason(),
        }
    }
}
