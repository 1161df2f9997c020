//! What a request says of a registry's settings, laid over those that it is made from. Pure; every bad field is refused
//! by its name.

use dnc_core::exemption::Months;
use dnc_core::failure::{Invalid, MAX_ID_BYTES};
use dnc_core::place::{Place, Regions};
use dnc_core::registry::{Fetch, Guard, Reading, RegistryKind, Schedule as Stored, Settings, Subscription};
use dnc_core::tenant::AreaSet;
use dnc_files::Mapping;
use dnc_proto::v1;

use super::waivers;
use crate::import::request;
use crate::schedule::{self, BadSchedule, Schedule};

/// Longest jurisdiction, bytes.
const MAX_JURISDICTION: usize = 64;
/// Longest name of a column, bytes.
const MAX_COLUMN: usize = 128;
/// Longest text of areas, bytes: more than all that there are.
const MAX_COVERS: usize = 12_000;
/// Longest URL, bytes.
const MAX_URL: usize = 2_048;
/// Most days that a list may be old.
const MAX_AGE_DAYS: u16 = 366;
/// Most versions that are kept.
const MAX_KEPT: u8 = 20;
/// Most months that a business relationship lasts.
const MAX_MONTHS: u8 = 120;
/// Most percent that a list can grow before a guard stops it.
const MAX_GROWTH: u32 = 1_000_000;
/// Most requests a second to where a list comes from.
const MAX_RATE: u16 = 1_000;
/// What stands for a number in a look-up's URL.
const NUMBER: &str = "{number}";
/// Where lists can be fetched from.
const SCHEMES: [&str; 5] = ["file", "http", "https", "s3", "sftp"];
/// Where numbers can be looked up.
const LOOKUP_SCHEMES: [&str; 2] = ["http", "https"];

/// Lays what is given over the settings that it is made from. A provider's key stays what it is; whoever calls takes
/// care of a new one.
pub fn lay_over(base: &Settings, given: &v1::RegistrySettings, kind: RegistryKind) -> Result<Settings, Invalid> {
    let jurisdiction = given.jurisdiction.clone().unwrap_or_else(|| base.jurisdiction.clone());
    Invalid::limit("jurisdiction", &jurisdiction, MAX_JURISDICTION)?;
    let fetch = fetch(base.fetch.as_ref(), given)?;
    if fetch.is_some() && kind.is_live() {
        return Err(Invalid::new(
            "url",
            format!("a registry of type {kind} cannot be synced from a URL: its entries are added individually"),
        )
        .with_code("not_for_registry_type"));
    }
    let mut settings = Settings {
        schedule: schedule(base, given, fetch.as_ref(), kind, &jurisdiction)?,
        jurisdiction,
        enabled: given.enabled.unwrap_or(base.enabled),
        max_age_days: bounded("max_age_days", given.max_age_days, base.max_age_days, 1, longest_age(kind))?,
        keep_versions: bounded("keep_versions", given.keep_versions, base.keep_versions, 1, MAX_KEPT)?,
        guard: Guard {
            shrink_percent: percent("guard.shrink_percent", given.shrink, base.guard.shrink_percent, 100)?,
            growth_percent: percent("guard.growth_percent", given.growth, base.guard.growth_percent, MAX_GROWTH)?,
        },
        exemption_months: Months {
            purchase: bounded(
                "exemption_months.purchase",
                given.purchase_months,
                base.exemption_months.purchase,
                0,
                MAX_MONTHS,
            )?,
            inquiry: bounded(
                "exemption_months.inquiry",
                given.inquiry_months,
                base.exemption_months.inquiry,
                0,
                MAX_MONTHS,
            )?,
        },
        reading: reading(base, given, kind)?,
        fetch,
        rate_limit: bounded("rate_limit", given.rate_limit, base.rate_limit, 1, MAX_RATE)?,
        sync_adds: sync_adds(given.sync_adds.unwrap_or(base.sync_adds), kind)?,
        waivers: base.waivers.clone(),
        subscription: Subscription {
            account: short_text("subscription_account", &given.subscription_account, &base.subscription.account)?,
            accessed_by: short_text("accessed_by", &given.accessed_by, &base.subscription.accessed_by)?,
            campaign: short_text("campaign", &given.campaign, &base.subscription.campaign)?,
        },
    };
    follow_place(base, given, kind, &mut settings);
    match &given.waivers {
        Some(given) => Ok(Settings { waivers: waivers::read(&given.waivers, kind, &settings)?, ..settings }),
        None => Ok(settings),
    }
}

fn short_text(field: &'static str, given: &Option<String>, base: &str) -> Result<String, Invalid> {
    let text = given.as_deref().unwrap_or(base);
    Invalid::limit(field, text, MAX_ID_BYTES).map(|()| text.to_owned())
}

/// The greatest maximum age that a registry of this type can have.
fn longest_age(kind: RegistryKind) -> u16 {
    if let RegistryKind::LineType(file) = kind { file.max_age_days(MAX_AGE_DAYS) } else { MAX_AGE_DAYS }
}

