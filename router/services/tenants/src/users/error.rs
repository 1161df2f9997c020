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
    /// Reference: A user already has this name; choose another, or reset that user's password.
    #[error("this name is taken; choose another, or reset that user's password")]
    #[failure(kind = Exists, code = "user_name_taken")]
    NameTaken,
    #[error("cannot invite a user with more permissions than your own: {0}")]
    #[failure(kind = Forbidden, code = "permission_denied")]
    Denied(#[from] AccessDeniedError),
    #[error("only an admin can reset, change or delete an existing user")]
    #[failure(kind = Forbidden, code = "permission_denied")]
    NotAdmin,
    /// Reference: The user is cluster-wide; disable the user before you limit the account to one tenant.
    #[error("this user is cluster-wide; invite the user as that again, or disable the user first to choose one tenant")]
    #[failure(kind = Precondition, code = "user_is_cluster_wide")]
    ClusterWide,
    /// Reference: The user belongs to another tenant than the request names; to move a user, delete and invite the name.
    #[error("this user belongs to another tenant than the one you named; to move a user, delete and invite the name")]
    #[failure(kind = Precondition, code = "user_in_other_tenant")]
    OtherTenant,
    /// Reference: The user is disabled, and a reset does not change that; invite the user again.
    #[error("this user is disabled; to enable the account, invite the user again as an existing one")]
    #[failure(kind = Precondition, code = "user_disabled")]
    Disabled,
    /// Reference: Users cannot disable, reset or delete themselves, or change their own role; ask another admin.
    #[error("you cannot disable, reset or delete yourself, or change your own role; ask another admin")]
    #[failure(kind = Precondition, code = "own_account")]
    OwnAccount,
    /// Reference: The new sign-in policy would end your own session; set up your second factor, or use single sign-on, first.
    #[error("this rule would sign you out; first set up your own second factor, or sign in with single sign-on")]
    #[failure(kind = Precondition, code = "own_sign_in_excluded")]
    OwnSignInExcluded,
    /// Reference: The user name or the password is wrong.
    #[error("the name or the password is wrong")]
    #[failure(kind = Unauthenticated, code = "wrong_password")]
    WrongPassword,
    /// Reference: The password is right, and the user has a second factor; repeat the request with its `code`.
    #[error("enter the code from your authenticator app, or a recovery code")]
    #[failure(kind = Unauthenticated, code = "code_required")]
    CodeRequired,
    /// Reference: The one-time code is wrong or was already used.
    #[error("this code is wrong or was already used; wait for the app's next one")]
    #[failure(kind = Unauthenticated, code = "wrong_code")]
    WrongCode,
    /// Reference: The sign-in policy requires a second factor; set one up.
    #[error("your administrator requires a second factor")]
    #[failure(kind = Precondition, code = "second_factor_required")]
    SecondFactorRequired,
    /// Reference: The sign-in policy has turned passwords off; use single sign-on.
    #[error("passwords are turned off; use single sign-on")]
    #[failure(kind = Precondition, code = "passwords_disabled")]
    PasswordsOff,
    #[error("this session has ended; sign in again")]
    #[failure(kind = Unauthenticated, code = "key_expired")]
    SessionEnded,
    /// Reference: No mail server is set up; an admin can add one in the alert settings.
    #[error("email is not set up; ask your administrator")]
    #[failure(kind = Precondition, code = "mail_off")]
    MailOff,
    /// Reference: The message could not be sent; test the mail server in the alert settings.
    #[error("{0}")]
    #[failure(kind = Precondition, code = "mail_failed")]
    MailFailed(String),
    #[error("{0}")]
    #[failure(kind = Precondition, code = "secret_unavailable")]
    Secret(#[from] dnc_keyring::secrets::SecretError),
    /// Reference: The invitation or setup link is wrong, has expired or was already used.
    #[error("this link has expired or was already used; ask your administrator for a new one")]
    #[failure(kind = Unauthenticated, code = "invalid_link")]
    InvalidLink,
    /// Reference: There were too many sign-in attempts; retry after the given delay.
    #[error("too many attempts; try again in {} s", .0.as_secs())]
    #[failure(kind = Exhausted, code = "too_many_sign_ins", retry_after = *_0)]
    Throttled(Duration),
    #[error("failed to hash the password")]
    #[failure(kind = Internal, code = "internal")]
    Hash,
    /// Reference: The feature is not available until the cluster's upgrade is finished.
    #[error("this needs feature level {0}; finish the cluster's upgrade first")]
    #[failure(kind = Precondition, code = "upgrade_unfinished")]
    LevelTooLow(u32),
    #[error(transparent)]
    #[failure(transparent)]
    Change(#[from] ChangeError),
}
