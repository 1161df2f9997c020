//! Validates the registry settings in a request and merges them into existing settings. Every error names the invalid
//! field. No I/O.
//!
//! `guard` limits how much an import may shrink or grow the list, `reading` has the parser options, `sync_adds` makes
//! downloads add to the list instead of replacing it, and `waivers` are area codes that the registry need not cover.

use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::number::area::AreaSet;
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_core::policy::{LAW, ListDefaults, RelationshipMonths};
use dnc_core::registry::{
    ChangeLimits, FetchSettings, ParseSettings, Regions, RegistryKind, Schedule as StoredSchedule, Settings,
    SubscriptionAccount,
};
use dnc_files::Mapping;
use dnc_proto::v1;

use super::waivers;
use crate::import::request;
use crate::schedule::{self, Schedule, ScheduleError};

const MAX_JURISDICTION_BYTES: usize = 64;
const MAX_COLUMN_NAME_BYTES: usize = 128;
/// Long enough for the `covers` setting to list every area.
const MAX_COVERS_BYTES: usize = 12_000;
const MAX_URL_BYTES: usize = 2_048;
/// The upper bound of the `max_age_days` setting.
const MAX_AGE_DAYS: u16 = 366;
const MAX_KEEP_VERSIONS: u8 = 20;
/// The upper bound of the `guard.growth_percent` setting.
const MAX_GROWTH_PERCENT: u32 = 1_000_000;
/// The upper bound of `rate_limit`, in requests per second to a list's source.
const MAX_RATE_LIMIT: u16 = 1_000;
/// Replaced by the phone number in a lookup URL.
const NUMBER_PLACEHOLDER: &str = "{number}";
const SOURCE_SCHEMES: [&str; 5] = ["file", "http", "https", "s3", "sftp"];
const LOOKUP_SCHEMES: [&str; 2] = ["http", "https"];

/// Applies the fields that are set in `requested` to `base`. The stored API key is unchanged: the caller handles a new
/// one.
pub fn merge(base: &Settings, requested: &v1::RegistrySettings, kind: RegistryKind) -> Result<Settings, InvalidField> {
    let jurisdiction = requested.jurisdiction.clone().unwrap_or_else(|| base.jurisdiction.clone());
    InvalidField::check_len("jurisdiction", &jurisdiction, MAX_JURISDICTION_BYTES)?;
    let fetch = merge_fetch_settings(base.fetch.as_ref(), requested)?;
    if fetch.is_some() && kind.is_internal() {
        return Err(InvalidField::new(
            "url",
            format!("a registry of type {kind} cannot be synced from a URL: its entries are added individually"),
        )
        .with_code("not_for_registry_type"));
    }
    let mut settings = Settings {
        schedule: merge_schedule(base, requested, fetch.as_ref(), kind, &jurisdiction)?,
        jurisdiction,
        enabled: requested.enabled.unwrap_or(base.enabled),
        max_age_days: bounded("max_age_days", requested.max_age_days, base.max_age_days, 1, max_age_limit(kind))?,
        grace_days: merge_grace_days(base, requested, kind)?,
        keep_versions: bounded("keep_versions", requested.keep_versions, base.keep_versions, 1, MAX_KEEP_VERSIONS)?,
        guard: ChangeLimits {
            shrink_percent: percent("guard.shrink_percent", requested.shrink, base.guard.shrink_percent, 100)?,
            growth_percent: percent(
                "guard.growth_percent",
                requested.growth,
                base.guard.growth_percent,
                MAX_GROWTH_PERCENT,
            )?,
        },
        exemption_months: RelationshipMonths {
            purchase: bounded(
                "exemption_months.purchase",
                requested.purchase_months,
                base.exemption_months.purchase,
                0,
                RelationshipMonths::MAX,
            )?,
            inquiry: bounded(
                "exemption_months.inquiry",
                requested.inquiry_months,
                base.exemption_months.inquiry,
                0,
                RelationshipMonths::MAX,
            )?,
        },
        reading: merge_parse_settings(base, requested, kind)?,
        fetch,
        rate_limit: bounded("rate_limit", requested.rate_limit, base.rate_limit, 1, MAX_RATE_LIMIT)?,
        sync_adds: check_sync_adds(requested.sync_adds.unwrap_or(base.sync_adds), kind)?,
        waivers: base.waivers.clone(),
        subscription: SubscriptionAccount {
            account: merge_text("subscription_account", &requested.subscription_account, &base.subscription.account)?,
            accessed_by: merge_text("accessed_by", &requested.accessed_by, &base.subscription.accessed_by)?,
            campaign: merge_text("campaign", &requested.campaign, &base.subscription.campaign)?,
        },
    };
    update_jurisdiction_defaults(base, requested, kind, &mut settings);
    match &requested.waivers {
        Some(requested) => Ok(Settings { waivers: waivers::parse(&requested.waivers, kind, &settings)?, ..settings }),
        None => Ok(settings),
    }
}

