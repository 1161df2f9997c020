//! The webhooks of tenants.

use crate::catalog::{Catalog, Decision, Refusal};
use crate::feed::LEVEL;
use crate::ids::TenantId;
use crate::registry::check_name;
use crate::tenant::Tenant;
use crate::webhook::{Direction, MAX_OF_TENANT, MAX_WEBHOOKS, Webhook};

impl Catalog {
    pub(super) fn set_webhook(
        &mut self,
        tenant: TenantId,
        name: String,
        webhook: Webhook,
    ) -> Result<Decision, Refusal> {
        check_name(&name)?;
        if webhook.has_options() {
            self.check_level(crate::release::TENANT_ISOLATION)?;
        }
        let mut changed = self.tenant_for_events(tenant)?;
        match changed.webhooks.get(&name) {
            Some(known) if *known == webhook => {}
            Some(_) if webhook.edition == 1 => return Err(Refusal::WebhookNameTaken),
            Some(known) if (known.id, known.edition + 1) != (webhook.id, webhook.edition) => {
                return Err(Refusal::Edited);
            }
            Some(_) => {}
            None if webhook.edition != 1 => return Err(Refusal::UnknownWebhook),
            None if changed.webhooks.len() >= MAX_OF_TENANT => return Err(Refusal::Full("webhooks".into())),
            None => {
                let owners = self.tenants.values().flat_map(|owner| owner.webhooks.keys().map(|_| Some(owner.id)));
                self.check_share("webhooks", MAX_WEBHOOKS, Some(tenant), owners)?;
            }
        }
        // Routers pause restored webhooks, which a more complete restore would lead to as well.
        let is_pause =
            webhook.edition > 1 && matches!(&webhook.direction, Direction::Outbound(to) if to.paused.is_some());
        let stays_replaceable = is_pause && self.replaceable_restore().is_some();
        changed.webhooks.insert(name, webhook);
        let decision = self.replace_tenant(changed);
        if stays_replaceable {
            self.predecessors.restored_view = self.view_revision;
        }
        decision
    }

    pub(super) fn remove_webhook(&mut self, tenant: TenantId, name: &str) -> Result<Decision, Refusal> {
        let mut changed = self.tenant_for_events(tenant)?;
        changed.webhooks.remove(name);
        self.replace_tenant(changed)
    }

    fn tenant_for_events(&self, tenant: TenantId) -> Result<Tenant, Refusal> {
        self.check_level(LEVEL)?;
        Ok(self.tenants.get(&tenant).ok_or(Refusal::UnknownTenant)?.as_ref().clone())
    }

    fn replace_tenant(&mut self, changed: Tenant) -> Result<Decision, Refusal> {
        if self.tenants.get(&changed.id).is_none_or(|known| **known != changed) {
            self.tenants.insert(Tenant { edition: changed.edition + 1, ..changed });
            self.bump_view();
        }
        self.done()
    }
}
