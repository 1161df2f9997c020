//! Connections to nodes, with this router's observations of node health and shard leaders.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use dnc_core::base::ids::{NodeId, ShardId};
use dnc_core::catalog::Catalog;
use dnc_meta_client::nodes::{NodeChannel, NodeConnector};
pub use dnc_meta_client::nodes::{client, connect, request, tcp_connector};
use dnc_proto::internal as wire;
use dnc_proto::internal::node_service_client::NodeServiceClient;
use foldhash::fast::FixedState;
use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use tokio::time::Instant;
use tonic::Status;

use super::plan::Candidate;
use super::transport::CheckTransport;

/// How a node has responded recently, ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    /// It responds in time, as far as this router knows.
    Healthy,
    /// It responds late, because it is busy or distant.
    Slow,
    /// It does not respond.
    Unresponsive,
}

/// How long a slow or unresponsive node has a lower priority than the others.
const SUSPECT_DURATION: Duration = Duration::from_secs(1);

/// Marks a catalog push to one node as in flight until it is dropped.
pub struct PushGuard {
    pushing: Arc<Mutex<HashSet<NodeId>>>,
    node: NodeId,
}

#[derive(Clone)]
struct Connection {
    address: Arc<str>,
    channel: NodeChannel,
    transport: CheckTransport,
}

/// The last known leader of a shard.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Leader {
    node: NodeId,
    /// Whether it held its lease in its last response.
    leased: bool,
}

/// The connections, health and shard leaderships of all nodes.
pub struct Nodes {
    dial: NodeConnector,
    connections: RwLock<HashMap<NodeId, Connection, FixedState>>,
    /// The unhealthy nodes, and when each entry expires.
    suspects: RwLock<HashMap<NodeId, (Health, Instant), FixedState>>,
    /// Replicas that returned no usable result, and when each entry expires.
    failed_replicas: RwLock<HashMap<(ShardId, NodeId), Instant, FixedState>>,
    /// Nodes with a catalog push in flight.
    pushing: Arc<Mutex<HashSet<NodeId>>>,
    leaders: RwLock<HashMap<ShardId, Leader, FixedState>>,
    rotation: AtomicUsize,
}

/// A read-locked view of node health and shard leaders.
pub struct NodeSnapshot<'a> {
    leaders: RwLockReadGuard<'a, HashMap<ShardId, Leader, FixedState>>,
    suspects: RwLockReadGuard<'a, HashMap<NodeId, (Health, Instant), FixedState>>,
    failed_replicas: RwLockReadGuard<'a, HashMap<(ShardId, NodeId), Instant, FixedState>>,
    now: Instant,
}

// === impl Nodes ===

impl Nodes {
    /// Creates an empty set that opens connections with `dial`.
    pub fn new(dial: NodeConnector) -> Nodes {
        Nodes {
            dial,
            connections: RwLock::default(),
            suspects: RwLock::default(),
            failed_replicas: RwLock::default(),
            pushing: Arc::default(),
            leaders: RwLock::default(),
            rotation: AtomicUsize::default(),
        }
    }

    /// Returns a gRPC client for the node's address in the catalog.
    #[allow(clippy::result_large_err)] // tonic's own error type.
    pub fn client(&self, catalog: &Catalog, node: NodeId) -> Result<NodeServiceClient<NodeChannel>, Status> {
        Ok(client(self.connection(catalog, node, |connection| connection.channel.clone())?))
    }

    /// Returns the transport for sending checks to a node.
    #[allow(clippy::result_large_err)] // tonic's own error type.
    pub fn transport(&self, catalog: &Catalog, node: NodeId) -> Result<CheckTransport, Status> {
        self.connection(catalog, node, |connection| connection.transport.clone())
    }

    /// Applies `pick` to the node's connection. Dials first if there is none, or if the address has changed.
    #[allow(clippy::result_large_err)] // tonic's own error type.
    fn connection<T>(&self, catalog: &Catalog, node: NodeId, pick: fn(&Connection) -> T) -> Result<T, Status> {
        let address = catalog
            .nodes
            .get(&node)
            .map(|entry| entry.addresses.service.as_str())
            .filter(|address| !address.is_empty())
            .ok_or_else(|| Status::unavailable(format!("node {node} has no address in the catalog")))?;
        if let Some(entry) = self.connections.read().get(&node)
            && *entry.address == *address
        {
            return Ok(pick(entry));
        }
        let channel = (self.dial)(address)?;
        // Before bootstrap no node can join, so the placeholder ID is harmless.
        let cluster = catalog.bootstrap.as_ref().map_or(0, |bootstrap| bootstrap.cluster);
        let transport = CheckTransport::new(&channel, cluster, node);
        let connection = Connection { address: address.into(), channel, transport };
        let picked = pick(&connection);
        self.connections.write().insert(node, connection);
        Ok(picked)
    }