/// A new maximum age ends the grace period, which could otherwise outlast it unnoticed.
fn merge_grace_days(base: &Settings, requested: &v1::RegistrySettings, kind: RegistryKind) -> Result<u8, InvalidField> {
    let keeps_max_age = requested.max_age_days.is_none_or(|days| days == u32::from(base.max_age_days));
    let max = if kind == RegistryKind::State { ListDefaults::MAX_GRACE_DAYS } else { 0 };
    bounded("grace_days", requested.grace_days, if keeps_max_age { base.grace_days } else { 0 }, 0, max)
}

fn merge_text(field: &'static str, requested: &Option<String>, base: &str) -> Result<String, InvalidField> {
    let text = requested.as_deref().unwrap_or(base);
    InvalidField::check_len(field, text, MAX_ID_BYTES).map(|()| text.to_owned())
}

/// Returns the upper bound of `max_age_days` for a registry type.
fn max_age_limit(kind: RegistryKind) -> u16 {
    if let RegistryKind::LineType(file) = kind { file.max_age_days(MAX_AGE_DAYS) } else { MAX_AGE_DAYS }
}

/// Replaces values that still have the old jurisdiction's defaults with the new one's, such as after a change of
/// `default_country`.
fn update_jurisdiction_defaults(
    base: &Settings,
    requested: &v1::RegistrySettings,
    kind: RegistryKind,
    settings: &mut Settings,
) {
    // Only the country can differ here, so any law table will do.
    let [old, new] = [base, settings].map(|settings| settings.clone().with_jurisdiction_defaults(kind, &LAW));
    if requested.max_age_days.is_none() && base.max_age_days == old.max_age_days {
        settings.max_age_days = new.max_age_days;
    }
    if requested.purchase_months.is_none() && base.exemption_months.purchase == old.exemption_months.purchase {
        settings.exemption_months.purchase = new.exemption_months.purchase;
    }
    if requested.inquiry_months.is_none() && base.exemption_months.inquiry == old.exemption_months.inquiry {
        settings.exemption_months.inquiry = new.exemption_months.inquiry;
    }
}

/// Converts a jurisdiction's name to its code. State and federal registries reject an unknown one, because they would
/// get the defaults of US federal law.
pub fn resolve_jurisdiction(kind: RegistryKind, text: &str) -> Result<String, InvalidField> {
    InvalidField::check_len("jurisdiction", text, MAX_JURISDICTION_BYTES)?;
    let is_known =
        Jurisdiction::for_registry(kind, &Settings { jurisdiction: text.into(), ..Settings::default() }).is_some();
    let (resolved, expected) = match kind {
        _ if is_known || text.trim().is_empty() => return Ok(text.into()),
        // Released clients send `US` by default.
        RegistryKind::State if text == "US" => return Ok(text.into()),
        RegistryKind::State => (Jurisdiction::state_named(text), "a state or province, such as FL, Florida or CA-ON"),
        RegistryKind::Federal => (Jurisdiction::country_named(text), "a country code, such as US, CA or GB"),
        _ => return Ok(text.into()),
    };
    resolved
        .map(|jurisdiction| jurisdiction.to_string())
        .ok_or_else(|| InvalidField::new("jurisdiction", format!("must be {expected}")))
}

/// Returns whether the new URLs would send the stored API key to a different origin.
pub fn changes_origin(before: &FetchSettings, after: &FetchSettings) -> bool {
    let differs = |old: &str, new: &str| !new.is_empty() && origin(old) != origin(new);
    // The key belongs to the list URL's origin. The lookup URL may use that origin, or keep its previous one.
    differs(&before.url, &after.url)
        || (differs(&before.lookup_url, &after.lookup_url) && differs(&after.url, &after.lookup_url))
}

