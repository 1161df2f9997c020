//! The JSON form of the settings of a registry (a source of listed numbers). Responses and request bodies use the same
//! field names. In a request, every setting is optional, and `null` clears a setting that can be cleared.

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::Schema;
use utoipa::{PartialSchema, ToSchema};

use super::tenant::Areas;
use super::{AreaText, non_default};
use crate::v1;

/// A registry's settings, except for the provider's API key.
#[derive(Serialize, ToSchema)]
pub struct RegistrySettings {
    jurisdiction: String,
    enabled: bool,
    /// The maximum list age at the time of a call, in days.
    max_age_days: u32,
    /// The days after the end of its calendar quarter for which a state's list stays current.
    grace_days: u32,
    /// How many complete versions to keep, including the active one.
    keep_versions: u32,
    guard: Guard,
    exemption_months: ExemptionMonths,
    reading: Reading,
    url: Option<String>,
    lookup_url: Option<String>,
    schedule: Option<v1::Schedule>,
    /// The maximum number of requests per second to the list source.
    rate_limit: u32,
    /// Whether synced lists are added to the current list instead of replacing it.
    sync_adds: bool,
    /// The Subscription Account Number (SAN) under which lists are obtained.
    #[serde(skip_serializing_if = "Option::is_none")]
    subscription_account: Option<String>,
    /// The company that obtains the lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    accessed_by: Option<String>,
    /// The campaigns that the lists are obtained for.
    #[serde(skip_serializing_if = "Option::is_none")]
    campaign: Option<String>,
    waivers: Vec<Waiver>,
}

/// A waiver of required coverage: area codes that the registry does not have to cover, although it covered them before
/// or they are in its country or state. It ends automatically for an area code that a list covers again.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Waiver {
    /// The waived area codes. A country or state, such as `CA` or `US-TX`, means all of its area codes.
    areas: Areas,
    /// Area codes excluded from the waiver.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<AreaText>)]
    except: Vec<String>,
    /// The reason for the waiver.
    #[schema(max_length = 256, pattern = r"\S")]
    because: String,
}

/// How much an import may shrink or grow the list without `force`, in percent. Null means no limit.
#[derive(Serialize, ToSchema)]
struct Guard {
    shrink_percent: Option<u32>,
    growth_percent: Option<u32>,
}

/// How many months an established business relationship (EBR) overrides this registry's listings.
#[derive(Serialize, ToSchema)]
struct ExemptionMonths {
    purchase: u32,
    inquiry: u32,
}

/// How to parse the registry's files, if the files do not specify it.
#[derive(Serialize, ToSchema)]
struct Reading {
    format: Option<String>,
    #[schema(value_type = Option<Object>)]
    mapping: Option<Value>,
    csv_column: Option<String>,
    default_country: u32,
    national_digits: Option<u32>,
    /// The file name pattern, if names contain the list date or area code.
    file_names: Option<String>,
    /// The default coverage, if neither the files nor the import specify it.
    covers: Option<String>,
}

