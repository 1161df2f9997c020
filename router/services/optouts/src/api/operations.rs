//! RPC handlers for opt-outs and exemptions. Bulk writes are in `bulk/`.

use dnc_api::{Call, Result};
use dnc_core::base::ids::TenantId;
use dnc_core::optouts::exemption::Basis;
use dnc_diagnostic::reason;
use dnc_proto::v1;

use crate::OptOutsApi;

impl OptOutsApi {
    pub(crate) async fn search_suppressions(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::SearchSuppressionsRequest,
    ) -> Result<v1::SearchSuppressionsResponse> {
        Ok(self.suppressions.search(tenant, &request).await?)
    }

    pub(crate) async fn erase_number(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::EraseNumberRequest,
    ) -> Result<v1::EraseNumberResponse> {
        // This fails under a legal hold, before any file is deleted.
        let mut response = self.suppressions.erase(tenant, request).await?;
        if let Some(files) = &self.scrub_results {
            files.erase(call, &mut response).await?;
        } else if self.suppressions.history().may_have_stored_numbers(tenant).await? {
            let why = "this router has no scrub_results.location; erase the number through a router that has it";
            response.rests.push(v1::ErasureRest {
                kind: "scrub_results".into(),
                why: why.into(),
                ..Default::default()
            });
        }
        Ok(response)
    }

    pub(crate) async fn list_due_numbers(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::ListDueNumbersRequest,
    ) -> Result<v1::DueNumbers> {
        Ok(self.exemptions.list_due(tenant, &request.cursor).await?)
    }

    pub(crate) async fn grant_exemption(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::GrantExemptionRequest,
    ) -> Result<v1::Exemption> {
        if request.force || matches!(request.ground.parse(), Ok(Basis::Purchase | Basis::Inquiry)) {
            dnc_history::require_write(call)?;
        }
        Ok(self.exemptions.grant(tenant, request).await?)
    }

    pub(crate) async fn revoke_exemption(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::RevokeExemptionRequest,
    ) -> Result<v1::RevokeExemptionResponse> {
        let has_ids = !request.exemption_ids.is_empty();
        let revoked = self.exemptions.revoke(tenant, request).await?;
        let mut notes = Vec::new();
        let is_active = |exemption: &v1::Exemption| exemption.removal.is_none();
        if revoked.revoked == 0
            && has_ids
            && self.exemptions.list(tenant, &revoked.number.to_string()).await?.1.iter().any(is_active)
        {
            // Reference: Nothing was revoked, and the number still has an active exemption; check the ID, or omit it to
            // revoke all.
            notes.push(reason!("exemption_still_active").warning(
                "nothing was revoked, and this number still has an active exemption; check the ID, or omit it to revoke all",
            ));
        }
        if revoked.revoked == 0 && call.principal()?.tenant.is_none() {
            let own_name = dnc_api::messages::tenant_name(&call.cluster.snapshot().catalog, tenant);
            let others =
                self.exemptions.exempt_tenants(revoked.number).await.into_iter().filter(|name| *name != own_name);
            notes.extend(others.map(|name| {
                // Reference: Another tenant has an exemption for the number; name that tenant to revoke it.
                reason!("exempt_for_other_tenant", tenant = name)
                    .warning(format!("tenant {name} has an exemption for this number; to revoke it, name that tenant"))
            }));
        }
        Ok(v1::RevokeExemptionResponse {
            notes: dnc_diagnostic::messages(&notes),
            diagnostics: notes,
            ..revoked.into()
        })
    }

    pub(crate) async fn list_exemptions(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::ListExemptionsRequest,
    ) -> Result<v1::ListExemptionsResponse> {
        let (number, exemptions) = self.exemptions.list(tenant, &request.phone_number).await?;
        Ok(v1::ListExemptionsResponse { phone_number: number.to_string(), exemptions })
    }

    pub(crate) async fn search_exemptions(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::SearchExemptionsRequest,
    ) -> Result<v1::SearchExemptionsResponse> {
        Ok(self.exemptions.search(tenant, &request).await?)
    }
}
