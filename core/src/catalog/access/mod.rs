//! Access control: roles, permissions, API keys and per-key rate limits.
//!
//! This module is pure: it uses no clock, randomness or network. Start at [`Role::permissions`], which defines the
//! roles, and at [`Principal::check`], which authorizes every request. Each endpoint declares its required permission
//! in its .proto file.

mod api_key;
mod keys;
mod rate;
mod sign_in_policy;
pub mod users;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

pub use self::api_key::{ApiKey, ParseApiKeyError};
pub use self::keys::{KeyId, KeyRecord, Keys, ParseKeyIdError, constant_time_eq};
pub use self::rate::RateLimiter;
pub use self::sign_in_policy::SignInPolicy;
use crate::base::ids::TenantId;

/// The lowest cluster feature level that supports API keys.
pub const API_KEYS_LEVEL: u32 = 2;
/// The maximum number of earlier clusters' HMAC keys to retain, and so the number of restores that an API key survives.
pub const MAX_INHERITED_SECRETS: usize = 8;

/// A permission that a request may require.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Permission {
    /// `dnc:check`: check whether numbers may be called, and record the opt-out of a called party.
    Check,
    /// `dnc:read`: read lists, rules, statistics and cluster status.
    Read,
    /// `dnc:write`: change lists, opt-outs, exemptions and rules.
    Write,
    /// `dnc:stream`: subscribe to events.
    Stream,
    /// `compliance:read`: read reports, and see who opted out, when and why.
    Compliance,
    /// `cluster:admin`: manage nodes, tenants, backups and upgrades.
    Cluster,
    /// `keys:admin`: create and revoke keys. A new key cannot have more access than its creator.
    Keys,
    /// `consent:write`: record a person's consent.
    Consent,
}

/// A named set of permissions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Has every permission.
    Admin,
    /// Maintains the lists and is accountable for them.
    Compliance,
    /// Places calls: dialers and phone switches.
    Telephony,
    /// Monitors activity and revokes keys.
    Security,
    /// Operates the cluster.
    Operator,
    /// Read-only access, for monitoring and consoles.
    Reader,
    /// Places calls, and records the consents that they need. Needs feature level 7.
    Consent,
}

/// The scope of the resources that a request reads or changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessScope {
    /// Resources of one tenant.
    Tenant,
    /// Cluster-wide resources, which a tenant's key cannot access.
    Cluster,
}

/// The access that a request requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Access {
    /// One of the client's roles must have this permission.
    pub permission: Permission,
    /// Whether the permission is required for one tenant or for the whole cluster.
    pub scope: AccessScope,
}

/// The identity and roles of an API client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    /// The ID of the client's API key, or `None` if its credential is not a key in the catalog.
    pub key: Option<KeyId>,
    /// The name of the API key or other credential, for the audit log.
    pub name: String,
    /// The tenant that the client is restricted to, or `None` for cluster-wide access.
    pub tenant: Option<TenantId>,
    /// The primary role.
    pub role: Role,
    /// The additional roles of a token that has several. The client has the union of their permissions.
    pub other_roles: Vec<Role>,
}

/// The reason that a request is not authorized.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AccessDeniedError {
    /// None of the client's roles has the required permission.
    #[error("this request requires the permission {permission}, which the role {role} does not have")]
    Permission {
        /// The client's primary role.
        role: Role,
        /// The missing permission.
        permission: Permission,
    },
    /// The request needs cluster-wide access, but the client is restricted to one tenant.
    #[error("this request requires the permission {0} for the whole cluster, but this key is limited to one tenant")]
    Scope(Permission),
}

// === impl Role ===

impl Role {
    pub const ALL: [Role; 7] =
        [Role::Admin, Role::Compliance, Role::Telephony, Role::Security, Role::Operator, Role::Reader, Role::Consent];

    /// The permissions that this role grants. This is the only definition of that mapping.
    pub const fn permissions(self) -> &'static [Permission] {
        use Permission::*;
        match self {
            Role::Admin => &Permission::ALL,
            Role::Compliance => &[Check, Read, Write, Stream, Compliance, Consent],
            Role::Telephony => &[Check, Stream],
            Role::Security => &[Read, Stream, Compliance, Keys],
            Role::Operator => &[Read, Cluster],
            Role::Reader => &[Read],
            Role::Consent => &[Check, Stream, Consent],
        }
    }

    /// The role's name in the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Role::Admin => "admin",
            Role::Compliance => "compliance",
            Role::Telephony => "telephony",
            Role::Security => "security",
            Role::Operator => "operator",
            Role::Reader => "reader",
            Role::Consent => "consent",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The string is not a role name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be admin, compliance, telephony, consent, security, operator or reader")]
