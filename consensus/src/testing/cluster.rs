//! A test cluster of 3 hosts in one process, connected over loopback.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::TcpListener;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tempfile::TempDir;

use super::KvMachine;
use crate::{
    CloseWatcher, ClusterId, Group, GroupId, Host, HostOptions, LogPosition, NodeId, Peers, Store, StoreOptions,
    WriteError,
};

pub const CLUSTER: ClusterId = ClusterId(0xc1);
pub const GROUP: GroupId = GroupId(1);
/// Long enough for a shared 2-core machine that is also running a build.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// The listener addresses of the running nodes. The default knows no peer.
#[derive(Default)]
pub struct Addresses(Mutex<HashMap<NodeId, String>>);

impl Peers for Addresses {
    fn address(&self, node: NodeId) -> Option<String> {
        self.0.lock().get(&node).cloned()
    }
}

/// A host and its replica, standing in for one process.
pub struct Node {
    pub id: NodeId,
    pub host: Host,
    pub group: Group,
    pub machine: Arc<KvMachine>,
}

/// The data directories of all nodes, and the nodes that are running.
pub struct Cluster {
    dirs: BTreeMap<NodeId, TempDir>,
    /// Watches the most recently opened store of each node.
    stores: BTreeMap<NodeId, CloseWatcher>,
    addresses: Arc<Addresses>,
    pub options: HostOptions,
    pub nodes: BTreeMap<NodeId, Node>,
}

impl Cluster {
    /// Starts 3 nodes and initializes the group on all of them.
    pub async fn start() -> Self {
        Self::start_with(HostOptions::default()).await
    }

    pub async fn start_with(options: HostOptions) -> Self {
        let options = HostOptions {
            heartbeat_ms: 60,
            election_ms_min: 300,
            election_ms_max: 600,
            min_follower_lease_ms: 600,
            lease_ms: 600,
            ..options
        };
        let mut cluster = Self {
            dirs: BTreeMap::new(),
            stores: BTreeMap::new(),
            addresses: Arc::default(),
            options,
            nodes: BTreeMap::new(),
        };
        for id in 1..=3 {
            cluster.start_node(id).await;
        }
        let voters = BTreeSet::from([1, 2, 3]);
        let initialize = cluster.nodes.values().map(|node| node.group.initialize(voters.clone()));
        for initialized in futures::future::join_all(initialize).await {
            initialized.expect("initialize");
        }
        cluster
    }

    /// Starts a node, reusing its directory if it has run before.
    pub async fn start_node(&mut self, id: NodeId) -> &Node {
        let dir = self.dirs.entry(id).or_insert_with(|| tempfile::tempdir().expect("temp dir"));
        if let Some(previous) = self.stores.remove(&id) {
            assert!(previous.wait_closed(TIMEOUT).await, "the node's previous store did not close");
        }
        let store = Store::open(dir.path(), StoreOptions::default()).expect("open the store");
        let peers = self.addresses.clone();
        self.stores.insert(id, store.close_watcher());
        let host = Host::new(store, CLUSTER, id, peers, self.options.clone()).expect("host");
        let machine = Arc::new(KvMachine::counting());
        let group = host.start_group(GROUP, machine.clone()).await.expect("start the group");
        let tail = group.tail().last;
        let next_index = |at: Option<LogPosition>| at.map_or(0, |at| at.index + 1);
        assert!(
            machine.overlay().len() as u64 <= next_index(tail) - next_index(machine.applied()).min(next_index(tail))
        );
        let listener = TcpListener::bind("127.0.0.1:0").expect("listen");
        let address = listener.local_addr().expect("address").to_string();
        let serving = host.clone();
        tokio::spawn(async move { serving.serve(listener).await.expect("serve") });
        self.addresses.0.lock().insert(id, address);
        self.nodes.insert(id, Node { id, host, group, machine });
        &self.nodes[&id]
    }

    /// Restarts a node's replica in a new generation, as after a recovery from quorum loss. The survivor keeps its data
    /// and becomes the only voter. Any other replica starts empty.
    pub async fn enter_generation(&mut self, id: NodeId, generation: u64, is_survivor: bool) -> &Node {
        let node = self.nodes.get_mut(&id).expect("the node should be running");
        node.host.stop_group(GROUP).await.expect("stop the group");
        // Called twice, because a process may crash right after the first call and retry it.
        for _ in 0..2 {
            node.host.enter_generation(GROUP, generation, is_survivor).await.expect("enter the generation");
        }
        node.machine = Arc::new(KvMachine::counting());
        node.group = node.host.start_group(GROUP, node.machine.clone()).await.expect("start the group again");
        node
    }

    /// Stops a node and keeps its directory.
    pub async fn stop_node(&mut self, id: NodeId) {
        let node = self.nodes.remove(&id).expect("the node should be running");
        let started = Instant::now();
        node.host.shutdown(Duration::from_secs(5)).await;
        assert!(started.elapsed() < Duration::from_secs(6), "the shutdown exceeded its timeout");
        self.addresses.0.lock().remove(&id);
    }

    pub async fn stop(mut self) {
        for id in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.stop_node(id).await;
        }
    }

    /// Waits until some node considers itself the leader.
    pub async fn leader(&self) -> NodeId {
        let mut leader = None;
        wait_until("a leader is known", || {
            leader = self.nodes.values().find(|node| node.group.is_leader()).map(|node| node.id);
            leader.is_some()
        })
        .await;
        leader.expect("a leader")
    }

    /// Writes a command on the leader. Retries only after errors that guarantee that nothing was written.
    pub async fn write(&self, command: &str) -> (LogPosition, u64) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let leader = self.leader().await;
            let result = self.nodes[&leader].group.write(command.as_bytes().to_vec(), TIMEOUT).await;
            match result {
                Ok((at, count)) => return (at, u64::from_be_bytes(count.try_into().expect("eight bytes"))),
                Err(WriteError::NotLeader { .. } | WriteError::ReadOnly(_)) if Instant::now() < deadline => {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                Err(error) => panic!("write {command}: {error}"),
            }
        }
    }

    /// Waits until all running nodes have applied an entry.
    pub async fn wait_applied(&self, at: LogPosition) {
        for node in self.nodes.values() {
            wait_until("the entry is applied", || node.machine.applied() >= Some(at)).await;
        }
    }

    /// Asserts that all running nodes have the same state.
    pub fn assert_states_equal(&self) {
        let mut nodes = self.nodes.values();
        let first = nodes.next().expect("a node");
        for node in nodes {
            assert!(node.machine.contents() == first.machine.contents(), "{} differs from {}", node.id, first.id);
        }
    }
}

/// Polls until `condition` is true. Panics after [`TIMEOUT`].
pub async fn wait_until(description: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting until {description}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