/// Returns the scheme and authority of a URL.
fn origin(url: &str) -> &str {
    let host = url.find("://").map_or(0, |offset| offset + 3);
    let end = url[host..].find(['/', '?', '#']).map_or(url.len(), |offset| host + offset);
    &url[..end]
}

fn merge_parse_settings(
    before: &Settings,
    requested: &v1::RegistrySettings,
    kind: RegistryKind,
) -> Result<ParseSettings, InvalidField> {
    let base = &before.reading;
    let format = match requested.format.as_deref() {
        None => base.format,
        Some("") => None,
        Some(name) => Some(name.parse().map_err(|error| InvalidField::new("reading.format", format!("{error}")))?),
    };
    let mapping = match requested.mapping.as_deref() {
        None => base.mapping.clone(),
        Some("") => String::new(),
        Some(text) => canonical_json(&request::parse_mapping("reading.mapping", text)?),
    };
    let csv_column = requested.csv_column.clone().unwrap_or_else(|| base.csv_column.clone());
    InvalidField::check_len("reading.csv_column", &csv_column, MAX_COLUMN_NAME_BYTES)?;
    let national_digits = match requested.national_digits {
        None => base.national_digits,
        Some(0) => None,
        Some(_) => Some(bounded("reading.national_digits", requested.national_digits, 0, 4, 14)?),
    };
    let default_country = bounded("reading.default_country", requested.default_country, base.default_country, 1, 999)?;
    let names = match requested.file_names.as_deref() {
        None => base.names.clone(),
        Some("") => None,
        Some(text) => Some(text.parse().map_err(|error| InvalidField::new("reading.file_names", format!("{error}")))?),
    };
    let covers = match requested.covers.as_deref() {
        None => base.covers.clone(),
        Some("") => None,
        Some(text) => {
            let jurisdiction = requested.jurisdiction.clone().unwrap_or_else(|| before.jurisdiction.clone());
            let reading = ParseSettings { default_country, ..ParseSettings::default() };
            Some(parse_covers(text, kind, &Settings { jurisdiction, reading, ..Settings::default() })?)
        }
    };
    Ok(ParseSettings { format, mapping, csv_column, default_country, national_digits, names, covers })
}

/// Parses the `covers` setting, which is the default coverage of a registry's files.
fn parse_covers(text: &str, kind: RegistryKind, settings: &Settings) -> Result<AreaSet, InvalidField> {
    let invalid = |error: String| InvalidField::new("reading.covers", error);
    InvalidField::check_len("reading.covers", text, MAX_COVERS_BYTES)?;
    if kind.is_internal() {
        return Err(invalid(format!(
            "a registry of type {kind} has no list files: its entries are added individually"
        )));
    }
    if text.trim().eq_ignore_ascii_case("all") {
        return Ok(AreaSet::All);
    }
    let parts: Vec<&str> = text.split(',').collect();
    let regions = Regions::parse(&parts, kind, settings).and_then(|regions| regions.check_jurisdiction(kind, settings));
    let regions = regions.map_err(|error| invalid(error.to_string()).with_code("invalid_area"))?;
    Ok(if regions.whole_jurisdiction { AreaSet::All } else { AreaSet::Only(regions.areas) })
}

/// Serializes a mapping so that equal mappings have equal text.
fn canonical_json(mapping: &Mapping) -> String {
    serde_json::to_string(mapping).expect("a mapping has only string keys")
}

fn merge_fetch_settings(
    base: Option<&FetchSettings>,
    requested: &v1::RegistrySettings,
) -> Result<Option<FetchSettings>, InvalidField> {
    let base_value = |field: fn(&FetchSettings) -> &String| base.map(field).cloned().unwrap_or_default();
    let url = requested.url.clone().unwrap_or_else(|| base_value(|fetch| &fetch.url));
    if url.is_empty() {
        for (field, value) in [("lookup_url", &requested.lookup_url), ("api_key", &requested.api_key)] {
            if value.as_ref().is_some_and(|text| !text.is_empty()) {
                return Err(InvalidField::new(field, "requires a url"));
            }
        }
        return Ok(None);
    }
    check_url("url", &url, &SOURCE_SCHEMES)?;
    let lookup_url = requested.lookup_url.clone().unwrap_or_else(|| base_value(|fetch| &fetch.lookup_url));
    if !lookup_url.is_empty() {
        check_url("lookup_url", &lookup_url, &LOOKUP_SCHEMES)?;
        if lookup_url.matches(NUMBER_PLACEHOLDER).count() != 1 || origin(&lookup_url).contains(NUMBER_PLACEHOLDER) {
            return Err(InvalidField::new(
                "lookup_url",
                format!("must contain {NUMBER_PLACEHOLDER} once, after the host"),
            ));
        }
    }
    Ok(Some(FetchSettings { url, lookup_url, key: base.and_then(|fetch| fetch.key.clone()) }))
}

