//! Calling hours and consent.

use dnc_api::{Call, Result};
use dnc_core::ids::TenantId;
use dnc_proto::v1;

use crate::{Found, TenantsApi, policies};

impl TenantsApi {
    pub(crate) async fn get_hours(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::GetHoursRequest,
    ) -> Result<v1::CallingHours> {
        let found = self.tenants.find(tenant)?;
        Ok(policies::hours(&found.known.view, found.tenant(), &request, dnc_clock::timestamp())?)
    }

    pub(crate) async fn get_policies(
        &self,
        _: &Call,
        tenant: TenantId,
        _: v1::GetPoliciesRequest,
    ) -> Result<v1::Policies> {
        Ok(message(&self.tenants.find(tenant)?))
    }

    pub(crate) async fn patch_policies(
        &self,
        _: &Call,
        tenant: TenantId,
        patch: v1::PoliciesPatch,
    ) -> Result<v1::Policies> {
        Ok(message(&self.tenants.patch_policies(tenant, &patch).await?))
    }
}

fn message(found: &Found) -> v1::Policies {
    policies::policies(&found.known.view, found.tenant(), dnc_clock::today())
}
