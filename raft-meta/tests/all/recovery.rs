//! Tests that a shard recovery (a forced restart from one surviving replica) is rejected while the meta group can reach
//! a node that it declares lost.

use std::net::SocketAddr;

use crate::kit::{TIMEOUT, TestVoters, eventually, node_id, register};
use anyhow::{Result, ensure};
use dnc_core::base::ids::{Position, RequestId, ShardId};
use dnc_core::catalog::{CatalogRejection, Change, Decision, NodeAddresses, Survivor};
use dnc_proto::internal as wire;
use dnc_proto::internal::node_service_server::{NodeService, NodeServiceServer};
use tokio::net::TcpListener;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status};

/// A stub node that only reports its ID.
struct StubNode(u64);

#[tonic::async_trait]
impl NodeService for StubNode {
    async fn replicas(&self, _: Request<wire::ReplicasRequest>) -> Result<Response<wire::ReplicasResponse>, Status> {
        Ok(Response::new(wire::ReplicasResponse { node: self.0, ..Default::default() }))
    }

    // The test calls none of the remaining methods.

    async fn check(&self, _: Request<wire::NodeCheckRequest>) -> Result<Response<wire::NodeCheckResponse>, Status> {
        Err(Status::unimplemented(""))
    }

    async fn write(&self, _: Request<wire::ShardWriteRequest>) -> Result<Response<wire::ShardWriteResponse>, Status> {
        Err(Status::unimplemented(""))
    }

    async fn query(&self, _: Request<wire::ShardQueryRequest>) -> Result<Response<wire::ShardQueryResponse>, Status> {
        Err(Status::unimplemented(""))
    }

    async fn version_status(
        &self,
        _: Request<wire::VersionStatusRequest>,
    ) -> Result<Response<wire::VersionStatusResponse>, Status> {
        Err(Status::unimplemented(""))
    }

    async fn warm(&self, _: Request<wire::WarmRequest>) -> Result<Response<wire::WarmResponse>, Status> {
        Err(Status::unimplemented(""))
    }

    async fn change_group(
        &self,
        _: Request<wire::ChangeGroupRequest>,
    ) -> Result<Response<wire::ChangeGroupResponse>, Status> {
        Err(Status::unimplemented(""))
    }

    async fn get_catalog(&self, _: Request<wire::GetCatalogRequest>) -> Result<Response<wire::CatalogCopy>, Status> {
        Err(Status::unimplemented(""))
    }

    async fn offer_catalog(
        &self,
        _: Request<wire::CatalogCopy>,
    ) -> Result<Response<wire::OfferCatalogResponse>, Status> {
        Err(Status::unimplemented(""))
    }
}

fn recover(id: u128, lost: [u64; 2], survivor: u64) -> Change {
    let last = Position { term: 1, index: 1 };
    Change::Recover {
        id: RequestId(id),
        reason: "two machines burnt".into(),
        lost: lost.into(),
        shards: vec![Survivor { shard: ShardId(0), node: survivor, last, generation: 0 }],
        now_ms: 1,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_is_rejected_while_lost_node_is_reachable() -> Result<()> {
    let voters = TestVoters::start_three().await?;
    let watcher = voters.watch_catalog(&[1, 2, 3]);
    let client = voters.client();
    let listener = TcpListener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await?;
    let addresses = NodeAddresses { service: listener.local_addr()?.to_string(), raft: "node-1:7502".into() };
    let register_stub =
        Change::RegisterNode { incarnation: 1, addresses, zone: "z1".into(), release: Default::default() };
    let reachable = node_id(&client.propose(&register_stub, TIMEOUT).await?)?;
    let down = node_id(&client.propose(&register(2), TIMEOUT).await?)?;
    let survivor = node_id(&client.propose(&register(3), TIMEOUT).await?)?;
    let cache = watcher.cache.clone();
    eventually("the shards are placed", || !cache.get().catalog.shard_map.replicas.is_empty()).await?;

    let incoming = TcpIncoming::from(listener);
    let server = tonic::transport::Server::builder().add_service(NodeServiceServer::new(StubNode(reachable)));
    let serving = tokio::spawn(server.serve_with_incoming(incoming));
    let rejected = client.propose(&recover(1, [reachable, down], survivor), TIMEOUT).await?;
    let Decision::Rejected(CatalogRejection::InvalidRecovery(reason)) = rejected else { anyhow::bail!("{rejected:?}") };
    ensure!(reason.contains(&format!("node {reachable} is reachable")), "{reason}");
    ensure!(cache.get().catalog.recoveries.past.is_empty());

    serving.abort();
    serving.await.ok();
    for _ in 0..2 {
        let decision = client.propose(&recover(2, [reachable, down], survivor), TIMEOUT).await?;
        ensure!(matches!(decision, Decision::Done { .. }), "{decision:?}");
    }
    eventually("the recovery is applied exactly once", || cache.get().catalog.recoveries.past.len() == 1).await?;
    ensure!(cache.get().catalog.generation(ShardId(0)) == 1);
    watcher.shutdown().await
}
