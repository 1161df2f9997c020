//! Tenants, and their rollouts, API keys and webhooks.

use dnc_admin::tenants::Found;
use dnc_core::ids::TenantId;
use dnc_proto::v1;

use super::{Call, Result};
use crate::api::catalog;

impl Call {
    pub async fn create_tenant(&self, request: v1::CreateTenantRequest) -> Result<v1::Tenant> {
        Ok(message(&self.tenants.create(&self.principal()?, request).await?))
    }

    pub async fn get_tenant(&self, request: v1::GetTenantRequest) -> Result<v1::Tenant> {
        Ok(message(&self.tenants.get(&request.name).await?))
    }

    pub async fn list_tenants(&self, _: v1::ListTenantsRequest) -> Result<v1::ListTenantsResponse> {
        Ok(catalog::tenants(&self.tenants.list().catalog))
    }

    pub async fn update_tenant(&self, request: v1::UpdateTenantRequest) -> Result<v1::Tenant> {
        Ok(message(&self.tenants.update(&self.principal()?, request).await?))
    }

    pub async fn get_rollout(&self, tenant: TenantId, request: v1::GetRolloutRequest) -> Result<v1::Rollout> {
        Ok(self.rollouts.show(tenant, request).await?)
    }

    pub async fn create_key(&self, tenant: TenantId, request: v1::CreateKeyRequest) -> Result<v1::CreatedKey> {
        Ok(catalog::created_key(&self.keys.create(&self.principal()?, tenant, request).await?))
    }

    pub async fn list_keys(&self, _: v1::ListKeysRequest) -> Result<v1::ListKeysResponse> {
        let (known, keys) = self.keys.list(&self.principal()?);
        Ok(catalog::keys(&known.catalog, &keys))
    }

    pub async fn rotate_key(&self, request: v1::RotateKeyRequest) -> Result<v1::CreatedKey> {
        Ok(catalog::created_key(&self.keys.rotate(&self.principal()?, request).await?))
    }

    pub async fn revoke_key(&self, request: v1::RevokeKeyRequest) -> Result<v1::ApiKey> {
        let (known, key) = self.keys.revoke(&self.principal()?, &request.id).await?;
        Ok(catalog::key(&known.catalog, &key))
    }

    pub async fn create_webhook(
        &self,
        tenant: TenantId,
        request: v1::CreateWebhookRequest,
    ) -> Result<v1::CreatedWebhook> {
        Ok(self.webhooks.create(tenant, request).await?)
    }

    pub async fn list_webhooks(
        &self,
        tenant: TenantId,
        _: v1::ListWebhooksRequest,
    ) -> Result<v1::ListWebhooksResponse> {
        Ok(self.webhooks.list(tenant).await?)
    }

    pub async fn update_webhook(
        &self,
        tenant: TenantId,
        request: v1::UpdateWebhookRequest,
    ) -> Result<v1::CreatedWebhook> {
        Ok(self.webhooks.update(tenant, request).await?)
    }

    pub async fn list_deliveries(
        &self,
        tenant: TenantId,
        request: v1::ListDeliveriesRequest,
    ) -> Result<v1::DeliveryLog> {
        Ok(self.webhooks.log(tenant, &request.name).await?)
    }

    pub async fn skip_events(&self, tenant: TenantId, request: v1::SkipEventsRequest) -> Result<v1::Webhook> {
        Ok(self.webhooks.skip(tenant, request).await?)
    }

    pub async fn replay_events(&self, tenant: TenantId, request: v1::ReplayEventsRequest) -> Result<v1::Webhook> {
        Ok(self.webhooks.replay(tenant, request).await?)
    }

    pub async fn resync_webhook(&self, tenant: TenantId, request: v1::ResyncWebhookRequest) -> Result<v1::Webhook> {
        Ok(self.webhooks.resync(tenant, request.name).await?)
    }

    pub async fn test_webhook(&self, tenant: TenantId, request: v1::TestWebhookRequest) -> Result<v1::DeliveryAttempt> {
        Ok(self.webhooks.test(tenant, &request.name).await?)
    }

    pub async fn delete_webhook(
        &self,
        tenant: TenantId,
        request: v1::DeleteWebhookRequest,
    ) -> Result<v1::DeleteWebhookResponse> {
        Ok(self.webhooks.delete(tenant, request.name).await?)
    }
}

fn message(found: &Found) -> v1::Tenant {
    catalog::tenant(&found.known.catalog, found.tenant())
}
