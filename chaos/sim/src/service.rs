//! The gRPC service of a simulated node. Builds production responses from the production shard and the simulated Raft
//! group.
//!
//! A view is the set of active list versions at one catalog revision, and a barrier is a log entry that sets the
//! minimum revision for checks. On the wire, `Standing` is a replica's status, `limit_ms` is a timeout, and leader 0
//! means unknown.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use dnc_core::base::ids::{RegistryId, ShardId, VersionId};
use dnc_core::catalog::Catalog;
use dnc_core::catalog::view::View;
use dnc_core::codec;
use dnc_core::number::PhoneNumber;
use dnc_core::shard::command::ShardCommand;
use dnc_core::shard::query::ShardQuery;
use dnc_node::response;
use dnc_proto::internal as wire;
use dnc_proto::internal::change_group_response::Outcome as ChangeOutcome;
use dnc_proto::internal::node_service_server::NodeService;
use dnc_proto::internal::shard_write_response::Outcome as WriteOutcome;
use tokio::time::sleep;
use tonic::{Request, Response, Status};

use crate::config::PlantedBug;
use crate::node::Node;
use crate::raft::{GroupChangeError, WriteError};
use crate::world::{RunningReplica, now_ms};

/// The cap on the timeout that a request may specify.
const MAX_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a barrier write waits for this node to receive the barrier's catalog revision.
const CATALOG_WAIT_TIMEOUT: Duration = Duration::from_millis(500);
/// The maximum simulated delay between reading a replica's log position and looking up the numbers.
const MAX_LOOKUP_DELAY: Duration = Duration::from_millis(8);

/// Implements `NodeService` for one simulated node.
#[derive(Clone)]
pub struct SimNodeService {
    node: Node,
}

// === impl SimNodeService ===

impl SimNodeService {
    pub fn new(node: Node) -> SimNodeService {
        SimNodeService { node }
    }

    #[allow(clippy::result_large_err)] // tonic's own error type.
    fn verify_target_node<T>(&self, request: &Request<T>) -> Result<(), Status> {
        let own_id = self.node.id().to_string();
        match request.metadata().get(dnc_proto::NODE_KEY) {
            Some(target_id) if target_id.as_bytes() != own_id.as_bytes() => {
                Err(Status::failed_precondition(format!("this is node {own_id}")))
            }
            _ => Ok(()),
        }
    }

    #[allow(clippy::result_large_err)] // tonic's own error type.
    fn replica(&self, shard: u32) -> Result<RunningReplica, Status> {
        let shard = ShardId(shard);
        self.node.replica(shard).ok_or_else(|| Status::not_found(format!("shard {shard} has no replica here")))
    }

    fn has_bug(&self, bug: PlantedBug) -> bool {
        self.node.host().world().has_bug(bug)
    }

    fn read_status(&self, replica: &RunningReplica, leases: bool) -> wire::Standing {
        let (group, barrier) = (&replica.group, replica.shard.barrier_revision());
        let mut status = response::replica_status(&group.tail(), group.summary(), barrier, leases);
        if self.has_bug(PlantedBug::AnswerFromOneReplica) {
            status.membership = vec![wire::VoterSet { nodes: vec![self.node.id()] }];
        }
        status
    }

    async fn check_shard(
        &self,
        shard: ShardId,
        numbers: &[PhoneNumber],
        view: Option<&View>,
        leases: bool,
    ) -> Result<response::ShardResult, Status> {
        let Some(replica) = self.node.replica(shard) else {
            return Ok(Err(wire::NoAnswer::NotHere));
        };
        // Read the log position first, then the data. The delay models production, where other threads can run in
        // between.
        let status = self.read_status(&replica, leases);
        let delay = self.node.host().rng().duration(Duration::ZERO, MAX_LOOKUP_DELAY);
        let lookup = || replica.shard.lookup(numbers, view, now_ms()).map_err(|e| Status::internal(e.to_string()));
        if self.has_bug(PlantedBug::StandingAfterAnswer) {
            let hits = lookup()?;
            sleep(delay * 8).await;
            return Ok(Ok((self.read_status(&replica, leases), hits)));
        }
        sleep(delay).await;
        let result = (status, lookup()?);
        // Discard the result if the replica has been removed since: the lookup may have raced with its deletion.
        let still_hosted = self.node.replica(shard).is_some_and(|current| Arc::ptr_eq(&current.shard, &replica.shard));
        Ok(if still_hosted { Ok(result) } else { Err(wire::NoAnswer::NotHere) })
    }

