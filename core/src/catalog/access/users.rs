//! People who sign in with a password. The catalog has only the hashes of their passwords, links and sessions.

use core::net::IpAddr;
use std::fmt;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::{Keys, Principal, Role, constant_time_eq};
use crate::base::ids::TenantId;
use crate::codec::is_default;
use crate::registry::SealedKey;

/// A session token is this prefix, a secret, `_` and the user's name. A link's token has the same form.
pub const SESSION_PREFIX: &str = "dncs_";
pub const LINK_PREFIX: &str = "dncl_";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// Unique in the cluster.
    pub name: String,
    /// Incremented by every change, so that a sign-in cannot overwrite a concurrent disabling.
    pub version: u64,
    /// `None` for a cluster-wide user.
    pub tenant: Option<TenantId>,
    pub role: Role,
    /// A user with neither a password nor a link is disabled.
    pub password: Option<PasswordHash>,
    /// The one-time link with which the user sets a password.
    pub link: Option<TokenRecord>,
    /// Oldest first.
    pub sessions: Vec<TokenRecord>,
    /// This field and those below need feature level 7.
    #[serde(default, skip_serializing_if = "is_default")]
    pub second_factor: Option<SecondFactor>,
    /// An address at which the user has received a link.
    #[serde(default, skip_serializing_if = "is_default")]
    pub verified_email: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub last_sign_in_ms: Option<u64>,
    /// Whether the credentials are from another cluster's backup.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_restored: bool,
}

/// Time-based one-time codes (RFC 6238).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecondFactor {
    pub secret: SealedKey,
    /// The time step of the last code that was accepted.
    pub last_step: u64,
    /// The truncated hashes of the unused recovery codes.
    pub recovery_codes: Vec<u128>,
}

/// An Argon2id hash with one lane.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PasswordHash {
    pub memory_kib: u32,
    pub passes: u32,
    pub salt: [u8; 16],
    pub hash: [u8; 32],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenRecord {
    digest: [u8; 32],
    pub expires_ms: u64,
    /// When and from where a session was started. Needs feature level 7.
    #[serde(default, skip_serializing_if = "is_default")]
    pub start: Option<(u64, Option<IpAddr>)>,
}

/// Why a user's record changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserEvent {
    Invited,
    PasswordSet,
    SignedIn,
    SignedOut,
    Disabled,
    Restored,
    ResetLinkCreated,
    AccessChanged,
    /// Not audited.
    SessionExtended,
    /// This variant and those below need feature level 7.
    SecondFactorSet,
    SecondFactorRemoved,
    SignedInWithRecoveryCode,
    EmailVerified,
}

impl User {
    /// A user who is not stored yet, and cannot sign in.
    pub fn new(name: String, tenant: Option<TenantId>, role: Role) -> Self {
        let (password, link, sessions, second_factor, verified_email, last_sign_in_ms, is_restored) =
            Default::default();
        Self {
            name,
            version: 0,
            tenant,
            role,
            password,
            link,
            sessions,
            second_factor,
            verified_email,
            last_sign_in_ms,
            is_restored,
        }
    }

    /// The user without anything that gives access, now or by a reset.
    pub fn without_credentials(&self) -> Self {
        let Self { version, last_sign_in_ms, .. } = *self;
        Self { version, last_sign_in_ms, ..Self::new(self.name.clone(), self.tenant, self.role) }
    }

    pub fn principal(&self) -> Principal {
        Principal { tenant: self.tenant, role: self.role, ..Principal::admin(&self.name) }
    }

    pub fn is_disabled(&self) -> bool {
        self.password.is_none() && self.link.is_none()
    }

    pub fn session(&self, token: &str, now_ms: u64) -> Option<TokenRecord> {
        self.sessions.iter().copied().find(|session| session.accepts(token, now_ms))
    }
}

impl TokenRecord {
    pub fn new(token: &str, expires_ms: u64) -> Self {
        Self { digest: Sha256::digest(token).into(), expires_ms, start: None }
    }

    pub fn digest(&self) -> &[u8] {
        &self.digest
    }

    pub fn has_same_token(&self, other: &Self) -> bool {
        self.digest == other.digest
    }

    pub fn accepts(&self, token: &str, now_ms: u64) -> bool {
        now_ms < self.expires_ms && constant_time_eq(&self.digest, &Sha256::digest(token))
    }
}

impl Keys {
    /// The user whom a token names. This does not validate the token.
    pub fn user_named_in(&self, token: &str) -> Option<&User> {
        Some(self.users.get(token.splitn(3, '_').nth(2)?)?)
    }
}

impl UserEvent {
    /// The event's name in the audit log.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Invited => "user_invited",
            Self::PasswordSet => "user_password_set",
            Self::SignedIn => "user_signed_in",
            Self::SignedOut => "user_signed_out",
            Self::Disabled => "user_disabled",
            Self::Restored => "user_restored",
            Self::ResetLinkCreated => "user_reset_link_created",
            Self::AccessChanged => "user_access_changed",
            Self::SessionExtended => "user_session_extended",
            Self::SecondFactorSet => "user_second_factor_set",
            Self::SecondFactorRemoved => "user_second_factor_removed",
            Self::SignedInWithRecoveryCode => "user_signed_in_with_recovery_code",
            Self::EmailVerified => "user_email_verified",
        }
    }

    pub fn is_sign_in(self) -> bool {
        matches!(self, Self::SignedIn | Self::SignedInWithRecoveryCode)
    }
}

impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHash")
    }
}
