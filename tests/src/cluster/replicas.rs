//! Inspects and compares a cluster's replicas by querying the nodes directly.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use dnc_core::base::release::MAX_FEATURE_LEVEL;
use dnc_core::catalog::Catalog;
use dnc_core::codec;
use dnc_proto::CLUSTER_KEY;
use dnc_proto::internal::meta_service_client::MetaServiceClient;
use dnc_proto::internal::node_service_client::NodeServiceClient;
use dnc_proto::internal::{ReplicasRequest, ReplicasResponse, WatchRequest, watch_event};
use dnc_tls::Role;
use tonic::transport::Channel;

use super::Cluster;
use super::credentials::RPC_TIMEOUT;
use crate::wait::until;

/// How long replicas may take to catch up after writes have stopped.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);

/// A cluster's ID, formatted for the metadata of internal RPCs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterId(pub String);

/// The state of one replica, as reported by its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaState {
    /// The last entry in the replica's log, as (term, index).
    pub last: (u64, u64),
    /// The last applied entry, as (term, index).
    pub applied: (u64, u64),
    /// The checksum of all of the replica's data, or 0 if none was requested.
    pub checksum: u64,
    /// The number of active suppressions (opt-outs).
    pub suppressions: u64,
    /// Whether this replica considers itself the leader.
    pub is_leader: bool,
}

// === impl ClusterId ===

impl ClusterId {
    /// Wraps a message in a request whose metadata carries this cluster ID.
    pub fn request<T>(&self, message: T) -> Result<tonic::Request<T>> {
        let mut request = tonic::Request::new(message);
        let value = self.0.parse().context("the cluster ID is not valid metadata")?;
        request.metadata_mut().insert(CLUSTER_KEY, value);
        Ok(request)
    }
}

// === impl Cluster ===

impl Cluster {
    /// Fetches the catalog from the first meta voter that responds.
    pub async fn catalog(&self) -> Result<Catalog> {
        let mut last_error = None;
        for voter in &self.meta {
            match fetch_catalog(self.channel(voter.grpc, Role::Meta)?)
                .await
                .with_context(|| format!("query {}", voter.name()))
            {
                Ok(catalog) => return Ok(catalog),
                Err(error) => last_error = Some(error),
            }
        }
        Err(last_error.context("there are no meta voters")?)
    }

    /// Waits until a new cluster has raised its feature level, which happens automatically a few seconds after startup,
    /// and all routers have seen that. Afterward the catalog changes only on request.
    pub async fn wait_settled(&self) -> Result<()> {
        let mut routers = Vec::new();
        for router in self.router_endpoints() {
            routers.push(router.connect().await?);
        }
        until(CATCH_UP_TIMEOUT, "the feature level to rise", || async {
            let catalog = self.catalog().await?;
            for router in &routers {
                if router.registries().await?.revision != catalog.revision {
                    return Ok(None);
                }
            }
            Ok((catalog.level == MAX_FEATURE_LEVEL).then_some(()))
        })
        .await
    }

    /// Fetches the cluster's ID from the catalog.
    pub async fn id(&self) -> Result<ClusterId> {
        let catalog = self.catalog().await?;
        let bootstrap = catalog.bootstrap.context("the cluster is not bootstrapped yet")?;
        Ok(ClusterId(format!("{:032x}", bootstrap.cluster)))
    }

    /// Fetches the state of all replicas, keyed by shard and then by node index. With `checksums`, the nodes also
    /// compute a checksum of each replica's data.
    pub async fn replicas(
        &self,
        cluster_id: &ClusterId,
        checksums: bool,
    ) -> Result<BTreeMap<u32, BTreeMap<usize, ReplicaState>>> {
        let mut shards: BTreeMap<u32, BTreeMap<usize, ReplicaState>> = BTreeMap::new();
        for node in &self.nodes {
            let response = self
                .node_replicas(node.grpc, cluster_id, checksums)
                .await
                .with_context(|| format!("query the replicas of {}", node.name()))?;
            for replica in response.replicas {
                let term_and_index =
                    |position: Option<dnc_proto::internal::LogPosition>| position.map_or((0, 0), |p| (p.term, p.index));
                let state = ReplicaState {
                    last: term_and_index(replica.last),
                    applied: term_and_index(replica.applied),
                    checksum: replica.checksum,
                    suppressions: replica.suppressions,
                    is_leader: replica.leader == response.node,
                };
                shards.entry(replica.shard).or_default().insert(node.index, state);
            }
        }
        Ok(shards)
    }

    /// Returns how many shards each node reports leading, by node index. Unreachable nodes are omitted.
    pub async fn leader_counts(&self, cluster_id: &ClusterId) -> BTreeMap<usize, usize> {
        let mut counts = BTreeMap::new();
        for node in &self.nodes {
            if let Ok(response) = self.node_replicas(node.grpc, cluster_id, /* checksums */ false).await {
                counts.insert(node.index, response.replicas.iter().filter(|r| r.leader == response.node).count());
            }
        }
        counts
    }

    /// Waits until every replica has applied the newest log entry of any replica of its shard.
    pub async fn wait_in_sync(&self, cluster_id: &ClusterId) -> Result<()> {
        self.wait_in_sync_with(cluster_id, self.nodes.len().min(3)).await
    }

