//! Who may do what: roles and their permissions, API keys, and how fast each may ask.
//!
//! Pure: nothing here reads a clock, makes chance or knows of a connection. Start at [`Role::permissions`], the one table of roles, and
//! at [`Principal::check`], which every call is held against. Which door needs which permission is in the router.

mod api_key;
mod keys;
mod rate;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

pub use self::api_key::{ApiKey, BadApiKey};
pub use self::keys::{KeyId, KeyRecord, Keys, ParseKeyIdError, is_same};
pub use self::rate::Rate;
use crate::ids::TenantId;

/// The feature level from which on a catalog holds keys.
pub const LEVEL: u32 = 2;
/// Most keys that a catalog holds.
pub const MAX_KEYS: usize = 10_000;
/// The number of restores that a key survives.
pub const MAX_INHERITED: usize = 8;

/// What a call may need.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Permission {
    /// `dnc:check`: ask whether numbers may be called, and enter the opt-out of somebody who was called.
    Check,
    /// `dnc:read`: see lists, rules, figures and how the cluster stands.
    Read,
    /// `dnc:write`: change lists, opt-outs, exemptions and rules.
    Write,
    /// `dnc:stream`: follow events.
    Stream,
    /// `compliance:read`: see who opted out, when and why, and the reports.
    Compliance,
    /// `cluster:admin`: change nodes, tenants, backups and upgrades.
    Cluster,
    /// `keys:admin`: make and revoke keys, none of which can do more than the one that makes it.
    Keys,
}

/// What a key is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Everything.
    Admin,
    /// Keeps the lists, and answers for them.
    Compliance,
    /// Calls people: dialers and call exchanges.
    Telephony,
    /// Watches, and revokes keys.
    Security,
    /// Runs the machines.
    Operator,
    /// Looks and changes nothing: monitoring, consoles.
    Reader,
}

/// Of whom something is that a call reads or changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Of one tenant.
    Tenant,
    /// Of the whole cluster, so that no tenant's key will do.
    Cluster,
}

/// What a call needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Access {
    /// The permission.
    pub permission: Permission,
    /// Whose things it is about.
    pub reach: Reach,
}

/// Who calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    /// Their key's id; none if it is not one of the catalog's.
    pub key: Option<KeyId>,
    /// The key's name.
    pub name: String,
    /// The tenant whose key it is; none if it is one of the whole cluster.
    pub tenant: Option<TenantId>,
    /// What it is for.
    pub role: Role,
    /// The further roles of a token that has several. Their permissions add up.
    pub other_roles: Vec<Role>,
}

/// Why somebody may not do what they ask for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// Their role lacks a permission.
    #[error("this request requires the permission {permission}, which the role {role} does not have")]
    Permission {
        /// Their role.
        role: Role,
        /// What it lacks.
        permission: Permission,
    },
    /// It is about more than their tenant.
    #[error("this request requires the permission {0} for the whole cluster, but this key is limited to one tenant")]
    Reach(Permission),
}

// === impl Role ===

impl Role {
    /// All of them.
    pub const ALL: [Role; 6] =
        [Role::Admin, Role::Compliance, Role::Telephony, Role::Security, Role::Operator, Role::Reader];

    /// What keys of this role may do: the one table of it.
    pub const fn permissions(self) -> &'static [Permission] {
        use Permission::*;
        match self {
            Role::Admin => &Permission::ALL,
            Role::Compliance => &[Check, Read, Write, Stream, Compliance],
            Role::Telephony => &[Check, Stream],
            Role::Security => &[Read, Stream, Compliance, Keys],
            Role::Operator => &[Read, Cluster],
            Role::Reader => &[Read],
        }
    }

    /// Its name.
    pub const fn as_str(self) -> &'static str {
        match self {
            Role::Admin => "admin",
            Role::Compliance => "compliance",
            Role::Telephony => "telephony",
            Role::Security => "security",
            Role::Operator => "operator",
            Role::Reader => "reader",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A text that names no role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be admin, compliance, telephony, security, operator or reader")]
pub struct ParseRoleError;

impl FromStr for Role {
    type Err = ParseRoleError;

    fn from_str(text: &str) -> Result<Role, ParseRoleError> {
        Role::ALL.into_iter().find(|role| role.as_str() == text).ok_or(ParseRoleError)
    }
}

// === impl Permission ===

impl Permission {
    /// All of them.
    pub const ALL: [Permission; 7] = [
        Permission::Check,
        Permission::Read,
        Permission::Write,
        Permission::Stream,
        Permission::Compliance,
        Permission::Cluster,
        Permission::Keys,
    ];
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Permission::Check => "dnc:check",
            Permission::Read => "dnc:read",
            Permission::Write => "dnc:write",
            Permission::Stream => "dnc:stream",
            Permission::Compliance => "compliance:read",
            Permission::Cluster => "cluster:admin",
            Permission::Keys => "keys:admin",
        })
    }
}

