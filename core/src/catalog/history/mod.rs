//! An undo log for the view (the registries, tenants and rules that determine verdicts), so that a call reported later
//! is evaluated against the lists and settings in effect when it was made.
//!
//! The history is limited by size, not by age. When it is full, the oldest step of the owner that is furthest beyond
//! its [allowance](super::allowance) is evicted.
//!
//! A tenant's *terms* are its list subscriptions and coverage requirements.

mod steps;
mod tenant_undo;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use self::steps::HistorySteps;
pub use self::tenant_undo::TenantUndo;
use super::Catalog;
use crate::base::ids::{RegistryId, RequestId, ShardId, TenantId, VersionId};
use crate::base::release::LEVEL_7;
use crate::base::shared_map::{Difference, SharedMap};
use crate::catalog::tenant::{DEFAULT_TENANT_ID, ListTerms, Tenant, TenantOptions, Tenants};
use crate::catalog::view::View;
use crate::codec;
use crate::policy::ImportedLaw;
use crate::registry::rule::Rule;
use crate::registry::{CoverageUnion, Registry, Settings};

/// The encoded size of the steps that are never evicted: those of one tenant, and those that affect all. These sizes are
/// part of the state machine, so every voter must use the same ones.
const TENANT_BYTES: u64 = 8 << 10;
const CLUSTER_BYTES: u64 = 1 << 20;
/// The size of all steps beyond those.
const POOL_BYTES: u64 = 4 << 20;
/// The size of all steps below feature level 7.
const MAX_BYTES: u64 = 1 << 20;
/// The maximum clock skew between routers. A timestamp further in the future came from a wrong clock.
pub const MAX_SKEW_MS: u64 = 300_000;

/// The recent changes of the view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct History {
    /// The earliest time whose view can be rebuilt, in Unix milliseconds. `None` if the history has not started.
    pub since_ms: Option<u64>,
    /// A later start time for each tenant that has had a step evicted.
    pub tenants_since_ms: SharedMap<TenantId, u64>,
    pub steps: HistorySteps,
}

/// One change of the view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryStep {
    /// The catalog revision that the change created.
    pub revision: u64,
    /// The time of the change, in Unix milliseconds. Never earlier than that of the previous step.
    pub at_ms: u64,
    /// The affected tenant, or `None` if the change can affect all tenants.
    pub tenant: Option<TenantId>,
    /// The step's encoded size, which counts toward the history's limit.
    pub bytes: u64,
    /// The values that the change replaced.
    pub before: Vec<PreviousValue>,
}

/// A value as it was before a step. A `No...` variant means that the item did not exist yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PreviousValue {
    NoRegistry(RegistryId),
    Settings(RegistryId, Box<Settings>),
    Active(RegistryId, Option<VersionId>),
    #[serde(rename = "OnceCovered")]
    EverCovered(RegistryId, CoverageUnion),
    NotRetired(RegistryId),
    NoTenant(TenantId),
    Tenant(TenantId, Box<(ListTerms, TenantOptions)>),
    NoRule(RequestId),
    Rule(Box<Rule>),
    #[serde(rename = "Unconfirmed")]
    RestoreUnconfirmed(bool),
    /// Needs feature level 6.
    UnconfirmedShards(BTreeSet<ShardId>),
    /// Needs feature level 7.
    Law(Option<ImportedLaw>),
    /// Replaces `Tenant` from feature level 7.
    TenantParts(TenantId, Box<TenantUndo>),
}

/// The parts of a catalog that a view is built from.
pub(super) struct ViewParts {
    registries: BTreeMap<RegistryId, Registry>,
    tenants: Tenants,
    rules: SharedMap<RequestId, Arc<Rule>>,
    restore_unconfirmed: bool,
    unconfirmed_shards: BTreeSet<ShardId>,
}

/// Identifies the view of one tenant at one time: the revision of the first step to undo.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Epoch(u64);

impl Epoch {
    /// The epoch of the catalog's current view.
    pub const CURRENT: Epoch = Epoch(u64::MAX);
}

