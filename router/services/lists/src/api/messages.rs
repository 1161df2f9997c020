//! Converts registries, list versions and sync records to protobuf messages.
//!
//! In these messages, `edition` is the resource version, a load is an import, an objection is a failed safety check,
//! and a waiver releases a registry from covering some area codes. In the settings, `guard` limits how much an import
//! may shrink or grow a list, and `reading` has the parser options.

use dnc_api::messages::{area_names, legacy_notes, millis_to_proto, tenant_name, undecided_note};
use dnc_clock as clock;
use dnc_core::catalog::Catalog;
use dnc_core::hex;
use dnc_core::number::area::AreaSet;
use dnc_core::registry::{
    Coverage, ImportReport, Registry, RegistryKind, Settings, StateList, SyncRecord, Version, VersionState, Waiver,
};
use dnc_core::verdict::CheckTime;
use dnc_proto::v1;
use jiff::civil::Date;

use crate::import::{self, Activation};
use crate::registries::gaps;
use crate::schedule::Schedule;

/// How much detail a registry message includes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// Omits per-version coverage, coverage gaps and notes. Used when listing registries.
    Brief,
    /// Includes everything.
    Full,
}

/// Lists all registries with [`Detail::Brief`].
pub fn registries_to_proto(catalog: &Catalog) -> v1::ListRegistriesResponse {
    let to_proto = |registry| registry_to_proto(catalog, registry, Detail::Brief);
    v1::ListRegistriesResponse {
        registries: catalog.registries.values().map(to_proto).collect(),
        revision: catalog.revision,
    }
}

/// Converts a registry, computing list ages from the current time.
pub fn registry_to_proto(catalog: &Catalog, registry: &Registry, detail: Detail) -> v1::Registry {
    registry_to_proto_at(catalog, registry, detail, clock::now())
}

fn registry_to_proto_at(catalog: &Catalog, registry: &Registry, detail: Detail, now: CheckTime) -> v1::Registry {
    let active = registry.active_version().map(|(_, content)| content);
    let oldest = active.and_then(|content| content.coverage.oldest_list_date());
    let settings = &registry.settings;
    let state_list =
        (registry.kind == RegistryKind::State).then(|| StateList::for_settings(settings, catalog.tenants.law()));
    let uncovered = if detail == Detail::Full { gaps::uncovered(catalog, registry) } else { Vec::new() };
    let mut notes = Vec::new();
    if detail == Detail::Full {
        notes = gaps::notes(registry, &uncovered, now.today);
        let undecided = catalog.tenants.values().filter(|tenant| tenant.is_undecided(registry));
        notes.extend(undecided.map(|tenant| undecided_note(tenant, registry)));
    }
    v1::Registry {
        id: registry.id.0,
        name: registry.name.clone(),
        r#type: registry.kind.as_str().into(),
        jurisdiction: settings.jurisdiction.clone(),
        max_age_days: settings.max_age_days.into(),
        active_version: registry.active.map_or(0, |id| id.0),
        numbers: active.map_or(0, |content| content.numbers),
        coverage: active.map_or_else(Vec::new, |content| coverage_to_proto(&content.coverage)),
        covers_everywhere: active.is_some_and(|content| content.coverage.area_count().is_none()),
        owner: registry.owner.map_or_else(String::new, |owner| tenant_name(catalog, owner)),
        state: registry.state_at(now.ms).as_str().into(),
        settings: Some(self::settings_to_proto(settings)),
        has_key: settings.fetch.as_ref().is_some_and(|fetch| fetch.key.is_some()),
        edition: registry.edition,
        created_at: millis_to_proto(registry.created_ms),
        oldest_list_date: oldest.map_or_else(String::new, |date| date.to_string()),
        stale_in_days: oldest.map(|date| saturate_i32(settings.age_limit().days_left(date, now.today))),
        last_sync: registry.sync.last().map(sync_to_proto),
        next_sync: next_sync_ms(registry, now.ms).and_then(millis_to_proto),
        versions: registry
            .versions
            .values()
            .rev()
            .map(|version| version_to_proto(registry, version, detail, now.today))
            .collect(),
        max_age_source: state_list
            .filter(|list| settings.max_age_days == list.max_age_days)
            .map_or("", |list| list.schedule_citation)
            .into(),
        relationship_source: state_list
            .filter(|list| settings.exemption_months == list.exemption_months)
            .map_or("", |list| list.ebr_citation)
            .into(),
        uncovered: area_names(&uncovered),
        notes: legacy_notes(&notes),
        diagnostics: notes,
    }
}

