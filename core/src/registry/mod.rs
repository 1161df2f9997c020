//! Registries: named sources of phone numbers, with their kinds, settings, list versions and state.
//!
//! Each import creates an immutable version. A version is staging during the import and sealed once it is complete, and
//! one sealed version is active.

mod format;
pub mod list_name;
mod list_time;
mod regions;
pub mod rule;
mod safety_failure;
mod settings;
mod states;
mod sync;
mod title;
mod version;
mod waiver;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

pub use self::format::{Format, ParseFormatError};
pub use self::list_time::ListTime;
pub use self::regions::{RegionError, Regions, official_jurisdiction, summarize_areas};
pub use self::safety_failure::SafetyFailure;
pub use self::settings::{
    AgeLimit, ChangeLimits, DEFAULT_KEEP_VERSIONS, FEDERAL_MAX_AGE_DAYS, FetchSettings, ParseSettings, Schedule,
    SealedKey, Settings, SubscriptionAccount,
};
pub use self::states::StateList;
pub use self::sync::{ExpiryNotice, MAX_HISTORY, SyncLease, SyncOutcome, SyncRecord, SyncState, SyncTrigger};
pub use self::title::list_title;
pub use self::version::{
    Additions, ContentSummary, Coverage, CoverageUnion, ImportReport, SourceFile, Version, VersionState,
};
pub use self::waiver::{MAX_WAIVERS, Waiver, prune_waivers};
use crate::base::ids::{RegistryId, TenantId, VersionId};
use crate::policy::LineFile;

/// The maximum length of a registry name, in characters.
pub const MAX_NAME_LEN: usize = 64;

/// The type of list that a registry contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum RegistryKind {
    /// A national DNC registry. By default, a number that no federal registry covers cannot be CLEAR.
    Federal,
    /// A state DNC registry.
    State,
    /// A tenant's internal DNC list: opt-outs that are written individually instead of imported as versions.
    Internal,
    /// Known litigants.
    Litigation,
    /// Wireless and ported numbers.
    Wireless,
    /// Lists that partners share.
    Partner,
    /// A file that distinguishes wireless numbers from landlines. It never makes a number LISTED. Needs feature
    /// level 5.
    LineType(LineFile),
}

/// A registry's record in the catalog.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registry {
    /// The ID that opt-outs and list blocks refer to.
    pub id: RegistryId,
    /// The name. It is unique in the cluster and never reused, because evidence refers to it.
    pub name: String,
    /// The type of list.
    pub kind: RegistryKind,
    /// The owning tenant, or `None` if the registry is shared by all tenants that subscribe to it.
    pub owner: Option<TenantId>,
    /// The mutable settings.
    pub settings: Settings,
    /// The resource version of the settings. An update specifies the edition that it is based on, to detect lost
    /// updates.
    pub edition: u64,
    /// Whether the registry was retired. It stays in the catalog, because past results refer to it.
    pub retired: bool,
    /// The creation time, in Unix milliseconds.
    pub created_ms: u64,
    /// The version that serves checks.
    pub active: Option<VersionId>,
    /// The previously active version. It stays in memory until all processes have switched over.
    pub previous: Option<VersionId>,
    /// A version that nodes should load into memory, so that it can be reactivated.
    #[serde(rename = "summoned")]
    pub preloading: Option<VersionId>,
    pub versions: BTreeMap<VersionId, Version>,
    /// The sync status and history.
    pub sync: SyncState,
    /// The combined coverage of versions that were once active and have been discarded. Retained versions store their
    /// own.
    #[serde(default)]
    #[serde(rename = "given_up")]
    pub discarded_coverage: CoverageUnion,
}

/// The status of a registry, as reported by the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegistryState {
    /// Enabled and used in checks.
    Active,
    Inactive,
    /// A router is fetching its list.
    Syncing,
    /// The last sync failed. The active version is unchanged.
    Error,
    /// Taken out of service.
    Retired,
}