/// The settings for creating or updating a registry.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RegistryBody {
    /// The registry name. It is unique in the cluster and can never be reused.
    #[schema(nullable = false, min_length = 1, max_length = 64, pattern = "^[a-z0-9][a-z0-9._-]*$")]
    pub name: Option<String>,
    /// The registry type.
    #[schema(
        nullable = false,
        pattern = "^(federal|state|internal|litigation|wireless|partner|wireless_blocks|ported_to_wireless|ported_to_landline)$"
    )]
    pub r#type: Option<String>,
    /// The tenant that owns the registry. If omitted, the registry is shared.
    #[schema(max_length = 64, pattern = "^([a-z0-9][a-z0-9._-]*)?$")]
    pub owner: Option<String>,
    /// The expected resource version, to prevent lost updates. If omitted or 0, the update is unconditional.
    #[schema(format = "uint64", maximum = 18_446_744_073_709_551_615_u64)]
    pub edition: Option<u64>,
    /// Country or state code.
    #[schema(max_length = 64)]
    jurisdiction: Option<String>,
    /// Whether checks use the registry. Entries in an opt-out registry apply even if it is disabled.
    enabled: Option<bool>,
    /// The maximum list age at the time of a call, in days (default: 31, unless the state has its own).
    #[schema(minimum = 1, maximum = 366)]
    max_age_days: Option<u32>,
    /// For a state's quarterly list, the days after the end of its calendar quarter for which it stays current (default:
    /// 0, unless the state has its own).
    #[schema(maximum = 90)]
    grace_days: Option<u32>,
    /// How many complete versions to keep, including the active one (default: 3).
    #[schema(minimum = 1, maximum = 20)]
    keep_versions: Option<u32>,
    #[serde(default)]
    guard: GuardChange,
    #[serde(default)]
    exemption_months: ExemptionMonthsChange,
    #[serde(default)]
    reading: ReadingChange,
    /// The URL to sync lists from: `file`, `http`, `https`, `s3` or `sftp`, without a password. Only for registries
    /// that are loaded from list files. Null removes the source.
    #[serde(default, deserialize_with = "double_option", alias = "api_endpoint")]
    #[schema(format = "list-url", max_length = 2048)]
    url: Option<Option<String>>,
    /// The URL for looking up a number: `http` or `https`, with `{number}` exactly once after the host.
    #[serde(default, deserialize_with = "double_option")]
    #[schema(format = "lookup-url", max_length = 2048)]
    lookup_url: Option<Option<String>>,
    /// The provider's API key. It is stored encrypted and never returned. Null removes it.
    #[serde(default, deserialize_with = "double_option")]
    #[schema(write_only, format = "provider-key", max_length = 4096)]
    api_key: Option<Option<String>>,
    /// The sync schedule. Null means on request only. Has no effect without `url`.
    #[serde(default, deserialize_with = "double_option")]
    schedule: Option<Option<NewSchedule>>,
    /// The maximum number of requests per second to the list source (default: 10).
    #[schema(minimum = 1, maximum = 1000)]
    rate_limit: Option<u32>,
    /// Whether synced lists are added to the current list instead of replacing it. For partner, litigation and wireless
    /// lists only.
    sync_adds: Option<bool>,
    /// The Subscription Account Number (SAN) under which lists are obtained. It is recorded with each version.
    #[schema(max_length = 128)]
    subscription_account: Option<String>,
    /// The company that obtains the lists. It is recorded with each version.
    #[schema(max_length = 128)]
    accessed_by: Option<String>,
    /// The campaigns that the lists are obtained for. It is recorded with each version.
    #[schema(max_length = 128)]
    campaign: Option<String>,
    /// Waivers of required coverage. They replace all existing waivers.
    #[schema(nullable = false, max_items = 32)]
    waivers: Option<Vec<Waiver>>,
}

/// How much an import may shrink or grow the list without `force`, in percent. Null means no limit.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct GuardChange {
    #[serde(default, deserialize_with = "double_option")]
    #[schema(maximum = 100)]
    shrink_percent: Option<Option<u32>>,
    #[serde(default, deserialize_with = "double_option")]
    #[schema(maximum = 1_000_000)]
    growth_percent: Option<Option<u32>>,
}

/// How many months an established business relationship (EBR) overrides this registry's listings.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ExemptionMonthsChange {
    #[schema(maximum = 120)]
    purchase: Option<u32>,
    #[schema(maximum = 120)]
    inquiry: Option<u32>,
}

