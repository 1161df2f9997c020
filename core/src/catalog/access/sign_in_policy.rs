//! What users need to sign in with a password.

use serde::{Deserialize, Serialize};

use super::users::{TokenRecord, User};
use crate::base::ids::TenantId;
use crate::catalog::Catalog;
use crate::catalog::tenant::DEFAULT_TENANT_ID;

/// Needs feature level 7.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SignInPolicy {
    pub requires_second_factor: bool,
    /// People use single sign-on instead.
    pub disables_passwords: bool,
}

impl Catalog {
    /// The policy of the cluster, or the stricter of that and a tenant's own.
    pub fn sign_in_policy(&self, tenant: Option<TenantId>) -> SignInPolicy {
        let global =
            self.tenants.get(&DEFAULT_TENANT_ID).map(|tenant| tenant.options.global_sign_in).unwrap_or_default();
        let own = tenant.and_then(|id| Some(self.tenants.get(&id)?.options.sign_in)).unwrap_or_default();
        SignInPolicy {
            requires_second_factor: global.requires_second_factor || own.requires_second_factor,
            disables_passwords: global.disables_passwords || own.disables_passwords,
        }
    }

    /// A user's sessions, unless the policy has ended them.
    pub fn sessions<'a>(&self, user: &'a User) -> &'a [TokenRecord] {
        let policy = self.sign_in_policy(user.tenant);
        let is_ended = policy.disables_passwords || (policy.requires_second_factor && user.second_factor.is_none());
        if is_ended { &[] } else { &user.sessions }
    }
}