#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error(
    "the registry type must be federal, state, internal, litigation, wireless, partner, wireless_blocks, \
     ported_to_wireless or ported_to_landline"
)]
pub struct ParseRegistryKindError;

/// An invalid registry name.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum NameError {
    #[error("a registry needs a name")]
    Empty,
    #[error("a name must be at most {MAX_NAME_LEN} characters")]
    TooLong,
    #[error(
        "a name may contain only lowercase letters, digits, '-', '_' and '.', and must start with a \
         letter or digit"
    )]
    Characters,
}

/// Validates a registry name.
pub fn check_name(name: &str) -> Result<(), NameError> {
    let mut characters = name.bytes();
    let is_alphanumeric = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit();
    match characters.next() {
        None => Err(NameError::Empty),
        Some(_) if name.len() > MAX_NAME_LEN => Err(NameError::TooLong),
        Some(first) if is_alphanumeric(first) && characters.all(|b| is_alphanumeric(b) || b"-_.".contains(&b)) => {
            Ok(())
        }
        Some(_) => Err(NameError::Characters),
    }
}

// === impl RegistryKind ===

impl RegistryKind {
    /// All kinds, in the order in which they are declared.
    pub const ALL: [RegistryKind; 9] = [
        RegistryKind::Federal,
        RegistryKind::State,
        RegistryKind::Internal,
        RegistryKind::Litigation,
        RegistryKind::Wireless,
        RegistryKind::Partner,
        RegistryKind::LineType(LineFile::WirelessBlocks),
        RegistryKind::LineType(LineFile::PortedToWireless),
        RegistryKind::LineType(LineFile::PortedToLandline),
    ];

    /// Returns whether this kind contains line types instead of numbers that must not be called.
    pub fn is_line_type(self) -> bool {
        matches!(self, RegistryKind::LineType(_))
    }

    /// Returns whether this is a federal or state list, which must cover its entire jurisdiction.
    pub fn is_official(self) -> bool {
        matches!(self, RegistryKind::Federal | RegistryKind::State)
    }

    /// Returns whether a list of this kind prevents CLEAR once it exceeds its maximum age, even if no tenant requires
    /// it.
    pub fn can_expire(self) -> bool {
        self.is_official() || self == RegistryKind::Litigation
    }

    /// Whether each tenant must either subscribe to a shared registry of this kind or decline it.
    pub fn needs_subscription_decision(self) -> bool {
        matches!(self, RegistryKind::State | RegistryKind::Litigation)
    }

    /// Returns whether entries are written individually instead of imported as versions.
    pub fn is_internal(self) -> bool {
        self == RegistryKind::Internal
    }

    /// Returns whether a partial list can be added to the existing content. A federal or state list is always complete
    /// for the areas that it covers.
    pub fn accepts_additions(self) -> bool {
        matches!(self, RegistryKind::Litigation | RegistryKind::Wireless | RegistryKind::Partner)
    }

    /// Returns the name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            RegistryKind::Federal => "federal",
            RegistryKind::State => "state",
            RegistryKind::Internal => "internal",
            RegistryKind::Litigation => "litigation",
            RegistryKind::Wireless => "wireless",
            RegistryKind::Partner => "partner",
            RegistryKind::LineType(LineFile::WirelessBlocks) => "wireless_blocks",
            RegistryKind::LineType(LineFile::PortedToWireless) => "ported_to_wireless",
            RegistryKind::LineType(LineFile::PortedToLandline) => "ported_to_landline",
        }
    }
}

impl fmt::Display for RegistryKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for RegistryKind {
    type Err = ParseRegistryKindError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        RegistryKind::ALL.into_iter().find(|kind| kind.as_str() == text).ok_or(ParseRegistryKindError)
    }
}

// === impl RegistryState ===

impl RegistryState {
    /// Returns the name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            RegistryState::Active => "active",
            RegistryState::Inactive => "inactive",
            RegistryState::Syncing => "syncing",
            RegistryState::Error => "error",
            RegistryState::Retired => "retired",
        }
    }
}

