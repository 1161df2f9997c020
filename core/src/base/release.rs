//! Release versions and feature levels, for rolling upgrades.
//!
//! A cluster is upgraded one process at a time while it serves, so two releases run side by side for a while. Anything
//! that the older release does not support is gated by a feature level: new commands and catalog changes, new limits,
//! and new meanings of existing fields. Once every member reports support for a level, the meta leader raises the
//! cluster to it ([`Change::RaiseLevel`](crate::catalog::Change)), and its features may be used from that log entry on.
//! The level never decreases, and a release that does not support it can no longer participate.
//!
//! Gated code checks the catalog, as in `catalog.level >= 2`.
//!
//! A node that was down while the level rose starts with its old copy of the catalog, and would accept log entries and
//! records with fields that it cannot read. If you add a level that changes those, members at that level must stop
//! offering every protocol version (`dnc_proto::ProtocolVersions`) that the previous release supports. The old node's
//! peers then reject it until it is upgraded.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The version of this release.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The highest feature level that this release supports.
///
/// | level | features |
/// | --- | --- |
/// | 0 | none: the behavior of release 0.1 |
/// | 1 | values are decoded by field name; feature levels; per-state business relationship periods |
/// | 2 | API keys in the catalog ([`crate::catalog::access`]) |
/// | 3 | erasure of personal data in shards ([`crate::optouts::erasure`]) |
/// | 4 | the audit log ([`crate::catalog::audit`]); feeds, webhooks and rollouts ([`crate::shard::feed`]) |
/// | 5 | see [`LEVEL_5`] |
/// | 6 | see [`LEVEL_6`] |
/// | 7 | see [`LEVEL_7`] |
pub const MAX_FEATURE_LEVEL: u32 = 7;

/// The lowest cluster feature level that supports feeds, webhooks and rollouts.
pub const EVENTS_LEVEL: u32 = 4;

/// The level that enables tenant settings ([`crate::catalog::tenant::TenantOptions`]), per-tenant shares of the catalog's
/// limits, the shard rules of [`ShardCommand::Level5`](crate::shard::command::ShardCommand), preserved additions to litigation
/// lists, per-country defaults, opt-out request dates, verdicts for reported calls, clock jump detection, continuous
/// backups, waiting for a restore, policy settings, line type registries, express consent, and per-brand exemptions.
pub const LEVEL_5: u32 = 5;

/// The level that enables the catalog's records of successors and restore kinds, archive takeover by command, backup
/// key tracking, replaying the change log after a shard recovery, generic inbound webhooks, suspending a tenant
/// without a resource version, records of imports and scrubs ([`crate::shard::job`]), previews, [`crate::optouts::undo`], saved layouts,
/// the safety checks for lists that were cut, the settings of state rules, open contracts, refusals of consent,
/// grouped violation events, [`crate::shard::attempts`] and [`crate::optouts::reassigned`].
pub const LEVEL_6: u32 = 6;

/// The level that enables imported law tables ([`crate::policy::LawTables`]), the grace period of quarterly lists,
/// enforcing consent for recorded voices alone, [`crate::optouts::repeat`], the opt-in dates of removals, the shard rules of
/// [`ShardCommand::Level7`](crate::shard::command::ShardCommand), correcting attempts, clocks that a second source confirms, a
/// company's time zone, rows of call logs that were not dialed, [allowances](crate::catalog::allowance), second factors, deleting users,
/// closing tenants, FTC subscriptions, the addresses of clients in the audit log, the meanings of values in layouts, and
/// lead lists in use.
pub const LEVEL_7: u32 = 7;

/// The release that a process runs. A process that reports none runs release 0.1.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release {
    /// The version, or empty if unknown.
    pub version: String,
    /// The highest supported feature level.
    pub level: u32,
}

/// This release does not support the cluster's feature level. A process that gets this error must not modify any data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "dnc {VERSION} is too old: it supports feature level {MAX_FEATURE_LEVEL}, but the cluster is at level {cluster_level}; nothing \
     was changed, start the release that the other members run"
)]
pub struct ReleaseTooOldError {
    /// The cluster's level. This is a lower bound if the catalog's encoding is unreadable.
    pub cluster_level: u32,
}

/// Returns the next level, if all `members` support it and it does not exceed the operator's `cap`. Levels rise one at
/// a time, because each level's migration assumes the previous one.
pub fn next_level(current: u32, cap: Option<u32>, members: impl IntoIterator<Item = u32>) -> Option<u32> {
    let next = current + 1;
    let may_rise = cap.is_none_or(|cap| cap >= next);
    (may_rise && members.into_iter().all(|supported| supported >= next)).then_some(next)
}

/// Fails if this release does not support the cluster's feature level.
pub fn ensure_supported(cluster_level: u32) -> Result<(), ReleaseTooOldError> {
    if cluster_level <= MAX_FEATURE_LEVEL { Ok(()) } else { Err(ReleaseTooOldError { cluster_level }) }
}

// === impl Release ===

impl Release {
    /// Returns the release that this process runs.
    pub fn current() -> Self {
        Self { version: VERSION.into(), level: MAX_FEATURE_LEVEL }
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let version = if self.version.is_empty() { "0.1 or unknown" } else { &self.version };
        write!(f, "{version} (level {})", self.level)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn level_rises_by_one_once_all_members_support_it() {
        assert_eq!(next_level(0, None, [1, 0, 1]), None);
        assert_eq!(next_level(0, None, [1, 1, 1]), Some(1));
        assert_eq!(next_level(1, None, [3, 4]), Some(2), "levels are not skipped");
        assert_eq!(next_level(1, None, [1, 2]), None);
    }

    #[test]
    fn level_does_not_exceed_the_cap() {
        assert_eq!(next_level(1, Some(1), [2, 2]), None);
        assert_eq!(next_level(1, Some(2), [2, 2]), Some(2));
    }
}