pub struct ParseRoleError;

impl FromStr for Role {
    type Err = ParseRoleError;

    fn from_str(text: &str) -> Result<Role, ParseRoleError> {
        Role::ALL.into_iter().find(|role| role.as_str() == text).ok_or(ParseRoleError)
    }
}

// === impl Permission ===

impl Permission {
    pub const ALL: [Permission; 8] = [
        Permission::Check,
        Permission::Read,
        Permission::Write,
        Permission::Stream,
        Permission::Compliance,
        Permission::Cluster,
        Permission::Keys,
        Permission::Consent,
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
            Permission::Consent => "consent:write",
        })
    }
}

// === impl Principal ===

impl Principal {
    /// Creates a cluster-wide admin that has no API key in the catalog.
    pub fn admin(name: &str) -> Principal {
        Principal { key: None, name: name.into(), tenant: None, role: Role::Admin, other_roles: Vec::new() }
    }

    /// The primary role, followed by any additional roles.
    pub fn roles(&self) -> impl Iterator<Item = Role> {
        std::iter::once(self.role).chain(self.other_roles.iter().copied())
    }

    pub fn check(&self, required: Access) -> Result<(), AccessDeniedError> {
        let Access { permission, scope } = required;
        if !self.roles().any(|role| role.permissions().contains(&permission)) {
            return Err(AccessDeniedError::Permission { role: self.role, permission });
        }
        if scope == AccessScope::Cluster && self.tenant.is_some() {
            return Err(AccessDeniedError::Scope(permission));
        }
        Ok(())
    }

    /// Checks that this principal may create a key with `role` for `tenant` (`None` means cluster-wide). A principal
    /// cannot grant access that it does not have.
    pub fn check_grant(&self, role: Role, tenant: Option<TenantId>) -> Result<(), AccessDeniedError> {
        let scope = if tenant.is_some() && tenant == self.tenant { AccessScope::Tenant } else { AccessScope::Cluster };
        role.permissions().iter().try_for_each(|permission| self.check(Access { permission: *permission, scope }))
    }
}

impl fmt::Display for Principal {
    /// Formats the principal for the audit log. Includes the key ID, because a rotated key and its replacement share a
    /// name.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        self.key.map_or(Ok(()), |id| write!(f, " {id}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACME: Option<TenantId> = Some(TenantId(7));

    fn principal(role: Role, tenant: Option<TenantId>) -> Principal {
        Principal { key: Some(KeyId(1)), name: "k".into(), tenant, role, other_roles: Vec::new() }
    }

    #[test]
    fn role_grants_only_its_permissions() {
        let check = Access { permission: Permission::Check, scope: AccessScope::Tenant };
        assert_eq!(principal(Role::Telephony, ACME).check(check), Ok(()));
        let denied =
            principal(Role::Reader, None).check(check).expect_err("a reader should not be allowed to check numbers");
        assert!(denied.to_string().contains("dnc:check"), "{denied}");
    }

    #[test]
    fn tenant_admin_has_no_cluster_access() {
        let manage_cluster = Access { permission: Permission::Cluster, scope: AccessScope::Cluster };
        assert_eq!(principal(Role::Admin, None).check(manage_cluster), Ok(()));
        assert_eq!(
            principal(Role::Admin, ACME).check(manage_cluster),
            Err(AccessDeniedError::Scope(Permission::Cluster))
        );
    }

    #[test]
    fn principal_cannot_grant_more_than_it_has() {
        for role in Role::ALL {
            assert_eq!(principal(Role::Admin, None).check_grant(role, ACME), Ok(()));
            assert_eq!(principal(Role::Admin, ACME).check_grant(role, ACME), Ok(()));
            assert!(principal(Role::Admin, ACME).check_grant(role, None).is_err(), "{role} for the whole cluster");
            assert!(
                principal(Role::Admin, ACME).check_grant(role, Some(TenantId(8))).is_err(),
                "{role} for another tenant"
            );
        }
        assert_eq!(principal(Role::Security, None).check_grant(Role::Reader, None), Ok(()));
        assert!(principal(Role::Security, None).check_grant(Role::Telephony, ACME).is_err());
    }

    #[test]
    fn role_name_round_trips() {
        for role in Role::ALL {
            assert_eq!(role.to_string().parse(), Ok(role));
        }
        assert_eq!("root".parse::<Role>(), Err(ParseRoleError));
    }
}
