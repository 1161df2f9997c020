//! Registry settings, which an operator can change at any time.

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::Format;
use super::Waiver;
use crate::number::area::AreaSet;
use crate::policy::RelationshipMonths;
use crate::registry::list_name::NamePattern;

/// The default maximum age of a list at the time of a call: 16 CFR 310.4(b)(3)(iv).
pub const FEDERAL_MAX_AGE_DAYS: u16 = 31;

/// The default number of fully imported versions to keep, including the active one.
pub const DEFAULT_KEEP_VERSIONS: u8 = 3;

/// The configurable settings of a registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The country or state code, as the operator entered it.
    pub jurisdiction: String,
    /// Whether checks use the registry. A disabled internal registry still enforces its opt-outs, but accepts no new
    /// ones.
    pub enabled: bool,
    /// The maximum age of a list at the time of a call.
    pub max_age_days: u16,
    /// For a quarterly list, the days after the end of its calendar quarter for which it stays current, even beyond
    /// `max_age_days`; 0 for any other list. Needs feature level 7.
    #[serde(default, skip_serializing_if = "crate::codec::is_default")]
    pub grace_days: u8,
    /// The number of fully imported versions to keep, including the active one.
    pub keep_versions: u8,
    /// How much an import may change the list without being forced.
    pub guard: ChangeLimits,
    /// How long an established business relationship overrides this registry's listings.
    pub exemption_months: RelationshipMonths,
    /// How list files are parsed.
    pub reading: ParseSettings,
    /// The source that syncs fetch lists from.
    pub fetch: Option<FetchSettings>,
    /// When syncs run.
    pub schedule: Option<Schedule>,
    /// The maximum number of requests per second to the source.
    pub rate_limit: u16,
    /// Whether synced lists are added to the existing content instead of replacing it.
    #[serde(default)]
    pub sync_adds: bool,
    /// Areas where the requirement to have a current list is waived.
    #[serde(default)]
    pub waivers: Vec<Waiver>,
    /// The account under which the lists are obtained. Stored from feature level 5.
    #[serde(default, skip_serializing_if = "SubscriptionAccount::is_empty")]
    pub subscription: SubscriptionAccount,
}

/// The details that 16 CFR 310.5 requires on record for each version of the National DNC Registry that is used.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SubscriptionAccount {
    /// The Subscription Account Number (SAN).
    pub account: String,
    /// The company that accesses the registry.
    pub accessed_by: String,
    /// The campaigns that it is accessed for.
    pub campaign: String,
}

impl SubscriptionAccount {
    /// Whether nothing is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The limits of the import guard: how much an import may change one area code or the whole registry without being
/// forced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeLimits {
    /// The maximum percentage of existing numbers that may be removed, or `None` for no limit. Additions do not offset
    /// removals.
    pub shrink_percent: Option<u32>,
    /// The maximum growth as a percentage of the previous size, or `None` for no limit.
    pub growth_percent: Option<u32>,
}

/// Parsing options for a registry's files, used where a file does not provide the information itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParseSettings {
    /// The file format, or `None` to detect it.
    pub format: Option<Format>,
    /// The column mapping for the list reader, as JSON. Empty if the format needs none.
    pub mapping: String,
    /// The CSV column with the phone number. If empty, common column names are recognized.
    pub csv_column: String,
    /// The calling code assumed for numbers without one.
    pub default_country: u16,
    /// The length of a national number in that country, if it is not built in.
    pub national_digits: Option<u8>,
    /// The pattern that extracts areas and dates from file names, if they are not named like the national registry's
    /// files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub names: Option<NamePattern>,
    /// The areas that files cover if neither the file nor the import request specifies them. `All` means the registry's
    /// jurisdiction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub covers: Option<AreaSet>,
}

/// The remote source of a registry's lists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchSettings {
    /// A local directory (`file:///lists`), or a file or directory at `http(s)://`, `s3://bucket/path` or
    /// `sftp://user@host/path`.
    pub url: String,
    /// The URL for looking up one number, with `{number}` as the placeholder for its E.164 digits. May be empty.
    pub lookup_url: String,
    /// The credential for the source, encrypted.
    pub key: Option<SealedKey>,
}

/// A secret, such as a list provider's API key, encrypted with AES-256-GCM. The associated data binds it to its owner,
/// such as a registry's ID.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedKey {
    /// The nonce, unique to this encryption.
    #[serde(with = "serde_bytes")]
    pub nonce: [u8; 12],
    /// The encrypted key and its authentication tag.
    #[serde(with = "serde_bytes")]
    pub ciphertext: Vec<u8>,
}

/// When a registry's lists are fetched.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// A 5-field cron expression: minute, hour, day of month, month, day of week.
    pub cron: String,
    /// The IANA time zone of the expression.
    pub time_zone: String,
}

// === impl ChangeLimits ===

impl ChangeLimits {
    /// Lists and areas with fewer numbers than this fluctuate too much to be checked individually.
    pub const MIN_CHECKED_SIZE: u64 = 100;
    /// This many numbers may be removed from a list of any size, unless they are its entire content.
    pub const TOLERATED_DROPS: u64 = 2;

