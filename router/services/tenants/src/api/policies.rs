//! API handlers for the calling hours and consent policies.

use dnc_api::{Call, Result};
use dnc_core::base::ids::TenantId;
use dnc_proto::v1;

use crate::{TenantSnapshot, TenantsApi, policies};

impl TenantsApi {
    pub(crate) async fn get_hours(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::GetHoursRequest,
    ) -> Result<v1::CallingHours> {
        let current = self.tenants.get_by_id(tenant)?;
        Ok(policies::hours(&current.snapshot.view, current.tenant(), &request, dnc_clock::timestamp())?)
    }

    pub(crate) async fn get_readiness(
        &self,
        _: &Call,
        tenant: TenantId,
        _: v1::GetReadinessRequest,
    ) -> Result<v1::Readiness> {
        let current = self.tenants.get_by_id(tenant)?;
        Ok(policies::readiness(
            &current.snapshot.catalog,
            &current.snapshot.view,
            current.tenant(),
            dnc_clock::timestamp(),
        ))
    }

    pub(crate) async fn get_policies(
        &self,
        _: &Call,
        tenant: TenantId,
        _: v1::GetPoliciesRequest,
    ) -> Result<v1::Policies> {
        Ok(policies_to_proto(&self.tenants.get_by_id(tenant)?))
    }

    pub(crate) async fn patch_policies(
        &self,
        _: &Call,
        tenant: TenantId,
        patch: v1::PoliciesPatch,
    ) -> Result<v1::Policies> {
        Ok(policies_to_proto(&self.tenants.patch_policies(tenant, &patch).await?))
    }

    pub(crate) async fn get_law_table(
        &self,
        _: &Call,
        _: TenantId,
        request: v1::GetLawTableRequest,
    ) -> Result<v1::LawTable> {
        Ok(self.tenants.law_table(&request))
    }
}

fn policies_to_proto(current: &TenantSnapshot) -> v1::Policies {
    policies::policies(&current.snapshot.view, current.tenant(), dnc_clock::today())
}
