//! Fixtures for the tests and benchmarks of a node without peers: a Raft host, a catalog, and a single-voter replica
//! with a real log and store.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dnc_consensus::{
    ClusterId, Group, GroupId, Host, HostError, HostOptions, NodeId, Peers, StateMachine, Store, StoreOptions,
};
use dnc_core::base::ids::ShardId;
use dnc_core::catalog::testing::{CatalogBuilder, SINGLE_NODE_CONFIG};
use dnc_core::catalog::{BootstrapConfig, ShardMap};
use dnc_core::codec;
use dnc_core::shard::command::{ShardCommand, ShardReply};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_meta_client::CatalogCache;
use tokio::task::JoinHandle;

use crate::shard::{LookupResult, Shard};

pub const TIMEOUT: Duration = Duration::from_secs(20);

pub const NODE: NodeId = 1;

struct NoPeers;

impl Peers for NoPeers {
    fn address(&self, _: NodeId) -> Option<String> {
        None
    }
}

/// Starts a Raft host without peers. Waits for the previous user of `dir` to close the store.
pub async fn host(dir: &Path) -> Host {
    let deadline = Instant::now() + TIMEOUT;
    let store = loop {
        match Store::open(dir, StoreOptions::default()) {
            Ok(store) => break store,
            Err(error) => assert!(Instant::now() < deadline, "open the store: {error}"),
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    };
    start_host(store).0
}

/// Starts a host on `store`, and returns it with the task that serves it until shutdown.
fn start_host(store: Store) -> (Host, JoinHandle<()>) {
    // Short timeouts are safe without peers.
    let options = HostOptions {
        heartbeat_ms: 20,
        election_ms_min: 60,
        election_ms_max: 120,
        min_follower_lease_ms: 120,
        lease_ms: 120,
        ..HostOptions::default()
    };
    let host = Host::new(store, ClusterId(7), NODE, Arc::new(NoPeers), options).expect("host");
    let listener = TcpListener::bind("127.0.0.1:0").expect("port");
    let server = tokio::spawn({
        let host = host.clone();
        async move {
            match host.serve(listener).await {
                // A host that is stopped immediately may never start serving.
                Ok(()) | Err(HostError::Stopped) => {}
                Err(error) => panic!("serve: {error}"),
            }
        }
    });
    (host, server)
}

/// A catalog with `shards` shards, each with its only replica on this node.
pub fn catalog(shards: u32) -> CatalogCache {
    let mut catalog = CatalogBuilder::new(BootstrapConfig { cluster: 7, shards, ..SINGLE_NODE_CONFIG }).build();
    catalog.shard_map = ShardMap { replicas: vec![vec![NODE]; shards as usize] };
    catalog.revision += 1;
    let cache = CatalogCache::new();
    cache.offer(catalog).expect("a first catalog");
    cache
}

/// Polls `condition` until it is true. Panics after `TIMEOUT`.
pub async fn wait_until(description: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting until {description}");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

/// Counts the list hits in a lookup result. A number counts once per list that contains it.
pub fn count_list_hits(result: &LookupResult) -> usize {
    result.lists.as_ref().expect("the lists are in memory").iter().map(|hits| hits.numbers.ones().count()).sum()
}

/// One replica that is its group's only voter.
pub struct TestReplica {
    host: Host,
    pub group: Group,
    pub shard: Arc<Shard>,
    server: JoinHandle<()>,
}

// === impl TestReplica ===

impl TestReplica {
    /// Starts the replica of a single-shard cluster.
    pub async fn start(dir: &Path) -> TestReplica {
        let shard = Shard::new(ShardId(0), 1);
        TestReplica::start_with(dir, shard.clone(), shard).await
    }

    /// Starts a replica with `machine` as the state machine, which may wrap `shard`.
    pub async fn start_with(dir: &Path, shard: Arc<Shard>, machine: Arc<dyn StateMachine>) -> TestReplica {
        let store = Store::open(dir, StoreOptions::default()).expect("store");
        let (host, server) = start_host(store);
        let group = host.start_group(GroupId(1), machine).await.expect("group");
        group.initialize(BTreeSet::from([NODE])).await.expect("initialize");
        wait_until("the replica leads", || group.is_leader()).await;
        group.linearize(TIMEOUT).await.expect("linearize");
        TestReplica { host, group, shard, server }
    }

    /// Shuts down the replica. The store can be reopened once this returns.
    pub async fn stop(self) {
        self.host.shutdown(TIMEOUT).await;
        self.server.await.expect("the server should run until shutdown");
    }

    pub async fn write(&self, command: ShardCommand) -> ShardReply {
        let (_, reply) = self.group.write(codec::encode(&command), TIMEOUT).await.expect("write");
        codec::decode(&reply).expect("reply")
    }

    pub fn query(&self, query: &ShardQuery) -> QueryResponse {
        self.shard.query(query, Instant::now() + TIMEOUT).expect("query")
    }

    /// Reloads the state, as after installing a snapshot.
    pub fn reload(&self) {
        self.shard.load(&self.group.keyspace()).expect("loads");
    }
}