/// How to parse the registry's files, if the files do not specify it. Null clears a setting.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ReadingChange {
    #[serde(default, deserialize_with = "double_option")]
    #[schema(pattern = "^(ftc_flat|digits|xml|csv|vcard|change|mapped)?$")]
    format: Option<Option<String>>,
    /// The column mapping, for a list with a custom layout.
    #[serde(default, deserialize_with = "double_option")]
    #[schema(value_type = Option<Object>, example = json!({
        "layout": {"delimited": {"delimiter": "|", "quoted": false}},
        "skip_lines": 1,
        "columns": {"number": {"whole": {"column": 1}}, "country": null, "time": null, "action": null},
    }))]
    mapping: Option<Option<Value>>,
    /// The CSV column that contains the phone number.
    #[serde(default, deserialize_with = "double_option")]
    #[schema(max_length = 128)]
    csv_column: Option<Option<String>>,
    /// The country calling code for numbers that have none.
    #[schema(minimum = 1, maximum = 999)]
    default_country: Option<u32>,
    /// The number of digits in that country's national numbers.
    #[serde(default, deserialize_with = "double_option")]
    #[schema(minimum = 4, maximum = 14)]
    national_digits: Option<Option<u32>>,
    /// The file name pattern, if names contain the list date or area code: `tx_{date}.zip`,
    /// `mo_{area}_{date:%m%d%Y}.txt`. `*` matches anything. Null means National DNC Registry file names.
    #[serde(default, deserialize_with = "double_option")]
    #[schema(format = "name-pattern", max_length = 200, example = "tx_{date}.zip")]
    file_names: Option<Option<String>>,
    /// The default coverage, if neither the files nor the import specify it: comma-separated area codes, countries and
    /// states, or `all` for the registry's whole jurisdiction.
    #[serde(default, deserialize_with = "double_option")]
    #[schema(format = "areas", max_length = 12000, example = "all")]
    covers: Option<Option<String>>,
}

/// A sync schedule.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewSchedule {
    /// A cron expression: minute, hour, day of month, month, day of week.
    #[schema(format = "cron", max_length = 128, example = "0 3 * * *")]
    cron: String,
    /// An IANA time zone name.
    #[schema(format = "time-zone", max_length = 64, example = "America/New_York")]
    time_zone: String,
}

/// The OpenAPI schema of a [`RegistryBody`] that creates a registry.
pub struct NewRegistry;

/// The OpenAPI schema of a [`RegistryBody`] that updates a registry.
pub struct RegistryChange;

// === impl NewRegistry, RegistryChange ===

impl PartialSchema for NewRegistry {
    fn schema() -> RefOr<Schema> {
        body_without(&["edition"], &["name", "type"])
    }
}

impl PartialSchema for RegistryChange {
    fn schema() -> RefOr<Schema> {
        body_without(&["name", "type", "owner"], &[])
    }
}

impl ToSchema for NewRegistry {
    fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
        RegistryBody::schemas(schemas);
    }
}

impl ToSchema for RegistryChange {
    fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
        RegistryBody::schemas(schemas);
    }
}

/// The body's schema without the `omitted` fields, and with the `required` fields marked as such.
fn body_without(omitted: &[&str], required: &[&str]) -> RefOr<Schema> {
    let mut schema = RegistryBody::schema();
    if let RefOr::T(Schema::Object(body)) = &mut schema {
        body.properties.retain(|name, _| !omitted.contains(&name.as_str()));
        body.required = required.iter().map(|name| (*name).to_owned()).collect();
    }
    schema
}

// === impl RegistrySettings, RegistryBody ===

