//! Scripted nodes that respond, fail, hang or lag on demand. They are real servers on loopback, without storage.
//!
//! In the wire messages, an answer is a result, `standing` is the replica's Raft status, and `live_hits` are opt-outs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dnc_core::base::ids::NodeId;
use dnc_core::catalog::testing::{CONFIG, CatalogBuilder, apply_ok};
use dnc_core::catalog::{BootstrapConfig, Catalog, Change, NodeAddresses, ShardMap};
use dnc_core::codec;
use dnc_core::registry::{RegistryKind, Settings};
use dnc_core::shard::command::ShardReply;
use dnc_core::verdict::OptOutMatch;
use dnc_meta_client::check_channel::CheckHandler;
use dnc_meta_client::{CatalogCache, MetaClient, check_channel, nodes};
use dnc_proto::internal as wire;
use dnc_proto::internal::node_service_server::{NodeService, NodeServiceServer};
use dnc_proto::{CLUSTER_KEY, NODE_KEY};
use dnc_read::route::{Environment, ReadPolicy, ShardClient};
use dnc_tls::Tls;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::{Request, Response, Status};

use crate::ClusterClient;
pub use crate::testing::activate_empty_federal_list;

const CLUSTER_ID: u128 = 7;

/// How a node handles a check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Behavior {
    /// Responds normally.
    #[default]
    Responds,
    /// Returns an error immediately.
    Fails,
    /// Never responds.
    Hangs,
    /// Responds after this delay.
    Lags(Duration),
    /// Responds that its replica has no result, for this reason.
    NoResult(wire::NoAnswer),
}

/// A node's scripted behavior and its request counters.
#[derive(Clone, Debug)]
pub struct Script {
    /// The ID that the node reports.
    pub id: NodeId,
    /// Whether the node rejects requests that are addressed to another node ID.
    pub verifies_id: bool,
    /// How the node handles checks.
    pub behavior: Behavior,
    /// The last index in the replica's Raft log.
    pub last_index: u64,
    /// The revisions of the oldest and newest views (sets of active list versions) that the node can serve.
    pub view_range: (u64, u64),
    /// The minimum catalog revision that the replica requires for checks.
    pub barrier: u64,
    /// An opt-out to return for the first number of each request.
    pub opt_out: Option<OptOutMatch>,
    /// The catalog that the node serves.
    pub catalog: Option<Catalog>,
    /// If false, catalog pushes and pulls hang.
    pub gossips: bool,
    /// The number of checks received.
    pub check_count: usize,
    /// The number of catalog pushes received.
    pub offers: usize,
    /// The time that the node reports.
    pub now_ms: u64,
    /// Whether writes fail as if the disk were full.
    pub rejects_writes: bool,
    /// `None` if the node is a follower.
    pub leadership: Option<Leadership>,
}

/// Whether a leader holds its lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leadership {
    UnderLease,
    WithoutLease,
}

/// A running scripted node. Dropping it stops the server.
pub struct ScriptedNode {
    pub script: Arc<Mutex<Script>>,
    pub address: String,
    _stop: DropGuard,
}

/// Three scripted nodes and a router's client for them.
pub struct ScriptedCluster {
    pub nodes: Vec<ScriptedNode>,
    pub catalog: Catalog,
    pub cache: CatalogCache,
    pub client: ClusterClient,
}

#[derive(Clone)]
struct Service(Arc<Mutex<Script>>);

// === impl ScriptedNode ===

impl ScriptedNode {
    /// Starts a node on a free loopback port.
    pub async fn start(id: NodeId) -> ScriptedNode {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("bound").to_string();
        let script = Arc::new(Mutex::new(Script {
            id,
            verifies_id: true,
            behavior: Behavior::Responds,
            last_index: 1,
            view_range: (0, u64::MAX),
            barrier: 0,
            opt_out: None,
            catalog: None,
            gossips: true,
            check_count: 0,
            offers: 0,
            now_ms: 0,
            rejects_writes: false,
            leadership: None,
        }));
        let stop = CancellationToken::new();
        let service = Service(Arc::clone(&script));
        let (connections, channels) =
            check_channel::incoming(listener, Tls::plaintext(), service.clone(), stop.clone());
        let server = tonic::transport::Server::builder()
            .add_service(NodeServiceServer::new(service))
            .serve_with_incoming_shutdown(connections, stop.clone().cancelled_owned());
        tokio::spawn(server);
        tokio::spawn(channels);
        ScriptedNode { script, address, _stop: stop.drop_guard() }
    }

    pub fn check_count(&self) -> usize {
        self.script.lock().check_count
    }
}

// === impl ScriptedCluster ===