fn settings_to_proto(settings: &Settings) -> v1::RegistrySettings {
    let fetch = settings.fetch.as_ref();
    let schedule = settings.schedule.clone();
    v1::RegistrySettings {
        jurisdiction: Some(settings.jurisdiction.clone()),
        enabled: Some(settings.enabled),
        max_age_days: Some(settings.max_age_days.into()),
        grace_days: Some(settings.grace_days.into()),
        keep_versions: Some(settings.keep_versions.into()),
        shrink: Some(v1::Percent { limit: settings.guard.shrink_percent }),
        growth: Some(v1::Percent { limit: settings.guard.growth_percent }),
        purchase_months: Some(settings.exemption_months.purchase.into()),
        inquiry_months: Some(settings.exemption_months.inquiry.into()),
        format: Some(settings.reading.format.map_or_else(String::new, |format| format.as_str().into())),
        mapping: Some(settings.reading.mapping.clone()),
        csv_column: Some(settings.reading.csv_column.clone()),
        default_country: Some(settings.reading.default_country.into()),
        national_digits: Some(settings.reading.national_digits.unwrap_or(0).into()),
        file_names: Some(settings.reading.names.as_ref().map_or_else(String::new, ToString::to_string)),
        covers: Some(settings.reading.covers.as_ref().map_or_else(String::new, format_areas)),
        url: Some(fetch.map_or_else(String::new, |fetch| fetch.url.clone())),
        lookup_url: Some(fetch.map_or_else(String::new, |fetch| fetch.lookup_url.clone())),
        // The key is write-only: syncs use it, and the API never returns it.
        api_key: None,
        schedule: Some(schedule.map_or_else(v1::Schedule::default, |schedule| v1::Schedule {
            cron: schedule.cron,
            time_zone: schedule.time_zone,
        })),
        rate_limit: Some(settings.rate_limit.into()),
        sync_adds: Some(settings.sync_adds),
        subscription_account: Some(settings.subscription.account.clone()),
        accessed_by: Some(settings.subscription.accessed_by.clone()),
        campaign: Some(settings.subscription.campaign.clone()),
        waivers: Some(v1::Waivers { waivers: settings.waivers.iter().map(waiver_to_proto).collect() }),
    }
}

/// Formats areas in the syntax that the `covers` setting accepts.
fn format_areas(areas: &AreaSet) -> String {
    match areas {
        AreaSet::All => "all".into(),
        AreaSet::Only(areas) => areas.iter().map(ToString::to_string).collect::<Vec<_>>().join(","),
    }
}

fn waiver_to_proto(waiver: &Waiver) -> v1::Waiver {
    let areas = match &waiver.areas {
        AreaSet::All => None,
        AreaSet::Only(areas) => Some(area_names(areas)),
    };
    v1::Waiver {
        all: areas.is_none(),
        areas: areas.unwrap_or_default(),
        except: area_names(&waiver.except),
        because: waiver.justification.clone(),
    }
}

/// Returns the API's name for a version's state. An inactive sealed version is `held` if it was never active, and
/// `kept` otherwise.
fn version_state(registry: &Registry, version: &Version) -> &'static str {
    match &version.state {
        _ if registry.active == Some(version.id) => "active",
        VersionState::Staging => "staging",
        VersionState::Sealed(_) if version.activated_ms == 0 => "held",
        VersionState::Sealed(_) => "kept",
        VersionState::Discarded => "discarded",
    }
}

