//! Catalog state for restoring a backup. The backup's catalog is staged separately until the shards have all of its
//! data, and then takes effect atomically. Until then the catalog has no registries, so no check returns CLEAR.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{LastIds, RestoreKind};
use crate::base::ids::{RegistryId, RequestId};
use crate::base::shared_map::SharedMap;
use crate::catalog::tenant::{Tenant, Tenants};
use crate::codec::is_default;
use crate::registry::Registry;
use crate::registry::rule::Rule;

/// The staged catalog content of a restore in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingRestore {
    pub backup: RequestId,
    /// The tenants staged so far.
    pub tenants: Tenants,
    /// The registries staged so far.
    pub registries: BTreeMap<RegistryId, Registry>,
    /// The rules staged so far.
    pub rules: SharedMap<RequestId, Arc<Rule>>,
}

/// One item of a backup's catalog.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "one part is handled at a time")]
pub enum RestorePart {
    Tenant(Tenant),
    /// A registry. It has at most its active version, which must be complete and have no parent.
    Registry(Box<Registry>),
    Rule(Rule),
}

/// The permanent record of a completed restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreRecord {
    pub backup: RequestId,
    /// The ID of the source cluster.
    pub cluster: u128,
    /// The source cluster's catalog revision.
    pub revision: u64,
    /// The source cluster's ID counters.
    #[serde(rename = "next")]
    pub last_ids: LastIds,
    /// The time at which the restore finished, in Unix milliseconds.
    pub at_ms: u64,
    /// Set until it is confirmed that the opt-outs received after the backup are present. While set, no number is
    /// CLEAR.
    #[serde(default)]
    pub unconfirmed: bool,
    /// Present from feature level 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub details: Option<RestoreDetails>,
}

/// The source and completeness of a restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreDetails {
    /// The full backup. [`RestoreRecord::backup`] differs from it if the change log was replayed.
    pub backup: RequestId,
    /// Changes after this time (in Unix milliseconds) may be missing.
    pub complete_through_ms: u64,
    /// The clusters that the source cluster had replaced.
    pub replaced: BTreeSet<u128>,
}

/// The clusters that this one replaces. Until a predecessor is restored or abandoned, its opt-outs are missing here and
/// no number is CLEAR.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Predecessors {
    /// Predecessors that routers have detected, pending a restore or a decision to start fresh.
    pub awaited: BTreeMap<u128, PredecessorEvidence>,
    /// Predecessors that were restored here or abandoned.
    pub replaced: BTreeSet<u128>,
    /// The catalog's `view_revision` at the end of the last restore. If that has advanced, lists, tenants or rules have
    /// changed since.
    #[serde(rename = "restored_view")]
    pub restored_view_revision: u64,
    /// What this cluster is to the cluster that it was restored from, to that one's other successors, and to any whose
    /// audit archive it took over. This field and those below need feature level 6.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub kinds: BTreeMap<u128, RestoreKind>,
    /// Clusters that were awaited only because they share the backup location, and that the restore did not involve.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unrelated: BTreeSet<u128>,
    /// For each predecessor, how many changes of its change log were restored, here or in a cluster in between. Any more
    /// are missing here.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub merged_changes: BTreeMap<u128, u64>,
    /// Whether an operator has instructed this cluster to continue its predecessor's audit archive.
    #[serde(skip_serializing_if = "is_default")]
    pub takes_over: bool,
    /// The latest time at which a predecessor may have allowed calls, in Unix milliseconds.
    #[serde(skip_serializing_if = "is_default")]
    pub served_until_ms: u64,
}

/// How a router detected a predecessor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PredecessorEvidence {
    /// The router's audit archive belongs to the predecessor.
    Archive,
    /// The router's `expected_cluster_id` is the predecessor's ID.
    ExpectedId,
    /// The backup location has the predecessor's backups, and its change log has stopped. Needs feature level 6.
    BackupLocation,
}

impl RestoreRecord {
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

// === impl PendingRestore ===

impl PendingRestore {
    /// Starts a restore with nothing staged.
    pub fn new(backup: RequestId) -> PendingRestore {
        PendingRestore { backup, tenants: Tenants::default(), registries: BTreeMap::new(), rules: SharedMap::default() }
    }
}
