//! Why there is no subscription, or a webhook is not changed or not taken.

use dnc_cluster::decide::ChangeError;
use dnc_core::failure::{Failure, Invalid, Kind};
use dnc_keyring::secrets::SecretError;
use dnc_optouts::suppress;

/// What has gone wrong.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A field is wrong.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// Events that the key may not have.
    #[error("events of checks and violations need the permission compliance:read")]
    NotTheirs,
    /// Its places mean nothing here.
    #[error(
        "this cursor is of another cluster, as after a restore: subscribe without it, then export the opt-outs anew"
    )]
    OtherCluster,
    /// Too many subscribers.
    #[error("this router has as many subscribers as it takes, in all or of this tenant; try another one")]
    Full,
    /// Too many inbound messages.
    #[error("too many inbound messages of this tenant are in progress; retry shortly")]
    Busy,
    /// It is not known where the feeds end.
    #[error("this router does not know the cluster yet, or a shard does not answer; try again")]
    NotReady,
    /// A request that its provider has not signed, or one to no webhook: a stranger is not told which.
    #[error("there is no inbound webhook of this name, or the request is not signed with its secret")]
    NotSigned,
    /// A secret cannot be kept or opened.
    #[error("the webhook's secret: {0}")]
    Secret(#[from] SecretError),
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
            Error::NotReady => Kind::Unavailable,
            Error::NotSigned => Kind::Unauthenticated,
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
