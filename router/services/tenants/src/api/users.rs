//! API handlers for users, and for what they need to sign in.

use dnc_api::{Call, Error, Result};
use dnc_cluster::actor;
use dnc_core::base::failure::FailureKind;
use dnc_core::base::ids::TenantId;
use dnc_core::base::release::LEVEL_7;
use dnc_core::catalog::access::{Role, SignInPolicy};
use dnc_core::catalog::tenant::{DEFAULT_TENANT_ID, TenantOptions};
use dnc_diagnostic::reason;
use dnc_keyring::secrets::SecretError;
use dnc_proof::facts::RecordOutcome;
use dnc_proto::v1;

use crate::{TenantsApi, users};

impl TenantsApi {
    pub(crate) async fn invite_user(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::InviteUserRequest,
    ) -> Result<v1::Invitation> {
        super::require_level_of_role(call, &request.role).await?;
        let is_named = call.ticket.named_tenant()?.is_some();
        Ok(self.users.invite(&call.principal()?, (tenant, is_named), request).await?)
    }

    pub(crate) async fn list_users(&self, call: &Call, _: v1::ListUsersRequest) -> Result<v1::UserList> {
        Ok(v1::UserList { users: self.users.list(&call.principal()?) })
    }

    pub(crate) async fn disable_user(&self, call: &Call, request: v1::DisableUserRequest) -> Result<v1::User> {
        Ok(self.users.disable(&call.principal()?, &request.name).await?)
    }

    pub(crate) async fn reset_user(&self, call: &Call, request: v1::ResetUserRequest) -> Result<v1::Invitation> {
        check_named_tenant(call, &request.name)?;
        Ok(self.users.reset(&call.principal()?, &request.name).await?)
    }

    pub(crate) async fn update_user(&self, call: &Call, request: v1::UpdateUserRequest) -> Result<v1::User> {
        check_named_tenant(call, &request.name)?;
        super::require_level_of_role(call, &request.role).await?;
        Ok(self.users.set_role(&call.principal()?, &request.name, &request.role).await?)
    }

    pub(crate) async fn delete_user(&self, call: &Call, request: v1::DeleteUserRequest) -> Result<v1::User> {
        check_named_tenant(call, &request.name)?;
        Ok(self.users.delete(&call.principal()?, &request.name).await?)
    }

    pub(crate) async fn get_sign_in_policy(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::GetSignInPolicyRequest,
    ) -> Result<v1::SignInPolicy> {
        let policy = call.cluster.snapshot().catalog.sign_in_policy((!request.cluster_wide).then_some(tenant));
        Ok(v1::SignInPolicy {
            require_second_factor: policy.requires_second_factor,
            disable_passwords: policy.disables_passwords,
        })
    }

    pub(crate) async fn patch_sign_in_policy(
        &self,
        call: &Call,
        tenant: TenantId,
        patch: v1::SignInPolicyPatch,
    ) -> Result<v1::SignInPolicy> {
        let v1::SignInPolicyPatch { cluster_wide, require_second_factor, disable_passwords } = patch;
        let denied = |error| crate::Error::Denied("the sign-in policy", error);
        call.principal()?.check_grant(Role::Admin, (!cluster_wide).then_some(tenant)).map_err(denied)?;
        call.require_level(LEVEL_7).await?;
        if require_second_factor == Some(true) && !self.users.can_store_second_factors() {
            return Err(users::Error::Secret(SecretError::NoSecretKey).into());
        }
        if disable_passwords == Some(true) && call.pipeline.oidc_client().is_none() {
            let message = "no person could sign in without passwords, because single sign-on is not set up";
            // Reference: Passwords can be turned off only where single sign-on is set up.
            return Err(Error::of(FailureKind::Precondition, reason!("single_sign_on_required").message(message)));
        }
        let (principal, snapshot) = (call.principal()?, call.cluster.snapshot());
        if let Some(user) = snapshot.catalog.keys.users.get(&principal.name).filter(|it| it.principal() == principal)
            && (cluster_wide || user.tenant.is_some())
            && (disable_passwords == Some(true)
                || (require_second_factor == Some(true) && user.second_factor.is_none()))
        {
            return Err(users::Error::OwnSignInExcluded.into());
        }
        let edit = |options: &mut TenantOptions| {
            let policy = if cluster_wide { &mut options.global_sign_in } else { &mut options.sign_in };
            *policy = SignInPolicy {
                requires_second_factor: require_second_factor.unwrap_or(policy.requires_second_factor),
                disables_passwords: disable_passwords.unwrap_or(policy.disables_passwords),
            };
            Ok(())
        };
        self.tenants.edit_options(if cluster_wide { DEFAULT_TENANT_ID } else { tenant }, edit).await?;
        let policy = self.get_sign_in_policy(call, tenant, v1::GetSignInPolicyRequest { cluster_wide }).await?;
        let outcome = RecordOutcome::new("sign_in_policy_set")
            .with("require_second_factor", policy.require_second_factor)
            .with("disable_passwords", policy.disable_passwords);
        call.pipeline.audit().record_action((!cluster_wide).then_some(tenant), &actor::current(), None, &outcome);
        Ok(policy)
    }
}

/// A cluster-wide admin who names one tenant does not mean the user of another.
fn check_named_tenant(call: &Call, name: &str) -> Result<()> {
    let own = call.cluster.snapshot().catalog.keys.users.get(&name.to_ascii_lowercase()).and_then(|user| user.tenant);
    let is_other = call.ticket.named_tenant()?.zip(own).is_some_and(|(named, own)| named != own);
    if is_other && call.principal()?.tenant.is_none() { Err(users::Error::OtherTenant.into()) } else { Ok(()) }
}
