//! Resolves a tenant's policy settings and rules.

use super::{DEFAULT_TENANT_ID, Tenant, TenantOptions, Tenants};
use crate::base::ids::TenantId;
use crate::base::release::{LEVEL_6, LEVEL_7};
use crate::catalog::view::View;
use crate::policy::{AttemptSettings, CallProfile, Law, PolicySettings, Rulebook};

impl TenantOptions {
    /// The feature level below which a process would drop or misread a policy setting, or 0 for those of level 5.
    pub fn policies_level(&self) -> u32 {
        match () {
            () if self.policies.enforces_recorded_voice => LEVEL_7,
            () if self.has_level_6_policies() => LEVEL_6,
            () => 0,
        }
    }

    fn has_level_6_policies(&self) -> bool {
        let PolicySettings { state_rules, waived_states, campaigns, rules, attempts, .. } = &self.policies;
        let mut consent = rules.consent.iter().chain(&self.global_rules.consent);
        !state_rules.is_default()
            || *attempts != AttemptSettings::default()
            || rules.attempts.len() + self.global_rules.attempts.len() > 0
            || !waived_states.is_empty()
            || campaigns.keys().any(|key| key.contains('#'))
            || consent.any(|rule| rule.state.is_some() || rule.channel.is_some() || rule.unless.is_some())
    }

    /// Fills in a call's profile from the defaults of its campaign, then of its tenant.
    ///
    /// An undeclared campaign may be a misspelling of any declared one, so it does not get a tenant default that some
    /// campaign overrides. Neither does one whose name differs from such a campaign's only by a word like "Inc".
    pub fn resolve_profile(&self, requested: CallProfile, campaign: Option<&str>) -> CallProfile {
        let PolicySettings { mut defaults, ref campaigns, .. } = self.policies;
        let Some(name) = campaign.filter(|_| !campaigns.is_empty()) else { return requested.or(defaults) };
        if let Some((_, configured)) = self.policies.campaign_key(name).and_then(|key| campaigns.get(&key)) {
            return requested.or(*configured).or(defaults);
        }
        let declared = self.campaigns.resolve(name).filter(|_| self.campaigns.spellings().len() > 0);
        for (key, (_, other)) in campaigns {
            if declared.is_none() || key.split('#').next() == declared.as_deref() {
                let other = other.or(defaults);
                defaults.channel.take_if(|configured| other.channel != Some(*configured));
                defaults.purpose.take_if(|configured| other.purpose != Some(*configured));
                defaults.technology.take_if(|configured| other.technology != Some(*configured));
            }
        }
        requested.or(defaults)
    }
}

impl<'a> Rulebook<'a> {
    /// The rules of a tenant. The global ones are stored with the default tenant.
    #[inline]
    pub fn for_tenant(view: &'a View, tenant: TenantId) -> Self {
        let default = view.tenant(DEFAULT_TENANT_ID);
        let own = if tenant == DEFAULT_TENANT_ID { default } else { view.tenant(tenant) };
        Self::new(
            law_of(default),
            default.map(|tenant| &tenant.options.global_rules),
            own.map(|tenant| &tenant.options.policies.rules),
        )
    }
}

impl Tenants {
    /// The law table that applies to all tenants.
    pub fn law(&self) -> &Law {
        law_of(self.get(&DEFAULT_TENANT_ID).map(AsRef::as_ref))
    }
}

#[inline]
fn law_of(default: Option<&Tenant>) -> &Law {
    Law::or_built_in(default.and_then(|tenant| tenant.law_tables.active.as_ref()))
}