    /// Like [`Self::wait_in_sync`], but requires only `min_replicas` per shard, such as when a node is permanently
    /// lost.
    pub async fn wait_in_sync_with(&self, cluster_id: &ClusterId, min_replicas: usize) -> Result<()> {
        until(CATCH_UP_TIMEOUT, "all replicas to have all entries", || async {
            let shards = self.replicas(cluster_id, /* checksums */ false).await?;
            if shards.is_empty() {
                bail!("no node has a replica yet");
            }
            for (shard, replicas) in &shards {
                let newest = replicas.values().map(|r| r.last).max().unwrap_or_default();
                if replicas.len() < min_replicas {
                    bail!("shard {shard} has {} replicas", replicas.len());
                }
                if let Some((node, lagging)) = replicas.iter().find(|(_, r)| r.applied != newest) {
                    bail!("shard {shard} on node {node} has applied {:?} of {newest:?}", lagging.applied);
                }
            }
            Ok(Some(()))
        })
        .await
    }

    /// Waits until a node has applied every entry that was in any replica's log at the time of this call.
    pub async fn wait_caught_up(&self, cluster_id: &ClusterId, node: usize) -> Result<()> {
        self.wait_caught_up_where(cluster_id, &format!("node {node} to catch up"), |replicas| {
            vec![replicas.get(&node).copied()]
        })
        .await
    }

    /// Waits until each shard has at least `min_replicas`, and all have applied every entry that was in any of their
    /// logs at the time of this call. Concurrent writes are allowed.
    pub async fn wait_all_caught_up(&self, cluster_id: &ClusterId, min_replicas: usize) -> Result<()> {
        self.wait_caught_up_where(cluster_id, "all replicas to catch up", |replicas| {
            let missing = min_replicas.saturating_sub(replicas.len());
            replicas.values().copied().map(Some).chain(std::iter::repeat_n(None, missing)).collect()
        })
        .await
    }

    /// `select` returns the replicas of a shard that must catch up, with `None` for each missing one.
    async fn wait_caught_up_where(
        &self,
        cluster_id: &ClusterId,
        description: &str,
        select: impl Fn(&BTreeMap<usize, ReplicaState>) -> Vec<Option<ReplicaState>>,
    ) -> Result<()> {
        let target = until(CATCH_UP_TIMEOUT, description, || async {
            let shards = self.replicas(cluster_id, /* checksums */ false).await?;
            let newest = |replicas: &BTreeMap<usize, ReplicaState>| replicas.values().map(|r| r.last).max();
            let target: BTreeMap<u32, (u64, u64)> =
                shards.iter().filter_map(|(shard, replicas)| Some((*shard, newest(replicas)?))).collect();
            Ok((!target.is_empty()).then_some(target))
        })
        .await?;
        until(CATCH_UP_TIMEOUT, description, || async {
            let shards = self.replicas(cluster_id, /* checksums */ false).await?;
            let empty = BTreeMap::new();
            for (shard, target) in &target {
                for replica in select(shards.get(shard).unwrap_or(&empty)) {
                    let applied = replica.map(|r| r.applied);
                    if applied < Some(*target) {
                        bail!("a replica of shard {shard} has applied {applied:?}, and {target:?} was written");
                    }
                }
            }
            Ok(Some(()))
        })
        .await
    }

    /// Verifies that all replicas of each shard have identical data, and returns the total number of active
    /// suppressions. No client may write concurrently.
    pub async fn compare_replicas(&self, cluster_id: &ClusterId) -> Result<u64> {
        self.compare_replicas_with(cluster_id, self.nodes.len().min(3)).await
    }

    /// Like [`Self::compare_replicas`], but requires only `min_replicas` per shard.
    pub async fn compare_replicas_with(&self, cluster_id: &ClusterId, min_replicas: usize) -> Result<u64> {
        // Elections and the audit log append their own entries, and a node reads its log position before it computes
        // the checksum. A sample is therefore valid only if each shard's replicas were at the same position, and still
        // are afterward.
        let shards = until(CATCH_UP_TIMEOUT, "replicas to reach the same log position", || async {
            self.wait_in_sync_with(cluster_id, min_replicas).await?;
            let (shards, after) = (
                self.replicas(cluster_id, /* checksums */ true).await?,
                self.replicas(cluster_id, /* checksums */ false).await?,
            );
            let in_sync = shards.iter().all(|(shard, replicas)| {
                let resampled = after.get(shard).into_iter().flat_map(|replicas| replicas.values());
                let mut positions = replicas.values().chain(resampled).map(|r| r.applied);
                let first = positions.next();
                positions.all(|position| Some(position) == first)
            });
            Ok(in_sync.then_some(shards))
        })
        .await?;
        let mut suppressions = 0;
        for (shard, replicas) in &shards {
            let mut states = replicas.values();
            let first = states.next().context("the shard has no replicas")?;
            if !states.all(|r| (r.checksum, r.suppressions) == (first.checksum, first.suppressions)) {
                bail!("the replicas of shard {shard} differ: {replicas:?}");
            }
            suppressions += first.suppressions;
        }
        Ok(suppressions)
    }

    /// Fetches the state of one node's replicas.
    pub async fn node_replicas(
        &self,
        node: SocketAddr,
        cluster_id: &ClusterId,
        checksums: bool,
    ) -> Result<ReplicasResponse> {
        let request = cluster_id.request(ReplicasRequest { checksums })?;
        let response = NodeServiceClient::new(self.channel(node, Role::Node)?).replicas(request).await?;
        Ok(response.into_inner())
    }
}

async fn fetch_catalog(voter: Channel) -> Result<Catalog> {
    let request = WatchRequest::default();
    let fetch = async {
        let mut client = MetaServiceClient::new(voter);
        let mut events = client.watch(request).await?.into_inner();
        while let Some(event) = events.message().await? {
            if let Some(watch_event::Event::Snapshot(bytes)) = event.event {
                return codec::decode(&bytes).context("decode the catalog");
            }
        }
        bail!("the watch ended without a catalog")
    };
    tokio::time::timeout(RPC_TIMEOUT, fetch).await.with_context(|| format!("no catalog within {RPC_TIMEOUT:?}"))?
}
