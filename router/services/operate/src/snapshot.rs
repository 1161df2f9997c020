//! A point-in-time view of the cluster: the replica placement in the catalog, combined with the state that each node
//! reports. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::base::ids::{NodeId, ShardId};
use dnc_core::catalog::Catalog;
use dnc_proto::internal as wire;

use dnc_cluster::NodeReplicas;

/// The estimated transfer size of one suppression (opt-out).
const SUPPRESSION_BYTES: u64 = 200;

/// The catalog and the nodes' reports, indexed by node and shard.
pub struct ClusterSnapshot<'a> {
    /// The cluster metadata.
    pub catalog: &'a Catalog,
    /// The shards, indexed by shard ID.
    pub shards: Vec<ShardStatus>,
    /// Whether the catalog can change. Assumed unless the voters were polled.
    pub has_meta_quorum: bool,
    reports: BTreeMap<NodeId, Result<&'a wire::ReplicasResponse, &'a str>>,
    replicas: BTreeMap<(ShardId, NodeId), &'a wire::Replica>,
}

/// The observed state of one shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardStatus {
    /// Also the shard's index in [`ClusterSnapshot::shards`].
    pub id: ShardId,
    /// The leader's node, if known.
    pub leader: Option<NodeId>,
    /// The replicas that the catalog assigns to the shard, with the state of each.
    pub replicas: Vec<(NodeId, ReplicaHealth)>,
    /// The replica slots that have been empty since the shard was recovered without a quorum. Each is identified by a
    /// lost node's ID, or by a synthetic one.
    pub vacant: Vec<NodeId>,
    /// The node to which a replica is moving.
    pub incoming: Option<NodeId>,
    /// The estimated transfer size of one replica.
    pub bytes: u64,
    /// The number of active suppressions.
    pub suppressions: u64,
    /// The number of phone numbers in the lists loaded in memory.
    pub numbers: u64,
}

/// The observed state of one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicaHealth {
    Leader,
    Follower,
    /// The replica votes, but has not loaded the active lists into memory.
    Loading,
    /// The node responds, but is not running the replica.
    NotRunning,
    /// The node does not respond.
    Unreachable,
}

// === impl ClusterSnapshot ===

impl<'a> ClusterSnapshot<'a> {
    /// Combines the catalog with the nodes' reports.
    pub fn new(catalog: &'a Catalog, nodes: &'a [NodeReplicas]) -> Self {
        let reports =
            nodes.iter().map(|report| (report.node, report.result.as_ref().map_err(String::as_str))).collect();
        let responses = nodes.iter().filter_map(|report| Some((report.node, report.result.as_ref().ok()?)));
        let replicas = responses.flat_map(|(node, response)| {
            // Ignore replicas of another generation (count of forced recoveries): a recovery has either abandoned them
            // or not reached them yet.
            let is_current =
                |replica: &&wire::Replica| replica.generation == catalog.generation(ShardId(replica.shard));
            let replicas = response.replicas.iter().filter(is_current);
            replicas.map(move |replica| ((ShardId(replica.shard), node), replica))
        });
        let mut snapshot =
            Self { catalog, shards: Vec::new(), has_meta_quorum: true, reports, replicas: replicas.collect() };
        snapshot.shards = (0..catalog.shard_map.shards()).map(|shard| snapshot.shard_status(ShardId(shard))).collect();
        snapshot
    }

    /// Adds the result of polling the meta voters.
    pub fn with_voters(self, voters: &Result<wire::VotersResponse, String>) -> Self {
        Self { has_meta_quorum: voters.as_ref().is_ok_and(wire::VotersResponse::has_quorum), ..self }
    }

    /// Returns a node's report, or the reason that there is none.
    pub fn report(&self, node: NodeId) -> Result<&'a wire::ReplicasResponse, &'a str> {
        let has_addresses = || self.catalog.nodes.get(&node).is_some_and(dnc_core::catalog::Node::has_addresses);
        let not_polled =
            || Err(if has_addresses() { "it has only just joined" } else { "another node has taken its address" });
        self.reports.get(&node).copied().unwrap_or_else(not_polled)
    }

