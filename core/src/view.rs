//! The view: the part of a catalog that judges checks, prepared for the hot path.
//!
//! A view changes only when something that can change a verdict changes; its revision is the
//! catalog's revision at that moment. All numbers of one check are judged by one view, on all shards.

mod areas;
mod reach;

use std::sync::Arc;

pub use self::reach::{Presence, Reach};
use crate::catalog::Catalog;
use crate::exemption::Months;
use crate::ids::{RegistryId, TenantId, VersionId};
use crate::number::PhoneNumber;
use crate::registry::{Coverage, Registry, RegistryKind, Settings, Source};
use crate::rule::RuleSet;
use crate::tenant::{Tenant, Tenants};

/// What judges checks.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct View {
    /// Catalog revision at which it came to be.
    pub revision: u64,
    /// All registries, ordered by id.
    pub registries: Vec<ViewRegistry>,
    /// All tenants.
    pub tenants: Tenants,
    /// All rules.
    pub rules: Arc<RuleSet>,
    /// Opt-outs may be missing: a restore is awaited, or is not confirmed.
    pub unconfirmed: bool,
}

/// One registry in a view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ViewRegistry {
    /// Its number.
    pub id: RegistryId,
    /// Its name.
    pub name: String,
    /// Whose numbers it holds.
    pub kind: RegistryKind,
    /// The tenant that it belongs to; none means that it is shared by those who hold it.
    pub owner: Option<TenantId>,
    /// Days that its lists may be old.
    pub max_age_days: u16,
    /// How long a business relationship lifts its listings.
    pub exemption_months: Months,
    /// The active version of a bulk registry that is consulted, if it has one.
    pub active: Option<ActiveVersion>,
    /// Which areas it covers, and which it owes.
    pub reach: Reach,
}

/// The version of a registry that answers checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActiveVersion {
    /// Which.
    pub id: VersionId,
    /// What it speaks for.
    pub coverage: Coverage,
}

// === impl View ===

impl View {
    /// The view of a catalog.
    pub fn of(catalog: &Catalog) -> View {
        View::after(catalog, &View::default())
    }

    /// The view of a catalog that came after the one of `before`. Rules that did not change are not prepared again.
    pub fn after(catalog: &Catalog, before: &View) -> View {
        let same = before.rules.are(&catalog.rules);
        let rules = if same { Arc::clone(&before.rules) } else { Arc::new(before.rules.then(&catalog.rules)) };
        let registries = catalog.registries.values().map(ViewRegistry::of).collect();
        let unconfirmed = catalog.is_unconfirmed();
        View { revision: catalog.view_revision, registries, tenants: catalog.tenants.clone(), rules, unconfirmed }
    }

    /// Finds a registry by its number.
    pub fn registry(&self, id: RegistryId) -> Option<&ViewRegistry> {
        self.registries.binary_search_by_key(&id, |registry| registry.id).ok().map(|at| &self.registries[at])
    }

    /// Finds a tenant by its number.
    pub fn tenant(&self, id: TenantId) -> Option<&Tenant> {
        self.tenants.get(&id).map(Arc::as_ref)
    }

    /// Finds a tenant by its name.
    pub fn tenant_named(&self, name: &str) -> Option<&Tenant> {
        self.tenants.named(name).map(Arc::as_ref)
    }

    /// The bulk versions that a node needs to answer by this view.
    pub fn versions(&self) -> impl Iterator<Item = (RegistryId, VersionId)> + '_ {
        self.registries.iter().filter_map(|registry| Some((registry.id, registry.active.as_ref()?.id)))
    }
}

// === impl ViewRegistry ===

impl ViewRegistry {
    /// A registry as the catalog has it.
    pub fn of(registry: &Registry) -> ViewRegistry {
        let Registry { id, kind, ref name, ref settings, .. } = *registry;
        let active = registry.active_version().filter(|_| registry.is_consulted());
        let active = active.map(|(id, content)| ActiveVersion { id, coverage: content.coverage.clone() });
        ViewRegistry {
            owner: registry.owner,
            ..ViewRegistry::with(id, name, kind, settings, active, Reach::of(registry))
        }
    }

    /// A shared registry whose first list this is, if it has one.
    pub fn first(
        id: RegistryId,
        name: &str,
        kind: RegistryKind,
        settings: &Settings,
        active: Option<ActiveVersion>,
    ) -> ViewRegistry {
        let reach = Reach::first(kind, settings, active.as_ref().map(|active| &active.coverage));
        ViewRegistry::with(id, name, kind, settings, active, reach)
    }

    fn with(
        id: RegistryId,
        name: &str,
        kind: RegistryKind,
        settings: &Settings,
        active: Option<ActiveVersion>,
        reach: Reach,
    ) -> ViewRegistry {
        ViewRegistry {
            id,
            name: name.into(),
            kind,
            owner: None,
            max_age_days: settings.max_age_days,
            exemption_months: settings.exemption_months,
            active,
            reach,
        }
    }

    /// Whether checks of this tenant on this number are answered from this registry's lists.
    pub fn answers(&self, tenant: &Tenant, number: PhoneNumber) -> bool {
        match self.owner {
            Some(owner) => owner == tenant.id,
            None => tenant.terms.holds(self.id, number.area()),
        }
    }

    /// Whether this is a shared state or litigation registry that the tenant has not declined.
    pub fn is_undecided_by(&self, tenant: &Tenant) -> bool {
        self.kind.needs_decision() && self.owner.is_none() && !tenant.options.declines.contains(&self.id)
    }

    /// Where the active version's part for this number comes from, if the registry speaks for it.
    pub fn source(&self, number: PhoneNumber) -> Option<&Source> {
        self.told(number).filter(|_| self.reach.covers(number.area()))
    }

    /// The same as whoever loaded the list told it, also for numbers that lie elsewhere.
    pub fn told(&self, number: PhoneNumber) -> Option<&Source> {
        self.active.as_ref()?.coverage.source(number.area())
    }
}
