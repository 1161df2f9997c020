//! Errors of users and sign-ins.

use std::time::Duration;

use dnc_cluster::commit::ChangeError;
use dnc_core::base::failure::{Failure, FailureKind, InvalidField};
use dnc_core::catalog::access::AccessDeniedError;
use dnc_diagnostic::{Diagnose, Reason, reason};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Invalid(#[from] InvalidField),
    #[error("there is no user with this name")]
    NotFound,
    #[error("this name is taken; choose another, or create a new link for that user")]
    NameTaken,
    #[error("cannot invite a user with more permissions than your own: {0}")]
    Denied(#[from] AccessDeniedError),
    #[error("only an admin can create a link for an existing user")]
    NotAdmin,
    #[error("this user is cluster-wide; invite the user as that again, or disable the user first to choose one tenant")]
    ClusterWide,
    #[error("you cannot disable yourself or change your own role; ask another admin")]
    OwnAccount,
    #[error("the name or the password is wrong")]
    WrongPassword,
    #[error("this link has expired or was already used; ask your administrator for a new one")]
    InvalidLink,
    #[error("too many sign-in attempts; try again in {} s", .0.as_secs())]
    Throttled(Duration),
    #[error("failed to hash the password")]
    Hash,
    #[error("users need feature level 6; finish the cluster's upgrade first")]
    LevelTooLow,
    #[error(transparent)]
    Change(#[from] ChangeError),
}

impl Failure for Error {
    fn kind(&self) -> FailureKind {
        match self {
            Self::Invalid(_) => FailureKind::Invalid,
            Self::NotFound => FailureKind::NotFound,
            Self::NameTaken => FailureKind::Exists,
            Self::Denied(_) | Self::NotAdmin => FailureKind::Forbidden,
            Self::OwnAccount | Self::ClusterWide | Self::LevelTooLow => FailureKind::Precondition,
            Self::WrongPassword | Self::InvalidLink => FailureKind::Unauthenticated,
            Self::Throttled(_) => FailureKind::Exhausted,
            Self::Hash => FailureKind::Internal,
            Self::Change(error) => error.kind(),
        }
    }

    fn retry_after(&self) -> Option<Duration> {
        if let Self::Throttled(wait) = self { Some(*wait) } else { None }
    }

    fn invalid_field(&self) -> Option<&InvalidField> {
        if let Self::Invalid(error) = self { Some(error) } else { None }
    }
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::Invalid(error) => error.reason(),
            Self::NotFound => reason!("user_not_found"),
            Self::NameTaken => reason!("user_name_taken"),
            Self::Denied(_) | Self::NotAdmin => reason!("permission_denied"),
            Self::ClusterWide => reason!("user_is_cluster_wide"),
            Self::OwnAccount => reason!("own_account"),
            Self::WrongPassword => reason!("wrong_password"),
            Self::InvalidLink => reason!("invalid_link"),
            Self::Throttled(_) => reason!("too_many_sign_ins"),
            Self::LevelTooLow => reason!("upgrade_unfinished"),
            Self::Hash => reason!("internal"),
            Self::Change(error) => error.reason(),
        }
    }
}
