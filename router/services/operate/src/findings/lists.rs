//! Findings (issues that need attention) about registries and their lists.
//!
//! A *held* version awaits review instead of being activated. A *waiver* is a recorded decision that a registry need
//! not cover some area codes.
//! A tenant's `terms` are its list subscriptions and required coverage.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use dnc_core::base::ids::TenantId;
use dnc_core::catalog::Catalog;
use dnc_core::catalog::tenant::Tenant;
use dnc_core::catalog::view::{ListAvailability, RegistryCoverage};
use dnc_core::number::area::Area;
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_core::policy::{Law, PolicyMode};
use dnc_core::registry::{Coverage, Registry, RegistryKind, SourceFile, SyncOutcome};
use dnc_diagnostic::reason;
use dnc_lists::registries::gaps;
use dnc_lists::sync::NOTICE_DAYS;
use jiff::ToSpan;
use jiff::civil::Date;

use super::Severity::{Critical, Info, Warning};
use super::{Finding, FindingInputs, format_days};

const MIN_QUARTER_DAYS: u16 = 90;
/// The time of day in UTC before which no state office has published that day's list.
const US_MORNING_MS: u64 = 12 * dnc_clock::HOUR_MS;

/// Returns the findings for the registries that `tenant` uses, or for all registries if it is `None`.
pub fn all(inputs: &FindingInputs<'_>, tenant: Option<TenantId>) -> Vec<Finding> {
    let tenant = match tenant.map(|id| inputs.catalog.tenants.get(&id)) {
        Some(None) => return Vec::new(),
        tenant => tenant.flatten().map(AsRef::as_ref),
    };
    let is_used = |registry: &&Registry| {
        !registry.retired
            && !registry.kind.is_internal()
            && tenant.is_none_or(|tenant| tenant.uses(registry.id, registry.owner))
    };
    let registries: Vec<&Registry> = inputs.catalog.registries.values().filter(is_used).collect();
    let mut findings = Vec::new();
    for registry in &registries {
        let is_subscribed = |area: Area| {
            registry.owner.is_some() || tenant.is_none_or(|tenant| tenant.terms.is_subscribed(registry.id, area))
        };
        let [expired, expiring] = expiry_findings(inputs, registry, is_subscribed);
        let candidates = [
            expired,
            expiring,
            future_list(inputs, registry, is_subscribed),
            coverage_gap(inputs, registry, is_subscribed),
            super::policies::expired_line_types(inputs, registry),
            unloaded_litigation_list(registry),
            held_version(registry),
            failed_sync(registry),
            active_waiver(registry),
        ];
        findings.extend(
            candidates.into_iter().flatten().map(|finding| finding.with_subject(registry.owner, &registry.name)),
        );
    }
    let needs_federal = match tenant {
        Some(tenant) => tenant.terms.requires.federal,
        None => inputs.catalog.tenants.values().any(|tenant| tenant.terms.requires.federal),
    };
    let is_federal = |registry: &Registry| registry.kind == RegistryKind::Federal && !registry.retired;
    if needs_federal && !inputs.catalog.registries.values().any(is_federal) {
        findings.push(Finding::new(
            Critical,
            // Reference: There is no federal registry, so numbers are UNKNOWN for each tenant that requires one; create
            // it, and load its list.
            reason!("registry_missing"),
            "calls that need the National DNC list are blocked, because there is no federal registry",
            "create one and load its list: dnc registry add NAME --type federal --jurisdiction US",
        ));
    }
    let tenants = inputs.catalog.tenants.values().filter(|other| tenant.is_none_or(|tenant| tenant.id == other.id));
    findings.extend(missing_states(
        inputs.catalog.tenants.law(),
        &registries,
        &Vec::from_iter(tenants.map(AsRef::as_ref)),
    ));
    findings
}

/// The list's title in a sentence.
pub fn list_title(registry: &Registry) -> String {
    format!("the {}", dnc_core::registry::list_title(&registry.name))
}

/// The name of a state or of the US, from its code. Any other text is unchanged.
pub(super) fn place_name(code: &str) -> String {
    match code.parse::<Jurisdiction>() {
        Ok(Jurisdiction::UNITED_STATES) => "the US".into(),
        place => place.ok().and_then(Jurisdiction::state_name).unwrap_or(code).into(),
    }
}

