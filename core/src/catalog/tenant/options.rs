//! The tenant settings that need feature level 5.

use std::collections::{BTreeMap, BTreeSet};

use jiff::ToSpan;
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::PolicyModes;
use crate::base::ids::RegistryId;
use crate::base::scope_name::DeclaredNames;
use crate::catalog::access::SignInPolicy;
use crate::codec::is_default;
use crate::optouts::exemption::{Exemption, is_same_source};
use crate::optouts::suppression::{Origin, Scope};
use crate::policy::{PolicyRules, PolicySettings};

/// A tenant's settings besides its subscriptions, audit policy, rollout and webhooks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TenantOptions {
    /// Why the tenant is suspended, if it is.
    pub suspended: Option<String>,
    /// Only for the default tenant: reject requests without a tenant, instead of using the default.
    pub require_tenant: bool,
    /// Shared state and litigation registries that the tenant has chosen to ignore in areas it does not subscribe to.
    pub declines: BTreeSet<RegistryId>,
    pub brands: DeclaredNames,
    pub campaigns: DeclaredNames,
    /// A consumer's opt-out from one campaign applies to all.
    pub opt_outs_across_campaigns: bool,
    /// The exemption sources that have a maximum age, by name.
    pub exemption_sources: BTreeMap<String, ExemptionSource>,
    /// The legal name of the company, for reports.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub company_name: String,
    /// The IANA name of the company's time zone, for reports. Needs feature level 7.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub time_zone: String,
    /// The settings for calling hours and consent.
    #[serde(skip_serializing_if = "PolicySettings::is_default")]
    pub policies: PolicySettings,
    /// Only for the default tenant: the policy rules and no-call periods that apply to all tenants.
    #[serde(skip_serializing_if = "PolicyRules::is_empty")]
    pub global_rules: PolicyRules,
    /// Whether the tenant has ever imported answers from the Reassigned Numbers Database. Needs feature level 6.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_reassigned_answers: bool,
    /// This field and those below need feature level 7.
    #[serde(skip_serializing_if = "is_default")]
    pub ftc_subscription: FtcSubscription,
    /// Whether the tenant has ever marked a scrub as in use.
    #[serde(skip_serializing_if = "is_default")]
    pub has_lead_lists: bool,
    /// A closed tenant is also suspended.
    #[serde(skip_serializing_if = "is_default")]
    pub is_closed: bool,
    /// Whether someone has set a policy mode, if only to the one that it had.
    #[serde(skip_serializing_if = "is_default")]
    pub has_chosen_modes: bool,
    /// Whether a [large removal](crate::optouts::undo::is_large_removal) is rejected unless it is forced.
    #[serde(skip_serializing_if = "is_default")]
    pub large_removals_need_force: bool,
    /// The imports of large removals that were not forced, confirmed or undone.
    #[serde(skip_serializing_if = "is_default")]
    pub unconfirmed_removals: Vec<crate::base::ids::RequestId>,
    /// For the tenant's users.
    #[serde(skip_serializing_if = "is_default")]
    pub sign_in: SignInPolicy,
    /// Only for the default tenant: the policy for all users.
    #[serde(skip_serializing_if = "is_default")]
    pub global_sign_in: SignInPolicy,
    /// Only for the default tenant: see [`super::Tenants::default_modes`].
    #[serde(skip_serializing_if = "is_default")]
    pub new_tenant_modes: Option<PolicyModes>,
}

/// A seller's own subscription to the National DNC Registry, which 16 CFR 310.8 requires.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FtcSubscription {
    /// The subscription account number (SAN).
    pub account_number: String,
    /// Its last day.
    pub expires_on: Option<Date>,
}

impl FtcSubscription {
    /// Its last day, if that has passed.
    pub fn lapse(&self, today: Date) -> Option<Date> {
        self.expires_on.filter(|last_day| *last_day < today)
    }
}

/// A system that supplies exemptions, which apply only as long as its data is reimported regularly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExemptionSource {
    /// The number of days that an import is valid for.
    pub max_age_days: u16,
    /// The UTC date of the last import, or of the day on which the maximum age was set.
    pub imported_on: Date,
}

impl TenantOptions {
    /// Whether nothing is set.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Returns whether an opt-out applies to a call. A missing or unrecognized name on either side is treated as a
    /// match.
    pub fn opt_out_applies(&self, scope: &Scope, origin: Origin, brand: Option<&str>, campaign: Option<&str>) -> bool {
        let (names, opt_out_name, call_name) = match scope {
            Scope::Tenant => return true,
            Scope::Campaign(_) if origin == Origin::Consumer && self.opt_outs_across_campaigns => return true,
            Scope::Brand(opt_out_name) => (&self.brands, opt_out_name, brand),
            Scope::Campaign(opt_out_name) => (&self.campaigns, opt_out_name, campaign),
        };
        let call_name = call_name.and_then(|name| names.resolve(name));
        call_name
            .is_none_or(|call_name| names.resolve(opt_out_name).is_none_or(|opt_out_name| opt_out_name == call_name))
    }

    /// Whether a scope's name is neither a placeholder nor undeclared.
    pub fn recognizes(&self, scope: &Scope) -> bool {
        match scope {
            Scope::Tenant => true,
            Scope::Brand(name) => self.brands.resolve(name).is_some(),
            Scope::Campaign(name) => self.campaigns.resolve(name).is_some(),
        }
    }

    /// The name of an exemption's source, if that source is past its maximum age.
    pub fn overdue_source(&self, exemption: &Exemption, today: Date) -> Option<String> {
        self.source_expiry(exemption).filter(|expiry| *expiry <= today).map(|_| exemption.source())
    }

    /// The first day on which the exemption's source is overdue unless it is imported again, if it has a maximum age.
    pub fn source_expiry(&self, exemption: &Exemption) -> Option<Date> {
        if self.exemption_sources.is_empty() {
            return None;
        }
        // An earlier release may have stored several spellings.
        let name = exemption.source();
        let sources = self.exemption_sources.iter().filter(|(stored, _)| is_same_source(stored, &name));
        sources.map(|(_, source)| source.imported_on.saturating_add((i64::from(source.max_age_days) + 1).days())).min()
    }
}

impl ExemptionSource {
    /// The maximum number of such sources per tenant.
    pub const MAX: usize = 100;

    /// Whether the last import is too old.
    pub fn is_overdue(&self, today: Date) -> bool {
        self.imported_on.saturating_add(i64::from(self.max_age_days).days()) < today
    }
}
