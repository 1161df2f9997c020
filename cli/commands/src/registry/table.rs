//! Prints registries (the sources of listed numbers) as text tables. `edition` is a registry's resource version, and a
//! waiver excuses it from covering some area codes.

use anyhow::Result;
use dnc_proto::v1::{Percent, Registry, RegistrySettings, RegistryVersion, SyncRecord, Waiver};
use jiff::Timestamp;

use crate::{output, sanitize};

/// Further area codes are only counted.
const MAX_AREAS_SHOWN: usize = 4;

/// Prints one row for each registry.
pub fn print_list(registries: &[Registry]) -> Result<()> {
    let rows: Vec<Vec<String>> = registries
        .iter()
        .map(|registry| {
            vec![
                registry.name.clone(),
                registry.r#type.clone(),
                registry.jurisdiction.clone(),
                registry.state.clone(),
                sanitize(&registry.owner),
                format!("{} days", registry.max_age_days),
                registry.stale_in_days.map_or_else(|| "-".into(), format_expiry),
                if registry.active_version == 0 { "-".into() } else { registry.active_version.to_string() },
                if registry.active_version == 0 { "-".into() } else { output::thousands(registry.numbers) },
                format_coverage(registry),
            ]
        })
        .collect();
    let header =
        ["NAME", "TYPE", "JURISDICTION", "STATE", "OWNER", "MAX AGE", "EXPIRES", "VERSION", "NUMBERS", "COVERS"];
    output::Table::new(&header, rows).keep_blanks().print()
}

/// Prints a registry's summary, settings and versions.
pub fn print_details(registry: &Registry) -> Result<()> {
    print_list(std::slice::from_ref(registry))?;
    output::line("")?;
    let empty = RegistrySettings::default();
    let settings = registry.settings.as_ref().unwrap_or(&empty);
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    let number = |number: Option<u32>| number.map_or_else(|| "-".into(), |number| number.to_string());
    let schedule = settings.schedule.as_ref().filter(|schedule| !schedule.cron.is_empty());
    let rows = [
        ("ID", registry.id.to_string()),
        ("edition", registry.edition.to_string()),
        ("created", format_time(registry.created_at.as_ref())),
        ("versions kept", number(settings.keep_versions)),
        (
            "guard",
            format!("max shrink {}, max growth {}", format_limit(settings.shrink), format_limit(settings.growth)),
        ),
        ("max list age", {
            let grace = settings.grace_days.filter(|days| *days > 0);
            let grace = grace.map(|days| format!(", or until {days} days after its quarter")).unwrap_or_default();
            with_source(format!("{} days{grace}", number(settings.max_age_days)), &registry.max_age_source)
        }),
        ("EBR period", {
            let (purchase, inquiry) = (number(settings.purchase_months), number(settings.inquiry_months));
            with_source(
                format!("{purchase} months after a purchase, {inquiry} after an inquiry"),
                &registry.relationship_source,
            )
        }),
        ("format", text(&settings.format)),
        ("mapping", text(&settings.mapping)),
        ("CSV column", text(&settings.csv_column)),
        ("default country", number(settings.default_country)),
        ("file name pattern", text(&settings.file_names)),
        ("file coverage", text(&settings.covers)),
        ("source URL", text(&settings.url)),
        ("lookup URL", text(&settings.lookup_url)),
        ("provider API key", if registry.has_key { "stored".into() } else { "-".into() }),
        (
            "schedule",
            schedule.map_or_else(|| "-".into(), |schedule| format!("{} ({})", schedule.cron, schedule.time_zone)),
        ),
        ("next sync", format_time(registry.next_sync.as_ref())),
        ("last sync", registry.last_sync.as_ref().map_or_else(|| "-".into(), format_sync)),
        ("requests per second", number(settings.rate_limit)),
        ("subscription account", text(&settings.subscription_account)),
        ("accessed by", text(&settings.accessed_by)),
        ("campaign", text(&settings.campaign)),
        ("waivers", format_waivers(settings)),
    ];
    let set = rows.into_iter().filter(|(_, value)| !["", "-"].contains(&value.as_str()));
    output::table(&["SETTING", "VALUE"], set.map(|(name, value)| [name.to_owned(), value]))?;
    crate::advice::notes(&registry.diagnostics, &registry.notes).iter().for_each(output::note);
    if registry.versions.is_empty() {
        return Ok(());
    }
    output::line("")?;
    let rows = registry.versions.iter().map(version_row);
    output::table(&["VERSION", "STATE", "NUMBERS", "ADDED", "REMOVED", "LIST DATE", "COVERS", "ACTIVE SINCE"], rows)
}

