//! What routers ask of a node: `dnc.internal.v1.NodeService`.
//!
//! Each call names in its metadata its cluster and the node that it is meant for, and is refused if either is another one:
//! addresses are used again, and one process must not answer as two replicas. The check, which also comes on check channels, is
//! in `check`, writes are in `write`, questions to leaders in `query`, the state of replicas in `status`.

mod check;
mod group;
mod query;
mod status;
#[cfg(test)]
mod tests;
mod write;

use std::fmt::Display;
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use dnc_consensus::{ClusterId, Disk};
use dnc_core::codec;
use dnc_core::ids::ShardId;
use dnc_meta_client::trace::{Parent, TRACEPARENT};
use dnc_meta_client::{CatalogCache, CoalescedWrites, NotTaken, check_channel};
use dnc_proto::internal::node_service_server::{NodeService, NodeServiceServer};
use dnc_proto::{CLUSTER_KEY, NODE_KEY, internal as wire};
use dnc_tls::{Role, Tls};
use futures::{StreamExt, future};
use tokio::sync::Semaphore;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;
use tonic::{Request, Response, Status};
use tower::limit::ConcurrencyLimitLayer;
use tower::load_shed::LoadShedLayer;

use crate::hosting::Replica;
use crate::identity::Identity;
use crate::{Error, Hosting};

/// Longest that a router can ask this node to take over a write or a question.
const MAX_LIMIT: Duration = Duration::from_secs(10);

/// How long calls may take to end once the node stops. Whoever was cut off never closes its connection, and nobody can be asked to.
const DRAIN: Duration = Duration::from_millis(1_500);

/// Largest message: answers are bounded far enough below it.
const MAX_MESSAGE: usize = 16 << 20;

/// The service of one node.
#[derive(Clone)]
pub struct Service {
    identity: Identity,
    hosting: Hosting,
    cache: CatalogCache,
    disk: Disk,
    tls: Tls,
    /// Bounds what reads much.
    scans: Arc<Semaphore>,
    /// Checks that met with what could not be read.
    damaged: Arc<AtomicU64>,
}

/// Serves until told to stop; then finishes what is in flight, for a while.
pub async fn serve(
    listener: std::net::TcpListener,
    service: Service,
    max_in_flight: usize,
    stop: CancellationToken,
) -> Result<(), Error> {
    listener.set_nonblocking(true)?;
    let listener = tokio::net::TcpListener::from_std(listener)?;
    let tls = service.tls.clone();
    let (connections, channels) = check_channel::incoming(listener, tls, service.clone(), stop.clone());
    let incoming = connections.map(|connection| Ok::<_, io::Error>(CoalescedWrites::new(connection?)));
    let service =
        NodeServiceServer::new(service).max_decoding_message_size(MAX_MESSAGE).max_encoding_message_size(MAX_MESSAGE);
    let serving = Server::builder()
        .http2_keepalive_interval(Some(Duration::from_secs(10)))
        .http2_keepalive_timeout(Some(Duration::from_secs(5)))
        // After a pause many calls wait here that their callers have given up since: no reason to close the connection.
        .http2_max_pending_accept_reset_streams(Some(max_in_flight))
        .trace_fn(|call| {
            let parent = Parent::named(call.headers().get(TRACEPARENT).map(|said| said.as_bytes()));
            parent.child(|| tracing::debug_span!("node_call", method = call.uri().path()))
        })
        .layer(LoadShedLayer::new())
        .layer(ConcurrencyLimitLayer::new(max_in_flight))
        .add_service(service)
        .serve_with_incoming_shutdown(incoming, stop.clone().cancelled_owned());
    let serving = async {
        let served = serving.await;
        // Whatever it ended with: without it there is nothing that check channels could belong to.
        stop.cancel();
        served
    };
    let late = async {
        stop.cancelled().await;
        sleep(DRAIN).await;
    };
    tokio::select! {
        (served, ()) = future::join(serving, channels) => Ok(served?),
        () = late => {
            tracing::warn!("node requests did not finish in time; shutting down without them");
            Ok(())
        }
    }
}

// === impl Service ===

impl Service {
    /// The service of this node.
    pub fn new(identity: Identity, hosting: Hosting, cache: CatalogCache, disk: Disk, tls: Tls) -> Service {
        let scans = Arc::new(Semaphore::new(query::SCANS_AT_ONCE));
        Service { identity, hosting, cache, disk, tls, scans, damaged: Arc::default() }
    }

    #[allow(clippy::result_large_err)] // tonic's own error type.
    fn meant_for_this<T>(&self, request: &Request<T>) -> Result<(), Status> {
        let ours = ClusterId(self.identity.cluster).to_string();
        let theirs = request.metadata().get(CLUSTER_KEY).and_then(|value| value.to_str().ok()).unwrap_or("none");
        if theirs != ours {
            return Err(self.of_another_cluster(theirs));
        }
        match request.metadata().get(NODE_KEY) {
            Some(theirs) if theirs.as_bytes() != self.identity.node.to_string().as_bytes() => {
                Err(self.for_another_node(String::from_utf8_lossy(theirs.as_bytes())))
            }
            // A caller that names none asks whoever is here, and is told in the answer who that is.
            _ => Ok(()),
        }
    }

