//! Findings about registries and their lists.

use std::ops::RangeInclusive;

use dnc_core::area::Area;
use dnc_core::ids::TenantId;
use dnc_core::place::Place;
use dnc_core::registry::{Coverage, Outcome, Registry, RegistryKind, StateList};
use dnc_core::view::{Presence, Reach};
use dnc_diagnostic::reason;
use dnc_lists::registries::gaps;
use dnc_lists::sync::NOTICE_DAYS;

use super::Severity::{Critical, Info, Warning};
use super::{Facts, Finding, days};

/// The findings about the registries that a tenant uses, or about all.
pub fn all(facts: &Facts<'_>, tenant: Option<TenantId>) -> Vec<Finding> {
    let tenant = match tenant.map(|id| facts.catalog.tenants.get(&id)) {
        Some(None) => return Vec::new(),
        tenant => tenant.flatten().map(AsRef::as_ref),
    };
    let is_used = |registry: &&Registry| {
        !registry.retired && !registry.kind.is_live() && tenant.is_none_or(|it| it.uses(registry.id, registry.owner))
    };
    let registries: Vec<&Registry> = facts.catalog.registries.values().filter(is_used).collect();
    let mut found = Vec::new();
    for registry in &registries {
        let is_held =
            |area: Area| registry.owner.is_some() || tenant.is_none_or(|it| it.terms.holds(registry.id, area));
        let [expired, expiring] = age(facts, registry, is_held);
        let own = [
            expired,
            expiring,
            coverage(facts, registry, is_held),
            super::policies::line_type(facts, registry),
            held(registry),
            failing(registry),
            waived(registry),
        ];
        found.extend(own.into_iter().flatten().map(|finding| finding.about(registry.owner, &registry.name)));
    }
    let needs_federal = match tenant {
        Some(tenant) => tenant.terms.requires.federal,
        None => facts.catalog.tenants.values().any(|tenant| tenant.terms.requires.federal),
    };
    let is_federal = |registry: &Registry| registry.kind == RegistryKind::Federal && !registry.retired;
    if needs_federal && !facts.catalog.registries.values().any(is_federal) {
        found.push(Finding::new(
            Critical,
            reason!("registry_missing"),
            "there is no federal registry: numbers are UNKNOWN for every tenant that requires one",
            "create one and load its list: dnc registry create NAME --type federal --jurisdiction US",
        ));
    }
    found.extend(missing_states(&registries));
    found
}

pub(super) fn load(registry: &Registry) -> String {
    match &registry.settings.fetch {
        Some(_) => format!("dnc sync {}", registry.name),
        None => format!("dnc import --registry {} FILE", registry.name),
    }
}

/// One finding for the parts of a list that have expired, and one for those that are about to.
fn age(facts: &Facts<'_>, registry: &Registry, is_held: impl Fn(Area) -> bool) -> [Option<Finding>; 2] {
    let Some((_, content)) = registry.active_version().filter(|_| registry.is_consulted() && registry.kind.ages())
    else {
        return [None, None];
    };
    let (name, max_age) = (&registry.name, i64::from(registry.settings.max_age_days));
    let parts: Vec<(Option<Area>, i64)> = match &content.coverage {
        Coverage::Everywhere(source) => vec![(None, max_age - source.age_days(facts.today))],
        Coverage::Areas(areas) => {
            let held = areas.iter().filter(|(area, _)| is_held(**area));
            held.map(|(area, source)| (Some(*area), max_age - source.age_days(facts.today))).collect()
        }
    };
    // Of the parts with so many days left: the fewest days, and their numbers in words.
    let within = |range: RangeInclusive<i64>| -> Option<(i64, String, Vec<Area>)> {
        let found = parts.iter().filter(|(_, left)| range.contains(left));
        let left = found.clone().map(|(_, left)| *left).min()?;
        let areas: Vec<Area> = found.filter_map(|(area, _)| *area).collect();
        let numbers = if areas.is_empty() {
            "the numbers that it covers".into()
        } else {
            format!("numbers in {}", gaps::named(&areas))
        };
        Some((left, numbers, areas))
    };
    let fix = format!("load a newer list: {}", load(registry));
    let expired = within(i64::MIN..=-1).map(|(left, numbers, areas)| {
        let message = format!("the list in registry {name} expired {} ago: {numbers} are UNKNOWN", days(-left));
        Finding::new(Critical, reason!("list_expired", registry = name, days_left = left, areas), message, fix.clone())
    });
    let expiring = within(0..=NOTICE_DAYS).map(|(left, numbers, areas)| {
        let when = if left == 0 { "at the end of today (UTC)".into() } else { format!("in {}", days(left)) };
        let message = format!("the list in registry {name} expires {when}: {numbers} will be UNKNOWN");
        Finding::new(Warning, reason!("list_expiring", registry = name, days_left = left, areas), message, fix)
    });
    [expired, expiring]
}

