//! Creates, updates and removes tenants' webhooks. Optional webhook settings need feature level 5. An `edition` is a
//! resource version that starts at 1 and detects lost updates.

use crate::base::ids::TenantId;
use crate::base::release::{EVENTS_LEVEL, LEVEL_7};
use crate::catalog::allowance::Resource;
use crate::catalog::tenant::Tenant;
use crate::catalog::webhook::{Direction, MAX_WEBHOOKS_PER_TENANT, Webhook};
use crate::catalog::{Catalog, CatalogRejection, Decision};
use crate::registry::check_name;

impl Catalog {
    pub(super) fn set_alerts(&mut self, settings: crate::registry::SealedKey) -> Result<Decision, CatalogRejection> {
        self.check_level(crate::base::release::LEVEL_6)?;
        if self.alerts.as_ref() != Some(&settings) {
            self.alerts = Some(settings);
            // The change log copies the catalog only when the view or the keys change.
            self.bump_view_revision();
        }
        self.success()
    }

    pub(super) fn set_webhook(
        &mut self,
        tenant: TenantId,
        name: String,
        webhook: Webhook,
    ) -> Result<Decision, CatalogRejection> {
        check_name(&name)?;
        self.check_level(webhook.needed_level())?;
        let mut updated = self.tenant_for_webhook_update(tenant)?;
        match updated.webhooks.get(&name) {
            Some(existing) if *existing == webhook => {}
            Some(_) if webhook.edition == 1 => return Err(CatalogRejection::WebhookNameTaken),
            Some(existing) if (existing.id, existing.edition + 1) != (webhook.id, webhook.edition) => {
                return Err(CatalogRejection::ConcurrentChange);
            }
            Some(_) => {}
            None if webhook.edition != 1 => return Err(CatalogRejection::UnknownWebhook),
            None if updated.webhooks.len() >= MAX_WEBHOOKS_PER_TENANT => {
                return Err(self.tenant_limit(Resource::Webhooks, MAX_WEBHOOKS_PER_TENANT));
            }
            None if self.level >= LEVEL_7 => {
                self.check_open(Some(tenant))?;
                self.check_allowance(Resource::Webhooks, (Some(tenant), 1), 0)?;
            }
            None => {
                let owners = self.tenants.values().flat_map(|owner| owner.webhooks.keys().map(|_| Some(owner.id)));
                self.check_share("webhooks", Resource::Webhooks.limit_before_level_7(), Some(tenant), owners)?;
            }
        }
        // Routers pause webhooks after any restore, so a pause must not prevent a more complete restore from replacing
        // this one.
        let is_pause = webhook.edition > 1
            && matches!(&webhook.direction, Direction::Outbound(outbound) if outbound.paused.is_some());
        let stays_replaceable = is_pause && self.replaceable_restore().is_some();
        updated.webhooks.insert(name, webhook);
        let decision = self.replace_tenant(updated);
        if stays_replaceable {
            self.predecessors.restored_view_revision = self.view_revision;
        }
        decision
    }

    pub(super) fn remove_webhook(&mut self, tenant: TenantId, name: &str) -> Result<Decision, CatalogRejection> {
        let mut updated = self.tenant_for_webhook_update(tenant)?;
        updated.webhooks.remove(name);
        self.replace_tenant(updated)
    }

    fn tenant_for_webhook_update(&self, tenant: TenantId) -> Result<Tenant, CatalogRejection> {
        self.check_level(EVENTS_LEVEL)?;
        Ok(self.tenants.get(&tenant).ok_or(CatalogRejection::UnknownTenant)?.as_ref().clone())
    }

    fn replace_tenant(&mut self, updated: Tenant) -> Result<Decision, CatalogRejection> {
        if self.tenants.get(&updated.id).is_none_or(|existing| **existing != updated) {
            self.tenants.insert(Tenant { edition: updated.edition + 1, ..updated });
            self.bump_view_revision();
        }
        self.success()
    }
}
