//! The flags for a registry's settings.
//!
//! A provider's API key is read from a file or stdin, because every user of the machine can see command-line arguments.

use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use dnc_proto::v1::{Percent, RegistrySettings, Schedule, Waiver, Waivers};

/// Limits the size of an API key or mapping file.
const MAX_FILE_BYTES: u64 = 16 << 10;

/// The flags that describe the names and coverage of a registry's files.
#[derive(clap::Args, Clone, Default)]
pub struct FileFlags {
    /// File name pattern, for names that contain the list's date or area code: tx_{date}.zip,
    /// mo_{area}_{date:%m%d%Y}.txt. * matches anything. Empty for names like those of the National DNC Registry.
    #[arg(long, value_name = "PATTERN")]
    file_names: Option<String>,
    /// Coverage of files that do not declare it: area codes (214,512), a state (TX), or `all` for the registry's whole
    /// country or state. If empty, specify it with each import.
    #[arg(long, value_name = "AREAS")]
    covers: Option<String>,
}

/// The settings of a registry. An omitted flag keeps the current value, or uses the default.
#[derive(clap::Args, Default)]
pub struct SettingFlags {
    /// Country or state that the registry's lists cover: US, CA, TX (default for a new registry: US).
    #[arg(long, value_name = "CODE")]
    jurisdiction: Option<String>,
    /// Whether checks use this registry.
    #[arg(long, value_name = "true|false", num_args = 1)]
    enabled: Option<bool>,
    /// Maximum age of a list at the time of a call, 1 to 366 days (default: 31, or the state's default).
    #[arg(long, value_name = "N")]
    max_age_days: Option<u32>,
    /// Days after the end of its calendar quarter for which a state's list stays current (default: the state's).
    #[arg(long, value_name = "N")]
    grace_days: Option<u32>,
    /// Number of complete versions to keep, including the active one: 1 to 20 (default: 3).
    #[arg(long, value_name = "N")]
    keep_versions: Option<u32>,
    /// Largest percentage of a list or area code that an import may remove without being forced (default: 20).
    #[arg(long = "max-shrink", visible_alias = "guard-shrink", value_name = "PERCENT|none", value_parser = parse_percent)]
    max_shrink: Option<Percent>,
    /// Largest percentage by which an import may grow a list or area code without being forced (default: 100).
    #[arg(long = "max-growth", visible_alias = "guard-growth", value_name = "PERCENT|none", value_parser = parse_percent)]
    max_growth: Option<Percent>,
    /// Months for which a purchase exempts a number as an established business relationship, or EBR (default: 18, or
    /// the jurisdiction's default).
    #[arg(long, value_name = "N")]
    purchase_months: Option<u32>,
    /// Months for which an inquiry exempts a number as an EBR (default: 3, or the jurisdiction's default).
    #[arg(long, value_name = "N")]
    inquiry_months: Option<u32>,
    /// File format. Empty to detect it automatically.
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
    /// JSON file that describes the columns of the list files. Empty for none.
    #[arg(long, value_name = "FILE")]
    mapping: Option<PathBuf>,
    /// CSV column that contains the phone number. Empty to detect it by its name.
    #[arg(long = "phone-column", visible_alias = "csv-column", value_name = "NAME")]
    phone_column: Option<String>,
    /// Calling code for numbers that have none (default: 1).
    #[arg(long, value_name = "CODE")]
    default_country: Option<u32>,
    /// Number of digits in a national number of that country. 0 uses the length that dnc knows.
    #[arg(long, value_name = "N")]
    national_digits: Option<u32>,
    #[command(flatten)]
    files: FileFlags,
    /// Source URL to sync lists from (file, http, https, s3 or sftp). Empty for none.
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// Provider's URL for looking up one number, with {number} as a placeholder. Empty for none.
    #[arg(long, value_name = "URL")]
    lookup_url: Option<String>,
    /// File that contains the provider's API key, or - for standard input.
    #[arg(long, value_name = "FILE", conflicts_with = "remove_api_key")]
    api_key_file: Option<PathBuf>,
    /// Delete the provider's API key.
    #[arg(long)]
    remove_api_key: bool,
    /// Sync schedule, as a five-field cron expression.
    #[arg(long, value_name = "CRON|none")]
    schedule: Option<String>,
    /// Time zone of the schedule (default: America/New_York).
    #[arg(long, value_name = "ZONE", requires = "schedule")]
    time_zone: Option<String>,
    /// Maximum requests per second to the provider (default: 10).
    #[arg(long, value_name = "N")]
    rate_limit: Option<u32>,
    /// Whether a sync adds to the current list instead of replacing it. Only for partner, litigation and wireless
    /// lists.
    #[arg(long, value_name = "true|false", num_args = 1)]
    sync_adds: Option<bool>,
    /// Subscription Account Number (SAN) under which lists are obtained, for the audit log.
    #[arg(long, value_name = "TEXT")]
    subscription_account: Option<String>,
    /// Company that obtains the lists, for the audit log.
    #[arg(long, value_name = "TEXT")]
    accessed_by: Option<String>,
    /// Campaigns that the lists are obtained for, for the audit log.
    #[arg(long, value_name = "TEXT")]
    campaign: Option<String>,
    /// Waive the registry's required coverage for these areas: 202, +44, tx or all. Numbers there can then be CLEAR
    /// without this registry. A waiver ends automatically when a list covers the area again.
    #[arg(long, value_name = "AREAS", value_delimiter = ',', requires = "waiver_reason")]
    waive: Vec<String>,
    /// Reason for the waiver.
    #[arg(long = "reason", visible_alias = "because", value_name = "REASON", requires = "waive")]
    waiver_reason: Option<String>,
    /// Remove the waivers for these areas, or `all`.
    #[arg(long, value_name = "AREAS", value_delimiter = ',')]
    unwaive: Vec<String>,
}