/// A view as it was at an earlier time.
pub struct PastView {
    /// The rebuilt view. A registry has no active version in it if that version has since been deleted.
    pub view: View,
    /// The versions that were active and have been deleted.
    pub deleted: Vec<(RegistryId, VersionId)>,
}

/// The times at which the view of one tenant changed.
pub struct Timeline {
    since_ms: Option<u64>,
    /// The time and revision of each step, oldest first.
    steps: Vec<(u64, u64)>,
}

impl History {
    /// Whether there is nothing to store.
    pub fn is_empty(&self) -> bool {
        self.since_ms.is_none() && self.steps.by_revision().is_empty()
    }

    /// Clears the history and starts it again at `now_ms`. `None` leaves it unstarted.
    pub(super) fn restart(&mut self, now_ms: Option<u64>) {
        *self = History { since_ms: now_ms, ..History::default() };
    }

    /// Whether the history has not started, or has timestamps from a clock that was ahead of `now_ms`.
    pub fn needs_restart(&self, now_ms: u64) -> bool {
        self.since_ms.is_none() || self.latest_ms() > now_ms.saturating_add(MAX_SKEW_MS)
    }

    /// The changes that affect a tenant.
    pub fn timeline(&self, tenant: TenantId) -> Timeline {
        let tenant_since = self.tenants_since_ms.get(&tenant).copied().unwrap_or(0);
        let steps = self.steps.affecting(tenant).into_iter();
        Timeline {
            since_ms: self.since_ms.map(|since| since.max(tenant_since)),
            steps: steps.map(|step| (step.at_ms, step.revision)).collect(),
        }
    }

    fn latest_ms(&self) -> u64 {
        self.steps.by_revision().last().map(|step| step.at_ms).max(self.since_ms).unwrap_or(0)
    }

    fn push(&mut self, step: HistoryStep, level: u32) {
        let excess = |(owner, bytes): (Option<TenantId>, u64)| match owner {
            _ if level < LEVEL_7 => bytes,
            Some(_) => bytes.saturating_sub(TENANT_BYTES),
            None => bytes.saturating_sub(CLUSTER_BYTES),
        };
        self.steps.insert(Arc::new(step));
        while self.steps.sizes().map(excess).sum::<u64>() > if level < LEVEL_7 { MAX_BYTES } else { POOL_BYTES }
            && let Some((owner, _)) = self.steps.sizes().max_by_key(|size| excess(*size))
            && let Some(oldest) = self.steps.remove_oldest(owner)
        {
            match oldest.tenant {
                Some(tenant) => drop(self.tenants_since_ms.insert(tenant, oldest.at_ms)),
                None => self.since_ms = self.since_ms.max(Some(oldest.at_ms)),
            }
        }
    }
}

impl HistoryStep {
    fn affects(&self, tenant: TenantId) -> bool {
        let creates_other = matches!(self.before[..], [PreviousValue::NoTenant(new)] if new != tenant);
        self.tenant.is_none_or(|owner| owner == tenant) && !creates_other
    }
}

impl Timeline {
    /// The times of the changes after `at_ms`, oldest first.
    pub fn changes_after(&self, at_ms: u64) -> impl Iterator<Item = u64> {
        let steps = &self.steps[self.steps.partition_point(|(step_ms, _)| *step_ms <= at_ms)..];
        self.since_ms.filter(|since| *since > at_ms).into_iter().chain(steps.iter().map(|(step_ms, _)| *step_ms))
    }

    /// The epoch of a time, unless the history does not reach back that far.
    pub fn epoch(&self, at_ms: u64) -> Option<Epoch> {
        let later = self.steps.get(self.steps.partition_point(|(step_ms, _)| *step_ms <= at_ms));
        (at_ms >= self.since_ms?).then(|| later.map_or(Epoch::CURRENT, |(_, revision)| Epoch(*revision)))
    }
}