    /// Returns the disk problem that a node reported, if any.
    pub fn disk_error(&self, node: NodeId) -> Option<&'a str> {
        let report = self.report(node).ok()?;
        (!report.ailment.is_empty()).then_some(report.ailment.as_str())
    }

    /// Returns the nodes that did not respond.
    pub fn unreachable_nodes(&self) -> BTreeSet<NodeId> {
        self.catalog.nodes.keys().copied().filter(|node| self.report(*node).is_err()).collect()
    }

    /// Returns a node's report on its replica of `shard`.
    pub fn replica(&self, shard: ShardId, node: NodeId) -> Option<&'a wire::Replica> {
        self.replicas.get(&(shard, node)).copied()
    }

    /// Returns a shard's status, or `None` if the ID is out of range.
    pub fn shard(&self, shard: ShardId) -> Option<&ShardStatus> {
        self.shards.get(shard.0 as usize)
    }

    /// Estimates how much of a shard's state a node has received, counting a transfer in progress or the data it
    /// already has.
    pub fn transferred_bytes(&self, shard: ShardId, node: NodeId) -> u64 {
        let total = self.shard(shard).map_or(0, |shard| shard.bytes);
        let received = |report: &wire::Replica| report.receiving_bytes.max(transfer_size(report));
        self.replica(shard, node).map_or(0, |report| received(report).min(total))
    }

    /// Returns the shards that the catalog assigns to `node`, with the state of its replica of each.
    pub fn replicas_on(&self, node: NodeId) -> impl Iterator<Item = (&ShardStatus, ReplicaHealth)> + '_ {
        self.shards.iter().filter_map(move |shard| Some((shard, shard.state_on(node)?)))
    }

    /// Returns `true` if the node has no replicas and no pending moves to or from it.
    pub fn is_idle(&self, node: NodeId) -> bool {
        let plan = self.catalog.rebalance.plan.as_ref();
        let moving = plan.is_some_and(|plan| {
            plan.remaining.iter().any(|replica_move| replica_move.to == node || replica_move.from == node)
        });
        !moving && self.replicas_on(node).next().is_none()
    }

    fn shard_status(&self, id: ShardId) -> ShardStatus {
        let voters = self.catalog.shard_map.replicas(id);
        // If several replicas claim leadership, the one with the newest log wins.
        let self_reported_leader = |node: &&NodeId| self.replica(id, **node).filter(|replica| replica.leader == **node);
        let last_position = |node: &&NodeId| {
            let last = self.replica(id, **node).and_then(|replica| replica.last);
            last.map(|last| (last.term, last.index))
        };
        let hosts = self.catalog.hosts(id);
        let leader =
            hosts.iter().filter(|node| self_reported_leader(node).is_some()).max_by_key(last_position).copied();
        // Take the sizes from the leader, or from the largest replica if there is no leader.
        let reports = || hosts.iter().filter_map(|node| self.replica(id, *node));
        let size_source = leader.and_then(|node| self.replica(id, node));
        let size_source =
            size_source.or_else(|| reports().max_by_key(|replica| (replica.resident_bytes, replica.suppressions)));
        let (suppressions, numbers) =
            size_source.map_or((0, 0), |report| (report.suppressions, report.resident_numbers));
        ShardStatus {
            id,
            leader,
            replicas: voters.iter().map(|node| (*node, self.replica_health(id, *node, leader))).collect(),
            vacant: self.catalog.recoveries.vacant.get(&id).cloned().unwrap_or_default(),
            incoming: self.catalog.incoming(id).filter(|node| !voters.contains(node)),
            bytes: size_source.map_or(0, transfer_size),
            suppressions,
            numbers,
        }
    }

    fn replica_health(&self, shard: ShardId, node: NodeId, leader: Option<NodeId>) -> ReplicaHealth {
        match (self.report(node), self.replica(shard, node)) {
            (Err(_), _) => ReplicaHealth::Unreachable,
            (Ok(_), None) => ReplicaHealth::NotRunning,
            // `has_view` means that the active lists are in memory. An older release reports neither it nor `group`.
            (Ok(_), Some(replica)) if replica.group.is_some() && !replica.has_view => ReplicaHealth::Loading,
            (Ok(_), Some(_)) if leader == Some(node) => ReplicaHealth::Leader,
            (Ok(_), Some(_)) => ReplicaHealth::Follower,
        }
    }
}

/// Estimates the bytes needed to send a replica's state.
fn transfer_size(report: &wire::Replica) -> u64 {
    report.resident_bytes.saturating_add(report.suppressions.saturating_mul(SUPPRESSION_BYTES))
}

