//! A simulated storage node: joins the cluster, polls the catalog, and runs the replicas assigned to it.
//!
//! Replicas start and stop by the same rules as in `dnc_node`'s hosting module. A placement (the record that a replica
//! belongs on this node) is durable before its replica starts, only a catalog newer than the one that placed a replica
//! can delete it, and an incoming replica waits to be added to its group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dnc_consensus::GroupId;
use dnc_core::base::ids::{NodeId, ShardId};
use dnc_core::base::release::Release;
use dnc_core::catalog::{Catalog, Change, Decision, NodeAddresses};
use dnc_core::codec;
use dnc_meta_client::CatalogCache;
use dnc_node::shard::Shard;
use dnc_node::wanted_versions;
use dnc_proto::internal::node_service_server::NodeServiceServer;
use openraft_rt::AsyncRuntime;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::disk::DiskWrite;
use crate::net::Handler;
use crate::raft::{Host, PeerResolver, SimRuntime};
use crate::service::SimNodeService;
use crate::world::{RunningReplica, World};
use crate::{meta_client, note, rpc};

/// How often the node reconciles its replicas with the catalog. A newer catalog triggers this immediately.
const RECONCILE_INTERVAL: Duration = Duration::from_millis(250);
/// The timeout for one attempt to join.
const JOIN_TIMEOUT: Duration = Duration::from_secs(3);

/// A shared handle to a running node. A restart creates a new one.
#[derive(Clone)]
pub struct Node {
    inner: Arc<Inner>,
}

struct Inner {
    host: Host,
    id: NodeId,
    cache: CatalogCache,
    replicas: Mutex<BTreeMap<ShardId, RunningReplica>>,
}

pub fn host_name(ordinal: u32) -> String {
    format!("n{ordinal}")
}

/// Returns the Raft group of a shard. Group 0 is the meta group.
pub fn group_id(shard: ShardId) -> GroupId {
    GroupId(u64::from(shard.0) + 1)
}

/// Runs a node from boot until its host crashes. A node that has never joined waits until the simulated time `join_at`.
pub async fn run(world: World, ordinal: u32, join_at: Duration) -> anyhow::Result<()> {
    let host = world.boot_host(&host_name(ordinal)).await?;
    let cache = CatalogCache::new();
    let (stored_catalog, stored_id) = host.disk().read(|state| (state.catalog.clone(), state.node));
    if let Ok(catalog) = codec::decode::<Catalog>(&stored_catalog) {
        cache.offer(catalog)?;
    }
    let started = turmoil::sim_elapsed().unwrap_or_default();
    if stored_id.is_none() && started < join_at {
        sleep(join_at - started).await;
    }
    let reject_all: Handler = Arc::new(|_, _| Box::pin(async { Err("this node has not joined yet".to_owned()) }));
    let (network_host, disk_host) = (host.clone(), host.clone());
    let poll_catalog = async {
        let persist = |catalog: &Catalog| {
            disk_host.disk().write(DiskWrite::Catalog(codec::encode(catalog)));
        };
        meta_client::poll_catalog(network_host.endpoint(), network_host.rng(), &cache, persist).await;
    };
    let join_and_serve = async {
        let id = tokio::select! {
            biased;
            id = join(&host, ordinal) => id,
            result = host.endpoint().serve(reject_all) => return Ok(result?),
        };
        if stored_id != Some(id) {
            host.disk().write(DiskWrite::Node(id));
            host.flush().await;
        }
        note!(world.trace(), host.name(), "is node {id}");
        let node = Node {
            inner: Arc::new(Inner { host: host.clone(), id, cache: cache.clone(), replicas: Mutex::default() }),
        };
        tokio::select! {
            biased;
            result = host.endpoint().serve(node.handler()) => Ok(result?),
            () = node.reconcile_loop() => Ok::<_, anyhow::Error>(()),
        }
    };
    tokio::select! {
        biased;
        exit = join_and_serve => exit,
        () = poll_catalog => Ok(()),
    }
}

/// Registers with the meta group, retrying until it returns the node's ID.
async fn join(host: &Host, ordinal: u32) -> NodeId {
    let address = |port: u16| format!("{}:{port}", host_name(ordinal));
    let change = Change::RegisterNode {
        incarnation: u128::from(ordinal),
        addresses: NodeAddresses { service: address(1), raft: address(2) },
        zone: format!("z{ordinal}"),
        release: Release::current(),
    };
    loop {
        if let Ok(Decision::Node { id, .. }) =
            meta_client::propose(host.endpoint(), host.rng(), &change, JOIN_TIMEOUT).await
        {
            return id;
        }
        sleep(host.rng().duration(RECONCILE_INTERVAL, RECONCILE_INTERVAL * 4)).await;
    }
}

// === impl Node ===

impl Node {
    /// The simulated host that runs this node.
    pub fn host(&self) -> &Host {
        &self.inner.host
    }

    /// The ID that the meta group assigned.
    pub fn id(&self) -> NodeId {
        self.inner.id
    }