    /// The same for what only those ask who answer callers or lead the meta group, and no node of another one.
    #[allow(clippy::result_large_err)] // tonic's own error type.
    fn asked_by_no_node<T>(&self, request: &Request<T>) -> Result<(), Status> {
        dnc_tls::only(&[Role::Router, Role::Operator, Role::Meta], dnc_tls::peer(request.extensions()))?;
        self.meant_for_this(request)
    }

    fn of_another_cluster(&self, theirs: impl Display) -> Status {
        let ours = ClusterId(self.identity.cluster);
        Status::failed_precondition(format!(
            "this node belongs to cluster {ours}, but the request is for cluster {theirs}"
        ))
    }

    fn for_another_node(&self, theirs: impl Display) -> Status {
        let ours = self.identity.node;
        Status::failed_precondition(format!("this is node {ours}, but the request is for node {theirs}"))
    }

    /// The replica of a shard, if it runs here and belongs to the generation of the shard's group that the caller knows:
    /// one that a recovery left behind takes no write and answers no question, whoever still believes in it.
    #[allow(clippy::result_large_err)] // tonic's own error type.
    fn replica_of(&self, shard: ShardId, generation: u64) -> Result<Replica, Status> {
        let replica = self.hosting.replica(shard).ok_or_else(|| write::not_here(shard))?;
        match replica.group.generation() {
            ours if ours == generation => Ok(replica),
            ours => Err(Status::not_found(format!(
                "the local replica of shard {shard} has generation {ours}, but the request is for generation \
                 {generation}"
            ))),
        }
    }
}

#[tonic::async_trait]
impl NodeService for Service {
    async fn check(
        &self,
        request: Request<wire::NodeCheckRequest>,
    ) -> Result<Response<wire::NodeCheckResponse>, Status> {
        self.asked_by_no_node(&request)?;
        self.answer(request.into_inner()).map(Response::new)
    }

    async fn write(
        &self,
        request: Request<wire::ShardWriteRequest>,
    ) -> Result<Response<wire::ShardWriteResponse>, Status> {
        self.asked_by_no_node(&request)?;
        self.propose(request.into_inner()).await.map(Response::new)
    }

    async fn query(
        &self,
        request: Request<wire::ShardQueryRequest>,
    ) -> Result<Response<wire::ShardQueryResponse>, Status> {
        self.asked_by_no_node(&request)?;
        self.ask(request.into_inner()).await.map(Response::new)
    }

    async fn warm(&self, request: Request<wire::WarmRequest>) -> Result<Response<wire::WarmResponse>, Status> {
        self.asked_by_no_node(&request)?;
        self.warm_up(request.into_inner()).await.map(Response::new)
    }

    async fn change_group(
        &self,
        request: Request<wire::ChangeGroupRequest>,
    ) -> Result<Response<wire::ChangeGroupResponse>, Status> {
        dnc_tls::only(&[Role::Meta], dnc_tls::peer(request.extensions()))?;
        self.meant_for_this(&request)?;
        self.change(request.into_inner()).await.map(Response::new)
    }

    async fn version_status(
        &self,
        request: Request<wire::VersionStatusRequest>,
    ) -> Result<Response<wire::VersionStatusResponse>, Status> {
        self.asked_by_no_node(&request)?;
        Ok(Response::new(self.versions(request.into_inner())))
    }

    async fn replicas(
        &self,
        request: Request<wire::ReplicasRequest>,
    ) -> Result<Response<wire::ReplicasResponse>, Status> {
        self.meant_for_this(&request)?;
        self.status(request.into_inner()).await.map(Response::new)
    }

    /// Open to routers that do not know the cluster yet: it is how they learn it while the meta group is down.
    async fn get_catalog(
        &self,
        request: Request<wire::GetCatalogRequest>,
    ) -> Result<Response<wire::CatalogCopy>, Status> {
        dnc_tls::only(&[Role::Router, Role::Operator, Role::Meta], dnc_tls::peer(request.extensions()))?;
        if request.metadata().contains_key(CLUSTER_KEY) {
            self.meant_for_this(&request)?;
        }
        let known = self.cache.get();
        let newer = known.catalog.revision > request.into_inner().newer_than;
        Ok(Response::new(wire::CatalogCopy {
            revision: known.catalog.revision,
            catalog: if newer { codec::encode(&known.catalog) } else { Vec::new() },
        }))
    }

    async fn offer_catalog(
        &self,
        request: Request<wire::CatalogCopy>,
    ) -> Result<Response<wire::OfferCatalogResponse>, Status> {
        self.asked_by_no_node(&request)?;
        self.cache.offer_encoded(&request.into_inner().catalog).map_err(|why| match why {
            NotTaken::Unreadable(why) => Status::invalid_argument(format!("failed to decode the catalog: {why}")),
            why => Status::failed_precondition(why.to_string()),
        })?;
        Ok(Response::new(wire::OfferCatalogResponse { revision: self.cache.get().catalog.revision }))
    }
}
