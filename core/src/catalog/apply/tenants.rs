//! Creates tenants and changes their settings.
//!
//! - `terms` are a tenant's list subscriptions and the registries whose coverage it requires.
//! - `edition` is a resource version that detects lost updates.
//! - A rollout `stage` is the percentage of numbers for which a registry is enforced. `None` means full enforcement.
//! - The *view* is the part of the catalog that can affect a verdict.

use std::sync::Arc;

use crate::base::ids::TenantId;
use crate::base::release::LEVEL_7;
use crate::catalog::access::KeyRecord;
use crate::catalog::audit::RecordingMode;
use crate::catalog::rollout::can_roll_out;
use crate::catalog::tenant::{DEFAULT_TENANT_ID, ListTerms, PolicyModes, SettingsPatch, Subscriptions, Tenant};
use crate::catalog::{Catalog, CatalogRejection, Decision, MAX_TENANTS};
use crate::registry::check_name;

impl Catalog {
    pub(super) fn create_tenant(
        &mut self,
        name: String,
        terms: ListTerms,
        modes: Option<PolicyModes>,
    ) -> Result<Decision, CatalogRejection> {
        self.check_level(modes.map_or(0, |_| LEVEL_7))?;
        check_name(&name)?;
        if let Some(existing) = self.tenants.get_by_name(&name) {
            return if existing.terms == terms {
                Ok(Decision::Tenant { id: existing.id, revision: self.revision })
            } else {
                Err(CatalogRejection::TenantNameTaken)
            };
        }
        self.check_terms(None, &terms)?;
        // Feature level 0 keeps the lower limit of release 0.1, because all meta voters must reach the same decision.
        let limit = if self.level == 0 { 1_000 } else { MAX_TENANTS };
        if self.tenants.len() >= limit {
            return Err(CatalogRejection::Full("tenants".into()));
        }
        self.last_ids.tenant += 1;
        let id = TenantId(self.last_ids.tenant);
        let mut tenant = Tenant::new(id, &name, terms);
        modes.unwrap_or_default().apply_to(&mut tenant.options.policies);
        self.tenants.insert(tenant);
        let revision = self.bump_view_revision();
        Ok(Decision::Tenant { id, revision })
    }

    /// Suspends a tenant, revokes its keys, and deletes its users and webhooks.
    pub(super) fn close_tenant(&mut self, id: TenantId, now_ms: u64) -> Result<Decision, CatalogRejection> {
        self.check_level(LEVEL_7)?;
        let existing = self.tenants.get(&id).filter(|_| id != DEFAULT_TENANT_ID);
        let mut tenant = Tenant::clone(existing.ok_or(CatalogRejection::UnknownTenant)?);
        if tenant.options.is_closed {
            return self.success();
        }
        (tenant.options.is_closed, tenant.options.suspended) = (true, Some("closed".into()));
        self.tenants.insert(Tenant { edition: tenant.edition + 1, webhooks: Default::default(), ..tenant });
        let before = self.keys.clone();
        for key in before.all.values().filter(|key| key.tenant == Some(id) && key.is_active(now_ms)) {
            self.keys.all.insert(key.id, Arc::new(KeyRecord { revoked_ms: Some(now_ms), ..KeyRecord::clone(key) }));
        }
        for user in before.users.values().filter(|user| user.tenant == Some(id)) {
            self.keys.users.remove(&user.name);
        }
        self.keys.revision = self.bump_view_revision();
        self.success()
    }

    /// Checks that the owner of a new key, user or webhook exists and is not closed.
    pub(super) fn check_open(&self, owner: Option<TenantId>) -> Result<(), CatalogRejection> {
        match owner.map(|id| self.tenants.get(&id)) {
            Some(None) => Err(CatalogRejection::UnknownTenant),
            Some(Some(tenant)) if tenant.options.is_closed => Err(CatalogRejection::TenantClosed),
            _ => Ok(()),
        }
    }

    /// Applies a patch, if the cluster's feature level is at least `min_level`.
    pub(super) fn patch_tenant(&mut self, min_level: u32, patch: SettingsPatch) -> Result<Decision, CatalogRejection> {
        let SettingsPatch { tenant, edition, terms, audit, rollout, options, suspension } = patch;
        self.check_level(if suspension.is_some() { crate::base::release::LEVEL_6 } else { min_level })?;
        if let Some(terms) = &terms {
            self.check_terms(Some(tenant), terms)?;
        }
        let existing = self.tenants.get(&tenant).ok_or(CatalogRejection::UnknownTenant)?;
        let mut updated = existing.as_ref().clone();
        updated.terms = terms.unwrap_or(updated.terms);
        updated.audit = audit.unwrap_or(updated.audit);
        updated.options = options.unwrap_or(updated.options);
        if let Some(reason) = suspension {
            updated.options.suspended = Some(reason).filter(|reason| !reason.is_empty());
        }
        updated.options.is_closed &= updated.options.suspended.is_some();
        for (id, stage) in rollout {
            let registry =
                self.registries.get(&id).filter(|existing| existing.owner.is_none_or(|owner| owner == tenant));
            match (registry.ok_or(CatalogRejection::UnknownRegistry)?.kind, stage) {
                (_, None) => updated.rollout.remove(&id),
                (kind, Some(stage)) if can_roll_out(kind) => updated.rollout.insert(id, stage),
                (_, Some(_)) => return Err(CatalogRejection::AlwaysEnforced),
            };
        }
        if updated == **existing {
            return self.success();
        }
        if edition.is_some_and(|edition| edition != existing.edition) {
            return Err(CatalogRejection::ConcurrentChange);
        }
        let is_strict = |tenant: &Tenant| tenant.audit.recording == RecordingMode::Strict;
        if is_strict(&updated) && !is_strict(existing) && self.audit.log.is_none() {
            return Err(CatalogRejection::NoAuditLog);
        }
        updated.edition += 1;
        self.tenants.insert(updated);
        self.bump_view_revision();
        self.success()
    }

    /// Rejects terms that subscribe to or require a registry that is unknown, retired or owned by another tenant. An
    /// internal (opt-out) registry covers no area codes, so it cannot be required.
    fn check_terms(&self, tenant: Option<TenantId>, terms: &ListTerms) -> Result<(), CatalogRejection> {
        let subscribed = match &terms.subscriptions {
            Subscriptions::Everything => None,
            Subscriptions::Only(registries) => Some(registries.keys()),
        };
        for id in subscribed.into_iter().flatten().chain(terms.requires.registries.keys()) {
            let registry = self.registries.get(id).ok_or(CatalogRejection::UnknownRegistry)?;
            if registry.retired {
                return Err(CatalogRejection::Retired);
            }
            if registry.owner.is_some() && registry.owner != tenant {
                return Err(CatalogRejection::OtherTenant);
            }
        }
        let opt_out_registry =
            terms.requires.registries.keys().filter_map(|id| self.registries.get(id)).find(|r| r.kind.is_internal());
        match opt_out_registry {
            Some(registry) => Err(CatalogRejection::CannotBeRequired(registry.name.clone())),
            None => Ok(()),
        }
    }
}
