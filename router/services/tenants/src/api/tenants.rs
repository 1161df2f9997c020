//! API handlers for tenants, their API keys, and their rollouts (the gradual enforcement of registries).

use dnc_api::{Call, Result};
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_core::base::release::LEVEL_7;
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_proto::v1;

use crate::api::messages;
use crate::{TenantSnapshot, TenantsApi};

impl TenantsApi {
    pub(crate) async fn create_tenant(&self, call: &Call, request: v1::CreateTenantRequest) -> Result<v1::Tenant> {
        Ok(tenant_to_proto(&self.tenants.create(&call.principal()?, request).await?))
    }

    pub(crate) async fn get_tenant(&self, _: &Call, request: v1::GetTenantRequest) -> Result<v1::Tenant> {
        Ok(tenant_to_proto(&self.tenants.get_by_name(&request.name).await?))
    }

    pub(crate) async fn list_tenants(&self, _: &Call, _: v1::ListTenantsRequest) -> Result<v1::ListTenantsResponse> {
        Ok(messages::tenants(&self.tenants.catalog_snapshot().catalog))
    }

    pub(crate) async fn update_tenant(&self, call: &Call, request: v1::UpdateTenantRequest) -> Result<v1::Tenant> {
        Ok(tenant_to_proto(&self.tenants.update(&call.principal()?, request).await?))
    }

    pub(crate) async fn patch_all_tenants(
        &self,
        call: &Call,
        request: v1::AllTenantsPatch,
    ) -> Result<v1::AllTenantsResult> {
        if call.ticket.named_tenant()?.is_some_and(|tenant| tenant != DEFAULT_TENANT_ID) {
            let problem = InvalidField::new("tenant", "cannot be named in a change of all tenants");
            return Err(problem.with_code("conflicting_fields").into());
        }
        Ok(self.tenants.patch_all(&call.principal()?, &request).await?)
    }

    pub(crate) async fn get_tenant_defaults(
        &self,
        _: &Call,
        _: v1::GetTenantDefaultsRequest,
    ) -> Result<v1::TenantDefaults> {
        Ok(self.tenants.defaults())
    }

    pub(crate) async fn patch_tenant_defaults(
        &self,
        call: &Call,
        patch: v1::TenantDefaults,
    ) -> Result<v1::TenantDefaults> {
        call.require_level(LEVEL_7).await?;
        Ok(self.tenants.patch_defaults(&patch).await?)
    }

    pub(crate) async fn close_tenant(&self, call: &Call, request: v1::CloseTenantRequest) -> Result<v1::Tenant> {
        call.require_admin()?;
        call.require_level(LEVEL_7).await?;
        Ok(tenant_to_proto(&self.tenants.close(&request.name).await?))
    }

    pub(crate) async fn create_key(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::CreateKeyRequest,
    ) -> Result<v1::CreatedKey> {
        super::require_level_of_role(call, &request.role).await?;
        Ok(messages::created_key(&self.keys.create(&call.principal()?, tenant, request).await?))
    }

    pub(crate) async fn get_identity(&self, call: &Call, _: v1::GetIdentityRequest) -> Result<v1::Identity> {
        Ok(v1::Identity { name: call.principal()?.name })
    }

    pub(crate) async fn list_keys(&self, call: &Call, _: v1::ListKeysRequest) -> Result<v1::ListKeysResponse> {
        let (snapshot, keys) = self.keys.list(&call.principal()?);
        Ok(messages::keys(&snapshot.catalog, &keys))
    }

    pub(crate) async fn rotate_key(&self, call: &Call, request: v1::RotateKeyRequest) -> Result<v1::CreatedKey> {
        Ok(messages::created_key(&self.keys.rotate(&call.principal()?, request).await?))
    }

    pub(crate) async fn revoke_key(&self, call: &Call, request: v1::RevokeKeyRequest) -> Result<v1::ApiKey> {
        let (snapshot, key) = self.keys.revoke(&call.principal()?, &request.id).await?;
        Ok(messages::key(&snapshot.catalog, &key))
    }
}

fn tenant_to_proto(current: &TenantSnapshot) -> v1::Tenant {
    messages::tenant(&current.snapshot.catalog, current.tenant())
}