fn version_to_proto(registry: &Registry, version: &Version, detail: Detail, today: Date) -> v1::RegistryVersion {
    let content = version.content();
    let coverage = content.map(|content| &content.coverage);
    let oldest = coverage.and_then(Coverage::oldest_list_date);
    let areas = coverage.and_then(Coverage::area_count).unwrap_or(0);
    v1::RegistryVersion {
        id: version.id.0,
        state: version_state(registry, version).into(),
        active: registry.active == Some(version.id),
        parent: version.parent().map_or(0, |id| id.0),
        begun_at: millis_to_proto(version.started_ms),
        activated_at: millis_to_proto(version.activated_ms),
        numbers: content.map_or(0, |content| content.numbers),
        covers_everywhere: matches!(coverage, Some(Coverage::Everywhere(_))),
        areas: u32::try_from(areas).unwrap_or(u32::MAX),
        coverage: match (detail, coverage) {
            (Detail::Full, Some(coverage)) => coverage_to_proto(coverage),
            _ => Vec::new(),
        },
        oldest_list_date: oldest.map_or_else(String::new, |date| date.to_string()),
        age_days: oldest.map(|date| saturate_i32(age_days(date, today))),
        report: content.map(|content| report_to_proto(&content.report)),
    }
}

/// Lists a registry's versions, newest first.
pub fn versions_to_proto(registry: &Registry, revision: u64) -> v1::ListVersionsResponse {
    let versions = registry.versions.values().rev().map(|version| version_summary(registry, version)).collect();
    v1::ListVersionsResponse { registry: registry.name.clone(), versions, revision }
}

fn version_summary(registry: &Registry, version: &Version) -> v1::Version {
    let base = v1::Version {
        id: version.id.0,
        state: version_state(registry, version).into(),
        parent: version.parent().map_or(0, |id| id.0),
        begun_ms: version.started_ms,
        activated_ms: version.activated_ms,
        ..v1::Version::default()
    };
    let Some(content) = version.content() else {
        return base;
    };
    let report = &content.report;
    v1::Version {
        numbers: content.numbers,
        areas: content.coverage.area_count().map_or(0, |areas| areas as u64),
        covers_everywhere: content.coverage.area_count().is_none(),
        list_date: content.coverage.oldest_list_date().map_or_else(String::new, |date| date.to_string()),
        processed: report.processed,
        added: report.added,
        dropped: report.dropped,
        unchanged: report.unchanged,
        failed: report.failed,
        duration_ms: report.duration_ms,
        forced: report.forced,
        objections: objections_to_proto(report),
        ..base
    }
}

/// Builds the response to an activation or rollback. `catalog` must already include the activation.
pub fn activation_to_proto(catalog: &Catalog, activation: Activation) -> v1::ActivateVersionResponse {
    let registry = catalog.registry_named(&activation.registry);
    let notes = registry.map(|registry| gaps::notes(registry, &gaps::uncovered(catalog, registry), clock::now().today));
    let notes = [notes.unwrap_or_default(), activation.notes].concat();
    v1::ActivateVersionResponse {
        registry: activation.registry,
        version: activation.version.0,
        before: activation.previous.map_or(0, |id| id.0),
        numbers: activation.numbers,
        revision: activation.revision,
        notes: legacy_notes(&notes),
        diagnostics: notes,
    }
}

fn report_to_proto(report: &ImportReport) -> v1::LoadReport {
    v1::LoadReport {
        processed: report.processed,
        added: report.added,
        dropped: report.dropped,
        unchanged: report.unchanged,
        failed: report.failed,
        duration_ms: report.duration_ms,
        forced: report.forced,
        objections: objections_to_proto(report),
    }
}

fn objections_to_proto(report: &ImportReport) -> Vec<v1::Objection> {
    report.failures.iter().flatten().map(import::objection_to_proto).collect()
}

/// Returns when the next sync is due, in Unix milliseconds: the time stored in the catalog, or else the schedule's next
/// occurrence.
pub fn next_sync_ms(registry: &Registry, now_ms: u64) -> Option<u64> {
    let scheduled = registry.settings.schedule.as_ref().filter(|_| registry.is_in_use());
    let by_schedule = || Schedule::from_stored(scheduled?).ok()?.next_after(now_ms);
    registry.sync.next_ms.or_else(by_schedule)
}