// === impl FileFlags ===

impl FileFlags {
    /// Converts the flags to a settings update, or `None` if neither is set.
    pub fn into_update(self) -> Option<RegistrySettings> {
        let Self { file_names, covers } = self;
        let is_set = file_names.is_some() || covers.is_some();
        is_set.then(|| RegistrySettings { file_names, covers, ..RegistrySettings::default() })
    }
}

// === impl SettingFlags ===

impl SettingFlags {
    /// Whether the flags change the coverage waivers. If so, an update needs the existing ones.
    pub fn changes_waivers(&self) -> bool {
        !self.waive.is_empty() || !self.unwaive.is_empty()
    }

    /// Returns the waivers that result from applying `--unwaive` and `--waive` to `existing`.
    pub fn apply_waivers(&self, existing: Waivers) -> Waivers {
        let is_all = |areas: &[String]| areas.iter().any(|area| area == "all");
        let Waivers { mut waivers } = existing;
        if is_all(&self.unwaive) {
            waivers.clear();
        }
        waivers.iter_mut().for_each(|waiver| waiver.except.extend_from_slice(&self.unwaive));
        if let Some(reason) = &self.waiver_reason {
            let all = is_all(&self.waive);
            let areas = if all { Vec::new() } else { self.waive.clone() };
            waivers.push(Waiver { all, areas, except: Vec::new(), because: reason.clone() });
        }
        Waivers { waivers }
    }

    /// Builds the settings, and reads the files that the flags refer to. Waivers are left to [`Self::apply_waivers`].
    pub fn into_settings(self) -> Result<RegistrySettings> {
        let schedule = self.schedule.map(|cron| match cron.as_str() {
            "none" | "" => Schedule::default(),
            _ => Schedule { cron, time_zone: self.time_zone.unwrap_or_else(|| "America/New_York".into()) },
        });
        Ok(RegistrySettings {
            jurisdiction: self.jurisdiction,
            enabled: self.enabled,
            max_age_days: self.max_age_days,
            grace_days: self.grace_days,
            keep_versions: self.keep_versions,
            shrink: self.max_shrink,
            growth: self.max_growth,
            purchase_months: self.purchase_months,
            inquiry_months: self.inquiry_months,
            format: self.format,
            mapping: self.mapping.map(|file| read_mapping(&file)).transpose()?,
            csv_column: self.phone_column,
            default_country: self.default_country,
            national_digits: self.national_digits,
            url: self.url,
            lookup_url: self.lookup_url,
            api_key: match self.api_key_file {
                Some(file) => Some(read_api_key(&file)?),
                None => self.remove_api_key.then(String::new),
            },
            schedule,
            rate_limit: self.rate_limit,
            file_names: self.files.file_names,
            covers: self.files.covers,
            sync_adds: self.sync_adds,
            subscription_account: self.subscription_account,
            accessed_by: self.accessed_by,
            campaign: self.campaign,
            waivers: None,
        })
    }
}