impl ScriptedCluster {
    /// Starts 1 shard on 3 nodes, with an empty federal list that is dated today and covers all area codes.
    pub async fn start() -> ScriptedCluster {
        ScriptedCluster::with_hedge_delay(Duration::from_millis(15)).await
    }

    /// Like [`Self::start`], with a custom hedging delay.
    pub async fn with_hedge_delay(hedge: Duration) -> ScriptedCluster {
        let nodes = vec![ScriptedNode::start(1).await, ScriptedNode::start(2).await, ScriptedNode::start(3).await];
        let addresses: Vec<&str> = nodes.iter().map(|node| node.address.as_str()).collect();
        let catalog = bootstrap_catalog(&addresses);
        for node in &nodes {
            node.script.lock().view_range = (0, catalog.view_revision);
        }
        let cache = CatalogCache::new();
        cache.offer(catalog.clone()).expect("the cluster ID matches");
        let env = Environment { dial: nodes::tcp_connector(&Tls::plaintext()), now: || Some(dnc_clock::now()) };
        let client = ShardClient::with_environment(
            env,
            MetaClient::new(Vec::new()),
            cache.clone(),
            ReadPolicy { hedge, leases: true },
        )
        .into();
        ScriptedCluster { nodes, catalog, cache, client }
    }

    /// Applies `change` to every node's script.
    pub fn update_all(&self, change: impl Fn(&mut Script)) {
        self.nodes.iter().for_each(|node| change(&mut node.script.lock()));
    }

    pub fn check_count(&self) -> usize {
        self.nodes.iter().map(ScriptedNode::check_count).sum()
    }
}

/// Builds the catalog of a cluster with 3 nodes at these addresses.
pub fn bootstrap_catalog(addresses: &[&str]) -> Catalog {
    let mut catalog = CatalogBuilder::new(BootstrapConfig { cluster: CLUSTER_ID, shards: 1, ..CONFIG }).build();
    for (incarnation, address) in (1..).zip(addresses) {
        let addresses = NodeAddresses { service: (*address).into(), raft: format!("raft-{incarnation}:1") };
        apply_ok(
            &mut catalog,
            Change::RegisterNode { incarnation, addresses, zone: String::new(), release: Default::default() },
        );
    }
    apply_ok(&mut catalog, Change::PlaceShards(ShardMap { replicas: vec![vec![1, 2, 3]] }));
    let federal = dnc_core::catalog::NewRegistry {
        settings: Settings::default(),
        ..dnc_core::catalog::NewRegistry::named("federal", RegistryKind::Federal)
    };
    apply_ok(&mut catalog, Change::CreateRegistry(federal));
    let internal = dnc_core::catalog::NewRegistry::named("internal", RegistryKind::Internal);
    apply_ok(&mut catalog, Change::CreateRegistry(internal));
    activate_empty_federal_list(&mut catalog);
    catalog
}

// === impl Service ===

impl Service {
    #[allow(clippy::result_large_err)] // tonic's own error type.
    fn admit<T>(&self, request: &Request<T>) -> Result<Script, Status> {
        let script = self.0.lock().clone();
        let header = |key| request.metadata().get(key).and_then(|value| value.to_str().ok()).unwrap_or_default();
        if header(CLUSTER_KEY) != format!("{CLUSTER_ID:032x}") {
            return Err(Status::failed_precondition("another cluster"));
        }
        if script.verifies_id && header(NODE_KEY) != script.id.to_string() {
            return Err(Status::failed_precondition("another node"));
        }
        Ok(script)
    }
}

impl Script {
    fn shard_result(&self, shard: u32, view: u64) -> wire::ShardAnswer {
        if let Behavior::NoResult(reason) = self.behavior {
            return wire::ShardAnswer { shard, no_answer: reason.into(), ..Default::default() };
        }
        let position = |index| Some(wire::LogPosition { term: 1, index });
        let opt_out = self.opt_out.iter().map(|finding| wire::LiveHit { at: 0, finding: codec::encode(finding) });
        wire::ShardAnswer {
            shard,
            standing: Some(wire::Standing {
                last: position(self.last_index),
                applied: position(self.last_index),
                membership_at: position(0),
                membership: vec![wire::VoterSet { nodes: BTreeSet::from([1, 2, 3]).into_iter().collect() }],
                barrier: self.barrier,
                leader: self.leadership.map_or(0, |_| self.id),
                leased: self.leadership == Some(Leadership::UnderLease),
                generation: 0,
            }),
            has_view: (self.view_range.0..=self.view_range.1).contains(&view),
            live_hits: opt_out.collect(),
            ..Default::default()
        }
    }
}

