//! People who sign in with a password. The catalog has only the hashes of their passwords, links and sessions.

use std::fmt;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::{Keys, Principal, Role, constant_time_eq};
use crate::base::ids::TenantId;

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
}

impl User {
    /// A user who is not stored yet, and cannot sign in.
    pub fn new(name: String, tenant: Option<TenantId>, role: Role) -> Self {
        Self { name, version: 0, tenant, role, password: None, link: None, sessions: Vec::new() }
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
        Self { digest: Sha256::digest(token).into(), expires_ms }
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
        }
    }
}

impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHash")
    }
}
