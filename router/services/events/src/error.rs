//! The error type of the event service.

use dnc_cluster::commit::ChangeError;
use dnc_core::base::failure::{Failure, InvalidField};
use dnc_keyring::secrets::SecretError;
use dnc_optouts::suppress;

/// A failure to subscribe, to manage a webhook or review, or to process an inbound message.
#[derive(Debug, thiserror::Error, Failure)]
pub enum Error {
    #[error(transparent)]
    #[failure(transparent)]
    Invalid(#[from] InvalidField),
    /// The API key lacks permission for a requested event type.
    #[error("check and violation events require the compliance:read permission")]
    #[failure(kind = Forbidden, code = "permission_denied")]
    PermissionDenied,
    /// The cursor's positions refer to another cluster's feeds.
    ///
    /// Reference: The cursor is from another cluster or from before a restore; subscribe without it, and export the
    /// opt-outs again.
    #[error(
        "this cursor is from another cluster, or from before a restore; subscribe without it, then export the \
         opt-outs again"
    )]
    #[failure(kind = Precondition, code = "cursor_of_other_cluster")]
    ForeignCursor,
    /// Reference: The router has reached its limit on subscribers, in total or for the tenant; use another router.
    #[error("this router has reached its subscriber limit, in total or for this tenant; use another router")]
    #[failure(kind = Exhausted, code = "too_many_subscribers")]
    TooManySubscribers,
    #[error("too many inbound messages for this tenant are in progress; retry shortly")]
    #[failure(kind = Exhausted, code = "rate_limited")]
    Busy,
    /// The catalog or the end positions of the event feeds are not available yet.
    #[error("this router has not loaded the catalog yet, or a shard is not responding; retry shortly")]
    #[failure(kind = Unavailable, code = "not_ready")]
    NotReady,
    /// The signature is invalid, or the webhook does not exist. An unauthenticated client must not learn which.
    ///
    /// Reference: No inbound webhook has this name, or the request is not signed with its secret.
    #[error("no inbound webhook has this name, or the request is not signed with its secret")]
    #[failure(kind = Unauthenticated, code = "invalid_signature")]
    InvalidSignature,
    /// A Basic auth challenge. The provider Bandwidth sends its password only after this response.
    #[error("no inbound webhook has this name, or the request is not signed with its secret")]
    #[failure(kind = Unauthenticated, code = "invalid_signature")]
    NeedsPassword,
    /// The customer's own URL did not accept a forwarded request.
    ///
    /// Reference: Any opt-out in the inbound message was recorded, but forwarding the message failed.
    #[error("any opt-out is recorded, but forwarding the request failed: {0}")]
    #[failure(kind = Unavailable, code = "forwarding_failed")]
    NotForwarded(String),
    /// Reference: The number has no such reply waiting for a review.
    #[error("this number has no such reply waiting for a review")]
    #[failure(kind = NotFound, code = "review_not_found")]
    ReviewNotFound,
    /// A webhook secret cannot be encrypted or decrypted.
    ///
    /// Reference: The router cannot encrypt or decrypt a stored secret; check its `secret_key_file`.
    #[error("webhook secret: {0}")]
    #[failure(kind = Precondition, code = "secret_unavailable")]
    Secret(#[from] SecretError),
    /// An inbound message cannot be verified. The provider must send it again, or its opt-out is lost.
    #[error(
        "this router cannot decrypt the webhook's secret, so the request cannot be verified; check its secret_key_file"
    )]
    #[failure(kind = Unavailable, code = "secret_unavailable")]
    SecretUnavailable,
    /// A catalog change failed.
    #[error(transparent)]
    #[failure(transparent)]
    Change(#[from] ChangeError),
    /// An opt-out operation failed, such as recording a STOP message.
    #[error(transparent)]
    #[failure(kind = _0.kind(), reason_of = _0)]
    OptOut(#[from] suppress::Error),
}

impl From<dnc_core::catalog::CatalogRejection> for Error {
    fn from(rejection: dnc_core::catalog::CatalogRejection) -> Error {
        ChangeError::Rejected(rejection).into()
    }
}
