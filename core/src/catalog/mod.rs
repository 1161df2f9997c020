//! The catalog: the cluster metadata that the meta Raft group replicates. Meta voters, and the routers and nodes that
//! follow them, apply the same changes deterministically.
//!
//! Start at [`Catalog::apply`]. This module uses no clock, randomness or I/O: the proposer puts any such input into the
//! change.

pub mod access;
pub mod allowance;
mod apply;
mod attempt_gap;
pub mod audit;
mod change;
mod clock;
pub mod history;
pub mod moves;
pub mod moving;
mod open;
pub mod placement;
pub mod recoveries;
mod rejection;
mod restore;
pub mod rollout;
mod succession;
pub mod tenant;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod view;
pub mod webhook;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use self::change::{Change, Decision, NewRegistry, NodeAddresses};
pub use self::clock::ClockRecord;
use self::history::History;
pub use self::moves::{FinishedPlan, Move, NodeMode, Plan, PlanInfo, RebalanceState, RepairState};
pub use self::open::{OpenCatalogError, open_catalog};
pub use self::recoveries::{Lineage, Recoveries, Recovery, Survivor, UnconfirmedRecovery};
pub use self::rejection::CatalogRejection;
pub use self::restore::{
    PendingRestore, PredecessorEvidence, Predecessors, RestoreDetails, RestorePart, RestoreRecord,
};
pub use self::succession::{Fence, MAX_PREDECESSORS, MAX_SUCCESSORS, Replacement, ReplacementState, RestoreKind};
use crate::base::ids::{NodeId, RegistryId, RequestId, ShardId, VersionId};
use crate::base::release::Release;
use crate::base::shared_map::SharedMap;
use crate::catalog::access::Keys;
use crate::catalog::audit::AuditState;
use crate::catalog::tenant::{Tenant, Tenants};
use crate::number::log_key::LogKey;
use crate::registry::Registry;
use crate::registry::rule::Rule;

/// The maximum number of nodes in a cluster.
pub const MAX_NODES: usize = 1_000;
/// The maximum number of registries in a cluster.
pub const MAX_REGISTRIES: usize = 1_000;
/// The maximum number of tenants in a cluster.
pub const MAX_TENANTS: usize = 20_000;
/// The maximum shard count at bootstrap.
pub const MAX_SHARDS: u32 = 4_096;

/// The cluster metadata, agreed on by consensus.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Catalog {
    /// Incremented by every change that modifies the catalog.
    pub revision: u64,
    /// The revision of the last change to the view, which is the part of the catalog that can affect a verdict.
    pub view_revision: u64,
    /// The cluster's fixed parameters, or `None` before bootstrap.
    #[serde(rename = "founding")]
    pub bootstrap: Option<BootstrapConfig>,
    /// All nodes that have joined and are not retired.
    pub nodes: BTreeMap<NodeId, Node>,
    /// The nodes that host each shard. Empty until enough nodes have joined.
    pub shard_map: ShardMap,
    /// Rebalancing plans, node modes and node repairs.
    #[serde(rename = "moves")]
    pub rebalance: RebalanceState,
    pub registries: BTreeMap<RegistryId, Registry>,
    pub tenants: Tenants,
    /// All blocking rules, by ID.
    pub rules: SharedMap<RequestId, Arc<Rule>>,
    /// The last allocated ID of each type. IDs are never reused.
    #[serde(rename = "next")]
    pub last_ids: LastIds,
    /// The staged content of a restore in progress.
    pub restoring: Option<Box<PendingRestore>>,
    /// The completed restore, if this cluster was restored from a backup.
    pub restored: Option<RestoreRecord>,
    /// Recoveries of shards that permanently lost their quorum.
    pub recoveries: Recoveries,
    /// The feature level that all members support (see [`crate::base::release`]).
    #[serde(default)]
    pub level: u32,
    /// An operator's cap on the feature level.
    #[serde(default)]
    #[serde(rename = "level_held_at")]
    pub level_cap: Option<u32>,
    /// The API keys of clients.
    #[serde(default)]
    pub keys: Keys,
    /// The open audit log and the changes that are not archived yet.
    #[serde(default, skip_serializing_if = "AuditState::is_empty")]
    pub audit: AuditState,
    /// An undo log of recent view changes. Empty below feature level 5.
    #[serde(default, skip_serializing_if = "History::is_empty")]
    pub history: History,
    /// The last trusted time, used to detect clock jumps. Empty below feature level 5.
    #[serde(default, skip_serializing_if = "ClockRecord::is_empty")]
    pub clock: ClockRecord,
    /// Earlier clusters whose data is awaited, restored here or abandoned. Empty below feature level 5.
    #[serde(default, skip_serializing_if = "Predecessors::is_empty")]
    pub predecessors: Predecessors,
    /// The clusters that have marked this one as replaced, by ID. Empty below feature level 6.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub successors: BTreeMap<u128, Replacement>,
    /// The name of the backup key that the operator is known to have, or an empty string if backups are not encrypted.
    /// `None` until the cluster has written a change log at feature level 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_key: Option<String>,
    /// The encrypted alert settings, which only routers interpret. Stored from feature level 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alerts: Option<crate::registry::SealedKey>,
    /// The last revision that removed a rule, a key or a user. Set from feature level 7.
    #[serde(default, skip_serializing_if = "crate::codec::is_default")]
    pub removal_revision: u64,
}

