//! What an operator decides about a registry, and can change at any time.

use serde::{Deserialize, Serialize};

use super::Format;
use super::Waiver;
use crate::exemption::Months;
use crate::list_name::NamePattern;
use crate::tenant::AreaSet;

/// Days that a list may be old at the time of a call, where a registry does not say otherwise: 16 CFR 310.4(b)(3)(iv).
pub const MAX_LIST_AGE_DAYS: u16 = 31;

/// Sealed versions that are kept, the active one included, where a registry does not say otherwise.
pub const KEEP_VERSIONS: u8 = 3;

/// What an operator decides about a registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// Country or state code, for people to read.
    pub jurisdiction: String,
    /// Whether it is consulted. A live registry lists what it holds in any case, and takes nothing new.
    pub enabled: bool,
    /// Days that its lists may be old at the time of a call.
    pub max_age_days: u16,
    /// Sealed versions that are kept, the active one included.
    pub keep_versions: u8,
    /// By how much a load may change it without being forced.
    pub guard: Guard,
    /// How long a business relationship lifts its listings.
    pub exemption_months: Months,
    /// How its files are read.
    pub reading: Reading,
    /// Where its lists are fetched from.
    pub fetch: Option<Fetch>,
    /// When they are fetched.
    pub schedule: Option<Schedule>,
    /// Most requests a second to where it comes from.
    pub rate_limit: u16,
    /// Whether lists that are fetched are added to what is there, instead of replacing it.
    #[serde(default)]
    pub sync_adds: bool,
    /// Where it need not cover what it owes.
    #[serde(default)]
    pub waivers: Vec<Waiver>,
    /// Under which account its lists are obtained. Stored from feature level 5.
    #[serde(default, skip_serializing_if = "Subscription::is_empty")]
    pub subscription: Subscription,
}

/// What 16 CFR 310.5 requires about each version of the National DNC Registry that is used.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Subscription {
    /// The Subscription Account Number (SAN).
    pub account: String,
    /// The company that accesses the registry.
    pub accessed_by: String,
    /// The campaigns that it is accessed for.
    pub campaign: String,
}

impl Subscription {
    /// Whether nothing is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// By how much a load may change a list, one of its areas or the whole registry, without being forced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Guard {
    /// Most numbers that may go, percent of what was there; none means any. As many others may have come.
    pub shrink_percent: Option<u32>,
    /// Most that it may grow, percent of what it was; none means any.
    pub growth_percent: Option<u32>,
}

/// How a registry's files are read, where they do not say it themselves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reading {
    /// The format, where it is not to be detected.
    pub format: Option<Format>,
    /// Which columns hold what, as JSON that the list reader understands; empty where the format needs none.
    pub mapping: String,
    /// The CSV column that holds the number; empty where its name is one of the usual.
    pub csv_column: String,
    /// The country of numbers that come without one.
    pub default_country: u16,
    /// Digits of a national number of that country, where they are not known.
    pub national_digits: Option<u8>,
    /// How its files are called, where that tells their areas and dates otherwise than the national registry's names do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub names: Option<NamePattern>,
    /// The areas that its files cover, where neither they nor whoever loads them say it. All are those of its jurisdiction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub covers: Option<AreaSet>,
}

/// Where a registry's lists come from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetch {
    /// A folder (`file:///lists`), a file or folder over `http(s)://`, `s3://bucket/path`, `sftp://user@host/path`.
    pub url: String,
    /// Where one number can be looked up, with `{number}` for its E.164 digits; may be empty.
    pub lookup_url: String,
    /// The provider's key, encrypted.
    pub key: Option<SealedKey>,
}

/// A provider's key under AES-256-GCM, with the registry's id as associated data.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedKey {
    /// Used once.
    #[serde(with = "serde_bytes")]
    pub nonce: [u8; 12],
    /// The key and its tag.
    #[serde(with = "serde_bytes")]
    pub ciphertext: Vec<u8>,
}

/// When a registry's lists are fetched.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// Five fields of cron: minute, hour, day of month, month, day of week.
    pub cron: String,
    /// The IANA time zone in which they are meant.
    pub time_zone: String,
}

// === impl Guard ===

impl Guard {
    /// Parts of fewer numbers than this change too much by chance to be looked at on their own.
    pub const FLOOR: u64 = 100;
    /// So many numbers may go from a list however short it is, unless they are all that it had.
    pub const FEW: u64 = 2;

    /// Whether more numbers go from a list that had so many than may without being forced. Of a short list one or two may
    /// go; of one whose content becomes another's, none is left.
    pub fn stops_drop(&self, before: u64, dropped: u64) -> bool {
        beyond(dropped, before, self.shrink_percent) && (dropped > Self::FEW || dropped >= before)
    }

    /// Whether a list grows more than it may without being forced. A short one may grow by any number.
    pub fn stops_growth(&self, before: u64, after: u64) -> bool {
        before >= Self::FLOOR && beyond(after.saturating_sub(before), before, self.growth_percent)
    }
}

/// Whether a change is more than so many percent of what was there.
fn beyond(change: u64, before: u64, percent: Option<u32>) -> bool {
    percent.is_some_and(|percent| u128::from(change) * 100 > u128::from(before) * u128::from(percent))
}

impl Default for Guard {
    fn default() -> Self {
        Guard { shrink_percent: Some(20), growth_percent: Some(100) }
    }
}

// === impl Settings ===

impl Default for Settings {
    fn default() -> Self {
        Settings {
            jurisdiction: String::new(),
            enabled: true,
            max_age_days: MAX_LIST_AGE_DAYS,
            keep_versions: KEEP_VERSIONS,
            guard: Guard::default(),
            exemption_months: Months::default(),
            reading: Reading::default(),
            fetch: None,
            schedule: None,
            rate_limit: 10,
            sync_adds: false,
            waivers: Vec::new(),
            subscription: Subscription::default(),
        }
    }
}

// === impl Reading ===

impl Default for Reading {
    fn default() -> Self {
        Reading {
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
    /// Shows that there is one.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SealedKey(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_guard_stops_what_goes_beyond_it() {
        let guard = Guard { shrink_percent: Some(20), growth_percent: Some(50) };
        assert!(!guard.stops_drop(1_000, 200) && guard.stops_drop(1_000, 201));
        assert!(!guard.stops_growth(1_000, 1_500) && guard.stops_growth(1_000, 1_501));
        assert!(!guard.stops_growth(99, 1_000) && !guard.stops_growth(1_000, 10));
        let open = Guard { shrink_percent: None, growth_percent: None };
        assert!(!open.stops_drop(u64::MAX, u64::MAX) && !open.stops_growth(100, u64::MAX));
        let all = Guard { shrink_percent: Some(100), growth_percent: None };
        assert!(!all.stops_drop(5, 5));
    }

    #[test]
    fn a_short_list_may_lose_one_or_two_numbers_and_not_become_another() {
        let guard = Guard::default();
        for (before, dropped) in [(0, 0), (2, 1), (3, 1), (3, 2), (5, 2), (15, 3)] {
            assert!(!guard.stops_drop(before, dropped), "{dropped} of {before}");
        }
        for (before, dropped) in [(1, 1), (2, 2), (3, 3), (4, 3), (14, 3), (20, 20)] {
            assert!(guard.stops_drop(before, dropped), "{dropped} of {before}");
        }
    }
}