    /// The node's copy of the catalog.
    pub fn cache(&self) -> &CatalogCache {
        &self.inner.cache
    }

    /// Returns the local replica of `shard`, if it is running.
    pub fn replica(&self, shard: ShardId) -> Option<RunningReplica> {
        self.inner.replicas.lock().get(&shard).cloned()
    }

    /// Returns all running local replicas.
    pub fn replicas(&self) -> Vec<RunningReplica> {
        self.inner.replicas.lock().values().cloned().collect()
    }

    /// Returns the catalog revision that placed `shard` on this node, or 0 if there is none.
    pub fn placement_revision(&self, shard: ShardId) -> u64 {
        self.host().disk().read(|state| state.placements.get(&shard).copied().unwrap_or(0))
    }

    fn handler(&self) -> Handler {
        let node = self.clone();
        Arc::new(move |path, body| {
            let node = node.clone();
            Box::pin(async move {
                if path.starts_with(rpc::PATH_PREFIX) {
                    let server = NodeServiceServer::new(SimNodeService::new(node));
                    rpc::serve(server, &path, &body).await
                } else {
                    node.host().handle_rpc(&path, body).await
                }
            })
        })
    }

    /// Keeps the local replicas in line with the catalog, forever.
    async fn reconcile_loop(&self) {
        let mut revisions = self.cache().subscribe();
        loop {
            let _ = timeout(RECONCILE_INTERVAL, revisions.changed()).await;
            let snapshot = self.cache().get();
            if snapshot.catalog.shard_map.shards() > 0 {
                self.reconcile(&snapshot.catalog).await;
            }
        }
    }

    async fn reconcile(&self, catalog: &Catalog) {
        let disk = self.host().disk();
        let hosted = catalog.hosted_by(self.id());
        let plan_revision = catalog.rebalance.plan.as_ref().map_or(0, |plan| plan.adopted_revision);
        for shard in &hosted {
            let min_revision = if catalog.incoming(*shard) == Some(self.id()) { plan_revision } else { 0 };
            let placed = disk.read(|state| state.placements.get(shard).copied());
            if placed.is_none_or(|placed| placed < min_revision) {
                disk.write(DiskWrite::AddPlacement(*shard, catalog.revision));
                self.host().flush().await;
            }
            let replica = self.replica(*shard);
            if let Some(error) = replica.as_ref().and_then(|replica| replica.group.failure()) {
                note!(self.host().world().trace(), self.host().name(), "shard {shard} failed: {error}");
                self.host()
                    .world()
                    .invariants()
                    .report_violation(format!("shard {shard} on {} failed: {error}", self.host().name()));
                self.stop(*shard).await;
            }
            match self.replica(*shard) {
                None => self.start(*shard, catalog).await,
                Some(replica) => drop(replica.shard.set_wanted_versions(wanted_versions(catalog))),
            }
        }
        let placed: Vec<(ShardId, u64)> =
            disk.read(|state| state.placements.iter().map(|(shard, revision)| (*shard, *revision)).collect());
        for (shard, revision) in placed {
            if revision < catalog.revision && !hosted.contains(&shard) {
                self.stop(shard).await;
                disk.write(DiskWrite::Discard(group_id(shard)));
                self.host().flush().await;
                disk.write(DiskWrite::RemovePlacement(shard));
                self.host().flush().await;
                note!(self.host().world().trace(), self.host().name(), "shard {shard} has moved away");
            }
        }
    }

    async fn start(&self, id: ShardId, catalog: &Catalog) {
        let shard = Shard::new(id, catalog.shard_map.shards());
        let cache = self.cache().clone();
        let peers: PeerResolver = Arc::new(move |node| {
            let snapshot = cache.get();
            let raft = &snapshot.catalog.nodes.get(&node)?.addresses.raft;
            raft.split(':').next().map(str::to_owned)
        });
        let versions_result = shard.set_wanted_versions(wanted_versions(catalog));
        let start_result = self.host().start(group_id(id), self.id(), shard.clone(), peers).await;
        let (Ok(()), Ok(group)) = (versions_result, start_result) else {
            self.host()
                .world()
                .invariants()
                .report_violation(format!("shard {id} on {} failed to start", self.host().name()));
            return;
        };
        let replica = RunningReplica { group: group.clone(), shard };
        self.host().world().register_replica(self.host().name(), replica.clone());
        self.inner.replicas.lock().insert(id, replica);
        let voters: BTreeSet<NodeId> = catalog.shard_map.replicas(id).iter().copied().collect();
        if !catalog.rebalance.moved.contains(&id) && voters.contains(&self.id()) {
            drop(SimRuntime::spawn(async move { group.initialize(voters).await }));
        }
    }

    async fn stop(&self, shard: ShardId) {
        self.host().world().unregister_replica(self.host().name(), group_id(shard));
        if self.inner.replicas.lock().remove(&shard).is_some() {
            self.host().stop(group_id(shard)).await;
        }
    }
}
