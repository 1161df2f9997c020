//! Tenants: the companies that check numbers, the lists that they subscribe to, and the lists that must cover a number
//! before it is CLEAR for them.

mod collection;
mod modes;
mod options;
mod patch;
mod policies;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use self::collection::Tenants;
pub use self::modes::PolicyModes;
pub use self::options::{ExemptionSource, FtcSubscription, TenantOptions};
pub use self::patch::SettingsPatch;
use crate::base::ids::{RegistryId, TenantId};
use crate::catalog::audit::TenantAuditPolicy;
use crate::catalog::rollout::RolloutStage;
use crate::catalog::webhook::Webhook;
use crate::number::area::{Area, AreaSet};
use crate::policy::LawTables;
use crate::registry::Registry;

/// The tenant used when a request names none. It is created at cluster bootstrap.
pub const DEFAULT_TENANT: &str = "default";

pub const DEFAULT_TENANT_ID: TenantId = TenantId(1);

/// A tenant's record in the catalog.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tenant {
    /// The ID that suppressions and exemptions refer to.
    pub id: TenantId,
    /// The name, unique in the cluster.
    pub name: String,
    /// The tenant's list subscriptions and coverage requirements.
    pub terms: ListTerms,
    /// The resource version. An update specifies the edition that it is based on, to detect lost updates.
    pub edition: u64,
    /// How the tenant's audit records are written and retained.
    #[serde(default, skip_serializing_if = "TenantAuditPolicy::is_default")]
    pub audit: TenantAuditPolicy,
    /// The rollout stage (shadow mode or a percentage) of each registry that the call gate, the allow/deny endpoint,
    /// does not fully enforce for this tenant.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub rollout: BTreeMap<RegistryId, RolloutStage>,
    /// The tenant's webhooks, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub webhooks: BTreeMap<String, Webhook>,
    /// All other settings.
    #[serde(default, skip_serializing_if = "TenantOptions::is_default")]
    pub options: TenantOptions,
    /// The saved file layouts by name, as JSON. Needs feature level 6.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub layouts: BTreeMap<String, String>,
    /// Only for the default tenant: the law table of all tenants.
    #[serde(default, skip_serializing_if = "crate::codec::is_default")]
    pub law_tables: LawTables,
}

/// A tenant's list subscriptions and coverage requirements.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListTerms {
    /// The shared registries that the tenant's checks may use. Its own registries are always used.
    #[serde(rename = "holds")]
    pub subscriptions: Subscriptions,
    /// The lists that must cover a number before it can be CLEAR.
    pub requires: RequiredCoverage,
}

/// The shared registries that a tenant subscribes to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Subscriptions {
    /// Every shared registry, for all areas.
    Everything,
    /// Specific registries, each for a set of areas, because the FTC sells its list by area code.
    #[serde(rename = "These")]
    Only(BTreeMap<RegistryId, AreaSet>),
}

/// The lists that must cover a number before it can be CLEAR.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequiredCoverage {
    /// Whether at least one federal registry must cover the number.
    pub federal: bool,
    /// Specific registries, each required for numbers in the given areas.
    pub registries: BTreeMap<RegistryId, AreaSet>,
}

// === impl Tenant ===

impl Tenant {
    /// Creates a tenant at edition 1 with default settings.
    pub fn new(id: TenantId, name: &str, terms: ListTerms) -> Tenant {
        let (audit, rollout, webhooks, options, layouts, law_tables) = Default::default();
        Tenant { id, name: name.into(), terms, edition: 1, audit, rollout, webhooks, options, layouts, law_tables }
    }

    pub fn layouts_kib(&self) -> usize {
        self.layouts.values().map(String::len).sum::<usize>().div_ceil(1_024)
    }

    /// Returns whether the tenant owns a registry or subscribes to any part of it.
    pub fn uses(&self, registry: RegistryId, owner: Option<TenantId>) -> bool {
        match (owner, &self.terms.subscriptions) {
            (Some(owner), _) => owner == self.id,
            (None, Subscriptions::Everything) => true,
            (None, Subscriptions::Only(registries)) => registries.contains_key(&registry),
        }
    }

    /// Whether this is a shared state or litigation registry that the tenant has neither fully subscribed to nor
    /// declined.
    pub fn is_undecided(&self, registry: &Registry) -> bool {
        registry.kind.needs_subscription_decision()
            && registry.owner.is_none()
            && !registry.retired
            && !self.terms.is_fully_subscribed(registry.id)
            && !self.options.declines.contains(&registry.id)
    }
}

// === impl ListTerms ===

impl ListTerms {
    /// Returns the default tenant's terms: subscribed to every registry, and requiring federal coverage.
    pub fn everything() -> ListTerms {
        ListTerms { subscriptions: Subscriptions::Everything, requires: RequiredCoverage::default() }
    }

    /// Whether the subscription to a shared registry includes all area codes.
    pub fn is_fully_subscribed(&self, registry: RegistryId) -> bool {
        match &self.subscriptions {
            Subscriptions::Everything => true,
            Subscriptions::Only(registries) => registries.get(&registry) == Some(&AreaSet::All),
        }
    }

    /// Returns whether the subscription to a shared registry includes `area`.
    pub fn is_subscribed(&self, registry: RegistryId, area: Area) -> bool {
        match &self.subscriptions {
            Subscriptions::Everything => true,
            Subscriptions::Only(registries) => registries.get(&registry).is_some_and(|areas| areas.contains(area)),
        }
    }
}

impl Default for ListTerms {
    /// No subscriptions: each one must be granted explicitly.
    fn default() -> Self {
        ListTerms { subscriptions: Subscriptions::Only(BTreeMap::new()), requires: RequiredCoverage::default() }
    }
}

// === impl RequiredCoverage ===

impl Default for RequiredCoverage {
    fn default() -> Self {
        RequiredCoverage { federal: true, registries: BTreeMap::new() }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn new_tenant_has_no_subscriptions_and_requires_federal() {
        let terms = ListTerms::default();
        let area: Area = "201".parse().expect("an area");
        assert!(!terms.is_subscribed(RegistryId(1), area));
        assert!(terms.requires.federal);
        assert!(ListTerms::everything().is_subscribed(RegistryId(1), area));
    }

    #[test]
    fn subscription_is_limited_to_its_areas() {
        let (subscribed, other): (Area, Area) = ("201".parse().expect("an area"), "202".parse().expect("an area"));
        let areas = AreaSet::Only(BTreeSet::from([subscribed]));
        let subscriptions = Subscriptions::Only(BTreeMap::from([(RegistryId(1), areas)]));
        let terms = ListTerms { subscriptions, requires: RequiredCoverage::default() };
        assert!(terms.is_subscribed(RegistryId(1), subscribed));
        assert!(!terms.is_subscribed(RegistryId(1), other));
        assert!(!terms.is_subscribed(RegistryId(2), subscribed));
    }
}
