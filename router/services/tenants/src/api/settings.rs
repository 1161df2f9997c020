//! API handlers for a tenant's settings. The operations for individual settings are implemented as patches of the same
//! resource.
//!
//! In the API, `edition` is the resource version, `holds` is the tenant's subscriptions, `keep_held` adds to them
//! instead of replacing them, and `declines` are the registries that it has chosen not to use.
//!
//! A *rollout* enforces a registry gradually at the gate, the endpoint that allows or denies calls.

use dnc_api::{Call, Result};
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::tenant::ExemptionSource;
use dnc_diagnostic::reason;
use dnc_proto::v1::{self, TenantSettingsPatch};

use crate::api::messages;
use crate::{TenantSnapshot, TenantsApi, rollout};

impl TenantsApi {
    pub(crate) async fn get_tenant_settings(
        &self,
        _: &Call,
        tenant: TenantId,
        _: v1::GetTenantSettingsRequest,
    ) -> Result<v1::TenantSettings> {
        Ok(settings_to_proto(&self.tenants.get_by_id(tenant)?))
    }

    pub(crate) async fn patch_tenant_settings(
        &self,
        call: &Call,
        tenant: TenantId,
        patch: TenantSettingsPatch,
    ) -> Result<v1::TenantSettings> {
        if patch == (TenantSettingsPatch { edition: patch.edition, keep_held: patch.keep_held, ..Default::default() }) {
            return Err(InvalidField::new("settings", "specify at least one setting").with_code("empty_patch").into());
        }
        let mut settings = settings_to_proto(&self.tenants.patch(&call.principal()?, tenant, &patch).await?);
        for (source, _) in patch.exemption_max_age_days.into_iter().filter(|(_, days)| *days > 0) {
            let search = v1::SearchExemptionsRequest { source, limit: 1, ..Default::default() };
            let result = self.exemptions.search(tenant, &search).await;
            if result.is_ok_and(|page| page.exemptions.is_empty() && page.cursor.is_empty()) {
                // Reference: No exemption has this source yet; check its spelling.
                let note = reason!("exemption_source_unused", source = search.source)
                    .warning(format!("no exemption has the source {:?} yet; check its spelling", search.source));
                settings.notes.push(note.to_string());
                settings.diagnostics.push(note);
            }
        }
        Ok(settings)
    }

    pub(crate) async fn set_audit_policy(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::SetAuditPolicyRequest,
    ) -> Result<v1::AuditPolicy> {
        let patch = TenantSettingsPatch { audit: Some(request), ..Default::default() };
        Ok(dnc_api::messages::audit_policy(
            &self.tenants.patch(&call.principal()?, tenant, &patch).await?.tenant().audit,
        ))
    }

    pub(crate) async fn set_rollout(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::SetRolloutRequest,
    ) -> Result<v1::RegistryStage> {
        let v1::SetRolloutRequest { registry, stage } = request;
        let patch = TenantSettingsPatch { rollout: [(registry.clone(), stage)].into(), ..Default::default() };
        let stage = self.patch_tenant_settings(call, tenant, patch).await?.rollout.remove(&registry);
        Ok(v1::RegistryStage { registry, stage: stage.unwrap_or_else(|| rollout::stage_name(None)) })
    }
}

fn settings_to_proto(current: &TenantSnapshot) -> v1::TenantSettings {
    let (catalog, tenant, today) = (&current.snapshot.catalog, current.tenant(), dnc_clock::today());
    let v1::Tenant { name, holds, requires, edition, declines, suspended, notes, diagnostics, .. } =
        messages::tenant(catalog, tenant);
    let stages = tenant
        .rollout
        .iter()
        .filter_map(|(id, stage)| Some((catalog.registries.get(id)?.name.clone(), stage.to_string())));
    let source = |(name, source): (&String, &ExemptionSource)| v1::ExemptionSource {
        name: name.clone(),
        max_age_days: source.max_age_days.into(),
        imported_on: source.imported_on.to_string(),
        overdue: source.is_overdue(today),
    };
    v1::TenantSettings {
        tenant: name,
        edition,
        holds,
        requires,
        audit: Some(dnc_api::messages::audit_policy(&tenant.audit)),
        rollout: stages.collect(),
        declines,
        brands: tenant.options.brands.spellings().cloned().collect(),
        campaigns: tenant.options.campaigns.spellings().cloned().collect(),
        large_removals_need_force: tenant.options.large_removals_need_force,
        opt_outs_across_campaigns: tenant.options.opt_outs_across_campaigns,
        exemption_sources: tenant.options.exemption_sources.iter().map(source).collect(),
        suspended,
        require_tenant: tenant.options.require_tenant,
        company_name: tenant.options.company_name.clone(),
        time_zone: tenant.options.time_zone.clone(),
        ftc_account_number: tenant.options.ftc_subscription.account_number.clone(),
        ftc_expires_on: tenant.options.ftc_subscription.expires_on.map(|date| date.to_string()).unwrap_or_default(),
        notes,
        diagnostics,
    }
}
