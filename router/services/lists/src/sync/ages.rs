//! Monitors the age of lists. Each router updates the metrics every minute, and warns before a list expires.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_clock::{now_ms, today};
use dnc_cluster::{SharedCluster, commit};
use dnc_core::base::release::LEVEL_5;
use dnc_core::catalog::{Catalog, Change};
use dnc_core::registry::SourceFile;
use dnc_core::registry::{Coverage, ExpiryNotice};
use jiff::civil::Date;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::telemetry;

const REPORT_INTERVAL: Duration = Duration::from_secs(60);
/// Warnings are logged from this many days before a list expires.
const WARN_DAYS: i64 = 5;
/// Events and `dnc doctor` findings start this many days before a list expires.
pub const NOTICE_DAYS: i64 = 7;

/// The age of the oldest list in a registry's active version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListAge {
    pub registry: String,
    /// Days since the date of that list.
    pub days: i64,
    /// Days until the list expires: 0 on its last valid day, and negative afterward.
    pub expires_in_days: i64,
    /// How many covered areas have expired or expire within [`WARN_DAYS`] days.
    pub expiring_areas: usize,
}

/// Returns the ages of all lists that checks use.
pub fn list_ages(catalog: &Catalog, today: Date) -> Vec<ListAge> {
    let in_use = catalog.registries.values().filter(|registry| registry.is_in_use());
    in_use
        .filter_map(|registry| {
            let (_, content) = registry.active_version()?;
            let days_left = |source: &SourceFile| registry.settings.age_limit().days_left(source.list_date, today);
            let sources = match &content.coverage {
                Coverage::Everywhere(source) => vec![source],
                Coverage::Areas(areas) => areas.values().collect(),
            };
            let oldest = sources.iter().min_by_key(|source| source.list_date)?;
            let expiring_areas = sources.iter().filter(|source| days_left(source) <= WARN_DAYS).count();
            Some(ListAge {
                registry: registry.name.clone(),
                days: oldest.age_days(today),
                expires_in_days: days_left(oldest),
                expiring_areas,
            })
        })
        .collect()
}

/// Records an expiry notice in the catalog for a list that expires soon or has expired, unless that was done today.
/// Notices need feature level 5.
async fn announce_expiry(cluster: &SharedCluster, catalog: &Catalog, age: &ListAge, today: Date) {
    let Some(registry) = catalog.registry_named(&age.registry).filter(|registry| registry.kind.can_expire()) else {
        return;
    };
    let Some(version) = registry.active.filter(|_| age.expires_in_days <= NOTICE_DAYS) else { return };
    let notice = ExpiryNotice { version, days_left: age.expires_in_days, today, at_ms: now_ms(), revision: 0 };
    if catalog.level >= LEVEL_5 && cluster.knows_time() && !notice.is_duplicate_of(registry.sync.expiry.as_ref()) {
        let change = Change::RecordExpiryNotice { registry: registry.id, notice };
        if let Err(error) = commit::propose(cluster, &change, commit::deadline()).await {
            warn!(why = %error, registry = registry.name, "failed to announce an expiring list; retrying");
        }
    }
}

/// Updates the age metrics every minute and logs expiry warnings once a day, until `stop` is canceled.
pub async fn monitor_ages(cluster: SharedCluster, stop: CancellationToken) {
    let mut last_warned: BTreeMap<String, Option<Date>> = BTreeMap::new();
    loop {
        let today = today();
        let snapshot = cluster.snapshot();
        let ages = list_ages(&snapshot.catalog, today);
        // Clear the gauges of registries that are no longer in use.
        for removed in last_warned.keys().filter(|name| ages.iter().all(|age| age.registry != **name)) {
            telemetry::set_list_age(removed, f64::NAN, f64::NAN);
        }
        last_warned.retain(|name, _| ages.iter().any(|age| age.registry == *name));
        for age in ages {
            // Day counts are small, so the conversion is exact.
            telemetry::set_list_age(&age.registry, age.days as f64, age.expires_in_days as f64);
            stop.run_until_cancelled(announce_expiry(&cluster, &snapshot.catalog, &age, today)).await;
            let warned = last_warned.entry(age.registry.clone()).or_default();
            if age.expires_in_days <= WARN_DAYS && *warned != Some(today) {
                *warned = Some(today);
                warn!(
                    registry = age.registry,
                    age_days = age.days,
                    stale_in_days = age.expires_in_days,
                    areas = age.expiring_areas,
                    "list has expired or expires soon"
                );
            }
        }
        tokio::select! {
            _ = cluster.wait_for(REPORT_INTERVAL, |catalog| catalog.view_revision != snapshot.catalog.view_revision) => {}
            () = stop.cancelled() => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::FakeCluster;
    use dnc_core::catalog::{Change, Decision};
    use dnc_core::registry::{ContentSummary, ImportReport, SourceFile};
    use jiff::civil::date;

    use super::*;

    #[test]
    fn age_uses_oldest_area_and_last_day_is_valid() {
        let fake = FakeCluster::bootstrapped();
        let catalog = fake.snapshot().catalog.clone();
        assert_eq!(list_ages(&catalog, date(2026, 11, 21)), []);
        let registry = catalog.registry_named("federal").expect("registry exists").id;
        let Decision::Version { id, .. } = fake.change(Change::BeginVersion { registry, import_id: 1, now_ms: 1 })
        else {
            panic!("expected a new version");
        };
        let source =
            |list_date| SourceFile { list_date, file: "x".into(), sha256: [1; 32], numbers: 1, last_change: None };
        let areas = [("201", date(2026, 10, 21)), ("202", date(2026, 11, 20))];
        let areas = areas.map(|(area, day)| (area.parse().expect("valid area code"), source(day)));
        let coverage = Coverage::Areas(BTreeMap::from(areas));
        let content = ContentSummary {
            coverage,
            numbers: 2,
            by_area: BTreeMap::new(),
            checksum: 0,
            additions: Default::default(),
            unconfirmed: std::collections::BTreeSet::new(),
            report: ImportReport::default(),
        };
        fake.change(Change::SealVersion { registry, version: id, content });
        fake.change(Change::Activate { registry, version: id, from: None, now_ms: 1 });
        let catalog = fake.snapshot().catalog.clone();
        let age = |days, expires_in_days, expiring_areas| {
            vec![ListAge { registry: "federal".into(), days, expires_in_days, expiring_areas }]
        };
        assert_eq!(list_ages(&catalog, date(2026, 11, 10)), age(20, 11, 0));
        assert_eq!(list_ages(&catalog, date(2026, 11, 16)), age(26, 5, 1));
        assert_eq!(list_ages(&catalog, date(2026, 11, 21)), age(31, 0, 1));
        assert_eq!(list_ages(&catalog, date(2026, 11, 22)), age(32, -1, 1));
    }
}
