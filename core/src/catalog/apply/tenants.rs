//! Creates tenants and changes their settings.

use crate::audit::Recording;
use crate::catalog::{Catalog, Decision, MAX_TENANTS, Refusal};
use crate::gate::can_roll_out;
use crate::ids::TenantId;
use crate::registry::check_name;
use crate::tenant::{Holds, SettingsPatch, Tenant, Terms};

impl Catalog {
    pub(super) fn create_tenant(&mut self, name: String, terms: Terms) -> Result<Decision, Refusal> {
        check_name(&name)?;
        if let Some(known) = self.tenants.named(&name) {
            return if known.terms == terms {
                Ok(Decision::Tenant { id: known.id, revision: self.revision })
            } else {
                Err(Refusal::TenantNameTaken)
            };
        }
        self.check_terms(None, &terms)?;
        // Voters of release 0.1 refused more, and all must decide alike.
        let most = if self.level == 0 { 1_000 } else { MAX_TENANTS };
        if self.tenants.len() >= most {
            return Err(Refusal::Full("tenants".into()));
        }
        self.next.tenant += 1;
        let id = TenantId(self.next.tenant);
        self.tenants.insert(Tenant::new(id, &name, terms));
        let revision = self.bump_view();
        Ok(Decision::Tenant { id, revision })
    }

    /// Applies a patch that needs this feature level.
    pub(super) fn patch_tenant(&mut self, level: u32, patch: SettingsPatch) -> Result<Decision, Refusal> {
        let SettingsPatch { tenant, edition, terms, audit, rollout, options } = patch;
        self.check_level(level)?;
        if let Some(terms) = &terms {
            self.check_terms(Some(tenant), terms)?;
        }
        let known = self.tenants.get(&tenant).ok_or(Refusal::UnknownTenant)?;
        let mut changed = known.as_ref().clone();
        changed.terms = terms.unwrap_or(changed.terms);
        changed.audit = audit.unwrap_or(changed.audit);
        changed.options = options.unwrap_or(changed.options);
        for (id, stage) in rollout {
            let registry = self.registries.get(&id).filter(|known| known.owner.is_none_or(|owner| owner == tenant));
            match (registry.ok_or(Refusal::UnknownRegistry)?.kind, stage) {
                (_, None) => changed.rollout.remove(&id),
                (kind, Some(stage)) if can_roll_out(kind) => changed.rollout.insert(id, stage),
                (_, Some(_)) => return Err(Refusal::AlwaysEnforced),
            };
        }
        if changed == **known {
            return self.done();
        }
        if edition.is_some_and(|edition| edition != known.edition) {
            return Err(Refusal::Edited);
        }
        let is_strict = |tenant: &Tenant| tenant.audit.recording == Recording::Strict;
        if is_strict(&changed) && !is_strict(known) && self.audit.log.is_none() {
            return Err(Refusal::NoLog);
        }
        changed.edition += 1;
        self.tenants.insert(changed);
        self.bump_view();
        self.done()
    }

    /// Refuses terms that name what cannot be held or required: registries that are not there, were given up or belong to another.
    fn check_terms(&self, tenant: Option<TenantId>, terms: &Terms) -> Result<(), Refusal> {
        let held = match &terms.holds {
            Holds::Everything => None,
            Holds::These(registries) => Some(registries.keys()),
        };
        for id in held.into_iter().flatten().chain(terms.requires.registries.keys()) {
            let registry = self.registries.get(id).ok_or(Refusal::UnknownRegistry)?;
            if registry.retired {
                return Err(Refusal::Retired);
            }
            if registry.owner.is_some() && registry.owner != tenant {
                return Err(Refusal::NotTheirs);
            }
        }
        let live = terms.requires.registries.keys().filter_map(|id| self.registries.get(id)).find(|r| r.kind.is_live());
        match live {
            Some(registry) => Err(Refusal::CoversNothing(registry.name.clone())),
            None => Ok(()),
        }
    }
}