    fn replica_report(&self, replica: &RunningReplica, catalog: &Catalog) -> wire::Replica {
        let (group, tail) = (&replica.group, replica.group.tail());
        wire::Replica {
            shard: replica.shard.id().0,
            leader: group.leader().unwrap_or(0),
            last: tail.last.map(response::position_to_proto),
            applied: group.applied().map(response::position_to_proto),
            placed: self.node.placement_revision(replica.shard.id()),
            has_view: response::has_active_versions(&replica.shard, catalog),
            group: Some(response::group_to_proto(tail, group.is_leader(), group.committed(), group.matched())),
            ..wire::Replica::default()
        }
    }
}

#[tonic::async_trait]
impl NodeService for SimNodeService {
    async fn check(
        &self,
        request: Request<wire::NodeCheckRequest>,
    ) -> Result<Response<wire::NodeCheckResponse>, Status> {
        self.verify_target_node(&request)?;
        let request = request.into_inner();
        let invalid = |error: &dyn Display| Status::invalid_argument(error.to_string());
        let numbers = request.digits().map(PhoneNumber::from_u64);
        let numbers: Vec<PhoneNumber> = numbers.collect::<Result<_, _>>().map_err(|error| invalid(&error))?;
        let view = self.node.cache().view(request.view);
        let queries: Vec<_> = request.shard_checks().map_err(|error| invalid(&error))?.collect();
        let mut builder = response::ResponseBuilder::new(&request);
        for query in queries {
            let shard_numbers = &numbers[query.numbers.clone()];
            let result = self.check_shard(ShardId(query.shard), shard_numbers, view.as_deref(), request.leases).await?;
            builder.push(&query, result);
        }
        Ok(Response::new(builder.build(self.node.id(), self.node.cache().get().view.revision)))
    }

    async fn write(
        &self,
        request: Request<wire::ShardWriteRequest>,
    ) -> Result<Response<wire::ShardWriteResponse>, Status> {
        self.verify_target_node(&request)?;
        let request = request.into_inner();
        let command = codec::decode::<ShardCommand>(&request.command)
            .map_err(|error| Status::invalid_argument(format!("not a shard command: {error}")))?;
        let replica = self.replica(request.shard)?;
        let timeout = Duration::from_millis(request.limit_ms.into()).min(MAX_TIMEOUT);
        if let ShardCommand::Barrier { revision } = command {
            let wait = CATALOG_WAIT_TIMEOUT.min(timeout / 2);
            let snapshot = self.node.cache().wait_for(wait, |catalog| catalog.revision >= revision).await;
            snapshot.map_err(|error| Status::invalid_argument(error.to_string()))?;
        }
        let outcome = match replica.group.write(request.command, timeout).await {
            Ok(reply) => WriteOutcome::Reply(reply),
            Err(WriteError::NotLeader(leader)) => WriteOutcome::NotLeader(leader.unwrap_or(0)),
            Err(WriteError::Unknown(reason)) => WriteOutcome::Unknown(reason),
        };
        Ok(Response::new(wire::ShardWriteResponse { outcome: Some(outcome), node: self.node.id() }))
    }

    async fn query(
        &self,
        request: Request<wire::ShardQueryRequest>,
    ) -> Result<Response<wire::ShardQueryResponse>, Status> {
        let request = request.into_inner();
        // Only a planted bug sends a preview, so it need not be linearizable.
        let Ok(query @ ShardQuery::Preview(_)) = codec::decode(&request.query) else {
            return Err(Status::unimplemented("not simulated"));
        };
        let result = self
            .replica(request.shard)?
            .shard
            .query(&query, std::time::Instant::now() + MAX_TIMEOUT)
            .map_err(|error| Status::internal(error.to_string()))?;
        let outcome = Some(wire::shard_query_response::Outcome::Answer(codec::encode(&result)));
        Ok(Response::new(wire::ShardQueryResponse { outcome, node: self.node.id() }))
    }

