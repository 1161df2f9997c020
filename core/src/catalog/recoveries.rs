//! Records of unsafe recoveries, in which a shard that permanently lost its quorum restarted from one replica.
//!
//! These records are never deleted, because they show which guarantees were broken, when and why. See `docs/contributing/adr/0016`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Catalog;
use crate::base::ids::{NodeId, Position, RequestId, ShardId};

/// The maximum number of recoveries in a cluster's lifetime. Records are never deleted, so they need a bound.
pub const MAX_RECOVERIES: usize = 100;

pub const MAX_RECOVERY_REASON_BYTES: usize = 1_024;

/// The surviving replica that a shard restarts from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survivor {
    pub shard: ShardId,
    /// The replica's node. If several replicas survive, this is the one with the newest log.
    pub node: NodeId,
    /// The replica's last log position when it was inspected.
    pub last: Position,
    /// The shard's generation (its number of earlier recoveries) when the replica was inspected.
    pub generation: u64,
}

/// One recovery of one or more shards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// The ID of the request that proposed the recovery, which detects retries.
    pub id: RequestId,
    /// The operator's explanation.
    #[serde(rename = "why")]
    pub reason: String,
    /// The time of the recovery, in Unix milliseconds.
    pub at_ms: u64,
    /// The catalog revision that the recovery produced.
    pub revision: u64,
    /// The nodes declared lost, each with its incarnation (the ID of its data directory).
    pub lost: BTreeMap<NodeId, u128>,
    /// The recovered shards and the replicas that they restarted from.
    pub shards: Vec<Survivor>,
}

/// The origin of a recovered shard's current Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    /// The number of times that the shard has been recovered.
    pub generation: u64,
    /// The node that the shard last restarted from.
    pub survivor: NodeId,
}

/// The cluster's recovery records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recoveries {
    /// All recoveries, oldest first.
    pub past: Vec<Recovery>,
    /// The recovered shards. All other shards are at generation 0.
    pub lineages: BTreeMap<ShardId, Lineage>,
    /// The unfilled replica slots of each recovered shard. A slot is labeled with the ID of its lost node, or with an
    /// ID that no node has. A move from that ID fills the slot.
    pub vacant: BTreeMap<ShardId, Vec<NodeId>>,
    /// Set by the recovery of a cluster that has a change log. Needs feature level 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unconfirmed: Option<UnconfirmedRecovery>,
}

/// Recovered shards that may lack opt-outs. None of their numbers is CLEAR until an operator confirms the recovery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnconfirmedRecovery {
    /// The latest of the recoveries that `shards` come from.
    pub recovery: RequestId,
    pub shards: BTreeSet<ShardId>,
    /// Whether the change log has been replayed since that recovery.
    pub is_replayed: bool,
    /// Changes after this time, in Unix milliseconds, may be missing despite the replay. `None` before the first replay.
    pub complete_through_ms: Option<u64>,
}

// === impl Catalog ===

impl Catalog {
    /// The number of times that a shard has been recovered. Messages from replicas of another generation are ignored.
    pub fn generation(&self, shard: ShardId) -> u64 {
        self.recoveries.lineages.get(&shard).map_or(0, |lineage| lineage.generation)
    }

    /// Each shard's replicas followed by its vacant slots, as input for rebalancing plans.
    pub fn replica_slots(&self) -> Vec<Vec<NodeId>> {
        let mut slots = self.shard_map.replicas.clone();
        for (shard, vacant) in &self.recoveries.vacant {
            if let Some(replicas) = slots.get_mut(shard.0 as usize) {
                replicas.extend(vacant);
            }
        }
        slots
    }

    /// The nodes that a recovery declared lost and that are not retired yet.
    pub fn nodes_declared_lost(&self) -> BTreeSet<NodeId> {
        self.nodes.keys().copied().filter(|node| self.recoveries.is_declared_lost(*node)).collect()
    }
}

// === impl Recoveries ===

impl Recoveries {
    /// The unconfirmed recovery, if the change log has not been replayed for it yet.
    pub fn awaiting_replay(&self) -> Option<&UnconfirmedRecovery> {
        self.unconfirmed.as_ref().filter(|unconfirmed| !unconfirmed.is_replayed)
    }

    /// The shards whose numbers cannot be CLEAR until their recovery is confirmed.
    pub fn unconfirmed_shards(&self) -> BTreeSet<ShardId> {
        self.unconfirmed.as_ref().map(|unconfirmed| unconfirmed.shards.clone()).unwrap_or_default()
    }

    /// The number of replicas that a recovered shard is still missing.
    pub fn vacancies(&self, shard: ShardId) -> usize {
        self.vacant.get(&shard).map_or(0, Vec::len)
    }

    /// Whether a recovery declared this node lost. Its ID is never reused.
    pub fn is_declared_lost(&self, node: NodeId) -> bool {
        self.past.iter().any(|recovery| recovery.lost.contains_key(&node))
    }

    /// The ID of the node with this data directory, if a recovery declared it lost.
    pub fn lost_node_id(&self, incarnation: u128) -> Option<NodeId> {
        let lost = self.past.iter().flat_map(|recovery| &recovery.lost);
        lost.into_iter().find(|(_, candidate)| **candidate == incarnation).map(|(node, _)| *node)
    }

    pub fn for_shard(&self, shard: ShardId) -> impl Iterator<Item = (&Recovery, &Survivor)> {
        self.past.iter().flat_map(move |recovery| {
            recovery
                .shards
                .iter()
                .filter(move |survivor| survivor.shard == shard)
                .map(move |survivor| (recovery, survivor))
        })
    }
}
