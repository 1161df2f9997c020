//! Errors of users and sign-ins.

use std::time::Duration;

use dnc_cluster::commit::ChangeError;
use dnc_core::base::failure::{Failure, InvalidField};
use dnc_core::catalog::access::AccessDeniedError;

#[derive(Debug, thiserror::Error, Failure)]
pub enum Error {
    #[error(transparent)]
    #[failure(transparent)]
    Invalid(#[from] InvalidField),
    /// Reference: No user has this name.
    #[error("there is no user with this name")]
    #[failure(kind = NotFound, code = "user_not_found")]
    NotFound,
    /// Reference: A user already has this name; choose another, or create a new link for that user.
    #[error("this name is taken; choose another, or create a new link for that user")]
    #[failure(kind = Exists, code = "user_name_taken")]
    NameTaken,
    #[error("cannot invite a user with more permissions than your own: {0}")]
    #[failure(kind = Forbidden, code = "permission_denied")]
    Denied(#[from] AccessDeniedError),
    #[error("only an admin can create a link for an existing user")]
    #[failure(kind = Forbidden, code = "permission_denied")]
    NotAdmin,
    /// Reference: The user is cluster-wide; disable the user before you limit the account to one tenant.
    #[error("this user is cluster-wide; invite the user as that again, or disable the user first to choose one tenant")]
    #[failure(kind = Precondition, code = "user_is_cluster_wide")]
    ClusterWide,
    /// Reference: Users cannot disable themselves or change their own role; ask another admin.
    #[error("you cannot disable yourself or change your own role; ask another admin")]
    #[failure(kind = Precondition, code = "own_account")]
    OwnAccount,
    /// Reference: The user name or the password is wrong.
    #[error("the name or the password is wrong")]
    #[failure(kind = Unauthenticated, code = "wrong_password")]
    WrongPassword,
    /// Reference: The invitation or setup link is wrong, has expired or was already used.
    #[error("this link has expired or was already used; ask your administrator for a new one")]
    #[failure(kind = Unauthenticated, code = "invalid_link")]
    InvalidLink,
    /// Reference: There were too many sign-in attempts; retry after the given delay.
    #[error("too many sign-in attempts; try again in {} s", .0.as_secs())]
    #[failure(kind = Exhausted, code = "too_many_sign_ins", retry_after = *_0)]
    Throttled(Duration),
    #[error("failed to hash the password")]
    #[failure(kind = Internal, code = "internal")]
    Hash,
    /// Reference: The feature is not available until the cluster's upgrade is finished.
    #[error("users need feature level 6; finish the cluster's upgrade first")]
    #[failure(kind = Precondition, code = "upgrade_unfinished")]
    LevelTooLow,
    #[error(transparent)]
    #[failure(transparent)]
    Change(#[from] ChangeError),
}