    /// Drops the connection after a different node responded on it, so that the host name is resolved again.
    pub fn disconnect(&self, node: NodeId) {
        self.connections.write().remove(&node);
        self.mark_unresponsive(node);
    }

    /// Records that the node did not respond.
    pub fn mark_unresponsive(&self, node: NodeId) {
        self.suspects.write().insert(node, (Health::Unresponsive, Instant::now() + SUSPECT_DURATION));
    }

    /// Records that the node responded late.
    pub fn mark_slow(&self, node: NodeId) {
        self.suspects.write().insert(node, (Health::Slow, Instant::now() + SUSPECT_DURATION));
    }

    /// How the node has responded recently.
    pub fn health(&self, node: NodeId) -> Health {
        health(self.suspects.read().get(&node), Instant::now())
    }

    /// Records that the node responded in time.
    pub fn mark_healthy(&self, node: NodeId) {
        if self.suspects.read().contains_key(&node) {
            self.suspects.write().remove(&node);
        }
    }

    /// Records that the node responded, but had no usable result for this shard.
    pub fn mark_replica_failed(&self, shard: ShardId, node: NodeId) {
        let now = Instant::now();
        let mut failed_replicas = self.failed_replicas.write();
        // Drop expired entries to keep the map bounded.
        failed_replicas.retain(|_, until| *until > now);
        failed_replicas.insert((shard, node), now + SUSPECT_DURATION);
    }

    /// Records that the replica returned a usable result.
    pub fn mark_replica_healthy(&self, shard: ShardId, node: NodeId) {
        if self.failed_replicas.read().contains_key(&(shard, node)) {
            self.failed_replicas.write().remove(&(shard, node));
        }
    }

    /// Marks a catalog push to the node as in flight. Returns `None` if one already is.
    pub fn try_start_push(&self, node: NodeId) -> Option<PushGuard> {
        let inserted = self.pushing.lock().insert(node);
        inserted.then(|| PushGuard { pushing: Arc::clone(&self.pushing), node })
    }

    /// Returns all nodes in the order in which to try them: `first`, then the healthy ones in round-robin order, then
    /// the unhealthy ones.
    pub fn preferred_order(&self, catalog: &Catalog, first: Option<NodeId>) -> Vec<NodeId> {
        let mut order: Vec<NodeId> = catalog.nodes.keys().copied().collect();
        let rotation = self.next_rotation() % order.len().max(1);
        order.rotate_left(rotation);
        let suspects = self.suspects.read();
        let now = Instant::now();
        order.sort_by_key(|node| (Some(*node) != first, health(suspects.get(node), now)));
        order
    }

    /// Records a leader hint. 0 means that the leader is unknown, and is ignored.
    pub fn record_leader(&self, shard: ShardId, leader: NodeId) {
        if leader != 0 && self.leader(shard) != Some(leader) {
            self.leaders.write().insert(shard, Leader { node: leader, leased: false });
        }
    }

    /// Updates the shard's leader and lease from a replica's status.
    pub fn record_status(&self, shard: ShardId, node: NodeId, status: &wire::Standing) {
        if status.leader != node {
            return self.record_leader(shard, status.leader);
        }
        let leader = Leader { node, leased: status.leased };
        if self.leaders.read().get(&shard) != Some(&leader) {
            self.leaders.write().insert(shard, leader);
        }
    }

    /// Records that the node responded as the lease-holding leader of these shards.
    pub fn record_leases(&self, node: NodeId, shards: impl Iterator<Item = ShardId> + Clone) {
        let leader = Leader { node, leased: true };
        let has_changed = {
            let leaders = self.leaders.read();
            shards.clone().any(|shard| leaders.get(&shard) != Some(&leader))
        };
        if has_changed {
            self.leaders.write().extend(shards.clone().map(|shard| (shard, leader)));
        }
        if !self.failed_replicas.read().is_empty() {
            shards.for_each(|shard| self.mark_replica_healthy(shard, node));
        }
    }

    /// Discards an outdated leader hint.
    pub fn forget_leader(&self, shard: ShardId) {
        self.leaders.write().remove(&shard);
    }

    /// The last known leader of a shard.
    pub fn leader(&self, shard: ShardId) -> Option<NodeId> {
        self.leaders.read().get(&shard).map(|leader| leader.node)
    }

