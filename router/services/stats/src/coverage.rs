//! Computes the age and the coverage of a tenant's lists, by state or province.
//!
//! A tenant's `terms` are its list subscriptions and required coverage.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use dnc_core::base::ids::TenantId;
use dnc_core::catalog::Catalog;
use dnc_core::catalog::view::{ListAvailability, RegistryCoverage};
use dnc_core::number::area::Area;
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_core::registry::{Coverage, Registry, RegistryKind, SourceFile};
use dnc_proto::v1;
use jiff::Span;
use jiff::civil::Date;

use super::ReportScope;
use super::lists::visible_registries;

/// The state or province of each area code that lies in exactly one.
static REGIONS: LazyLock<BTreeMap<Area, Jurisdiction>> = LazyLock::new(|| {
    let codes = ('A'..='Z').flat_map(|first| ('A'..='Z').map(move |second| format!("{first}{second}")));
    let states = codes.filter_map(|code| Jurisdiction::state(&code));
    states.flat_map(|state| state.areas().map(move |area| (area, state))).collect()
});

/// Returns the age and coverage of each list that a tenant's checks use.
pub fn coverage(catalog: &Catalog, tenant: TenantId, today: Date) -> v1::TenantCoverage {
    let terms = catalog.tenants.get(&tenant).map(|tenant| &tenant.terms);
    let lists = visible_registries(catalog, ReportScope::Tenant(tenant))
        .filter(|registry| !registry.kind.is_internal() && !registry.retired)
        .map(|registry| {
            let is_subscribed =
                |area| registry.owner.is_some() || terms.is_some_and(|terms| terms.is_subscribed(registry.id, area));
            list_coverage(registry, is_subscribed, today)
        });
    v1::TenantCoverage { lists: lists.collect() }
}

fn list_coverage(registry: &Registry, is_subscribed: impl Fn(Area) -> bool, today: Date) -> v1::ListCoverage {
    let (registry_coverage, content) =
        (RegistryCoverage::from_registry(registry), registry.active_version().map(|(_, content)| content));
    let limit = registry.settings.age_limit();
    let days_left = |source: &SourceFile| registry.kind.can_expire().then(|| limit.days_left(source.list_date, today));
    let covers_everywhere = content.is_some_and(|content| matches!(content.coverage, Coverage::Everywhere(_)));
    let mut regions: BTreeMap<Option<Jurisdiction>, v1::RegionCoverage> = BTreeMap::new();
    let mut sources = Vec::new();
    for area in (0..Area::END).filter_map(|code| Area::try_from(code).ok()) {
        let is_covered = registry_coverage.covers(area) && is_subscribed(area);
        let source = content.filter(|_| is_covered).and_then(|content| content.coverage.source(area));
        // Checks do not use a list that is dated in the future.
        let source = source.filter(|source| source.list_date <= today);
        // Without a federal subscription a number is UNKNOWN. Without any other, the list does not apply.
        let applies = registry.kind == RegistryKind::Federal || is_subscribed(area);
        let is_missing = source.is_none()
            && applies
            && (registry_coverage.must_cover(area) || registry_coverage.must_cover_jointly(area));
        sources.extend(source);
        if (source.is_none() && !is_missing) || (covers_everywhere && !registry.kind.is_official()) {
            continue;
        }
        let jurisdiction = REGIONS.get(&area).copied();
        let region = regions.entry(jurisdiction).or_insert_with(|| v1::RegionCoverage {
            region: jurisdiction.map(|jurisdiction| jurisdiction.to_string()).unwrap_or_default(),
            ..Default::default()
        });
        match source.map(days_left) {
            None => region.missing.push(area.to_string()),
            Some(Some(..0)) => region.expired.push(area.to_string()),
            Some(_) => region.current.push(area.to_string()),
        }
    }
    let oldest = sources.into_iter().min_by_key(|source| source.list_date);
    let days_left = oldest.and_then(days_left);
    let state = match (registry_coverage.availability, oldest, days_left) {
        (ListAvailability::Disabled, ..) => "disabled",
        (_, None, _) => "missing",
        (.., Some(..0)) => "expired",
        _ => "current",
    };
    let expires_on = days_left.and_then(|days| today.checked_add(Span::new().try_days(days + 1).ok()?).ok());
    v1::ListCoverage {
        registry: registry.name.clone(),
        r#type: registry.kind.as_str().into(),
        jurisdiction: registry.settings.jurisdiction.clone(),
        state: state.into(),
        numbers: content.map_or(0, |content| content.numbers),
        oldest_list_date: oldest.map(|source| source.list_date.to_string()).unwrap_or_default(),
        max_age_days: oldest.map_or(limit.max_age_days.into(), |source| limit.days_for(source.list_date) as u32),
        days_left,
        expires_at: expires_on.map(|day| format!("{day}T00:00:00Z")).unwrap_or_default(),
        covers_everywhere,
        regions: regions.into_values().collect(),
        purchase_months: registry.settings.exemption_months.purchase.into(),
        inquiry_months: registry.settings.exemption_months.inquiry.into(),
    }
}
