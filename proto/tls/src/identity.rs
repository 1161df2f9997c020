//! Process identities. A certificate carries one as a URI subject alternative name: `dnc://<cluster>/<role>/<name>`.
//!
//! The cluster name is chosen when the CA is created. The cluster ID cannot be used, because it is generated during
//! bootstrap, which already needs the certificates.

use std::fmt;
use std::str::FromStr;

/// The URI scheme of identities.
const SCHEME: &str = "dnc://";
/// The maximum length of a cluster or process name.
const MAX_NAME_LEN: usize = 64;

/// The role of a certificate's holder in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// A member of the Raft group that stores the cluster metadata.
    Meta,
    Node,
    /// A stateless process that serves API clients.
    Router,
    /// A person who operates the cluster. Has a router's permissions, and may also recover shards.
    Operator,
}

/// The identity of a certificate's holder.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Identity {
    /// The name of the holder's cluster.
    pub cluster: String,
    /// The role, which determines the holder's permissions.
    pub role: Role,
    /// The holder's name within its role. It is only for display and logs; processes are verified by their host.
    pub name: String,
}

/// The text is not a valid process identity.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid process identity {0:?}: expected dnc://<cluster>/<meta|node|router|operator>/<name>, with names of \
     letters, digits, '-', '_' and '.'"
)]
pub struct ParseIdentityError(pub String);

/// The text is not a valid role.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid role {0:?}: expected meta, node, router or operator")]
pub struct ParseProcessRoleError(pub String);

/// Whether `text` is a valid cluster or process name.
pub(crate) fn is_valid_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    (1..=MAX_NAME_LEN).contains(&text.len()) && text.chars().all(is_allowed)
}

// === impl Role ===

impl Role {
    pub const ALL: [Role; 4] = [Role::Meta, Role::Node, Role::Router, Role::Operator];

    /// The role's name in identity URIs.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Meta => "meta",
            Role::Node => "node",
            Role::Router => "router",
            Role::Operator => "operator",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Role {
    type Err = ParseProcessRoleError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Role::ALL.into_iter().find(|role| role.as_str() == text).ok_or_else(|| ParseProcessRoleError(text.to_owned()))
    }
}

// === impl Identity ===

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Identity { cluster, role, name } = self;
        write!(f, "{SCHEME}{cluster}/{role}/{name}")
    }
}

impl FromStr for Identity {
    type Err = ParseIdentityError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = || ParseIdentityError(text.to_owned());
        let parts: Vec<&str> = text.strip_prefix(SCHEME).ok_or_else(invalid)?.split('/').collect();
        let [cluster, role, name] = parts[..] else { return Err(invalid()) };
        if !is_valid_name(cluster) || !is_valid_name(name) {
            return Err(invalid());
        }
        let role = role.parse().map_err(|_| invalid())?;
        Ok(Identity { cluster: cluster.to_owned(), role, name: name.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identity_round_trips_and_invalid_text_is_rejected() {
        for role in Role::ALL {
            let identity = Identity { cluster: "eu-1".into(), role, name: "10.0.0.7".into() };
            assert_eq!(identity.to_string().parse(), Ok(identity));
        }
        for invalid in [
            "",
            "dnc://",
            "dnc://a/node",
            "dnc://a/node/",
            "dnc://a/king/1",
            "dnc://a/node/1/2",
            "https://a/node/1",
            "dnc://a b/node/1",
            "dnc://a/Node/1",
        ] {
            assert_eq!(invalid.parse::<Identity>(), Err(ParseIdentityError(invalid.into())), "{invalid}");
        }
    }
}
