//! The error type of the event service.

use dnc_cluster::commit::ChangeError;
use dnc_core::base::failure::{Failure, FailureKind, InvalidField};
use dnc_diagnostic::{Diagnose, Reason, reason};
use dnc_keyring::secrets::SecretError;
use dnc_optouts::suppress;

/// A failure to subscribe, to manage a webhook or review, or to process an inbound message.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Invalid(#[from] InvalidField),
    /// The API key lacks permission for a requested event type.
    #[error("check and violation events require the compliance:read permission")]
    PermissionDenied,
    /// The cursor's positions refer to another cluster's feeds.
    #[error(
        "this cursor is from another cluster, or from before a restore; subscribe without it, then export the \
         opt-outs again"
    )]
    ForeignCursor,
    #[error("this router has reached its subscriber limit, in total or for this tenant; use another router")]
    TooManySubscribers,
    #[error("too many inbound messages for this tenant are in progress; retry shortly")]
    Busy,
    /// The catalog or the end positions of the event feeds are not available yet.
    #[error("this router has not loaded the catalog yet, or a shard is not responding; retry shortly")]
    NotReady,
    /// The signature is invalid, or the webhook does not exist. An unauthenticated client must not learn which.
    #[error("no inbound webhook has this name, or the request is not signed with its secret")]
    InvalidSignature,
    /// A Basic auth challenge. The provider Bandwidth sends its password only after this response.
    #[error("no inbound webhook has this name, or the request is not signed with its secret")]
    NeedsPassword,
    /// The customer's own URL did not accept a forwarded request.
    #[error("any opt-out is recorded, but forwarding the request failed: {0}")]
    NotForwarded(String),
    #[error("this number has no such reply waiting for a review")]
    ReviewNotFound,
    /// A webhook secret cannot be encrypted or decrypted.
    #[error("webhook secret: {0}")]
    Secret(#[from] SecretError),
    /// An inbound message cannot be verified. The provider must send it again, or its opt-out is lost.
    #[error(
        "this router cannot decrypt the webhook's secret, so the request cannot be verified; check its secret_key_file"
    )]
    SecretUnavailable,
    /// A catalog change failed.
    #[error(transparent)]
    Change(#[from] ChangeError),
    /// An opt-out operation failed, such as recording a STOP message.
    #[error(transparent)]
    OptOut(#[from] suppress::Error),
}

// === impl Failure for Error ===

impl Failure for Error {
    fn kind(&self) -> FailureKind {
        match self {
            Error::Invalid(_) => FailureKind::Invalid,
            Error::PermissionDenied => FailureKind::Forbidden,
            Error::ForeignCursor | Error::Secret(_) => FailureKind::Precondition,
            Error::TooManySubscribers | Error::Busy => FailureKind::Exhausted,
            Error::NotReady | Error::NotForwarded(_) | Error::SecretUnavailable => FailureKind::Unavailable,
            Error::ReviewNotFound => FailureKind::NotFound,
            Error::InvalidSignature | Error::NeedsPassword => FailureKind::Unauthenticated,
            Error::Change(error) => error.kind(),
            Error::OptOut(error) => error.kind(),
        }
    }

    fn invalid_field(&self) -> Option<&InvalidField> {
        if let Error::Invalid(error) = self { Some(error) } else { None }
    }
}

impl From<dnc_core::catalog::CatalogRejection> for Error {
    fn from(rejection: dnc_core::catalog::CatalogRejection) -> Error {
        ChangeError::Rejected(rejection).into()
    }
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::Invalid(error) => error.reason(),
            Self::PermissionDenied => reason!("permission_denied"),
            Self::ForeignCursor => reason!("cursor_of_other_cluster"),
            Self::TooManySubscribers => reason!("too_many_subscribers"),
            Self::Busy => reason!("rate_limited"),
            Self::NotReady => reason!("not_ready"),
            Self::InvalidSignature | Self::NeedsPassword => reason!("invalid_signature"),
            Self::NotForwarded(..) => reason!("forwarding_failed"),
            Self::ReviewNotFound => reason!("review_not_found"),
            Self::Secret(..) | Self::SecretUnavailable => reason!("secret_unavailable"),
            Self::Change(error) => error.reason(),
            Self::OptOut(error) => error.reason(),
        }
    }
}
