//! Opt-outs, exemptions and rules. Bulk writes have a different response in each API: see `grpc/batches.rs` and `rest/batches.rs`.

use dnc_core::ids::TenantId;
use dnc_events::Reviews;
use dnc_proto::v1;

use super::{Call, Result};
use crate::api::catalog;

impl Call {
    pub async fn add_suppression(
        &self,
        tenant: TenantId,
        request: v1::AddSuppressionRequest,
    ) -> Result<v1::AddSuppressionResponse> {
        Ok(self.suppressions.add(tenant, self.attributed(request)).await?.into())
    }

    pub async fn remove_suppression(
        &self,
        tenant: TenantId,
        request: v1::RemoveSuppressionRequest,
    ) -> Result<v1::RemoveSuppressionResponse> {
        Ok(self.suppressions.remove(tenant, self.attributed(request)).await?.into())
    }

    pub async fn verify_suppression(
        &self,
        tenant: TenantId,
        request: v1::VerifySuppressionRequest,
    ) -> Result<v1::VerifySuppressionResponse> {
        Ok(self.suppressions.verify(tenant, request).await?.into())
    }

    pub async fn search_suppressions(
        &self,
        tenant: TenantId,
        request: v1::SearchSuppressionsRequest,
    ) -> Result<v1::SearchSuppressionsResponse> {
        Ok(self.suppressions.search(tenant, &request).await?)
    }

    pub async fn erase_number(
        &self,
        tenant: TenantId,
        request: v1::EraseNumberRequest,
    ) -> Result<v1::EraseNumberResponse> {
        Ok(self.suppressions.erase(tenant, request).await?)
    }

    pub async fn list_reviews(&self, tenant: TenantId, request: v1::ListReviewsRequest) -> Result<v1::Reviews> {
        Ok(Reviews::new(self.suppressions.clone()).list(tenant, request).await?)
    }

    pub async fn confirm_reviews(
        &self,
        tenant: TenantId,
        request: v1::ResolveReviewsRequest,
    ) -> Result<v1::ResolvedReviews> {
        Ok(Reviews::new(self.suppressions.clone()).resolve(tenant, self.attributed(request), true).await?)
    }

    pub async fn dismiss_reviews(
        &self,
        tenant: TenantId,
        request: v1::ResolveReviewsRequest,
    ) -> Result<v1::ResolvedReviews> {
        Ok(Reviews::new(self.suppressions.clone()).resolve(tenant, self.attributed(request), false).await?)
    }

    pub async fn grant_exemption(&self, tenant: TenantId, request: v1::GrantExemptionRequest) -> Result<v1::Exemption> {
        Ok(self.exemptions.grant(tenant, self.attributed(request)).await?)
    }

    pub async fn revoke_exemption(
        &self,
        tenant: TenantId,
        request: v1::RevokeExemptionRequest,
    ) -> Result<v1::RevokeExemptionResponse> {
        let revoked = self.exemptions.revoke(tenant, self.attributed(request)).await?;
        let mut notes = Vec::new();
        if revoked.revoked == 0 && self.principal()?.tenant.is_none() {
            let own = self.tenants.find(tenant)?;
            let others = self
                .exemptions
                .exempt_tenants(revoked.number)
                .await
                .into_iter()
                .filter(|name| *name != own.tenant().name);
            notes.extend(
                others.map(|name| {
                    format!("tenant {name} has an exemption for this number; to revoke it, name that tenant")
                }),
            );
        }
        Ok(v1::RevokeExemptionResponse { notes, ..revoked.into() })
    }

    pub async fn list_exemptions(
        &self,
        tenant: TenantId,
        request: v1::ListExemptionsRequest,
    ) -> Result<v1::ListExemptionsResponse> {
        let (number, exemptions) = self.exemptions.list(tenant, &request.phone_number).await?;
        Ok(v1::ListExemptionsResponse { phone_number: number.to_string(), exemptions })
    }

    pub async fn search_exemptions(
        &self,
        tenant: TenantId,
        request: v1::SearchExemptionsRequest,
    ) -> Result<v1::SearchExemptionsResponse> {
        Ok(self.exemptions.search(tenant, &request).await?)
    }

    pub async fn add_rule(&self, tenant: TenantId, request: v1::AddRuleRequest) -> Result<v1::Rule> {
        let (known, rule) = self.rules.add(tenant, self.attributed(request)).await?;
        Ok(catalog::rule_with_examples(&known.catalog, &rule))
    }

    pub async fn get_rule(&self, tenant: TenantId, request: v1::GetRuleRequest) -> Result<v1::Rule> {
        let (known, rule) = self.rules.get(tenant, &request.id).await?;
        Ok(catalog::rule_with_examples(&known.catalog, &rule))
    }

    pub async fn list_rules(&self, tenant: TenantId, request: v1::ListRulesRequest) -> Result<v1::ListRulesResponse> {
        let (known, rules) = self.rules.list(tenant, &request.r#type)?;
        Ok(catalog::rules(&known.catalog, &rules))
    }

    pub async fn remove_rule(
        &self,
        tenant: TenantId,
        request: v1::RemoveRuleRequest,
    ) -> Result<v1::RemoveRuleResponse> {
        if self.rules.get(tenant, &request.id).await?.1.tenant.is_none() {
            self.ticket.check_cluster_wide()?;
        }
        let rule = self.rules.remove(tenant, &request.id).await?;
        Ok(v1::RemoveRuleResponse { rule: Some(catalog::rule(&self.cluster.known().catalog, &rule)) })
    }
}