impl ViewParts {
    pub(super) fn from_catalog(catalog: &Catalog) -> Self {
        Self {
            registries: catalog.registries.clone(),
            tenants: catalog.tenants.clone(),
            rules: catalog.rules.clone(),
            restore_unconfirmed: catalog.is_restore_unconfirmed(),
            unconfirmed_shards: catalog.recoveries.unconfirmed_shards(),
        }
    }

    fn replaced_in(&self, current: &Catalog) -> Vec<PreviousValue> {
        let (mut previous, has_level_7) = (Vec::new(), current.level >= LEVEL_7);
        for (&id, new) in &current.registries {
            let Some(old) = self.registries.get(&id) else {
                previous.push(PreviousValue::NoRegistry(id));
                continue;
            };
            if old == new {
                continue;
            }
            // The download URL and its credentials have no effect on a verdict.
            let settings = || Box::new(Settings { fetch: None, ..old.settings.clone() });
            let covered = Some(old.ever_covered()).filter(|covered| *covered != new.ever_covered());
            previous.extend((old.settings != new.settings).then(|| PreviousValue::Settings(id, settings())));
            previous.extend((old.active != new.active).then_some(PreviousValue::Active(id, old.active)));
            previous.extend(covered.map(|covered| PreviousValue::EverCovered(id, covered)));
            previous.extend((new.retired && !old.retired).then_some(PreviousValue::NotRetired(id)));
        }
        for Difference { key, before, after: current } in current.tenants.by_id().differences(self.tenants.by_id()) {
            match before.zip(current) {
                None => previous.push(PreviousValue::NoTenant(*key)),
                Some((old, new)) if (&old.terms, &old.options) == (&new.terms, &new.options) => {}
                Some((old, new)) if has_level_7 => {
                    previous.push(PreviousValue::TenantParts(*key, Box::new(TenantUndo::new(old, new))))
                }
                Some((old, _)) => {
                    previous.push(PreviousValue::Tenant(*key, Box::new((old.terms.clone(), old.options.clone()))))
                }
            }
            if let Some((old, _)) = before.zip(current).filter(|(old, new)| old.law_tables != new.law_tables) {
                previous.push(PreviousValue::Law(old.law_tables.active.clone()));
            }
        }
        for Difference { key, before, .. } in current.rules.differences(&self.rules) {
            previous.push(
                before.map_or(PreviousValue::NoRule(*key), |rule| PreviousValue::Rule(Box::new(Rule::clone(rule)))),
            );
        }
        previous.extend(
            (self.restore_unconfirmed != current.is_restore_unconfirmed())
                .then_some(PreviousValue::RestoreUnconfirmed(self.restore_unconfirmed)),
        );
        if self.unconfirmed_shards != current.recoveries.unconfirmed_shards() {
            previous.push(PreviousValue::UnconfirmedShards(self.unconfirmed_shards.clone()));
        }
        previous
    }
}

impl Catalog {
    /// Adds the step for the change that was just applied.
    pub(super) fn record_history_step(&mut self, before: &ViewParts, tenant: Option<TenantId>, now_ms: u64) {
        if self.history.needs_restart(now_ms) {
            return self.history.restart(Some(now_ms));
        }
        // The default tenant stores the global policy rules, which affect every tenant.
        let [old, new] = [&before.tenants, &self.tenants]
            .map(|tenants| tenants.get(&DEFAULT_TENANT_ID).map(|tenant| &tenant.options.global_rules));
        let (tenant, before) = (tenant.filter(|_| old == new), before.replaced_in(self));
        let tenant = match before[..] {
            [PreviousValue::NoTenant(new)] if self.level >= LEVEL_7 => Some(new),
            _ => tenant,
        };
        if !before.is_empty() {
            let at_ms = now_ms.max(self.history.latest_ms());
            let step = HistoryStep { revision: self.revision, at_ms, tenant, bytes: 0, before };
            self.history.push(HistoryStep { bytes: codec::encode(&step).len() as u64, ..step }, self.level);
        }
    }