/// Values that are still the defaults of the old country become those of the new one, such as after a change of `default_country`.
fn follow_place(base: &Settings, given: &v1::RegistrySettings, kind: RegistryKind, settings: &mut Settings) {
    let (old, new) = (base.clone().with_defaults_of_place(kind), settings.clone().with_defaults_of_place(kind));
    if given.max_age_days.is_none() && base.max_age_days == old.max_age_days {
        settings.max_age_days = new.max_age_days;
    }
    if given.purchase_months.is_none() && base.exemption_months.purchase == old.exemption_months.purchase {
        settings.exemption_months.purchase = new.exemption_months.purchase;
    }
    if given.inquiry_months.is_none() && base.exemption_months.inquiry == old.exemption_months.inquiry {
        settings.exemption_months.inquiry = new.exemption_months.inquiry;
    }
}

/// The code for a jurisdiction that is given by name. A state's or a country's registry rejects one that is unknown, because its
/// defaults would be those of US federal law.
pub fn resolve_jurisdiction(kind: RegistryKind, text: &str) -> Result<String, Invalid> {
    Invalid::limit("jurisdiction", text, MAX_JURISDICTION)?;
    let is_known = Place::of_registry(kind, &Settings { jurisdiction: text.into(), ..Settings::default() }).is_some();
    let (named, expected) = match kind {
        _ if is_known || text.trim().is_empty() => return Ok(text.into()),
        // Released clients send `US` by default.
        RegistryKind::State if text == "US" => return Ok(text.into()),
        RegistryKind::State => (Place::state_named(text), "a state or province, such as FL, Florida or CA-ON"),
        RegistryKind::Federal => (Place::country_named(text), "a country code, such as US, CA or GB"),
        _ => return Ok(text.into()),
    };
    named.map(|place| place.to_string()).ok_or_else(|| Invalid::new("jurisdiction", format!("must be {expected}")))
}

/// Whether a key that was given for one place would now be sent to another one.
pub fn moves(before: &Fetch, after: &Fetch) -> bool {
    let elsewhere = |old: &str, new: &str| !new.is_empty() && place(old) != place(new);
    // Keys are for the list's place; a look-up may be at that place too, or where it was before.
    elsewhere(&before.url, &after.url)
        || (elsewhere(&before.lookup_url, &after.lookup_url) && elsewhere(&after.url, &after.lookup_url))
}

/// Scheme and host of a URL.
fn place(url: &str) -> &str {
    let host = url.find("://").map_or(0, |at| at + 3);
    let end = url[host..].find(['/', '?', '#']).map_or(url.len(), |at| host + at);
    &url[..end]
}

fn reading(before: &Settings, given: &v1::RegistrySettings, kind: RegistryKind) -> Result<Reading, Invalid> {
    let base = &before.reading;
    let format = match given.format.as_deref() {
        None => base.format,
        Some("") => None,
        Some(word) => Some(word.parse().map_err(|why| Invalid::new("reading.format", format!("{why}")))?),
    };
    let mapping = match given.mapping.as_deref() {
        None => base.mapping.clone(),
        Some("") => String::new(),
        Some(text) => normal(&request::mapping("reading.mapping", text)?),
    };
    let csv_column = given.csv_column.clone().unwrap_or_else(|| base.csv_column.clone());
    Invalid::limit("reading.csv_column", &csv_column, MAX_COLUMN)?;
    let national_digits = match given.national_digits {
        None => base.national_digits,
        Some(0) => None,
        Some(_) => Some(bounded("reading.national_digits", given.national_digits, 0, 4, 14)?),
    };
    let default_country = bounded("reading.default_country", given.default_country, base.default_country, 1, 999)?;
    let names = match given.file_names.as_deref() {
        None => base.names.clone(),
        Some("") => None,
        Some(text) => Some(text.parse().map_err(|why| Invalid::new("reading.file_names", format!("{why}")))?),
    };
    let covers = match given.covers.as_deref() {
        None => base.covers.clone(),
        Some("") => None,
        Some(text) => {
            let jurisdiction = given.jurisdiction.clone().unwrap_or_else(|| before.jurisdiction.clone());
            let reading = Reading { default_country, ..Reading::default() };
            Some(covers(text, kind, &Settings { jurisdiction, reading, ..Settings::default() })?)
        }
    };
    Ok(Reading { format, mapping, csv_column, default_country, national_digits, names, covers })
}

/// What the files of a registry cover, as it is set.
fn covers(text: &str, kind: RegistryKind, settings: &Settings) -> Result<AreaSet, Invalid> {
    let invalid = |why: String| Invalid::new("reading.covers", why);
    Invalid::limit("reading.covers", text, MAX_COVERS)?;
    if kind.is_live() {
        return Err(invalid(format!(
            "a registry of type {kind} has no list files: its entries are added individually"
        )));
    }
    if text.trim().eq_ignore_ascii_case("all") {
        return Ok(AreaSet::All);
    }
    let parts: Vec<&str> = text.split(',').collect();
    let regions = Regions::read(&parts, kind, settings).and_then(|regions| regions.within(kind, settings));
    let regions = regions.map_err(|why| invalid(why.to_string()).with_code("invalid_area"))?;
    Ok(if regions.whole { AreaSet::All } else { AreaSet::These(regions.areas) })
}