    async fn warm(&self, _request: Request<wire::WarmRequest>) -> Result<Response<wire::WarmResponse>, Status> {
        Err(Status::unimplemented("not simulated"))
    }

    async fn change_group(
        &self,
        request: Request<wire::ChangeGroupRequest>,
    ) -> Result<Response<wire::ChangeGroupResponse>, Status> {
        self.verify_target_node(&request)?;
        let request = request.into_inner();
        let group = self.replica(request.shard)?.group;
        let timeout = Duration::from_millis(request.limit_ms.into()).min(MAX_TIMEOUT);
        let expected = request.membership_at.map(response::position_from_proto);
        let change = request.change.ok_or_else(|| Status::invalid_argument("the request contains no change"))?;
        crate::note!(self.node.host().world().trace(), self.node.host().name(), "shard {}: {change:?}", request.shard);
        let result = match response::change_from_proto(change) {
            Ok(change) => group.change_membership(change, expected, timeout).await,
            Err(to) if group.tail().membership_at == expected => group.transfer_leader(to, timeout).await,
            Err(_) => Err(GroupChangeError::Rejected("the membership has changed".to_owned())),
        };
        Ok(Response::new(self.change_response(result)))
    }

    async fn version_status(
        &self,
        request: Request<wire::VersionStatusRequest>,
    ) -> Result<Response<wire::VersionStatusResponse>, Status> {
        self.verify_target_node(&request)?;
        let request = request.into_inner();
        let (registry, version) = (RegistryId(request.registry), VersionId(request.version));
        let replicas = self.node.replicas();
        let shards = replicas.iter().map(|replica| response::version_status(&replica.shard, registry, version));
        Ok(Response::new(wire::VersionStatusResponse { shards: shards.collect(), node: self.node.id() }))
    }

    async fn replicas(
        &self,
        request: Request<wire::ReplicasRequest>,
    ) -> Result<Response<wire::ReplicasResponse>, Status> {
        self.verify_target_node(&request)?;
        let snapshot = self.node.cache().get();
        let replicas =
            self.node.replicas().iter().map(|replica| self.replica_report(replica, &snapshot.catalog)).collect();
        Ok(Response::new(wire::ReplicasResponse {
            node: self.node.id(),
            replicas,
            revision: snapshot.catalog.revision,
            now_ms: now_ms(),
            ..wire::ReplicasResponse::default()
        }))
    }

    async fn get_catalog(
        &self,
        request: Request<wire::GetCatalogRequest>,
    ) -> Result<Response<wire::CatalogCopy>, Status> {
        let snapshot = self.node.cache().get();
        let newer = snapshot.catalog.revision > request.into_inner().newer_than;
        Ok(Response::new(wire::CatalogCopy {
            revision: snapshot.catalog.revision,
            catalog: if newer { codec::encode(&snapshot.catalog) } else { Vec::new() },
        }))
    }

    async fn offer_catalog(
        &self,
        request: Request<wire::CatalogCopy>,
    ) -> Result<Response<wire::OfferCatalogResponse>, Status> {
        self.verify_target_node(&request)?;
        let copy = request.into_inner();
        let catalog: Catalog =
            codec::decode(&copy.catalog).map_err(|error| Status::invalid_argument(error.to_string()))?;
        self.node.cache().offer(catalog).map_err(|error| Status::failed_precondition(error.to_string()))?;
        Ok(Response::new(wire::OfferCatalogResponse { revision: self.node.cache().get().catalog.revision }))
    }
}

impl SimNodeService {
    fn change_response(&self, result: Result<(), GroupChangeError>) -> wire::ChangeGroupResponse {
        let outcome = match result {
            Ok(()) => ChangeOutcome::Done(true),
            Err(GroupChangeError::NotLeader(leader)) => ChangeOutcome::NotLeader(leader.unwrap_or(0)),
            Err(GroupChangeError::Rejected(reason)) => ChangeOutcome::Refused(reason),
            Err(GroupChangeError::Unknown(reason)) => ChangeOutcome::Unknown(reason),
        };
        wire::ChangeGroupResponse { outcome: Some(outcome), node: self.node.id() }
    }
}