fn parse_percent(text: &str) -> Result<Percent, String> {
    let limit = match text {
        "none" => None,
        _ => Some(text.trim_end_matches('%').parse().map_err(|_| "expected a percentage or `none`".to_owned())?),
    };
    Ok(Percent { limit })
}

fn read_mapping(file: &Path) -> Result<String> {
    if file.as_os_str().is_empty() {
        return Ok(String::new());
    }
    let reader =
        std::fs::File::open(file).with_context(|| format!("cannot read the mapping file {}", file.display()))?;
    read_limited(reader).with_context(|| format!("cannot read the mapping file {}", file.display()))
}

pub(crate) fn read_api_key(file: &Path) -> Result<String> {
    let path = file.display();
    let text = if file == Path::new("-") {
        read_limited(std::io::stdin().lock()).context("cannot read the key from standard input")?
    } else {
        let reader = std::fs::File::open(file).with_context(|| format!("cannot read the key file {path}"))?;
        read_limited(reader).with_context(|| format!("cannot read the key file {path}"))?
    };
    let key = text.trim();
    ensure!(!key.is_empty(), "the key file {path} is empty; to delete the stored key, use --remove-api-key");
    Ok(key.to_owned())
}

fn read_limited(reader: impl Read) -> Result<String> {
    let mut text = String::new();
    reader.take(MAX_FILE_BYTES + 1).read_to_string(&mut text)?;
    ensure!(text.len() as u64 <= MAX_FILE_BYTES, "the content is longer than {MAX_FILE_BYTES} bytes");
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_api_key_from_file_and_rejects_empty_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("key");
        std::fs::write(&file, "hush\n").unwrap();
        let flags = SettingFlags { api_key_file: Some(file.clone()), ..SettingFlags::default() };
        assert_eq!(flags.into_settings().unwrap().api_key.as_deref(), Some("hush"));
        std::fs::write(&file, "\n").unwrap();
        let flags = SettingFlags { api_key_file: Some(file), ..SettingFlags::default() };
        assert!(flags.into_settings().unwrap_err().to_string().contains("--remove-api-key"));
        let flags = SettingFlags { remove_api_key: true, ..SettingFlags::default() };
        assert_eq!(flags.into_settings().unwrap().api_key.as_deref(), Some(""));
    }

    #[test]
    fn waivers_accumulate_and_are_removed_by_area() {
        let flags = |waive: &[&str], unwaive: &[&str]| SettingFlags {
            waive: waive.iter().map(|area| area.to_string()).collect(),
            waiver_reason: (!waive.is_empty()).then(|| "no calls there".into()),
            unwaive: unwaive.iter().map(|area| area.to_string()).collect(),
            ..SettingFlags::default()
        };
        assert!(!SettingFlags::default().changes_waivers());
        let first = flags(&["202", "tx"], &[]).apply_waivers(Waivers::default());
        assert_eq!(first.waivers[0].areas, ["202", "tx"]);
        let second = flags(&["all"], &["202"]).apply_waivers(first);
        assert_eq!((second.waivers.len(), &second.waivers[0].except[..]), (2, &["202".to_owned()][..]));
        assert!(second.waivers[1].all && second.waivers[1].except.is_empty());
        assert_eq!(flags(&[], &["all"]).apply_waivers(second), Waivers::default());
    }

    #[test]
    fn omitted_flags_stay_unset_and_none_clears_a_setting() {
        assert_eq!(SettingFlags::default().into_settings().unwrap(), RegistrySettings::default());
        assert_eq!(parse_percent("none"), Ok(Percent { limit: None }));
        assert_eq!(parse_percent("20%"), Ok(Percent { limit: Some(20) }));
        assert!(parse_percent("some").is_err());
        let never = SettingFlags { schedule: Some("none".into()), ..SettingFlags::default() };
        assert_eq!(never.into_settings().unwrap().schedule, Some(Schedule::default()));
    }
}