/// The same mapping is always the same text.
fn normal(mapping: &Mapping) -> String {
    serde_json::to_string(mapping).expect("a mapping has only text for keys")
}

fn fetch(base: Option<&Fetch>, given: &v1::RegistrySettings) -> Result<Option<Fetch>, Invalid> {
    let before = |of: fn(&Fetch) -> &String| base.map(of).cloned().unwrap_or_default();
    let url = given.url.clone().unwrap_or_else(|| before(|fetch| &fetch.url));
    if url.is_empty() {
        for (field, said) in [("lookup_url", &given.lookup_url), ("api_key", &given.api_key)] {
            if said.as_ref().is_some_and(|text| !text.is_empty()) {
                return Err(Invalid::new(field, "requires a url"));
            }
        }
        return Ok(None);
    }
    check_url("url", &url, &SCHEMES)?;
    let lookup_url = given.lookup_url.clone().unwrap_or_else(|| before(|fetch| &fetch.lookup_url));
    if !lookup_url.is_empty() {
        check_url("lookup_url", &lookup_url, &LOOKUP_SCHEMES)?;
        if lookup_url.matches(NUMBER).count() != 1 || place(&lookup_url).contains(NUMBER) {
            return Err(Invalid::new("lookup_url", format!("must contain {NUMBER} once, after the host")));
        }
    }
    Ok(Some(Fetch { url, lookup_url, key: base.and_then(|fetch| fetch.key.clone()) }))
}

fn check_url(field: &'static str, url: &str, schemes: &[&str]) -> Result<(), Invalid> {
    Invalid::limit(field, url, MAX_URL)?;
    let named = || Invalid::new(field, format!("must start with one of {}://", schemes.join("://, ")));
    let (scheme, rest) = url.split_once("://").ok_or_else(named)?;
    if !schemes.contains(&scheme) {
        return Err(named());
    }
    if !url.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(Invalid::new(field, "contains a character that is not allowed in a URL"));
    }
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    if scheme == "file" {
        if !authority.is_empty() || rest.len() < 2 {
            return Err(Invalid::new(field, "a directory needs an absolute path, such as file:///lists"));
        }
        return Ok(());
    }
    let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
    if host.is_empty() || host.starts_with(':') {
        return Err(Invalid::new(field, "has no host"));
    }
    if user.contains(':') {
        return Err(Invalid::new(field, "must not contain a password: set it as api_key, which is stored encrypted"));
    }
    Ok(())
}

fn schedule(
    base: &Settings,
    given: &v1::RegistrySettings,
    fetch: Option<&Fetch>,
    kind: RegistryKind,
    jurisdiction: &str,
) -> Result<Option<Stored>, Invalid> {
    let asked = given.schedule.as_ref().map(|asked| (asked.cron.trim(), asked.time_zone.trim()));
    match (asked, fetch) {
        (Some(("", "")), _) => Ok(None),
        (Some(_), None) => Err(Invalid::new("schedule", "requires a url")),
        (Some((cron, time_zone)), Some(_)) => {
            Schedule::parse(cron, time_zone).map_err(|why| {
                let field = if why == BadSchedule::Zone { "schedule.time_zone" } else { "schedule.cron" };
                Invalid::new(field, why.to_string())
            })?;
            Ok(Some(Stored { cron: cron.into(), time_zone: time_zone.into() }))
        }
        (None, None) => Ok(None),
        // What begins to be fetched is fetched at the usual time.
        (None, Some(_)) if base.fetch.is_none() => Ok(Some(schedule::usual(kind, jurisdiction))),
        (None, Some(_)) => Ok(base.schedule.clone()),
    }
}

fn sync_adds(given: bool, kind: RegistryKind) -> Result<bool, Invalid> {
    if given && !kind.takes_additions() {
        return Err(Invalid::new(
            "sync_adds",
            format!(
                "not allowed for a registry of type {kind}: its lists always replace the area codes that they cover"
            ),
        )
        .with_code("not_for_registry_type"));
    }
    Ok(given)
}

fn bounded<T>(field: &'static str, given: Option<u32>, base: T, min: T, max: T) -> Result<T, Invalid>
where
    T: Copy + PartialOrd + std::fmt::Display + TryFrom<u32>,
{
    let Some(given) = given else {
        return Ok(base);
    };
    let fits = T::try_from(given).ok().filter(|value| min <= *value && *value <= max);
    fits.ok_or_else(|| Invalid::new(field, format!("must be {min} to {max}")))
}

fn percent(
    field: &'static str,
    given: Option<v1::Percent>,
    base: Option<u32>,
    max: u32,
) -> Result<Option<u32>, Invalid> {
    match given {
        None => Ok(base),
        Some(v1::Percent { limit: None }) => Ok(None),
        Some(v1::Percent { limit }) => bounded(field, limit, 0, 0, max).map(Some),
    }
}

#[cfg(test)]
mod tests;