impl CheckHandler for Service {
    fn admit(&self, cluster: u128, node: NodeId) -> Result<(), Status> {
        let script = self.0.lock();
        match (cluster, node) {
            (CLUSTER_ID, node) if !script.verifies_id || node == script.id => Ok(()),
            (CLUSTER_ID, _) => Err(Status::failed_precondition("another node")),
            _ => Err(Status::failed_precondition("another cluster")),
        }
    }

    async fn handle_check(&self, request: wire::NodeCheckRequest) -> Result<wire::NodeCheckResponse, Status> {
        let script = {
            let mut script = self.0.lock();
            script.check_count += 1;
            script.clone()
        };
        match &script.behavior {
            Behavior::Fails => return Err(Status::unavailable("not now")),
            Behavior::Hangs => std::future::pending().await,
            Behavior::Lags(time) => tokio::time::sleep(*time).await,
            Behavior::Responds | Behavior::NoResult(_) => {}
        }
        if request.count() > wire::NodeCheckRequest::MAX_NUMBERS {
            return Err(Status::invalid_argument("too many numbers"));
        }
        Ok(wire::NodeCheckResponse {
            plain: vec![0],
            answers: request.shards.iter().map(|shard| script.shard_result(*shard, request.view)).collect(),
            view: script.view_range.1,
            node: script.id,
            ..wire::NodeCheckResponse::default()
        })
    }
}

#[tonic::async_trait]
impl NodeService for Service {
    async fn check(&self, _: Request<wire::NodeCheckRequest>) -> Result<Response<wire::NodeCheckResponse>, Status> {
        Err(Status::unimplemented("checks come on check channels"))
    }

    async fn write(
        &self,
        request: Request<wire::ShardWriteRequest>,
    ) -> Result<Response<wire::ShardWriteResponse>, Status> {
        let script = self.admit(&request)?;
        if script.rejects_writes {
            return Err(Status::resource_exhausted("its disk is full"));
        }
        let reply = wire::shard_write_response::Outcome::Reply(codec::encode(&ShardReply::Done));
        Ok(Response::new(wire::ShardWriteResponse { outcome: Some(reply), node: script.id }))
    }

    async fn query(
        &self,
        request: Request<wire::ShardQueryRequest>,
    ) -> Result<Response<wire::ShardQueryResponse>, Status> {
        let script = self.admit(&request)?;
        Ok(Response::new(wire::ShardQueryResponse { outcome: None, node: script.id }))
    }

    async fn version_status(
        &self,
        request: Request<wire::VersionStatusRequest>,
    ) -> Result<Response<wire::VersionStatusResponse>, Status> {
        let script = self.admit(&request)?;
        Ok(Response::new(wire::VersionStatusResponse { shards: Vec::new(), node: script.id }))
    }

    async fn replicas(
        &self,
        request: Request<wire::ReplicasRequest>,
    ) -> Result<Response<wire::ReplicasResponse>, Status> {
        let script = self.admit(&request)?;
        let response = wire::ReplicasResponse { node: script.id, now_ms: script.now_ms, ..Default::default() };
        Ok(Response::new(response))
    }

    async fn warm(&self, request: Request<wire::WarmRequest>) -> Result<Response<wire::WarmResponse>, Status> {
        let script = self.admit(&request)?;
        Ok(Response::new(wire::WarmResponse { shards: Vec::new(), node: script.id }))
    }

    async fn change_group(
        &self,
        _: Request<wire::ChangeGroupRequest>,
    ) -> Result<Response<wire::ChangeGroupResponse>, Status> {
        Err(Status::unimplemented("routers change no groups"))
    }

    async fn get_catalog(
        &self,
        request: Request<wire::GetCatalogRequest>,
    ) -> Result<Response<wire::CatalogCopy>, Status> {
        let script = self.admit(&request)?;
        if !script.gossips {
            std::future::pending().await
        }
        let newer = script.catalog.filter(|catalog| catalog.revision > request.get_ref().newer_than);
        Ok(Response::new(newer.map_or_else(wire::CatalogCopy::default, |catalog| wire::CatalogCopy {
            revision: catalog.revision,
            catalog: codec::encode(&catalog),
        })))
    }

    async fn offer_catalog(
        &self,
        request: Request<wire::CatalogCopy>,
    ) -> Result<Response<wire::OfferCatalogResponse>, Status> {
        self.0.lock().offers += 1;
        let script = self.admit(&request)?;
        if !script.gossips {
            std::future::pending().await
        }
        Ok(Response::new(wire::OfferCatalogResponse { revision: request.get_ref().revision }))
    }
}