impl From<v1::RegistrySettings> for RegistrySettings {
    fn from(settings: v1::RegistrySettings) -> Self {
        let or_zero = Option::unwrap_or_default;
        Self {
            jurisdiction: settings.jurisdiction.unwrap_or_default(),
            enabled: settings.enabled.unwrap_or_default(),
            max_age_days: or_zero(settings.max_age_days),
            grace_days: or_zero(settings.grace_days),
            keep_versions: or_zero(settings.keep_versions),
            guard: Guard {
                shrink_percent: settings.shrink.and_then(|percent| percent.limit),
                growth_percent: settings.growth.and_then(|percent| percent.limit),
            },
            exemption_months: ExemptionMonths {
                purchase: or_zero(settings.purchase_months),
                inquiry: or_zero(settings.inquiry_months),
            },
            reading: Reading {
                format: settings.format.and_then(non_default),
                mapping: settings.mapping.and_then(|mapping| serde_json::from_str(&mapping).ok()),
                csv_column: settings.csv_column.and_then(non_default),
                default_country: or_zero(settings.default_country),
                national_digits: settings.national_digits.and_then(non_default),
                file_names: settings.file_names.and_then(non_default),
                covers: settings.covers.and_then(non_default),
            },
            url: settings.url.and_then(non_default),
            lookup_url: settings.lookup_url.and_then(non_default),
            schedule: settings.schedule.and_then(non_default),
            rate_limit: or_zero(settings.rate_limit),
            sync_adds: settings.sync_adds.unwrap_or_default(),
            subscription_account: settings.subscription_account.and_then(non_default),
            accessed_by: settings.accessed_by.and_then(non_default),
            campaign: settings.campaign.and_then(non_default),
            waivers: settings.waivers.unwrap_or_default().waivers.into_iter().map(Waiver::from).collect(),
        }
    }
}

impl From<RegistryBody> for v1::RegistrySettings {
    /// An omitted field stays unset. `null` becomes the empty value, which clears the setting.
    fn from(body: RegistryBody) -> Self {
        let percent = |limit| v1::Percent { limit };
        let reading = body.reading;
        Self {
            jurisdiction: body.jurisdiction,
            enabled: body.enabled,
            max_age_days: body.max_age_days,
            grace_days: body.grace_days,
            keep_versions: body.keep_versions,
            shrink: body.guard.shrink_percent.map(percent),
            growth: body.guard.growth_percent.map(percent),
            purchase_months: body.exemption_months.purchase,
            inquiry_months: body.exemption_months.inquiry,
            format: reading.format.map(Option::unwrap_or_default),
            mapping: reading.mapping.map(|mapping| mapping.map_or_else(String::new, |mapping| mapping.to_string())),
            csv_column: reading.csv_column.map(Option::unwrap_or_default),
            default_country: reading.default_country,
            national_digits: reading.national_digits.map(Option::unwrap_or_default),
            file_names: reading.file_names.map(Option::unwrap_or_default),
            covers: reading.covers.map(Option::unwrap_or_default),
            url: body.url.map(Option::unwrap_or_default),
            lookup_url: body.lookup_url.map(Option::unwrap_or_default),
            api_key: body.api_key.map(Option::unwrap_or_default),
            schedule: body.schedule.map(|schedule| {
                schedule.map_or_else(v1::Schedule::default, |NewSchedule { cron, time_zone }| v1::Schedule {
                    cron,
                    time_zone,
                })
            }),
            rate_limit: body.rate_limit,
            sync_adds: body.sync_adds,
            subscription_account: body.subscription_account,
            accessed_by: body.accessed_by,
            campaign: body.campaign,
            waivers: body
                .waivers
                .map(|waivers| v1::Waivers { waivers: waivers.into_iter().map(v1::Waiver::from).collect() }),
        }
    }
}

// === impl Waiver ===

impl From<v1::Waiver> for Waiver {
    fn from(waiver: v1::Waiver) -> Self {
        let v1::Waiver { all, areas, except, because } = waiver;
        Self { areas: Areas::from_parts(all, areas), except, because }
    }
}

impl From<Waiver> for v1::Waiver {
    fn from(waiver: Waiver) -> Self {
        let (all, areas) = waiver.areas.into_parts();
        Self { all, areas, except: waiver.except, because: waiver.because }
    }
}

/// Distinguishes an explicit `null` (`Some(None)`) from an omitted field (`None`).
fn double_option<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Option<T>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}
