//! A catalog being restored from a backup: what it is to hold waits apart until the shards hold all of it, and then
//! counts in one step. Until then the catalog has no registries, so that no check is CLEAR.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::NextIds;
use crate::ids::{RegistryId, RequestId};
use crate::registry::Registry;
use crate::rule::Rule;
use crate::shared_map::SharedMap;
use crate::tenant::{Tenant, Tenants};

/// What a catalog that is being restored will hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restoring {
    /// Names the backup.
    pub backup: RequestId,
    /// Its tenants.
    pub tenants: Tenants,
    /// Its registries, by number.
    pub registries: BTreeMap<RegistryId, Registry>,
    /// Its rules, by id.
    pub rules: SharedMap<RequestId, Arc<Rule>>,
}

/// A part of what a catalog will hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "one part is handled at a time")]
pub enum RestorePart {
    /// A tenant.
    Tenant(Tenant),
    /// A registry; it has its active version at most, complete and made from no other.
    Registry(Box<Registry>),
    /// A rule.
    Rule(Rule),
}

/// Where a cluster's catalog came from, if it was restored. Kept for good.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restored {
    /// Names the backup.
    pub backup: RequestId,
    /// The cluster that it was made of.
    pub cluster: u128,
    /// The catalog's revision there.
    pub revision: u64,
    /// The last ids that were given there.
    pub next: NextIds,
    /// When the restore ended, milliseconds since 1970.
    pub at_ms: u64,
    /// Nobody has confirmed yet that opt-outs are there which came after the backup: until then no number is clear.
    #[serde(default)]
    pub unconfirmed: bool,
    /// Kept from feature level 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub details: Option<RestoreDetails>,
}

/// What a restore brought back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreDetails {
    /// The full backup. [`Restored::backup`] differs from it if the change log was replayed.
    pub backup: RequestId,
    /// Changes after this time may be missing, in milliseconds since 1970.
    pub complete_through_ms: u64,
    /// The clusters that the source cluster had replaced.
    pub replaced: BTreeSet<u128>,
}

/// The clusters whose place this one takes. While one is awaited, its opt-outs are missing here, and no number is CLEAR.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Predecessors {
    /// Those that routers have found, until a restore or a decision to start fresh.
    pub awaited: BTreeMap<u128, Clue>,
    /// Those that were restored here, or given up.
    pub replaced: BTreeSet<u128>,
    /// The view revision at the end of the last restore.
    pub restored_view: u64,
}

/// How a router found a predecessor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Clue {
    /// The router's audit archive belongs to it.
    Archive,
    /// The router's `expected_cluster_id` names it.
    ExpectedId,
}

impl Restored {
    /// The ID of the full backup.
    pub fn backup_id(&self) -> RequestId {
        self.details.as_ref().map_or(self.backup, |details| details.backup)
    }
}

impl Predecessors {
    /// Whether there is nothing to store.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

// === impl Restoring ===

impl Restoring {
    /// Nothing of the backup is there yet.
    pub fn new(backup: RequestId) -> Restoring {
        Restoring { backup, tenants: Tenants::default(), registries: BTreeMap::new(), rules: SharedMap::default() }
    }
}