// === impl ShardStatus ===

impl ShardStatus {
    /// Returns the state of the replica on `node`, or `None` if the catalog assigns none to it.
    pub fn state_on(&self, node: NodeId) -> Option<ReplicaHealth> {
        self.replicas.iter().find(|(host, _)| *host == node).map(|(_, state)| *state)
    }

    /// Returns the number of replicas that respond and vote.
    pub fn voting_count(&self) -> usize {
        self.replicas.iter().filter(|(_, state)| state.is_voting()).count()
    }

    /// Returns how many more replicas can fail without losing the quorum, or `None` if it is already lost.
    pub fn failures_tolerated(&self) -> Option<usize> {
        self.voting_count().checked_sub(self.replicas.len() / 2 + 1)
    }

    /// Returns `true` if a replica is down or a replica slot is vacant.
    pub fn is_under_replicated(&self) -> bool {
        self.voting_count() < self.replicas.len() + self.vacant.len()
    }
}

// === impl ReplicaHealth ===

impl ReplicaHealth {
    /// Returns `true` if the replica responds and votes.
    pub fn is_voting(self) -> bool {
        matches!(self, Self::Leader | Self::Follower | Self::Loading)
    }

    /// Returns the name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Loading => "loading",
            Self::NotRunning => "missing",
            Self::Unreachable => "away",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixture::{FakeReports, four_node_catalog};
    use super::*;

    #[test]
    fn only_running_replicas_on_reachable_nodes_count() {
        let catalog = four_node_catalog();
        let reports = FakeReports::healthy(&catalog).with_node_down(3).without_replica(2, 1);
        let snapshot = ClusterSnapshot::new(&catalog, &reports.nodes);
        assert_eq!(
            snapshot.shards[0].replicas,
            [(1, ReplicaHealth::Leader), (2, ReplicaHealth::Follower), (3, ReplicaHealth::Unreachable)]
        );
        assert_eq!(
            (snapshot.shards[0].failures_tolerated(), snapshot.shards[0].is_under_replicated()),
            (Some(0), true)
        );
        assert_eq!(snapshot.shards[1].replicas[1], (2, ReplicaHealth::NotRunning));
        assert_eq!(snapshot.shards[1].failures_tolerated(), None);
        assert_eq!(snapshot.unreachable_nodes(), [3].into());
        assert!(snapshot.is_idle(4) && !snapshot.is_idle(3));
    }

    #[test]
    fn newest_log_wins_among_self_reported_leaders() {
        let catalog = four_node_catalog();
        let mut reports = FakeReports::healthy(&catalog);
        let other = reports.replica_mut(2, 0);
        other.leader = 2;
        other.last = Some(wire::LogPosition { term: 9, index: 1 });
        let snapshot = ClusterSnapshot::new(&catalog, &reports.nodes);
        assert_eq!((snapshot.shards[0].leader, snapshot.shards[1].leader), (Some(2), Some(1)));
    }

    #[test]
    fn shard_size_comes_from_the_leader() {
        let catalog = four_node_catalog();
        let mut reports = FakeReports::healthy(&catalog);
        (reports.replica_mut(1, 0).resident_bytes, reports.replica_mut(1, 0).suppressions) = (1_000, 2);
        reports.replica_mut(2, 0).resident_bytes = 9_999;
        let snapshot = ClusterSnapshot::new(&catalog, &reports.nodes);
        assert_eq!((snapshot.shards[0].bytes, snapshot.shards[0].suppressions), (1_000 + 2 * SUPPRESSION_BYTES, 2));
    }

    #[test]
    fn replica_without_active_lists_is_loading_but_votes() {
        let catalog = four_node_catalog();
        let mut reports = FakeReports::healthy(&catalog);
        reports.replica_mut(2, 0).has_view = false;
        // A replica that omits `group` runs an older release.
        reports.replica_mut(2, 1).has_view = false;
        reports.replica_mut(2, 1).group = None;
        let snapshot = ClusterSnapshot::new(&catalog, &reports.nodes);
        assert_eq!(snapshot.shards[0].replicas[1], (2, ReplicaHealth::Loading));
        assert_eq!(snapshot.shards[0].failures_tolerated(), Some(1));
        assert_eq!(snapshot.shards[1].replicas[1], (2, ReplicaHealth::Follower));
    }
}
