//! Releases side by side: what a process runs, and the feature level that a cluster has.
//!
//! A cluster is upgraded process by process while it serves, so for a while two releases run in it. What the older one does not
//! know waits: new commands and changes, new limits, new meanings of old fields. When the last member announces that it knows a
//! level, the meta leader raises the cluster to it ([`Change::RaiseLevel`](crate::catalog::Change)), and from that entry of the log on
//! they may be used. A level is never taken back, and a release that does not know it takes no part any more.
//!
//! What waits for a level asks the catalog: `catalog.level >= 2`.
//!
//! A node that was away while the level rose begins with its old copy of the catalog, and would take entries and records of which
//! it cannot read every field. So whoever adds a level that changes those has members of such a cluster offer no protocol version
//! (`dnc_proto::ProtocolVersions`) that the release before speaks: its peers then refuse it until it is upgraded.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::catalog::Catalog;
use crate::codec::{self, CodecError};

/// This release.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The newest feature level that this release knows. What each of them brought:
///
/// | level | what waits for it |
/// | --- | --- |
/// | 0 | nothing: it is what release 0.1 was |
/// | 1 | its members read each other's values by names, and know what a level is; states' registries get their states' months |
/// | 2 | the catalog holds API keys ([`crate::access`]) |
/// | 3 | shards erase what was said of a person ([`crate::erasure`]) |
/// | 4 | checks and changes are recorded in an audit log ([`crate::audit`]); there are feeds, webhooks and rollouts ([`crate::feed`]) |
/// | 5 | see [`TENANT_ISOLATION`] |
pub const LEVEL: u32 = 5;

/// The level that brings tenant settings ([`crate::tenant::TenantOptions`]), per-tenant shares of the catalog's limits, the shard rules
/// of [`ShardCommand::Level5`](crate::command::ShardCommand), kept additions to litigation lists, each country's own defaults, the
/// request dates of opt-outs, the verdicts of reported calls, the detection of clock jumps, continuous backups, the wait for a restore,
/// policy settings, line type registries, express consent, and the brands of exemptions.
pub const TENANT_ISOLATION: u32 = 5;

/// What a process runs. One that does not say so runs release 0.1.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release {
    /// Its version; empty if it is not known.
    pub version: String,
    /// The newest feature level that it knows.
    pub level: u32,
}

/// This release is too old for a cluster. Whoever finds that out changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "dnc {VERSION} is too old: it supports feature level {LEVEL}, but the cluster is at level {cluster}; nothing \
     was changed, start the release that the other members run"
)]
pub struct TooOld {
    /// The cluster's level; at least this one if its catalog cannot be read at all.
    pub cluster: u32,
}

/// Bytes that are no catalog for this release.
#[derive(Debug, thiserror::Error)]
pub enum NoCatalog {
    /// It is one, of a cluster that has gone on without this release.
    #[error(transparent)]
    TooOld(#[from] TooOld),
    /// It is none.
    #[error(transparent)]
    Unreadable(#[from] CodecError),
}

/// As much of a catalog as every release can read.
#[derive(Deserialize)]
struct Head {
    #[serde(default)]
    level: u32,
}

/// The level to which a cluster can be raised now, if all of these members know it and nobody holds it back. One at a time: what
/// a level changes is written for members of the one before.
pub fn next_level(now: u32, held_at: Option<u32>, members: impl IntoIterator<Item = u32>) -> Option<u32> {
    let next = now + 1;
    let may_rise = held_at.is_none_or(|held| held >= next);
    (may_rise && members.into_iter().all(|known| known >= next)).then_some(next)
}

/// Refuses a cluster that has gone on without this release.
pub fn check(cluster: u32) -> Result<(), TooOld> {
    if cluster <= LEVEL { Ok(()) } else { Err(TooOld { cluster }) }
}

/// Reads a stored or sent catalog. One that has what only a newer release knows is told from a damaged one.
pub fn open_catalog(bytes: &[u8]) -> Result<Catalog, NoCatalog> {
    match codec::open::<Catalog>(bytes) {
        Ok(catalog) => {
            check(catalog.level)?;
            Ok(catalog)
        }
        // The encoding itself waits for a level, too.
        Err(CodecError::Newer(_)) => Err(TooOld { cluster: LEVEL + 1 }.into()),
        Err(error) => {
            if let Ok(head) = codec::decode::<Head>(bytes) {
                check(head.level)?;
            }
            Err(error.into())
        }
    }
}

// === impl Release ===

impl Release {
    /// What this process runs.
    pub fn ours() -> Self {
        Self { version: VERSION.into(), level: LEVEL }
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
    fn a_cluster_rises_by_one_level_when_the_last_member_knows_it() {
        assert_eq!(next_level(0, None, [1, 0, 1]), None);
        assert_eq!(next_level(0, None, [1, 1, 1]), Some(1));
        assert_eq!(next_level(1, None, [3, 4]), Some(2), "not two at once");
        assert_eq!(next_level(1, None, [1, 2]), None);
    }

    #[test]
    fn a_cluster_that_is_held_rises_no_further() {
        assert_eq!(next_level(1, Some(1), [2, 2]), None);
        assert_eq!(next_level(1, Some(2), [2, 2]), Some(2));
    }

    #[test]
    fn a_catalog_of_a_higher_level_is_refused_in_one_sentence() {
        let newer = Catalog { level: LEVEL + 1, ..Catalog::default() };
        let refused = open_catalog(&codec::encode(&newer)).expect_err("too old");
        assert!(matches!(refused, NoCatalog::TooOld(TooOld { cluster }) if cluster == LEVEL + 1));
        let told = refused.to_string();
        assert!(
            told.contains("is too old:") && told.contains(&format!("the cluster is at level {}", LEVEL + 1)),
            "{told}"
        );
        assert!(open_catalog(&codec::encode(&Catalog { level: LEVEL, ..newer })).is_ok());
    }

    #[test]
    fn what_only_a_newer_release_can_read_is_no_damage_and_damage_is() {
        /// Of a later release: its revision is a text.
        #[derive(Serialize)]
        struct Later {
            revision: String,
            level: u32,
        }
        let later = |level| codec::encode(&Later { revision: "a1".into(), level });
        assert!(matches!(open_catalog(&later(7)), Err(NoCatalog::TooOld(TooOld { cluster: 7 }))));
        assert!(matches!(open_catalog(&later(LEVEL)), Err(NoCatalog::Unreadable(_))));
        assert!(matches!(open_catalog(&[9, 1, 2]), Err(NoCatalog::TooOld(_))), "an encoding of a later release");
        let mut damaged = codec::encode(&Catalog { level: 7, ..Catalog::default() });
        damaged.truncate(damaged.len() / 2);
        assert!(matches!(open_catalog(&damaged), Err(NoCatalog::Unreadable(_))));
    }
}
