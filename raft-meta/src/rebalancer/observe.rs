//! Polls all nodes concurrently for the state of their replicas.
//!
//! In the responses, `ailment` is a disk error, `placed` is the catalog revision that assigned a replica to its node,
//! and `has_view` means that the replica has loaded the active list versions.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use dnc_core::base::ids::{NodeId, Position, ShardId};
use dnc_core::catalog::moving::lead::ShardLeadership;
use dnc_core::catalog::moving::step::{GroupState, MoveTarget};
use dnc_core::catalog::{Catalog, Move};
use dnc_proto::internal as wire;
use dnc_proto::internal::node_service_client::NodeServiceClient;
use futures::future::join_all;
use tokio::time::timeout;
use tonic::Status;

use dnc_meta_client::nodes::{self, NodeChannel, NodeConnector};

const POLL_TIMEOUT: Duration = Duration::from_secs(1);
/// A voter is eligible to lead if its log lags by at most this many entries.
const MAX_LAG_ENTRIES: u64 = 64;

/// Channels to nodes, reused across polls.
pub struct NodeConnections {
    connector: NodeConnector,
    channels: HashMap<NodeId, (String, NodeChannel)>,
}

/// The nodes' responses to one poll.
#[derive(Default)]
pub struct ReplicaReport {
    /// The replicas of each node that responded.
    pub replicas: BTreeMap<NodeId, BTreeMap<ShardId, wire::Replica>>,
    /// Nodes with an unhealthy disk. They should not lead any shard.
    pub unhealthy: BTreeSet<NodeId>,
}

// === impl NodeConnections ===

impl NodeConnections {
    /// Creates an empty set. Channels are opened on first use.
    pub fn new(connector: NodeConnector) -> Self {
        Self { connector, channels: HashMap::new() }
    }

    /// Returns a client for the node's current address in the catalog.
    #[allow(clippy::result_large_err)] // tonic's own error type.
    pub fn client(&mut self, catalog: &Catalog, node: NodeId) -> Result<NodeServiceClient<NodeChannel>, Status> {
        let address = catalog.nodes.get(&node).map_or("", |entry| entry.addresses.service.as_str());
        if address.is_empty() {
            return Err(Status::unavailable(format!("node {node} has no address in the catalog")));
        }
        if self.channels.get(&node).is_none_or(|(cached, _)| cached != address) {
            self.channels.insert(node, (address.to_owned(), (self.connector)(address)?));
        }
        Ok(nodes::client(self.channels[&node].1.clone()))
    }

    /// Queries every node in the catalog for the state of its replicas.
    pub async fn poll(&mut self, catalog: &Catalog) -> ReplicaReport {
        self.channels.retain(|node, _| catalog.nodes.contains_key(node));
        let clients: Vec<_> =
            catalog.nodes.keys().filter_map(|node| Some((*node, self.client(catalog, *node).ok()?))).collect();
        let requests = clients.into_iter().map(|(node, mut client)| async move {
            let message = wire::ReplicasRequest { checksums: false };
            let request = nodes::request(catalog, node, message, POLL_TIMEOUT);
            let response = timeout(POLL_TIMEOUT, client.replicas(request)).await.ok()?.ok()?.into_inner();
            // Ignore a different node that responds at this address.
            (response.node == node).then_some((node, response))
        });
        let mut report = ReplicaReport::default();
        for (node, response) in join_all(requests).await.into_iter().flatten() {
            if !response.ailment.is_empty() {
                report.unhealthy.insert(node);
            }
            // Ignore replicas of an older generation, which a shard recovery left behind.
            let is_current = |replica: &wire::Replica| replica.generation == catalog.generation(ShardId(replica.shard));
            let replicas = response.replicas.into_iter().filter(is_current);
            let by_shard = replicas.map(|replica| (ShardId(replica.shard), replica)).collect();
            report.replicas.insert(node, by_shard);
        }
        report
    }
}

// === impl ReplicaReport ===

impl ReplicaReport {
    /// The replica that claims to lead a shard. If several do, the one with the newest log.
    fn leader(&self, shard: ShardId) -> Option<(NodeId, &wire::Replica, &wire::Group)> {
        let leading = self.replicas.iter().filter_map(|(node, replicas)| {
            let replica = replicas.get(&shard)?;
            let group = replica.group.as_ref().filter(|group| group.leads)?;
            Some((*node, replica, group))
        });
        leading.max_by_key(|(_, replica, _)| replica.last.map(position_from_proto))
    }

    /// The node that claims to lead a shard, if any.
    pub fn leader_id(&self, shard: ShardId) -> Option<NodeId> {
        self.leader(shard).map(|(node, _, _)| node)
    }

    /// A shard's group as its leader reports it, and the log position of its membership.
    pub fn group(&self, shard: ShardId) -> Option<(GroupState, Option<wire::LogPosition>)> {
        let (leader, replica, group) = self.leader(shard)?;
        let state = GroupState {
            leader,
            voters: group.voters.iter().map(|set| set.nodes.iter().copied().collect()).collect(),
            learners: group.learners.iter().copied().collect(),
            committed: group.committed,
            last: replica.last.map(position_from_proto),
            matched: group.matched.iter().map(|matched| (matched.node, matched.at.map(position_from_proto))).collect(),
        };
        Some((state, group.membership_at))
    }

    /// The state of a move's target replica, for a plan that was adopted at catalog revision `adopted_revision`.
    pub fn target_state(&self, shard_move: &Move, adopted_revision: u64) -> MoveTarget {
        let replica = self.replicas.get(&shard_move.to).and_then(|replicas| replicas.get(&shard_move.shard));
        MoveTarget {
            is_running: replica.is_some_and(|replica| replica.placed >= adopted_revision),
            has_view: replica.is_some_and(|replica| replica.has_view),
        }
    }

    /// The leader and the eligible leaders of each shard with no membership change in progress.
    pub fn leaderships(&self, shards: u32) -> Vec<ShardLeadership> {
        (0..shards).map(ShardId).filter_map(|shard| self.leadership(shard)).collect()
    }

    fn leadership(&self, shard: ShardId) -> Option<ShardLeadership> {
        let (group, _) = self.group(shard)?;
        let [voters] = group.voters.as_slice() else { return None };
        if !group.committed {
            return None;
        }
        let last = group.last.map_or(0, |last| last.index);
        let is_caught_up = |node: &NodeId| {
            let matched = group.matched.get(node).copied().flatten().map_or(0, |at| at.index);
            let is_ready =
                self.replicas.get(node).is_some_and(|replicas| replicas.get(&shard).is_some_and(|r| r.has_view));
            is_ready && last.saturating_sub(matched) <= MAX_LAG_ENTRIES
        };
        let mut eligible: BTreeSet<NodeId> = voters.iter().copied().filter(is_caught_up).collect();
        eligible.insert(group.leader);
        Some(ShardLeadership { shard, leader: group.leader, eligible })
    }
}

fn position_from_proto(proto: wire::LogPosition) -> Position {
    Position { term: proto.term, index: proto.index }
}
