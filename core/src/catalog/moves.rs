//! Rebalancing state in the catalog: plans, node modes and node repairs. Each *step* of a plan is a [`Move`] of one
//! replica between nodes.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Catalog;
use crate::base::ids::{NodeId, RequestId, ShardId};

/// The maximum number of moves in a plan.
pub const MAX_MOVES: usize = 16_384;
/// The maximum number of finished plans to retain.
pub const MAX_FINISHED_PLANS: usize = 50;
pub const MAX_PLAN_REASON_BYTES: usize = 256;

/// The desired state of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum NodeMode {
    /// The node hosts replicas and accepts new ones.
    #[default]
    Serving,
    /// The node hands off its replicas and leaderships, and accepts no new ones.
    Draining,
    /// The node or its data is permanently gone. Its replicas are rebuilt elsewhere.
    Lost,
}

/// The repair progress of a node with corrupt data. The node rejoins empty under a new ID, because a replica that has
/// lost its Raft state must not vote under its old identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RepairState {
    /// The node waits for permission to discard its data. Until then, it serves the data that it can read.
    Waiting,
    /// The node may discard its data. The cluster no longer relies on it.
    Granted,
    /// The node has rejoined with this ID. That successor will take over its replicas.
    #[serde(rename = "Succeeded")]
    ReplacedBy(NodeId),
}

/// The transfer of one replica from one node to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Move {
    pub shard: ShardId,
    pub to: NodeId,
    /// The source node. If the move rebuilds a replica that was lost in an unsafe quorum recovery, this is the label of
    /// the vacant slot: the lost node's ID, or an ID that no node has.
    pub from: NodeId,
}

/// A plan's reason, bandwidth limit and creation time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanInfo {
    /// A human-readable explanation.
    #[serde(rename = "why")]
    pub reason: String,
    /// The bandwidth limit of each snapshot sender, in bytes per second. 0 means unlimited.
    pub throttle: u64,
    /// The creation time, in Unix milliseconds.
    #[serde(rename = "made_ms")]
    pub created_ms: u64,
}

/// A rebalancing plan in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The ID of the request that proposed the plan, which detects retries.
    pub id: RequestId,
    /// The plan's reason, bandwidth limit and creation time.
    #[serde(rename = "purpose")]
    pub info: PlanInfo,
    /// The catalog revision that adopted the plan. A node that knows about its moves has at least this revision.
    #[serde(rename = "since")]
    pub adopted_revision: u64,
    /// Unfinished moves, in starting order. Each shard runs one move at a time.
    #[serde(rename = "left")]
    pub remaining: Vec<Move>,
    /// The number of completed moves.
    pub done: u32,
    /// The number of moves dropped because the plan was canceled.
    pub dropped: u32,
    /// If set, no more moves start. Moves in progress finish or roll back.
    pub cancelled: bool,
}

/// A completed or canceled plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishedPlan {
    /// The ID of the request that proposed the plan, which detects retries.
    pub id: RequestId,
    /// The plan's reason, bandwidth limit and creation time.
    #[serde(rename = "purpose")]
    pub info: PlanInfo,
    /// The number of completed moves.
    pub done: u32,
    /// The number of moves dropped because the plan was canceled.
    pub dropped: u32,
    /// The end time, in Unix milliseconds.
    pub ended_ms: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RebalanceState {
    /// The plan in progress.
    pub plan: Option<Plan>,
    /// Finished plans, oldest first.
    #[serde(rename = "past")]
    pub finished_plans: Vec<FinishedPlan>,
    /// Shards whose replicas have changed since the initial placement. Their Raft groups exist and must never be
    /// bootstrapped again.
    pub moved: BTreeSet<ShardId>,
    /// The mode of each node. A node without an entry is serving.
    #[serde(rename = "duties")]
    pub node_modes: BTreeMap<NodeId, NodeMode>,
    /// Nodes that have reported corrupt data. An entry is removed when its node is retired.
    pub repairs: BTreeMap<NodeId, RepairState>,
}

// === impl Catalog ===

impl Catalog {
    /// The node's mode, which is `Serving` by default.
    pub fn node_mode(&self, node: NodeId) -> NodeMode {
        self.rebalance.node_modes.get(&node).copied().unwrap_or_default()
    }

    /// The destination of the shard's current move, if it has one.
    pub fn incoming(&self, shard: ShardId) -> Option<NodeId> {
        self.rebalance.plan.as_ref()?.current_move(shard).map(|step| step.to)
    }

    /// The nodes that have or are receiving a replica of the shard.
    pub fn hosts(&self, shard: ShardId) -> Vec<NodeId> {
        let replicas = self.shard_map.replicas(shard);
        let incoming = self.incoming(shard).filter(|node| !replicas.contains(node));
        replicas.iter().copied().chain(incoming).collect()
    }

    /// The shards that have a replica on `node`, including replicas that it is receiving.
    pub fn hosted_by(&self, node: NodeId) -> Vec<ShardId> {
        let mut shards: BTreeSet<ShardId> = self.shard_map.shards_of(node).collect();
        if let Some(plan) = &self.rebalance.plan {
            let inbound = plan.remaining.iter().filter(|step| step.to == node);
            shards.extend(inbound.filter(|step| plan.current_move(step.shard) == Some(step)).map(|step| step.shard));
        }
        shards.into_iter().collect()
    }
}

// === impl Plan ===

impl Plan {
    /// The shard's move in progress, or its next move.
    pub fn current_move(&self, shard: ShardId) -> Option<&Move> {
        self.remaining.iter().find(|step| step.shard == shard)
    }

    /// The number of moves: completed, dropped and remaining.
    pub fn total(&self) -> usize {
        self.done as usize + self.dropped as usize + self.remaining.len()
    }
}