/// Appends the source of a value that is a state-specific default.
fn with_source(value: String, source: &str) -> String {
    if source.is_empty() { value } else { format!("{value} (default; {source})") }
}

fn format_waivers(settings: &RegistrySettings) -> String {
    let abbreviate = |areas: &[String]| {
        let more = areas.len().checked_sub(MAX_AREAS_SHOWN).filter(|more| *more > 0).map(|more| format!("{more} more"));
        areas.iter().take(MAX_AREAS_SHOWN).cloned().chain(more).collect::<Vec<_>>().join(", ")
    };
    let format_waiver = |waiver: &Waiver| {
        let areas = if waiver.all { "all".into() } else { abbreviate(&waiver.areas) };
        let exceptions =
            if waiver.except.is_empty() { String::new() } else { format!(" except {}", abbreviate(&waiver.except)) };
        format!("{areas}{exceptions} ({})", waiver.because)
    };
    let waivers = settings.waivers.iter().flat_map(|waivers| &waivers.waivers);
    waivers.map(format_waiver).collect::<Vec<_>>().join("; ")
}

fn version_row(version: &RegistryVersion) -> Vec<String> {
    let report = |field: fn(&dnc_proto::v1::LoadReport) -> u64| {
        version.report.as_ref().map_or_else(|| "-".into(), |report| output::thousands(field(report)))
    };
    vec![
        version.id.to_string(),
        version.state.clone(),
        output::thousands(version.numbers),
        report(|report| report.added),
        report(|report| report.dropped),
        version.oldest_list_date.clone(),
        if version.covers_everywhere {
            "everywhere".into()
        } else {
            crate::output::counted(version.areas.into(), "area")
        },
        format_time(version.activated_at.as_ref()),
    ]
}

fn format_coverage(registry: &Registry) -> String {
    if registry.covers_everywhere {
        let is_official = ["federal", "state"].contains(&registry.r#type.as_str());
        return if is_official { format!("all of {}", registry.jurisdiction) } else { "everywhere".into() };
    }
    let areas = &registry.coverage;
    let labels = areas.iter().take(MAX_AREAS_SHOWN).map(|area| format!("{} ({})", area.area, area.list_date));
    let more = areas.len().checked_sub(MAX_AREAS_SHOWN).filter(|more| *more > 0).map(|more| format!("{more} more"));
    let labels: Vec<String> = labels.chain(more).collect();
    if labels.is_empty() { "-".into() } else { labels.join(", ") }
}

fn format_sync(sync: &SyncRecord) -> String {
    let message = if sync.message.is_empty() { String::new() } else { format!(": {}", sync.message) };
    format!(
        "{} at {}, {} added, {} removed{message}",
        sync.outcome,
        format_time(sync.completed_at.as_ref()),
        output::thousands(sync.added),
        output::thousands(sync.removed),
    )
}

fn format_expiry(days: i32) -> String {
    if days < 0 { "yes".into() } else { format!("{} left", crate::output::counted(days.unsigned_abs().into(), "day")) }
}

fn format_limit(percent: Option<Percent>) -> String {
    let limit = percent.and_then(|percent| percent.limit);
    limit.map_or_else(|| "unlimited".into(), |limit| format!("{limit}%"))
}

fn format_time(time: Option<&prost_types::Timestamp>) -> String {
    let time = time.and_then(|time| Timestamp::new(time.seconds, time.nanos).ok());
    time.map_or_else(|| "-".into(), |time| time.strftime("%Y-%m-%d %H:%M UTC").to_string())
}