// === impl Principal ===

impl Principal {
    /// An admin of the whole cluster who has no key of the catalog.
    pub fn admin(name: &str) -> Principal {
        Principal { key: None, name: name.into(), tenant: None, role: Role::Admin, other_roles: Vec::new() }
    }

    /// All of their roles.
    pub fn roles(&self) -> impl Iterator<Item = Role> {
        std::iter::once(self.role).chain(self.other_roles.iter().copied())
    }

    /// Whether they may do what needs this.
    pub fn check(&self, needed: Access) -> Result<(), Denied> {
        let Access { permission, reach } = needed;
        if !self.roles().any(|role| role.permissions().contains(&permission)) {
            return Err(Denied::Permission { role: self.role, permission });
        }
        if reach == Reach::Cluster && self.tenant.is_some() {
            return Err(Denied::Reach(permission));
        }
        Ok(())
    }

    /// Whether they may make a key of this role for this tenant, or for the whole cluster: nobody grants what they do not hold.
    pub fn check_grant(&self, role: Role, tenant: Option<TenantId>) -> Result<(), Denied> {
        let reach = if tenant.is_some() && tenant == self.tenant { Reach::Tenant } else { Reach::Cluster };
        role.permissions().iter().try_for_each(|permission| self.check(Access { permission: *permission, reach }))
    }
}

impl fmt::Display for Principal {
    /// As the audit log names them. A key and its successor have one name, so the id is with it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        self.key.map_or(Ok(()), |id| write!(f, " {id}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACME: Option<TenantId> = Some(TenantId(7));

    fn key(role: Role, tenant: Option<TenantId>) -> Principal {
        Principal { key: Some(KeyId(1)), name: "k".into(), tenant, role, other_roles: Vec::new() }
    }

    #[test]
    fn a_key_opens_what_its_role_has_the_permission_for_and_nothing_else() {
        let check = Access { permission: Permission::Check, reach: Reach::Tenant };
        assert_eq!(key(Role::Telephony, ACME).check(check), Ok(()));
        let denied = key(Role::Reader, None).check(check).expect_err("a reader asks nothing");
        assert!(denied.to_string().contains("dnc:check"), "{denied}");
    }

    #[test]
    fn what_is_the_whole_clusters_is_not_for_a_tenants_admin() {
        let nodes = Access { permission: Permission::Cluster, reach: Reach::Cluster };
        assert_eq!(key(Role::Admin, None).check(nodes), Ok(()));
        assert_eq!(key(Role::Admin, ACME).check(nodes), Err(Denied::Reach(Permission::Cluster)));
    }

    #[test]
    fn nobody_grants_what_they_do_not_hold() {
        for role in Role::ALL {
            assert_eq!(key(Role::Admin, None).check_grant(role, ACME), Ok(()));
            assert_eq!(key(Role::Admin, ACME).check_grant(role, ACME), Ok(()));
            assert!(key(Role::Admin, ACME).check_grant(role, None).is_err(), "{role} for the whole cluster");
            assert!(key(Role::Admin, ACME).check_grant(role, Some(TenantId(8))).is_err(), "{role} for another tenant");
        }
        assert_eq!(key(Role::Security, None).check_grant(Role::Reader, None), Ok(()));
        assert!(key(Role::Security, None).check_grant(Role::Telephony, ACME).is_err());
    }

    #[test]
    fn a_role_is_read_as_it_is_written() {
        for role in Role::ALL {
            assert_eq!(role.to_string().parse(), Ok(role));
        }
        assert_eq!("root".parse::<Role>(), Err(ParseRoleError));
    }
}
