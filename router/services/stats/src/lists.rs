//! The ages and sync history of the lists that are visible to a tenant.
//!
//! A tenant's `terms` are its list subscriptions and required coverage.

use dnc_clock::format_rfc3339;
use dnc_core::catalog::Catalog;
use dnc_core::catalog::tenant::Subscriptions;
use dnc_core::number::area::AreaSet;
use dnc_core::registry::{Coverage, Registry, SyncRecord};
use dnc_proto::v1;
use jiff::civil::Date;

use super::{Period, ReportScope};

/// Returns the registries in a scope. A tenant sees its own, and those that it subscribes to for at least one area.
pub fn visible_registries<'a>(catalog: &'a Catalog, scope: ReportScope) -> impl Iterator<Item = &'a Registry> + 'a {
    let tenant = scope.tenant().and_then(|id| catalog.tenants.get(&id));
    catalog.registries.values().filter(move |registry| match (scope, registry.owner) {
        (ReportScope::All, _) => true,
        (ReportScope::Tenant(id), Some(owner)) => id == owner,
        (ReportScope::Tenant(_), None) => tenant.is_some_and(|tenant| match &tenant.terms.subscriptions {
            Subscriptions::Everything => true,
            Subscriptions::Only(subscribed) => subscribed.get(&registry.id).is_some_and(|areas| match areas {
                AreaSet::All => true,
                AreaSet::Only(areas) => !areas.is_empty(),
            }),
        }),
    })
}

/// Returns the age of the lists in a registry's active version.
pub fn list_age(registry: &Registry, today: Date) -> v1::ListAge {
    let limit = registry.settings.age_limit();
    let mut age = v1::ListAge {
        registry: registry.name.clone(),
        r#type: registry.kind.as_str().into(),
        max_age_days: registry.settings.max_age_days.into(),
        ..v1::ListAge::default()
    };
    let Some((version, content)) = registry.active_version() else {
        return age;
    };
    age.version = Some(version.0);
    let sources: Vec<_> = match &content.coverage {
        Coverage::Everywhere(source) => {
            age.covers_everywhere = true;
            vec![source]
        }
        Coverage::Areas(areas) => {
            age.areas = saturating_u32(areas.len());
            areas.values().collect()
        }
    };
    let dates = || sources.iter().map(|source| source.list_date);
    age.oldest_list_date = dates().min().map(|date| date.to_string());
    age.max_age_days = dates().min().map_or(age.max_age_days, |date| limit.days_for(date) as u32);
    age.newest_list_date = dates().max().map(|date| date.to_string());
    age.age_days = sources.iter().map(|source| source.age_days(today)).max();
    if !age.covers_everywhere {
        age.stale_areas =
            saturating_u32(sources.iter().filter(|source| limit.days_left(source.list_date, today) < 0).count());
    }
    age
}

/// Returns the results of the syncs and imports that started in a period, oldest first.
pub fn sync_history(catalog: &Catalog, scope: ReportScope, period: Period) -> Vec<v1::SyncShown> {
    let mut records: Vec<(&Registry, &SyncRecord)> = visible_registries(catalog, scope)
        .flat_map(|registry| registry.sync.history.iter().map(move |record| (registry, record)))
        .filter(|(_, record)| period.contains_ms(record.started_ms))
        .collect();
    records.sort_by_key(|(registry, record)| (record.started_ms, registry.id));
    records.into_iter().map(|(registry, record)| sync_to_proto(registry, record)).collect()
}

/// Converts the result of a sync or import to its API form.
pub fn sync_to_proto(registry: &Registry, record: &SyncRecord) -> v1::SyncShown {
    v1::SyncShown {
        registry: registry.name.clone(),
        trigger: record.trigger.as_str().into(),
        started_at: format_rfc3339(record.started_ms),
        completed_at: format_rfc3339(record.completed_ms),
        status: record.outcome.as_str().into(),
        added: record.added,
        removed: record.removed,
        unchanged: record.unchanged,
        version: record.version.map(|version| version.0),
        message: record.message.clone(),
    }
}

/// Converts a count for an API message. Real counts, such as a registry's areas, are far below the limit.
pub fn saturating_u32(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}