    /// Returns whether removing `dropped` of `before` numbers must be forced. A short list may lose 1 or 2 numbers but
    /// not all of them, which would suggest that it was replaced with a different list.
    pub fn rejects_drop(&self, before: u64, dropped: u64) -> bool {
        exceeds_percent(dropped, before, self.shrink_percent) && (dropped > Self::TOLERATED_DROPS || dropped >= before)
    }

    /// Returns whether growing from `before` to `after` numbers must be forced. A short list may grow without limit.
    pub fn rejects_growth(&self, before: u64, after: u64) -> bool {
        before >= Self::MIN_CHECKED_SIZE && exceeds_percent(after.saturating_sub(before), before, self.growth_percent)
    }
}

fn exceeds_percent(change: u64, before: u64, percent: Option<u32>) -> bool {
    percent.is_some_and(|percent| u128::from(change) * 100 > u128::from(before) * u128::from(percent))
}

impl Default for ChangeLimits {
    fn default() -> Self {
        ChangeLimits { shrink_percent: Some(20), growth_percent: Some(100) }
    }
}

/// How long the lists of a registry stay current.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AgeLimit {
    pub max_age_days: u16,
    pub grace_days: u8,
}

impl AgeLimit {
    /// The greatest age in days at which a list with this date is current.
    #[inline]
    pub fn days_for(self, list_date: Date) -> i64 {
        let quarter_end = || jiff::civil::date(list_date.year(), (list_date.month() + 2) / 3 * 3, 1).last_of_month();
        let by_quarter = match self.grace_days {
            0 => 0,
            grace_days => i64::from((quarter_end() - list_date).get_days()) + i64::from(grace_days),
        };
        by_quarter.max(self.max_age_days.into())
    }

    /// The days after `today` for which a list stays current; negative once it has expired.
    #[inline]
    pub fn days_left(self, list_date: Date, today: Date) -> i64 {
        self.days_for(list_date) - i64::from((today - list_date).get_days())
    }
}

// === impl Settings ===

impl Settings {
    pub fn age_limit(&self) -> AgeLimit {
        AgeLimit { max_age_days: self.max_age_days, grace_days: self.grace_days }
    }
}

impl Default for Settings {
    fn default() -> Self {
        Settings {
            jurisdiction: String::new(),
            enabled: true,
            max_age_days: FEDERAL_MAX_AGE_DAYS,
            grace_days: 0,
            keep_versions: DEFAULT_KEEP_VERSIONS,
            guard: ChangeLimits::default(),
            exemption_months: RelationshipMonths::default(),
            reading: ParseSettings::default(),
            fetch: None,
            schedule: None,
            rate_limit: 10,
            sync_adds: false,
            waivers: Vec::new(),
            subscription: SubscriptionAccount::default(),
        }
    }
}

// === impl ParseSettings ===

impl Default for ParseSettings {
    fn default() -> Self {
        ParseSettings {
            format: None,
            mapping: String::new(),
            csv_column: String::new(),
            default_country: 1,
            national_digits: None,
            names: None,
            covers: None,
        }
    }
}

// === impl SealedKey ===

impl std::fmt::Debug for SealedKey {
    /// Hides the key material.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SealedKey(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grace_period_runs_from_the_end_of_the_lists_quarter() {
        let (limit, date) = (AgeLimit { max_age_days: 92, grace_days: 30 }, jiff::civil::date);
        assert_eq!(limit.days_left(date(2026, 10, 1), date(2027, 1, 30)), 0);
        assert_eq!(limit.days_left(date(2026, 12, 20), date(2027, 3, 22)), 0, "the maximum age is longer");
        assert_eq!(AgeLimit { grace_days: 0, ..limit }.days_left(date(2026, 10, 1), date(2027, 1, 2)), -1);
    }

    #[test]
    fn guard_rejects_changes_above_its_limits() {
        let guard = ChangeLimits { shrink_percent: Some(20), growth_percent: Some(50) };
        assert!(!guard.rejects_drop(1_000, 200) && guard.rejects_drop(1_000, 201));
        assert!(!guard.rejects_growth(1_000, 1_500) && guard.rejects_growth(1_000, 1_501));
        assert!(!guard.rejects_growth(99, 1_000) && !guard.rejects_growth(1_000, 10));
        let unlimited = ChangeLimits { shrink_percent: None, growth_percent: None };
        assert!(!unlimited.rejects_drop(u64::MAX, u64::MAX) && !unlimited.rejects_growth(100, u64::MAX));
        let all = ChangeLimits { shrink_percent: Some(100), growth_percent: None };
        assert!(!all.rejects_drop(5, 5));
    }

    #[test]
    fn short_list_may_lose_two_numbers_but_not_all() {
        let guard = ChangeLimits::default();
        for (before, dropped) in [(0, 0), (2, 1), (3, 1), (3, 2), (5, 2), (15, 3)] {
            assert!(!guard.rejects_drop(before, dropped), "{dropped} of {before}");
        }
        for (before, dropped) in [(1, 1), (2, 2), (3, 3), (4, 3), (14, 3), (20, 20)] {
            assert!(guard.rejects_drop(before, dropped), "{dropped} of {before}");
        }
    }
}