/// Such as "numbers in Texas, 201".
fn numbers_in(areas: &[Area]) -> String {
    let named = |word: &str| {
        let code = word.trim_end_matches(',');
        place_name(code) + &word[code.len()..]
    };
    format!("numbers in {}", Vec::from_iter(gaps::format_areas(areas).split(' ').map(named)).join(" "))
}

/// The days until the first part of a registry's active list expires; `None` if it has none that can.
pub fn days_left(registry: &Registry, today: Date) -> Option<i64> {
    let (_, content) = registry.active_version().filter(|_| registry.is_in_use() && registry.kind.can_expire())?;
    Some(registry.settings.age_limit().days_left(content.coverage.oldest_list_date()?, today))
}

/// Whether a company buys the National DNC list, but not for this area code, so that it cannot call there anyway.
fn is_never_called(catalog: &Catalog, area: Area) -> bool {
    let federal = catalog.registries.values().filter(|it| it.kind == RegistryKind::Federal && it.is_in_use());
    let coverages = Vec::from_iter(federal.map(|registry| (registry, RegistryCoverage::from_registry(registry))));
    let lacks = |(registry, coverage): &(&Registry, RegistryCoverage)| {
        coverage.availability == ListAvailability::Loaded
            && registry.settings.waivers.is_empty()
            && coverage.missing_areas().any(|missing| missing == area)
    };
    !coverages.is_empty() && coverages.iter().all(lacks) && catalog.tenants.values().all(|it| it.terms.requires.federal)
}

pub(super) fn load_command(registry: &Registry) -> String {
    match &registry.settings.fetch {
        Some(_) => format!("dnc sync {}", registry.name),
        None => format!("dnc import --registry {} FILE", registry.name),
    }
}

/// One finding for the parts of a list that have expired, and one for those that are about to.
fn expiry_findings(
    inputs: &FindingInputs<'_>,
    registry: &Registry,
    is_subscribed: impl Fn(Area) -> bool,
) -> [Option<Finding>; 2] {
    let Some((_, content)) = registry.active_version().filter(|_| registry.is_in_use() && registry.kind.can_expire())
    else {
        return [None, None];
    };
    let (name, limit) = (&registry.name, registry.settings.age_limit());
    let parts: Vec<(Option<Area>, i64)> = match &content.coverage {
        Coverage::Everywhere(source) => vec![(None, limit.days_left(source.list_date, inputs.today))],
        Coverage::Areas(areas) => {
            let subscribed = areas.iter().filter(|(area, _)| is_subscribed(**area));
            subscribed.map(|(area, source)| (Some(*area), limit.days_left(source.list_date, inputs.today))).collect()
        }
    };
    // For the parts whose remaining days are in `range`: the fewest remaining days, a description of the affected
    // numbers, and their area codes.
    let within = |range: RangeInclusive<i64>| -> Option<(i64, String, Vec<Area>)> {
        let matching = parts.iter().filter(|(_, days_left)| range.contains(days_left));
        let days_left = matching.clone().map(|(_, days_left)| *days_left).min()?;
        let areas: Vec<Area> = matching.filter_map(|(area, _)| *area).collect();
        let numbers = if areas.is_empty() { "unlisted numbers".into() } else { numbers_in(&areas) };
        Some((days_left, numbers, areas))
    };
    let (fix, title) = (format!("load a newer list: {}", load_command(registry)), list_title(registry));
    let expired = within(i64::MIN..=-1).map(|(days_left, numbers, areas)| {
        let message =
            format!("calls to {numbers} are blocked, because {title} expired {} ago", format_days(-days_left));
        Finding::new(Critical, reason!("list_expired", registry = name, days_left, areas), message, fix.clone())
    });
    let expiring = within(0..=NOTICE_DAYS).map(|(days_left, numbers, areas)| {
        let when =
            if days_left == 0 { "at the end of today (UTC)".into() } else { format!("in {}", format_days(days_left)) };
        let message = format!("calls to {numbers} will be blocked when {title} expires {when}");
        let severity = if awaits_next_quarter(registry, &content.coverage, inputs.now_ms) { Info } else { Warning };
        // Reference: The registry's list expires soon; load a newer one.
        Finding::new(severity, reason!("list_expiring", registry = name, days_left, areas), message, fix)
    });
    [expired, expiring]
}

