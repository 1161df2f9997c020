//! Whom a certificate names: `dnc://<cluster>/<role>/<name>`, as a URI among its names.
//!
//! The cluster's name is chosen when its CA is made: its id comes into being with its founding, for which the certificates are needed.

use std::fmt;
use std::str::FromStr;

/// The scheme of such names.
const SCHEME: &str = "dnc://";
/// Longest name of a cluster or a process.
const NAME_MAX: usize = 64;

/// What a process is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// A voter of the meta group.
    Meta,
    /// A storage node.
    Node,
    /// A router.
    Router,
    /// A person who runs the cluster: may do what routers may, and recover shards.
    Operator,
}

/// Who the holder of a certificate is.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Identity {
    /// The name of its cluster.
    pub cluster: String,
    /// What it is for.
    pub role: Role,
    /// Its name among those of its role. For people and logs: a process is known by where it is reached.
    pub name: String,
}

/// Text that names nobody.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid process identity {0:?}: expected dnc://<cluster>/<meta|node|router|operator>/<name>, with names of \
     letters, digits, '-', '_' and '.'"
)]
pub struct BadIdentity(pub String);

/// Text that is no role.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid role {0:?}: expected meta, node, router or operator")]
pub struct BadRole(pub String);

/// Whether it can be a name of a cluster or a process.
pub(crate) fn is_name(text: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    (1..=NAME_MAX).contains(&text.len()) && text.chars().all(plain)
}

// === impl Role ===

impl Role {
    /// All of them.
    pub const ALL: [Role; 4] = [Role::Meta, Role::Node, Role::Router, Role::Operator];

    /// As names have it.
    pub fn word(self) -> &'static str {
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
        f.write_str(self.word())
    }
}

impl FromStr for Role {
    type Err = BadRole;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Role::ALL.into_iter().find(|role| role.word() == text).ok_or_else(|| BadRole(text.to_owned()))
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
    type Err = BadIdentity;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bad = || BadIdentity(text.to_owned());
        let parts: Vec<&str> = text.strip_prefix(SCHEME).ok_or_else(bad)?.split('/').collect();
        let [cluster, role, name] = parts[..] else { return Err(bad()) };
        if !is_name(cluster) || !is_name(name) {
            return Err(bad());
        }
        let role = role.parse().map_err(|_| bad())?;
        Ok(Identity { cluster: cluster.to_owned(), role, name: name.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_identity_reads_back_from_its_text_and_nothing_else_is_one() {
        for role in Role::ALL {
            let identity = Identity { cluster: "eu-1".into(), role, name: "10.0.0.7".into() };
            assert_eq!(identity.to_string().parse(), Ok(identity));
        }
        for bad in [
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
            assert_eq!(bad.parse::<Identity>(), Err(BadIdentity(bad.into())), "{bad}");
        }
    }
}