    /// The retained list versions that a tenant's checks may have used in `epoch` or later.
    pub fn versions_since(&self, tenant: TenantId, epoch: Epoch) -> Vec<(RegistryId, VersionId)> {
        let steps = self.history.steps.affecting(tenant).into_iter();
        let replaced = steps.filter(|step| step.revision >= epoch.0).flat_map(|step| &step.before);
        let earlier = replaced
            .filter_map(|entry| if let PreviousValue::Active(id, old) = entry { Some((*id, (*old)?)) } else { None });
        let active = self.registries.values().filter_map(|registry| Some((registry.id, registry.active?)));
        let is_usable = |(id, version): &(RegistryId, VersionId)| {
            let registry = self.registries.get(id).filter(|entry| entry.owner.is_none_or(|owner| owner == tenant));
            registry.and_then(|entry| entry.versions.get(version)?.content()).is_some()
        };
        active.chain(earlier).filter(is_usable).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Rebuilds the view that a tenant's checks used in `epoch`. Unchanged compiled rules are reused from `current`.
    pub fn past_view(&self, tenant: TenantId, epoch: Epoch, current: &View) -> PastView {
        let mut past = Catalog {
            registries: self.registries.clone(),
            tenants: BTreeSet::from([tenant, DEFAULT_TENANT_ID])
                .iter()
                .filter_map(|id| Some(Tenant::clone(self.tenants.get(id)?)))
                .collect(),
            rules: self.rules.clone(),
            ..Catalog::default()
        };
        let mut covered: BTreeMap<RegistryId, CoverageUnion> =
            self.registries.iter().map(|(id, registry)| (*id, registry.ever_covered())).collect();
        let (mut restore_unconfirmed, steps) = (self.is_restore_unconfirmed(), self.history.steps.affecting(tenant));
        let mut unconfirmed_shards = self.recoveries.unconfirmed_shards();
        let later: Vec<_> = steps.into_iter().filter(|step| step.revision >= epoch.0).collect();
        for replaced in later.into_iter().rev().flat_map(|step| &step.before).cloned() {
            let mut restore = |id, change: &dyn Fn(&mut Registry)| past.registries.get_mut(&id).map(change);
            match replaced {
                PreviousValue::Settings(id, old) => {
                    restore(id, &|registry| registry.settings = Settings::clone(&old));
                }
                PreviousValue::Active(id, old) => drop(restore(id, &|registry| registry.active = old)),
                PreviousValue::NotRetired(id) => drop(restore(id, &|registry| registry.retired = false)),
                PreviousValue::NoRegistry(id) => drop(past.registries.remove(&id)),
                PreviousValue::EverCovered(id, old) => drop(covered.insert(id, old)),
                PreviousValue::NoTenant(id) if id == tenant => past.tenants = Tenants::default(),
                PreviousValue::Tenant(id, old) => {
                    if let Some(new) = past.tenants.get(&id).cloned() {
                        past.tenants.insert(Tenant { terms: old.0, options: old.1, ..Tenant::clone(&new) });
                    }
                }
                PreviousValue::TenantParts(id, undo) => {
                    if let Some(new) = past.tenants.get(&id).cloned() {
                        past.tenants.insert(undo.apply(Tenant::clone(&new)));
                    }
                }
                PreviousValue::Law(active) => {
                    if let Some(mut default) = past.tenants.get(&DEFAULT_TENANT_ID).map(|tenant| Tenant::clone(tenant))
                    {
                        default.law_tables.active = active;
                        past.tenants.insert(default);
                    }
                }
                PreviousValue::NoTenant(_) => {}
                PreviousValue::NoRule(id) => drop(past.rules.remove(&id)),
                PreviousValue::Rule(rule) => drop(past.rules.insert(rule.id, Arc::from(rule))),
                PreviousValue::RestoreUnconfirmed(old) => restore_unconfirmed = old,
                PreviousValue::UnconfirmedShards(old) => unconfirmed_shards = old,
            }
        }
        let mut deleted = Vec::new();
        for (id, registry) in &mut past.registries {
            // Later versions must not count toward the registry's past coverage.
            registry.versions.retain(|version, _| Some(*version) == registry.active);
            registry.discarded_coverage = covered.remove(id).unwrap_or_default();
            if registry.is_in_use() && registry.active_version().is_none() {
                deleted.extend(registry.active.map(|version| (*id, version)));
            }
        }
        let unconfirmed_shards = crate::catalog::view::shard_flags(&unconfirmed_shards, self.shard_map.shards());
        PastView {
            view: View { restore_unconfirmed, unconfirmed_shards, ..View::from_previous(&past, current) },
            deleted,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::release::MAX_FEATURE_LEVEL;
    use crate::catalog::audit::Actor;
    use crate::catalog::tenant::SettingsPatch;
    use crate::catalog::testing::bootstrapped;
    use crate::catalog::{Change, NewRegistry};
    use crate::registry::RegistryKind;
    use crate::registry::rule::Pattern;

    fn catalog_with_history() -> Catalog {
        let mut catalog = Catalog { level: MAX_FEATURE_LEVEL, ..bootstrapped() };
        catalog.apply(Change::OpenAudit { key: "k".into() });
        catalog.apply(Change::ObserveClock { now_ms: 10, confirm: false });
        catalog
    }

    fn apply_at(catalog: &mut Catalog, at_ms: u64, change: Change) {
        catalog.apply(Change::Audited { actor: Actor { at_ms, ..Actor::default() }, change: Box::new(change) });
        catalog.apply(Change::TrimArchived { through: u64::MAX });
    }

    fn rule(id: u128, tenant: TenantId, description: &str) -> Change {
        let (pattern, description, author) = (Pattern::Exchange(555), description.into(), String::new());
        Change::AddRule(Rule { id: RequestId(id), tenant: Some(tenant), pattern, description, author, created_ms: 0 })
    }

    fn view_at(catalog: &Catalog, at_ms: u64) -> Option<View> {
        let epoch = catalog.history.timeline(DEFAULT_TENANT_ID).epoch(at_ms)?;
        Some(catalog.past_view(DEFAULT_TENANT_ID, epoch, &View::default()).view)
    }

    #[test]
    fn each_earlier_view_is_restored_for_its_time() {
        let (mut catalog, mut views) = (catalog_with_history(), Vec::new());
        let registry = RegistryId(catalog.last_ids.registry + 1);
        for (change, at_ms) in [
            Change::CreateRegistry(NewRegistry::named("tx", RegistryKind::State)),
            rule(1, DEFAULT_TENANT_ID, ""),
            Change::UpdateRegistry {
                registry,
                edition: 1,
                settings: Settings { enabled: false, ..Settings::default() },
            },
            Change::RemoveRule { rule: RequestId(1) },
            Change::RetireRegistry { registry },
        ]
        .into_iter()
        .zip((100..).step_by(100))
        {
            views.push((at_ms - 1, View { revision: 0, ..View::from_catalog(&catalog) }));
            apply_at(&mut catalog, at_ms, change);
        }
        views.push((500, View { revision: 0, ..View::from_catalog(&catalog) }));
        for (at_ms, view) in views {
            assert_eq!(view_at(&catalog, at_ms), Some(view), "at {at_ms}");
        }
        assert_eq!(view_at(&catalog, 9), None);
    }

    #[test]
    fn global_policy_rules_are_restored_in_the_view_of_every_tenant() {
        let mut catalog = catalog_with_history();
        apply_at(&mut catalog, 20, Change::CreateTenant { name: "other".into(), terms: ListTerms::default() });
        let other = catalog.tenant_named("other").expect("created").id;
        let version_at = |catalog: &Catalog, at_ms| {
            let epoch = catalog.history.timeline(other).epoch(at_ms).expect("within the history");
            crate::policy::Rulebook::for_tenant(&catalog.past_view(other, epoch, &View::default()).view, other)
                .version()
        };
        let (before, mut options) = (version_at(&catalog, 50), TenantOptions::default());
        let (jurisdiction, start) = ("US-LA".parse().unwrap(), jiff::Timestamp::UNIX_EPOCH);
        options.global_rules.closures.push(crate::policy::Closure {
            jurisdiction,
            start,
            end: None,
            reason: "storm".into(),
        });
        let patch = SettingsPatch { options: Some(options), ..SettingsPatch::new(DEFAULT_TENANT_ID, None) };
        apply_at(&mut catalog, 100, Change::PatchTenant(patch.into()));
        assert_eq!([50, 150].map(|at_ms| version_at(&catalog, at_ms) == before), [true, false]);
    }

    #[test]
    fn below_level_7_a_busy_tenant_evicts_only_its_own_steps() {
        let mut catalog = Catalog { level: LEVEL_7 - 1, ..catalog_with_history() };
        apply_at(&mut catalog, 20, Change::CreateTenant { name: "busy".into(), terms: ListTerms::default() });
        let busy = catalog.tenant_named("busy").expect("created").id;
        for at_ms in 100..1_200 {
            apply_at(&mut catalog, at_ms, rule(1, busy, &"x".repeat(1_000)));
            apply_at(&mut catalog, at_ms, Change::RemoveRule { rule: RequestId(1) });
        }
        assert!(catalog.history.steps.by_revision().values().map(|step| step.bytes).sum::<u64>() <= MAX_BYTES);
        assert!(catalog.history.timeline(busy).epoch(100).is_none() && view_at(&catalog, 10).is_some());
    }

    #[test]
    fn a_month_of_daily_changes_stays_although_other_tenants_fill_the_history() {
        let mut catalog = Catalog { level: LEVEL_7, ..catalog_with_history() };
        let mut options = TenantOptions::default();
        (0..65).for_each(|index| _ = options.campaigns.insert(&format!("campaign {index}")));
        let mut views = Vec::new();
        for day in 1..=36u64 {
            let imported_on = jiff::civil::date(2027, 1, 1).saturating_add(jiff::Span::new().days(day as i64));
            let source = crate::catalog::tenant::ExemptionSource { max_age_days: 3, imported_on };
            options.exemption_sources.insert("crm".into(), source);
            match day {
                10 => options.campaigns.remove("campaign 3"),
                20 => options.company_name = "Acme".into(),
                _ => {}
            }
            let patch = SettingsPatch { options: Some(options.clone()), ..SettingsPatch::new(DEFAULT_TENANT_ID, None) };
            apply_at(&mut catalog, day * 100, Change::PatchTenant(patch.into()));
            views.push((day * 100, options.clone()));
        }
        for index in 0..600 {
            let name = format!("busy-{index}");
            apply_at(&mut catalog, 5_000, Change::CreateTenant { name: name.clone(), terms: ListTerms::default() });
            let busy = catalog.tenant_named(&name).expect("created").id;
            for reason in ["x".repeat(20_000), String::new()] {
                let patch = SettingsPatch { suspension: Some(reason), ..SettingsPatch::new(busy, None) };
                apply_at(&mut catalog, 5_000, Change::PatchTenant(patch.into()));
            }
        }
        assert!(!catalog.history.tenants_since_ms.is_empty());
        for (at_ms, options) in views {
            let view = view_at(&catalog, at_ms).expect("within the history");
            assert_eq!(view.tenant(DEFAULT_TENANT_ID).map(|tenant| &tenant.options), Some(&options), "at {at_ms}");
        }
    }

    #[test]
    fn undated_or_future_change_resets_history() {
        let mut undated = catalog_with_history();
        undated.apply(rule(1, DEFAULT_TENANT_ID, ""));
        assert_eq!(view_at(&undated, 50), None);

        let mut ahead = catalog_with_history();
        apply_at(&mut ahead, u64::MAX / 2, rule(1, DEFAULT_TENANT_ID, ""));
        ahead.apply(Change::ObserveClock { now_ms: 60, confirm: false });
        assert_eq!((view_at(&ahead, 50), view_at(&ahead, 60).map(|view| view.rules.len())), (None, Some(1)));
    }
}