/// Whether a state's quarterly list is the current quarter's, so that there is no newer one to load yet.
fn awaits_next_quarter(registry: &Registry, coverage: &Coverage, now_ms: u64) -> bool {
    let today = dnc_clock::utc_date(now_ms.saturating_sub(US_MORNING_MS));
    let quarter = |day: Date| (day.year(), (day.month() + 2) / 3);
    let limit = registry.settings.age_limit();
    let lasts = |source: &SourceFile| {
        let first_stale_day = today.saturating_add((limit.days_left(source.list_date, today) + 1).days());
        quarter(source.list_date) == quarter(today) && quarter(first_stale_day) > quarter(today)
    };
    registry.kind == RegistryKind::State
        && limit.max_age_days >= MIN_QUARTER_DAYS
        && match coverage {
            Coverage::Everywhere(source) => lasts(source),
            Coverage::Areas(areas) => areas.values().all(lasts),
        }
}

/// Checks do not use a list that is dated after today, which is what a clock that was set back leaves behind.
fn future_list(
    inputs: &FindingInputs<'_>,
    registry: &Registry,
    is_subscribed: impl Fn(Area) -> bool,
) -> Option<Finding> {
    let (_, content) = registry.active_version().filter(|_| registry.is_in_use() && registry.kind.can_expire())?;
    let list_date = match &content.coverage {
        Coverage::Everywhere(source) => source.list_date,
        Coverage::Areas(areas) => {
            areas.iter().filter(|(area, _)| is_subscribed(**area)).map(|(_, source)| source.list_date).max()?
        }
    };
    let (name, today) = (&registry.name, inputs.today);
    let message = format!(
        "calls are blocked, because {} is dated {list_date}, but this router's date is {today} (UTC)",
        list_title(registry)
    );
    let fix = format!("correct the clocks; if they are right, load the list again: {} --force", load_command(registry));
    // Reference: The registry's list is dated in the future; correct the clocks, or load the list again.
    (list_date > today).then(|| Finding::new(Critical, reason!("list_dated_in_future", registry = name), message, fix))
}

fn coverage_gap(
    inputs: &FindingInputs<'_>,
    registry: &Registry,
    is_subscribed: impl Fn(Area) -> bool,
) -> Option<Finding> {
    let mut uncovered = gaps::uncovered(inputs.catalog, registry);
    let is_state = registry.kind == RegistryKind::State;
    uncovered.retain(|area| is_subscribed(*area) && !(is_state && is_never_called(inputs.catalog, *area)));
    let (coverage, name) = (RegistryCoverage::from_registry(registry), &registry.name);
    let required: Vec<Area> = uncovered.iter().copied().filter(|area| coverage.must_cover(*area)).collect();
    let (severity, areas) = match (registry.kind, coverage.availability) {
        _ if uncovered.is_empty() => return None,
        _ if !required.is_empty() => (Critical, required),
        // The FTC sells its list by area code.
        (RegistryKind::Federal, ListAvailability::Loaded) => (Info, uncovered),
        (RegistryKind::Federal, _) => (Critical, uncovered),
        _ => (Warning, uncovered),
    };
    let (reason, state, fix) = match coverage.availability {
        ListAvailability::Disabled => (
            reason!("registry_disabled", registry = name, areas),
            "is disabled",
            format!("enable it: dnc registry update {name} --enabled true"),
        ),
        ListAvailability::NeverLoaded => (
            reason!("list_missing", registry = name, areas),
            "is not loaded",
            format!("load one: {}", load_command(registry)),
        ),
        _ => (
            // Reference: The registry's list does not cover all of its area codes; load those that you call.
            reason!("list_incomplete", registry = name, areas),
            "does not cover all of its area codes",
            format!("if you call there, load them: {}", load_command(registry)),
        ),
    };
    let numbers = if registry.kind.is_official() { numbers_in(&areas) } else { "unlisted numbers".into() };
    Some(Finding::new(
        severity,
        reason,
        format!("calls to {numbers} are blocked, because {} {state}", list_title(registry)),
        fix,
    ))
}

/// Such a registry must cover only what it has covered before, so it blocks nothing until its first list.
fn unloaded_litigation_list(registry: &Registry) -> Option<Finding> {
    let is_unloaded = RegistryCoverage::from_registry(registry).availability == ListAvailability::NeverLoaded;
    (registry.kind == RegistryKind::Litigation && is_unloaded).then(|| {
        let name = &registry.name;
        let message = format!("known litigators are not blocked, because {} was never loaded", list_title(registry));
        let fix = format!("load it: {}; or retire the registry", load_command(registry));
        // Reference: The registry has never had a list; load one, or retire the registry.
        Finding::new(Warning, reason!("list_never_loaded", registry = name), message, fix)
    })
}

