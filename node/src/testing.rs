//! Test fixtures for a node without peers: a Raft host for single-voter groups, and a catalog.

use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dnc_consensus::{ClusterId, Host, HostOptions, NodeId, Peers, Store, StoreOptions};
use dnc_core::catalog::{BootstrapConfig, Catalog, Change, ShardMap};
use dnc_meta_client::CatalogCache;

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
    tokio::spawn({
        let host = host.clone();
        async move { host.serve(listener).await.expect("serve") }
    });
    host
}

/// A catalog with `shards` shards, each with its only replica on this node.
pub fn catalog(shards: u32) -> CatalogCache {
    let mut catalog = Catalog::default();
    let bootstrap = BootstrapConfig { cluster: 7, log_key: [0; 32], shards, replication: 1, initial_nodes: 1 };
    catalog.apply(Change::Bootstrap(bootstrap));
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
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