fn coverage(facts: &Facts<'_>, registry: &Registry, is_held: impl Fn(Area) -> bool) -> Option<Finding> {
    let mut uncovered = gaps::uncovered(facts.catalog, registry);
    uncovered.retain(|area| is_held(*area));
    let (reach, name) = (Reach::of(registry), &registry.name);
    let owed: Vec<Area> = uncovered.iter().copied().filter(|area| reach.owes(*area)).collect();
    let (severity, areas) = match (registry.kind, reach.presence) {
        _ if uncovered.is_empty() => return None,
        _ if !owed.is_empty() => (Critical, owed),
        // The FTC sells its list by area code.
        (RegistryKind::Federal, Presence::Loaded) => (Info, uncovered),
        (RegistryKind::Federal, _) => (Critical, uncovered),
        _ => (Warning, uncovered),
    };
    let (code, state, fix) = match reach.presence {
        Presence::Disabled => (
            reason!("registry_disabled", registry = name, areas),
            "is disabled",
            format!("enable it: dnc registry update {name} --enabled true"),
        ),
        Presence::NeverLoaded => {
            (reason!("list_missing", registry = name, areas), "has no list", format!("load one: {}", load(registry)))
        }
        _ => (
            reason!("list_incomplete", registry = name, areas),
            "does not cover all of its area codes",
            format!("if you call there, load them: {}", load(registry)),
        ),
    };
    let numbers = if registry.kind.is_official() {
        format!("numbers in {}", gaps::named(&areas))
    } else {
        "the numbers that it covered".into()
    };
    Some(Finding::new(severity, code, format!("registry {name} {state}: {numbers} are UNKNOWN"), fix))
}

fn held(registry: &Registry) -> Option<Finding> {
    let newest = registry.versions.values().rfind(|version| version.content().is_some())?;
    // A load that passes its checks is summoned for the moment before its activation.
    let is_loading =
        registry.summoned == Some(newest.id) && registry.sync.last().is_none_or(|last| last.outcome != Outcome::Held);
    (newest.activated_ms == 0 && registry.active != Some(newest.id) && !is_loading).then(|| {
        let (name, version) = (&registry.name, newest.id);
        let message = format!(
            "version {version} of registry {name} is newer than the active list, but is held and not in use: \
             its new numbers are not blocked until it is activated"
        );
        Finding::new(
            Warning,
            reason!("list_held", registry = name, version = version.0),
            message,
            format!("review it with dnc registry versions {name}; then activate it, or load a corrected file"),
        )
    })
}

fn failing(registry: &Registry) -> Option<Finding> {
    let name = &registry.name;
    registry.sync.last().filter(|last| last.outcome == Outcome::Failed && registry.is_consulted()).map(|last| {
        let message = format!("the last load of registry {name} failed at {}", dnc_clock::time(last.completed_ms));
        Finding::new(
            Warning,
            reason!("sync_failed", registry = name),
            message,
            format!("see why with dnc registry show {name}, then retry: {}", load(registry)),
        )
    })
}

fn waived(registry: &Registry) -> Option<Finding> {
    let (name, waiver) = (&registry.name, registry.settings.waivers.first()?);
    let message = format!(
        "registry {name} has a waiver ({}): numbers in the waived area codes can be CLEAR without its list",
        waiver.because
    );
    Some(Finding::new(
        Warning,
        reason!("waiver", registry = name),
        message,
        format!("load a list for those area codes, which ends the waiver: {}", load(registry)),
    ))
}

/// The states with a list of their own that a federal list covers and no state registry does.
fn missing_states(registries: &[&Registry]) -> Option<Finding> {
    let of_kind =
        |kind| registries.iter().filter(move |registry| registry.kind == kind).map(|registry| Reach::of(registry));
    let federal: Vec<Reach> = of_kind(RegistryKind::Federal).collect();
    let present: Vec<Place> = of_kind(RegistryKind::State).filter_map(|reach| reach.place).collect();
    let is_missing = |state: Place| {
        !present.contains(&state) && state.areas().any(|area| federal.iter().any(|reach| reach.covers(area)))
    };
    let missing: Vec<&str> = StateList::states().filter(|code| Place::state(code).is_some_and(is_missing)).collect();
    let first = missing.first()?;
    Some(Finding::new(
        Warning,
        reason!("state_list_missing", states = missing),
        format!(
            "these states keep their own DNC list, and none is loaded: {}; numbers there can be CLEAR without it",
            missing.join(", ")
        ),
        format!(
            "if you call there, add each list: dnc registry create {} --type state --jurisdiction US-{first}, then dnc import",
            first.to_lowercase()
        ),
    ))
}