fn held_version(registry: &Registry) -> Option<Finding> {
    let newest = registry.versions.values().rfind(|version| version.content().is_some())?;
    // A version that passes its safety checks is briefly preloading before activation. It is not held for review.
    let is_loading = registry.preloading == Some(newest.id)
        && registry.sync.last().is_none_or(|last| last.outcome != SyncOutcome::Held);
    (newest.activated_ms == 0 && registry.active != Some(newest.id) && !is_loading).then(|| {
        let (name, version) = (&registry.name, newest.id);
        let message = format!(
            "new numbers on {} are not blocked, because its upload (version {version}) failed a safety check and is on hold",
            list_title(registry)
        );
        Finding::new(
            Warning,
            reason!("list_held", registry = name, version = version.0),
            message,
            format!(
                "review it with dnc registry versions {name}; then activate or discard it, or load a corrected file"
            ),
        )
    })
}

fn failed_sync(registry: &Registry) -> Option<Finding> {
    let name = &registry.name;
    registry.sync.last().filter(|last| last.outcome == SyncOutcome::Failed && registry.is_in_use()).map(|last| {
        let message = format!(
            "{} was not updated, because its last load failed at {}",
            list_title(registry),
            dnc_clock::format_rfc3339(last.completed_ms)
        );
        Finding::new(
            Warning,
            // Reference: The registry's last sync failed; see its status for the cause, and retry.
            reason!("sync_failed", registry = name),
            message,
            format!("see why with dnc registry show {name}, then retry: {}", load_command(registry)),
        )
    })
}

fn active_waiver(registry: &Registry) -> Option<Finding> {
    let (name, waiver) = (&registry.name, registry.settings.waivers.first()?);
    let message = format!(
        "numbers on {} are not blocked in some area codes, because it has a waiver ({})",
        list_title(registry),
        waiver.justification
    );
    Some(Finding::new(
        Warning,
        reason!("waiver", registry = name),
        message,
        format!("load a list for those area codes, which ends the waiver: {}", load_command(registry)),
    ))
}

/// Reports the states that keep their own DNC list, where one of `tenants` has a federal list but neither a state
/// registry nor a waiver.
fn missing_states(law: &Law, registries: &[&Registry], tenants: &[&Tenant]) -> Option<Finding> {
    let coverages =
        Vec::from_iter(registries.iter().map(|registry| (registry, RegistryCoverage::from_registry(registry))));
    let lacks = |tenant: &Tenant, state: Jurisdiction, area: Area| {
        let mut used = coverages.iter().filter(|(registry, _)| {
            registry.owner.map_or_else(|| tenant.terms.is_subscribed(registry.id, area), |owner| owner == tenant.id)
        });
        !tenant.options.policies.waived_states.contains_key(&state)
            && used.clone().any(|(registry, coverage)| registry.kind == RegistryKind::Federal && coverage.covers(area))
            && !used.any(|(registry, coverage)| {
                registry.kind == RegistryKind::State && coverage.jurisdiction == Some(state)
            })
    };
    let is_missing =
        |state: &Jurisdiction| state.areas().any(|area| tenants.iter().any(|tenant| lacks(tenant, *state, area)));
    let missing = BTreeSet::from_iter(law.lists.iter().map(|(row, _)| row.jurisdiction)).into_iter().filter(is_missing);
    let (missing, names): (Vec<_>, Vec<_>) =
        missing.map(|state| state.to_string()).map(|code| (code.replace("US-", ""), place_name(&code))).unzip();
    let is_enforced = tenants.iter().all(|tenant| tenant.options.policies.state_rules == PolicyMode::Enforce);
    let effect = if is_enforced { "without written consent are blocked" } else { "may break the law" };
    let first = missing.first()?;
    Some(Finding::new(
        // No call is at risk then, and few callers work in every state.
        if is_enforced { Info } else { Warning },
        // Reference: Some states keep their own DNC list, and none is loaded for them.
        reason!("state_list_missing", states = missing),
        format!("calls to {} {effect}, because the state's own DNC list is not loaded", names.join(", ")),
        format!(
            "if you call there, add each list: dnc registry add {} --type state --jurisdiction US-{first}, then dnc import",
            first.to_lowercase()
        ),
    ))
}