/// Cluster parameters that are fixed at bootstrap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootstrapConfig {
    /// The cluster ID. Messages from other clusters are rejected.
    pub cluster: u128,
    /// The HMAC key used to pseudonymize phone numbers in logs and to hash API keys.
    #[serde(with = "serde_bytes")]
    pub log_key: [u8; 32],
    /// The number of shards. It can never change.
    pub shards: u32,
    /// The number of replicas per shard.
    pub replication: u32,
    /// The number of nodes that must join before shards are assigned.
    pub initial_nodes: u32,
}

/// One storage process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// The ID assigned when the node joined.
    pub id: NodeId,
    /// The random ID of the node's data directory. A node that loses its directory rejoins as a new node.
    pub incarnation: u128,
    /// The node's listen addresses. An address is cleared when another node takes it over.
    pub addresses: NodeAddresses,
    /// Failure zone, for spreading replicas.
    pub zone: String,
    /// The software release that the node reported at its last start.
    #[serde(default)]
    #[serde(rename = "runs")]
    pub release: Release,
}

/// The assignment of shard replicas to nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardMap {
    /// The nodes that have a voting replica of each shard, indexed by shard ID.
    pub replicas: Vec<Vec<NodeId>>,
}

/// Counters for ID allocation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastIds {
    /// The last node ID allocated.
    pub node: NodeId,
    /// The last registry ID allocated.
    pub registry: u32,
    /// The last version ID allocated, across all registries.
    pub version: u64,
    /// The last tenant ID allocated.
    pub tenant: u32,
}

// === impl Catalog ===

impl Catalog {
    /// Returns the HMAC key that pseudonymizes numbers in logs, or `None` until the cluster is bootstrapped.
    pub fn log_key(&self) -> Option<LogKey> {
        self.bootstrap.as_ref().map(|config| LogKey(config.log_key))
    }

    /// The cluster's secret under which API keys are hashed; `None` before the cluster is bootstrapped.
    pub fn hmac_key(&self) -> Option<[u8; 32]> {
        self.bootstrap.as_ref().map(|config| config.log_key)
    }

    /// Finds a registry by its name.
    pub fn registry_named(&self, name: &str) -> Option<&Registry> {
        self.registries.values().find(|r| r.name == name)
    }

    /// Finds a tenant by its name.
    pub fn tenant_named(&self, name: &str) -> Option<&Tenant> {
        self.tenants.get_by_name(name).map(Arc::as_ref)
    }

    pub fn active(&self, registry: RegistryId) -> Option<VersionId> {
        self.registries.get(&registry)?.active
    }
}

// === impl Node ===

impl Node {
    /// Whether the catalog has both of the node's addresses. `false` if another node has taken one over.
    pub fn has_addresses(&self) -> bool {
        !self.addresses.service.is_empty() && !self.addresses.raft.is_empty()
    }
}

// === impl ShardMap ===

impl ShardMap {
    /// The number of shards that are assigned to nodes.
    pub fn shards(&self) -> u32 {
        u32::try_from(self.replicas.len()).expect("bounded by MAX_SHARDS")
    }

    /// The nodes that have a voting replica of the shard. Empty if the shard is not assigned.
    pub fn replicas(&self, shard: ShardId) -> &[NodeId] {
        self.replicas.get(shard.0 as usize).map_or(&[], Vec::as_slice)
    }

    /// The shards that have a replica on `node`.
    pub fn shards_of(&self, node: NodeId) -> impl Iterator<Item = ShardId> + '_ {
        self.replicas
            .iter()
            .zip(0u32..)
            .filter(move |(replicas, _)| replicas.contains(&node))
            .map(|(_, shard)| ShardId(shard))
    }
}
