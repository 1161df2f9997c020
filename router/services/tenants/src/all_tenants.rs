//! One change for every tenant. Each tenant gets its own catalog change, and so its own audit record.

use std::time::Duration;

use dnc_cluster::commit;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::Change;
use dnc_core::catalog::access::Principal;
use dnc_proto::v1;
use futures::StreamExt;
use tokio::time::Instant;

use crate::{Error, Tenants, patch};

const MAX_CONCURRENT_CHANGES: usize = 8;
const MAX_NAMED_FAILURES: usize = 100;
const TIMEOUT: Duration = Duration::from_secs(1_800);

impl Tenants {
    /// When it returns, no router uses the old settings of the tenants that have the change.
    pub async fn patch_all(
        &self,
        principal: &Principal,
        request: &v1::AllTenantsPatch,
    ) -> Result<v1::AllTenantsResult, Error> {
        validate(principal, request)?;
        let (_, snapshot) = commit::propose(&self.cluster, &Change::Read, commit::deadline()).await?;
        let open =
            Vec::from_iter(snapshot.catalog.tenants.values().filter(|tenant| !tenant.options.is_closed).cloned());
        let (batch, deadline) = (Self { confirms: false, ..self.clone() }, Instant::now() + TIMEOUT);
        let apply = |index: usize| {
            let (batch, tenant) = (&batch, &open[index]);
            async move { (tenant, batch.patch_one(principal, tenant.id, request).await) }
        };
        let due = (0..open.len()).take_while(|_| Instant::now() < deadline);
        let mut outcomes = futures::stream::iter(due).map(apply).buffer_unordered(MAX_CONCURRENT_CHANGES);
        let mut result = v1::AllTenantsResult::default();
        while let Some((tenant, outcome)) = outcomes.next().await {
            match outcome {
                Ok(()) => result.applied += 1,
                // The request itself is wrong.
                Err(error @ Error::Invalid(_)) if result.applied == 0 && result.failures.len() + 1 == open.len() => {
                    return Err(error);
                }
                Err(error) if result.failures.len() < MAX_NAMED_FAILURES => {
                    _ = result.failures.insert(tenant.name.clone(), error.to_string())
                }
                Err(_) => {}
            }
        }
        commit::confirm(&self.cluster, &self.cluster.snapshot(), commit::deadline()).await?;
        Ok(v1::AllTenantsResult { failed: open.len() as u32 - result.applied, ..result })
    }

    async fn patch_one(&self, principal: &Principal, id: TenantId, request: &v1::AllTenantsPatch) -> Result<(), Error> {
        if let Some(settings) = &request.settings {
            self.patch(principal, id, settings).await?;
        }
        if let Some(policies) = &request.policies {
            self.patch_policies(id, policies).await?;
        }
        Ok(())
    }
}

fn validate(
    principal: &Principal,
    v1::AllTenantsPatch { settings, policies }: &v1::AllTenantsPatch,
) -> Result<(), Error> {
    let conflict = |field, detail| Err(InvalidField::new(field, detail).with_code("conflicting_fields").into());
    if policies.as_ref().is_some_and(|policies| policies.global) {
        return conflict("policies.global", "a global rule already applies to all tenants");
    }
    let Some(settings) = settings else {
        let empty = || InvalidField::new("settings", "specify settings or policies").with_code("empty_patch").into();
        return policies.as_ref().map(drop).ok_or_else(empty);
    };
    let of_one_company = [&settings.company_name, &settings.ftc_account_number, &settings.ftc_expires_on];
    let describes_company = of_one_company.iter().any(|value| value.is_some())
        || !(settings.add_brands.is_empty() && settings.add_campaigns.is_empty());
    if settings.edition > 0 || settings.require_tenant.is_some() || describes_company {
        return conflict(
            "settings",
            "a company name, brand, campaign, FTC subscription, resource version or required tenant is for one tenant",
        );
    }
    patch::authorize(principal, settings)
}
