//! How nodes stand: what an import waits for, what a sweep and a report need to know, and what is warmed.
//!
//! They are asked at once: of an import those of the shard map, how they stand all that have an address. An answer counts for the node that was asked only if it names it.

use std::collections::BTreeSet;
use std::future::Future;
use std::time::Duration;

use dnc_clock::compare::NodeClock;
use dnc_core::ids::{NodeId, RegistryId, VersionId};
use dnc_meta_client::nodes::{self, NodeChannel};
use dnc_proto::internal as wire;
use dnc_proto::internal::node_service_client::NodeServiceClient;
use futures::future::join_all;
use tokio::time::{Instant, timeout};
use tonic::{Request, Response, Status};

use super::ClusterClient;

/// How long one node may take to answer.
const ATTEMPT: Duration = Duration::from_secs(2);

/// How far a version is on one node.
#[derive(Clone, Debug)]
pub struct NodeVersionStatus {
    /// The node.
    pub node: NodeId,
    /// Of each shard with a replica there; or why the node did not answer.
    pub result: Result<Vec<wire::ShardVersion>, String>,
}

/// How the replicas on one node stand.
#[derive(Clone, Debug)]
pub struct NodeReplicas {
    /// The node.
    pub node: NodeId,
    /// What it says; or why it did not answer.
    pub result: Result<wire::ReplicasResponse, String>,
    /// How long it took to answer, if it did.
    pub round_trip: Option<Duration>,
}

/// What one node read into memory.
#[derive(Clone, Debug)]
pub struct NodeWarmed {
    /// The node.
    pub node: NodeId,
    /// By shard; or why the node did not answer.
    pub result: Result<Vec<wire::Warmed>, String>,
}

/// The time that each node reported.
pub fn node_clocks(nodes: &[NodeReplicas]) -> Vec<NodeClock> {
    nodes.iter().map(|node| (node.node, node.result.as_ref().ok().map(|status| status.now_ms))).collect()
}

// === impl ClusterClient ===

impl ClusterClient {
    /// Asks all nodes of the shard map how far a version is on them.
    pub async fn version_status(
        &self,
        registry: RegistryId,
        version: VersionId,
        deadline: Instant,
    ) -> Vec<NodeVersionStatus> {
        let message = wire::VersionStatusRequest { registry: registry.0, version: version.0 };
        let limit = deadline.saturating_duration_since(Instant::now()).min(ATTEMPT);
        let ask = async |mut client: NodeServiceClient<NodeChannel>, request| client.version_status(request).await;
        let asked = self
            .ask_all(self.placed(), message, limit, ask, |response: &wire::VersionStatusResponse| response.node)
            .await;
        asked
            .into_iter()
            .map(|(node, result)| NodeVersionStatus { node, result: result.map(|response| response.shards) })
            .collect()
    }

    /// Asks all nodes of the catalog that have an address how their replicas stand.
    pub async fn replicas(&self, deadline: Instant) -> Vec<NodeReplicas> {
        let limit = deadline.saturating_duration_since(Instant::now()).min(ATTEMPT);
        let ask = async |mut client: NodeServiceClient<NodeChannel>, request| {
            let began = Instant::now();
            Ok(client.replicas(request).await?.map(|said| (said, began.elapsed())))
        };
        let message = wire::ReplicasRequest { checksums: false };
        let asked = self.ask_all(self.joined(), message, limit, ask, |(said, _)| said.node).await;
        let told = |(node, answer): (_, Result<(_, Duration), _>)| {
            let round_trip = answer.as_ref().ok().map(|(_, took)| *took);
            NodeReplicas { node, result: answer.map(|(said, _)| said), round_trip }
        };
        asked.into_iter().map(told).collect()
    }

    /// Has all nodes of the shard map read what checks read into memory; of these shards, or all if there are none.
    pub async fn warm(&self, shards: Vec<u32>, deadline: Instant) -> Vec<NodeWarmed> {
        let limit = deadline.saturating_duration_since(Instant::now());
        let ask = async |mut client: NodeServiceClient<NodeChannel>, request| client.warm(request).await;
        let message = wire::WarmRequest { shards };
        let asked =
            self.ask_all(self.placed(), message, limit, ask, |response: &wire::WarmResponse| response.node).await;
        asked
            .into_iter()
            .map(|(node, result)| NodeWarmed { node, result: result.map(|response| response.shards) })
            .collect()
    }

    /// The nodes of the shard map.
    fn placed(&self) -> BTreeSet<NodeId> {
        self.known().catalog.shard_map.replicas.iter().flatten().copied().collect()
    }

    /// All nodes that can be asked, with replicas or without.
    fn joined(&self) -> BTreeSet<NodeId> {
        let known = self.known();
        known.catalog.nodes.values().filter(|node| node.is_reachable()).map(|node| node.id).collect()
    }

    async fn ask_all<M: Clone, R, F>(
        &self,
        asked: BTreeSet<NodeId>,
        message: M,
        limit: Duration,
        ask: impl Fn(NodeServiceClient<NodeChannel>, Request<M>) -> F,
        node_of: fn(&R) -> NodeId,
    ) -> Vec<(NodeId, Result<R, String>)>
    where
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let known = self.known();
        let (ask, known, message) = (&ask, &known, &message);
        join_all(asked.into_iter().map(|node| async move {
            let answered = async {
                let client = self.nodes().client(&known.catalog, node).map_err(|s| s.message().to_owned())?;
                let request = nodes::request(&known.catalog, node, message.clone(), limit);
                match timeout(limit, ask(client, request)).await {
                    Ok(Ok(response)) => Ok(response.into_inner()),
                    Ok(Err(status)) => Err(status.message().to_owned()),
                    Err(_) => Err("request timed out".to_owned()),
                }
            };
            let result = answered.await.and_then(|response| {
                let answered = node_of(&response);
                let why = || format!("node {answered} responded at the address of node {node}");
                if self.is_from(node, answered) { Ok(response) } else { Err(why()) }
            });
            (node, result)
        }))
        .await
    }
}