fn check_url(field: &'static str, url: &str, schemes: &[&str]) -> Result<(), InvalidField> {
    InvalidField::check_len(field, url, MAX_URL_BYTES)?;
    let invalid_scheme = || InvalidField::new(field, format!("must start with one of {}://", schemes.join("://, ")));
    let (scheme, rest) = url.split_once("://").ok_or_else(invalid_scheme)?;
    if !schemes.contains(&scheme) {
        return Err(invalid_scheme());
    }
    if !url.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(InvalidField::new(field, "contains a character that is not allowed in a URL"));
    }
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    if scheme == "file" {
        if !authority.is_empty() || rest.len() < 2 {
            return Err(InvalidField::new(field, "a directory needs an absolute path, such as file:///lists"));
        }
        return Ok(());
    }
    let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
    if host.is_empty() || host.starts_with(':') {
        return Err(InvalidField::new(field, "has no host"));
    }
    if user.contains(':') {
        return Err(InvalidField::new(
            field,
            "must not contain a password: set it as api_key, which is stored encrypted",
        ));
    }
    Ok(())
}

fn merge_schedule(
    base: &Settings,
    requested: &v1::RegistrySettings,
    fetch: Option<&FetchSettings>,
    kind: RegistryKind,
    jurisdiction: &str,
) -> Result<Option<StoredSchedule>, InvalidField> {
    let spec = requested.schedule.as_ref().map(|spec| (spec.cron.trim(), spec.time_zone.trim()));
    match (spec, fetch) {
        (Some(("", "")), _) => Ok(None),
        (Some(_), None) => Err(InvalidField::new("schedule", "requires a url")),
        (Some((cron, time_zone)), Some(_)) => {
            Schedule::parse(cron, time_zone).map_err(|error| {
                let field =
                    if error == ScheduleError::UnknownTimeZone { "schedule.time_zone" } else { "schedule.cron" };
                InvalidField::new(field, error.to_string())
            })?;
            Ok(Some(StoredSchedule { cron: cron.into(), time_zone: time_zone.into() }))
        }
        (None, None) => Ok(None),
        // A registry that gains a source URL gets the default schedule.
        (None, Some(_)) if base.fetch.is_none() => Ok(Some(schedule::default_for(kind, jurisdiction))),
        (None, Some(_)) => Ok(base.schedule.clone()),
    }
}

fn check_sync_adds(requested: bool, kind: RegistryKind) -> Result<bool, InvalidField> {
    if requested && !kind.accepts_additions() {
        return Err(InvalidField::new(
            "sync_adds",
            format!(
                "not allowed for a registry of type {kind}: its lists always replace the area codes that they cover"
            ),
        )
        .with_code("not_for_registry_type"));
    }
    Ok(requested)
}

fn bounded<T>(field: &'static str, requested: Option<u32>, base: T, min: T, max: T) -> Result<T, InvalidField>
where
    T: Copy + PartialOrd + std::fmt::Display + TryFrom<u32>,
{
    let Some(requested) = requested else {
        return Ok(base);
    };
    let in_range = T::try_from(requested).ok().filter(|value| min <= *value && *value <= max);
    in_range.ok_or_else(|| InvalidField::new(field, format!("must be {min} to {max}")))
}

fn percent(
    field: &'static str,
    requested: Option<v1::Percent>,
    base: Option<u32>,
    max: u32,
) -> Result<Option<u32>, InvalidField> {
    match requested {
        None => Ok(base),
        Some(v1::Percent { limit: None }) => Ok(None),
        Some(v1::Percent { limit }) => bounded(field, limit, 0, 0, max).map(Some),
    }
}

#[cfg(test)]
mod tests;