// === impl Registry ===

impl Registry {
    pub fn active_version(&self) -> Option<(VersionId, &ContentSummary)> {
        let id = self.active?;
        Some((id, self.versions.get(&id)?.content()?))
    }

    /// Returns the registry's status at `now_ms`.
    pub fn state_at(&self, now_ms: u64) -> RegistryState {
        if self.retired {
            RegistryState::Retired
        } else if !self.settings.enabled {
            RegistryState::Inactive
        } else if self.sync.lease_at(now_ms).is_some() {
            RegistryState::Syncing
        } else if self.sync.is_failing() {
            RegistryState::Error
        } else {
            RegistryState::Active
        }
    }

    /// Returns whether checks use this registry's lists.
    pub fn is_in_use(&self) -> bool {
        self.settings.enabled && !self.retired
    }

    /// Returns the combined coverage of every version that has ever been active.
    pub fn ever_covered(&self) -> CoverageUnion {
        let mut covered = self.discarded_coverage.clone();
        let activated = self.versions.values().filter(|version| self.was_ever_active(version));
        activated.filter_map(Version::content).for_each(|content| covered.add(&content.coverage));
        covered
    }

    /// Discards a version. If it was ever active, its coverage is remembered.
    pub fn discard_version(&mut self, id: VersionId) {
        let Some(version) = self.versions.get(&id) else {
            return;
        };
        if let Some(content) = version.content().filter(|_| self.was_ever_active(version)) {
            self.discarded_coverage.add(&content.coverage);
        }
        if let Some(version) = self.versions.get_mut(&id) {
            version.state = VersionState::Discarded;
        }
    }

    fn was_ever_active(&self, version: &Version) -> bool {
        version.activated_ms > 0 || [self.active, self.previous].contains(&Some(version.id))
    }

    /// Returns the versions whose data must be kept: every sealed version, since it can be activated until it is
    /// discarded, and every staging version with its parent.
    pub fn retained_versions(&self) -> BTreeSet<VersionId> {
        let mut retained: BTreeSet<VersionId> =
            self.active.into_iter().chain(self.previous).chain(self.preloading).collect();
        retained.extend(self.versions.values().filter(|v| v.content().is_some()).map(|v| v.id));
        let staging = self.versions.values().filter(|v| v.state == VersionState::Staging);
        retained.extend(staging.flat_map(|v| [Some(v.id), v.parent()]).flatten());
        retained
    }

    /// Returns the sealed versions that can be discarded: those that are not among the newest, not in use, not being
    /// reactivated, and not the parent of a staging version.
    pub fn obsolete_versions(&self) -> Vec<VersionId> {
        let sealed = || self.versions.values().filter(|v| v.content().is_some()).map(|v| v.id);
        // IDs increase, so the newest come last.
        let newest = sealed().rev().take(usize::from(self.settings.keep_versions.max(1)));
        let mut needed: BTreeSet<VersionId> =
            self.active.into_iter().chain(self.previous).chain(self.preloading).collect();
        needed.extend(newest);
        let staging = self.versions.values().filter(|v| v.state == VersionState::Staging);
        needed.extend(staging.filter_map(Version::parent));
        sealed().filter(|id| !needed.contains(id)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_validated() {
        assert_eq!(check_name("federal"), Ok(()));
        assert_eq!(check_name("tx-state_1.2"), Ok(()));
        assert_eq!(check_name(""), Err(NameError::Empty));
        assert_eq!(check_name(&"x".repeat(65)), Err(NameError::TooLong));
        for invalid in ["-x", "Federal", "a b", "a/b", "é"] {
            assert_eq!(check_name(invalid), Err(NameError::Characters), "{invalid}");
        }
    }

    #[test]
    fn kind_names_round_trip() {
        for kind in RegistryKind::ALL {
            assert_eq!(kind.as_str().parse(), Ok(kind));
        }
        assert_eq!("county".parse::<RegistryKind>(), Err(ParseRegistryKindError));
    }
}