/// Converts an entry of a registry's sync history.
pub fn sync_to_proto(record: &SyncRecord) -> v1::SyncRecord {
    v1::SyncRecord {
        id: format!("{:032x}", record.sync),
        trigger: record.trigger.as_str().into(),
        started_at: millis_to_proto(record.started_ms),
        completed_at: millis_to_proto(record.completed_ms),
        outcome: record.outcome.as_str().into(),
        version: record.version.map_or(0, |id| id.0),
        added: record.added,
        removed: record.removed,
        unchanged: record.unchanged,
        message: record.message.clone(),
    }
}

fn coverage_to_proto(coverage: &Coverage) -> Vec<v1::AreaCoverage> {
    let Coverage::Areas(areas) = coverage else {
        return Vec::new();
    };
    areas
        .iter()
        .map(|(area, source)| v1::AreaCoverage {
            area: area.to_string(),
            list_date: source.list_date.to_string(),
            file: source.file.clone(),
            numbers: source.numbers,
            file_sha256: hex(&source.sha256),
        })
        .collect()
}

/// Returns the days from `date` to `today`, or 0 if `date` is in the future.
fn age_days(date: Date, today: Date) -> i64 {
    today.since(date).map_or(i64::MAX, |span| i64::from(span.get_days()).max(0))
}

fn saturate_i32(days: i64) -> i32 {
    i32::try_from(days).unwrap_or(if days < 0 { i32::MIN } else { i32::MAX })
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use dnc_cluster::testing::FakeCluster;
    use dnc_core::catalog::{Change, Decision};
    use dnc_core::registry::{ContentSummary, SourceFile};
    use jiff::civil::date;

    use super::*;

    fn source(list_date: Date) -> SourceFile {
        SourceFile { list_date, file: "x.txt".into(), sha256: [1; 32], numbers: 5, last_change: None }
    }

    #[test]
    fn registry_reports_days_until_oldest_list_expires() {
        let fake = FakeCluster::bootstrapped();
        let id = fake.snapshot().catalog.registry_named("federal").expect("registry exists").id;
        let Decision::Version { id: version, .. } =
            fake.change(Change::BeginVersion { registry: id, import_id: 1, now_ms: 5 })
        else {
            panic!("expected a new version");
        };
        let areas = [("201", date(2026, 11, 1)), ("202", date(2026, 10, 22))];
        let areas = areas.map(|(area, list_date)| (area.parse().expect("valid area code"), source(list_date)));
        let content = ContentSummary {
            coverage: Coverage::Areas(areas.into()),
            numbers: 10,
            by_area: BTreeMap::new(),
            checksum: 0,
            additions: Default::default(),
            unconfirmed: BTreeSet::new(),
            report: ImportReport { added: 10, ..ImportReport::default() },
        };
        fake.change(Change::SealVersion { registry: id, version, content });
        fake.change(Change::Activate { registry: id, version, from: None, now_ms: 9 });
        let snapshot = fake.snapshot();
        let registry = &snapshot.catalog.registries[&id];
        for (today, stale_in) in [(date(2026, 11, 21), 1), (date(2026, 11, 22), 0), (date(2026, 11, 25), -3)] {
            let message = registry_to_proto_at(&snapshot.catalog, registry, Detail::Full, CheckTime { today, ms: 10 });
            assert_eq!(message.stale_in_days, Some(stale_in), "{today}");
            assert_eq!(message.oldest_list_date, "2026-10-22");
        }
        let now = CheckTime { today: date(2026, 11, 21), ms: 10 };
        let full = registry_to_proto_at(&snapshot.catalog, registry, Detail::Full, now);
        assert_eq!((full.state.as_str(), full.versions.len(), full.coverage.len()), ("active", 1, 2));
        let message = &full.versions[0];
        assert!(message.active && message.state == "active" && message.areas == 2 && message.coverage.len() == 2);
        assert_eq!((message.age_days, message.report.as_ref().map(|report| report.added)), (Some(30), Some(10)));
        let brief = registry_to_proto_at(&snapshot.catalog, registry, Detail::Brief, now);
        assert!(brief.versions[0].coverage.is_empty() && brief.coverage.len() == 2);
        let empty = snapshot.catalog.registry_named("internal").expect("registry exists");
        assert_eq!(registry_to_proto_at(&snapshot.catalog, empty, Detail::Full, now).stale_in_days, None);
    }
}
