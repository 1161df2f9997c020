//! The details of a registry's settings, versions and syncs, for the records of catalog changes.

use dnc_clock::format_rfc3339;
use dnc_core::base::ids::{RegistryId, VersionId};
use dnc_core::catalog::Catalog;
use dnc_core::hex;
use dnc_core::registry::{Coverage, RegistryKind, Settings, SubscriptionAccount, SyncRecord};
use dnc_proof::facts::RecordOutcome;
use dnc_remote::Location;

use super::{MISSING_FIELDS, comma_list, json, missing_fields, or_empty};

pub(super) fn with_settings(outcome: RecordOutcome, settings: &Settings) -> RecordOutcome {
    let source = settings.fetch.as_ref().and_then(|fetch| Location::parse(&fetch.url).ok());
    outcome
        .with("enabled", settings.enabled)
        .with("jurisdiction", &settings.jurisdiction)
        .with("max_age_days", settings.max_age_days)
        .with("grace_days", or_empty(Some(settings.grace_days).filter(|days| *days > 0)))
        .with("months_after_purchase", settings.exemption_months.purchase)
        .with("months_after_inquiry", settings.exemption_months.inquiry)
        .with("source", or_empty(source))
        .with("schedule", or_empty(settings.schedule.as_ref().map(|schedule| &schedule.cron)))
        .with("waivers", if settings.waivers.is_empty() { String::new() } else { json(&settings.waivers) })
}

/// Adds the account under which a registry's lists are obtained. 16 CFR 310.5 requires it for the National DNC
/// Registry.
pub(super) fn with_subscription(outcome: RecordOutcome, catalog: &Catalog, registry: RegistryId) -> RecordOutcome {
    let Some(registry) = catalog.registries.get(&registry) else { return outcome };
    let SubscriptionAccount { account, accessed_by, campaign } = &registry.settings.subscription;
    let fields = [("subscription_account", account), ("accessed_by", accessed_by), ("campaign", campaign)];
    let missing = fields.iter().filter(|(_, text)| text.is_empty()).map(|(name, _)| name);
    let missing = (registry.kind == RegistryKind::Federal).then(|| missing_fields(missing));
    fields
        .iter()
        .fold(outcome, |outcome, (name, text)| outcome.with(name, text))
        .with(MISSING_FIELDS, or_empty(missing))
}

/// Adds a version's size, coverage and source files, if the version is still in the catalog.
pub(super) fn with_content(
    outcome: RecordOutcome,
    catalog: &Catalog,
    registry: RegistryId,
    version: VersionId,
) -> RecordOutcome {
    let Some(content) = catalog.registries.get(&registry).and_then(|entry| entry.versions.get(&version)?.content())
    else {
        return outcome;
    };
    let (covers, sources) = match &content.coverage {
        Coverage::Everywhere(source) => ("everywhere".into(), vec![source]),
        Coverage::Areas(areas) => (comma_list(areas.keys()), areas.values().collect()),
    };
    let files = sources.iter().map(|source| format!("{} {} {}", source.list_date, hex(&source.sha256), source.file));
    let files: std::collections::BTreeSet<String> = files.collect();
    outcome.with("numbers", content.numbers).with("covers", covers).with("files", comma_list(files))
}

pub(super) fn with_sync(outcome: RecordOutcome, record: &SyncRecord) -> RecordOutcome {
    outcome
        .with("trigger", record.trigger.as_str())
        .with("started_at", format_rfc3339(record.started_ms))
        .with("completed_at", format_rfc3339(record.completed_ms))
        .with("status", record.outcome.as_str())
        .with("added", record.added)
        .with("removed", record.removed)
        .with("unchanged", record.unchanged)
        .with("version", or_empty(record.version))
        .with("message", &record.message)
}
