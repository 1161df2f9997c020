//! Requests to all nodes: list version progress for imports, replica status for cleanup tasks and reports, and cache
//! warming.
//!
//! The nodes are queried concurrently. Replica status comes from every node that has an address, and the other requests
//! go to the nodes in the shard map. A response is accepted only if it has the ID of the queried node.

use std::collections::BTreeSet;
use std::future::Future;
use std::time::Duration;

use dnc_clock::compare::NodeClock;
use dnc_core::base::ids::{NodeId, RegistryId, VersionId};
use dnc_meta_client::nodes::{self, NodeChannel};
use dnc_proto::internal as wire;
use dnc_proto::internal::node_service_client::NodeServiceClient;
use futures::future::join_all;
use tokio::time::{Instant, timeout};
use tonic::{Request, Response, Status};

use super::ClusterClient;

const RPC_TIMEOUT: Duration = Duration::from_secs(2);

/// The progress of a list version on one node.
#[derive(Clone, Debug)]
pub struct NodeVersionStatus {
    pub node: NodeId,
    /// The progress of each of the node's replicas, or an error message.
    pub result: Result<Vec<wire::ShardVersion>, String>,
}

/// The status of the replicas on one node.
#[derive(Clone, Debug)]
pub struct NodeReplicas {
    pub node: NodeId,
    /// The node's response, or an error message.
    pub result: Result<wire::ReplicasResponse, String>,
    /// The response time, if the node responded.
    pub round_trip: Option<Duration>,
}

/// The data that one node loaded into memory.
#[derive(Clone, Debug)]
pub struct NodeWarmResult {
    pub node: NodeId,
    /// The result for each shard, or an error message.
    pub result: Result<Vec<wire::Warmed>, String>,
}

/// The time that each node reported.
pub fn node_clocks(nodes: &[NodeReplicas]) -> Vec<NodeClock> {
    nodes.iter().map(|node| (node.node, node.result.as_ref().ok().map(|status| status.now_ms))).collect()
}

// === impl ClusterClient ===

impl ClusterClient {
    /// Queries all nodes in the shard map for the progress of a list version.
    pub async fn version_status(
        &self,
        registry: RegistryId,
        version: VersionId,
        deadline: Instant,
    ) -> Vec<NodeVersionStatus> {
        let message = wire::VersionStatusRequest { registry: registry.0, version: version.0 };
        let time_limit = deadline.saturating_duration_since(Instant::now()).min(RPC_TIMEOUT);
        let call = async |mut client: NodeServiceClient<NodeChannel>, request| client.version_status(request).await;
        let results = self
            .call_all(self.shard_map_nodes(), message, time_limit, call, |response: &wire::VersionStatusResponse| {
                response.node
            })
            .await;
        results
            .into_iter()
            .map(|(node, result)| NodeVersionStatus { node, result: result.map(|response| response.shards) })
            .collect()
    }

    /// Queries all nodes that have an address for the status of their replicas.
    pub async fn replicas(&self, deadline: Instant) -> Vec<NodeReplicas> {
        let time_limit = deadline.saturating_duration_since(Instant::now()).min(RPC_TIMEOUT);
        let call = async |mut client: NodeServiceClient<NodeChannel>, request| {
            let started = Instant::now();
            Ok(client.replicas(request).await?.map(|response| (response, started.elapsed())))
        };
        let message = wire::ReplicasRequest { checksums: false };
        let results =
            self.call_all(self.nodes_with_addresses(), message, time_limit, call, |(response, _)| response.node).await;
        let to_status = |(node, result): (_, Result<(_, Duration), _>)| {
            let round_trip = result.as_ref().ok().map(|(_, elapsed)| *elapsed);
            NodeReplicas { node, result: result.map(|(response, _)| response), round_trip }
        };
        results.into_iter().map(to_status).collect()
    }

    /// Makes all nodes in the shard map load the data for checks into memory. An empty `shards` means all shards.
    pub async fn warm(&self, shards: Vec<u32>, deadline: Instant) -> Vec<NodeWarmResult> {
        let time_limit = deadline.saturating_duration_since(Instant::now());
        let call = async |mut client: NodeServiceClient<NodeChannel>, request| client.warm(request).await;
        let message = wire::WarmRequest { shards };
        let results = self
            .call_all(self.shard_map_nodes(), message, time_limit, call, |response: &wire::WarmResponse| response.node)
            .await;
        results
            .into_iter()
            .map(|(node, result)| NodeWarmResult { node, result: result.map(|response| response.shards) })
            .collect()
    }

    fn shard_map_nodes(&self) -> BTreeSet<NodeId> {
        self.snapshot().catalog.shard_map.replicas.iter().flatten().copied().collect()
    }

    /// All nodes that can be queried, whether or not they have replicas.
    fn nodes_with_addresses(&self) -> BTreeSet<NodeId> {
        let snapshot = self.snapshot();
        snapshot.catalog.nodes.values().filter(|node| node.has_addresses()).map(|node| node.id).collect()
    }

    async fn call_all<M: Clone, R, F>(
        &self,
        targets: BTreeSet<NodeId>,
        message: M,
        time_limit: Duration,
        call: impl Fn(NodeServiceClient<NodeChannel>, Request<M>) -> F,
        node_of: fn(&R) -> NodeId,
    ) -> Vec<(NodeId, Result<R, String>)>
    where
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let snapshot = self.snapshot();
        let (call, snapshot, message) = (&call, &snapshot, &message);
        join_all(targets.into_iter().map(|node| async move {
            let rpc = async {
                let client = self.nodes().client(&snapshot.catalog, node).map_err(|s| s.message().to_owned())?;
                let request = nodes::request(&snapshot.catalog, node, message.clone(), time_limit);
                match timeout(time_limit, call(client, request)).await {
                    Ok(Ok(response)) => Ok(response.into_inner()),
                    Ok(Err(status)) => Err(status.message().to_owned()),
                    Err(_) => Err("request timed out".to_owned()),
                }
            };
            let result = rpc.await.and_then(|response| {
                let responder = node_of(&response);
                let wrong_node = || format!("node {responder} responded at the address of node {node}");
                if self.verify_responder(node, responder) { Ok(response) } else { Err(wrong_node()) }
            });
            (node, result)
        }))
        .await
    }
}