    /// Locks the current state for reading. Updates block until the snapshot is dropped.
    pub fn snapshot(&self) -> NodeSnapshot<'_> {
        let (leaders, suspects, failed_replicas) =
            (self.leaders.read(), self.suspects.read(), self.failed_replicas.read());
        NodeSnapshot { leaders, suspects, failed_replicas, now: Instant::now() }
    }

    /// Returns the next value of the round-robin counter.
    pub fn next_rotation(&self) -> usize {
        self.rotation.fetch_add(1, Ordering::Relaxed)
    }
}

// === impl NodeSnapshot ===

impl NodeSnapshot<'_> {
    /// Returns each replica with its health and leadership.
    pub fn candidates<'a>(
        &'a self,
        shard: ShardId,
        replicas: &'a [NodeId],
    ) -> impl Iterator<Item = Candidate> + Clone + 'a {
        let leader = self.leaders.get(&shard);
        let has_failed = move |node| self.failed_replicas.get(&(shard, node)).is_some_and(|until| *until > self.now);
        replicas.iter().map(move |node| Candidate {
            node: *node,
            health: if has_failed(*node) { Health::Unresponsive } else { health(self.suspects.get(node), self.now) },
            is_leader: leader.is_some_and(|leader| leader.node == *node),
            leader_has_lease: leader.is_some_and(|leader| leader.leased),
        })
    }
}

// === impl PushGuard ===

impl Drop for PushGuard {
    fn drop(&mut self) {
        self.pushing.lock().remove(&self.node);
    }
}

fn health(entry: Option<&(Health, Instant)>, now: Instant) -> Health {
    entry.filter(|(_, until)| *until > now).map_or(Health::Healthy, |(health, _)| *health)
}

#[cfg(test)]
mod tests {
    use dnc_core::catalog::BootstrapConfig;
    use dnc_core::catalog::testing::{CONFIG, CatalogBuilder};
    use dnc_tls::Tls;

    use super::*;

    fn three_node_catalog() -> Catalog {
        CatalogBuilder::new(BootstrapConfig { cluster: 10, shards: 1, ..CONFIG }).nodes(3).build()
    }

    #[tokio::test]
    async fn node_without_address_has_no_client() {
        let mut catalog = three_node_catalog();
        let nodes = Nodes::new(tcp_connector(&Tls::plaintext()));
        assert!(nodes.client(&catalog, 1).is_ok());
        catalog.nodes.get_mut(&1).expect("joined").addresses.service.clear();
        assert!(nodes.client(&catalog, 1).is_err());
        assert!(nodes.client(&catalog, 9).is_err());
    }

    #[test]
    fn allows_one_catalog_push_per_node() {
        let nodes = Nodes::new(tcp_connector(&Tls::plaintext()));
        let guard = nodes.try_start_push(1).expect("no push is in flight");
        assert!(nodes.try_start_push(1).is_none());
        assert!(nodes.try_start_push(2).is_some());
        drop(guard);
        assert!(nodes.try_start_push(1).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn orders_preferred_node_first_and_unhealthy_nodes_last() {
        let (catalog, nodes) = (three_node_catalog(), Nodes::new(tcp_connector(&Tls::plaintext())));
        nodes.mark_unresponsive(1);
        for _ in 0..4 {
            let order = nodes.preferred_order(&catalog, Some(3));
            assert_eq!(order, [3, 2, 1]);
        }
        tokio::time::advance(SUSPECT_DURATION).await;
        let firsts: HashSet<NodeId> = (0..6).map(|_| nodes.preferred_order(&catalog, None)[0]).collect();
        assert_eq!(firsts.len(), 3);
    }

    #[tokio::test(start_paused = true)]
    async fn replica_failure_affects_one_shard_and_expires() {
        let nodes = Nodes::new(tcp_connector(&Tls::plaintext()));
        nodes.mark_replica_failed(ShardId(1), 2);
        let suspects = |shard| -> Vec<NodeId> {
            let snapshot = nodes.snapshot();
            let candidates = snapshot.candidates(ShardId(shard), &[1, 2, 3]);
            candidates.filter(|candidate| candidate.health != Health::Healthy).map(|candidate| candidate.node).collect()
        };
        assert_eq!((suspects(1), suspects(0)), (vec![2], vec![]));
        nodes.mark_replica_healthy(ShardId(1), 2);
        assert!(suspects(1).is_empty());
        nodes.mark_replica_failed(ShardId(1), 2);
        tokio::time::advance(SUSPECT_DURATION).await;
        assert!(suspects(1).is_empty());
    }
}
