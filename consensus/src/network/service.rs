//! The Raft gRPC service, which routes each incoming RPC to the local replica of its group.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::{BoxStream, FuturesUnordered};
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status, Streaming};

use crate::config::HostOptions;
use crate::encoding::messages::{Candidacy, HeartbeatOutcome, MissingField};
use crate::encoding::wire;
use crate::encoding::wire::heartbeat_batch_response::Result as HeartbeatResult;
use crate::encoding::wire::raft_server::Raft;
use crate::group::Group;
use crate::host::groups::Groups;
use crate::network::client::format_status;
use crate::network::heartbeats::HEARTBEATS_MAX;
use crate::network::identity::{Envelope, RpcSender};
use crate::network::pool::Peers;
use crate::network::receive_snapshot::receive_snapshot;
use crate::raft::raft_types::TypeConfig;
use crate::types::{GroupId, NodeId};
use dnc_proto::ClusterId;

/// The service of one process.
pub(crate) struct Service {
    cluster: ClusterId,
    local_id: NodeId,
    groups: Arc<Groups>,
    peers: Arc<dyn Peers>,
    snapshot_permits: Arc<Semaphore>,
    snapshot_idle_timeout: Duration,
    heartbeat_linger: Duration,
}

// === impl Service ===

impl Service {
    pub(crate) fn new(
        cluster: ClusterId,
        local_id: NodeId,
        groups: Arc<Groups>,
        peers: Arc<dyn Peers>,
        options: &HostOptions,
    ) -> Self {
        Self {
            cluster,
            local_id,
            groups,
            peers,
            heartbeat_linger: options.heartbeat_linger(),
            snapshot_permits: Arc::new(Semaphore::new(options.snapshots_inflight_max)),
            snapshot_idle_timeout: Duration::from_millis(options.snapshot_progress_ms),
        }
    }

    /// Validates a request's metadata, and returns the target group and the sender.
    fn resolve_group<T>(&self, request: &Request<T>) -> Result<(Group, RpcSender), Status> {
        let (envelope, sender) = self.authenticate(request)?;
        Ok((self.find_group(envelope)?, sender))
    }

    fn authenticate<T>(&self, request: &Request<T>) -> Result<(Envelope, RpcSender), Status> {
        let envelope = Envelope::from_metadata(request.metadata(), self.cluster, self.local_id)?;
        Ok((envelope, RpcSender::authenticate(&envelope, dnc_tls::peer(request.extensions()), &*self.peers)?))
    }

    fn find_group(&self, envelope: Envelope) -> Result<Group, Status> {
        let (local_id, group) = (self.local_id, envelope.group);
        let running = self
            .groups
            .get(group)
            .ok_or_else(|| Status::not_found(format!("group {group} is not running on node {local_id}")))?;
        let (ours, theirs) = (running.generation(), envelope.generation);
        if ours != theirs {
            // A recovery from quorum loss starts a new generation. Replicas of other generations are not members,
            // regardless of their term.
            let from = envelope.from;
            return Err(Status::aborted(format!(
                "group {group} on node {local_id} has generation {ours}, but the request from node {from} has \
                 generation {theirs}"
            )));
        }
        Ok(running)
    }

    /// Like [`Self::resolve_group`], for RPCs that can end a leader's lease. A replica that has just started may have
    /// forgotten a lease that it granted, so it always waits that out. A replica whose log was deleted waits until it
    /// has caught up, and one whose fsync failed does not vote at all.
    fn resolve_voting_group<T>(&self, request: &Request<T>) -> Result<(Group, RpcSender), Status> {
        let (group, sender) = self.resolve_group(request)?;
        if !group.may_vote() {
            let (local_id, id) = (self.local_id, group.id());
            let reason = format!("node {local_id} has just started and does not vote in elections of group {id} yet");
            return Err(Status::aborted(reason));
        }
        Ok((group, sender))
    }
}

// Both checks fail with `Aborted`, so that the sender keeps the connection, which other groups share.

/// Rejects leadership while the process is read-only.
fn check_can_lead(group: &Group) -> Result<(), Status> {
    group.replica().store.read_only().map_or(Ok(()), |mode| Err(Status::aborted(mode.reason.clone())))
}

/// Rejects entries and snapshots while the disk cannot store them.
fn check_can_append(group: &Group) -> Result<(), Status> {
    match group.replica().store.read_only().filter(|mode| mode.rejects_appends) {
        Some(mode) => Err(Status::aborted(mode.reason.clone())),
        None => Ok(()),
    }
}

fn decode_request<M, T: TryFrom<M, Error = MissingField>>(request: Request<M>) -> Result<T, Status> {
    request.into_inner().try_into().map_err(|error: MissingField| Status::invalid_argument(error.to_string()))
}

fn stopped_status(fatal: impl std::fmt::Display) -> Status {
    Status::aborted(format!("the replica has stopped: {fatal}"))
}

fn reply<T, M: From<T>>(response: Result<T, impl std::fmt::Display>) -> Result<Response<M>, Status> {
    response.map(|response| Response::new(response.into())).map_err(stopped_status)
}

async fn accept_heartbeat(
    group: Group,
    sender: RpcSender,
    request: wire::HeartbeatRequest,
) -> Result<wire::HeartbeatResponse, Status> {
    let rpc: AppendEntriesRequest<TypeConfig> = decode_request(Request::new(request))?;
    sender.verify_vote(&rpc.vote)?;
    let result = group.raft().append_entries(rpc).await.map_err(stopped_status)?;
    Ok(HeartbeatOutcome::from(result).into())
}

#[tonic::async_trait]
impl Raft for Service {
    type AppendStream = BoxStream<'static, Result<wire::AppendResponse, Status>>;
    type HeartbeatBatchStream = BoxStream<'static, Result<wire::HeartbeatBatchResponse, Status>>;

    async fn append(
        &self,
        request: Request<Streaming<wire::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let (group, sender) = self.resolve_group(&request)?;
        check_can_append(&group)?;
        let stream_group = group.clone();
        // A stream error ends the input. Requests that were already read still get responses.
        let input = futures::stream::unfold(
            (request.into_inner(), stream_group),
            move |(mut requests, stream_group)| async move {
                let message = requests.message().await.ok()??;
                check_can_append(&stream_group).ok()?;
                match AppendEntriesRequest::try_from(message) {
                    Ok(request) => {
                        sender.verify_vote(&request.vote).ok()?;
                        Some((request, (requests, stream_group)))
                    }
                    Err(error) => {
                        tracing::warn!(%error, "failed to decode an append request; closing its stream");
                        None
                    }
                }
            },
        );
        let responses = group.raft().stream_append(Box::pin(input));
        let responses = responses.map(|response| response.map(wire::AppendResponse::from).map_err(stopped_status));
        Ok(Response::new(responses.boxed()))
    }

    async fn heartbeat(
        &self,
        request: Request<wire::HeartbeatRequest>,
    ) -> Result<Response<wire::HeartbeatResponse>, Status> {
        let (group, sender) = self.resolve_group(&request)?;
        accept_heartbeat(group, sender, request.into_inner()).await.map(Response::new)
    }

    async fn heartbeat_batch(
        &self,
        request: Request<wire::HeartbeatBatchRequest>,
    ) -> Result<Response<Self::HeartbeatBatchStream>, Status> {
        let (envelope, sender) = self.authenticate(&request)?;
        let respond = |(index, heartbeat): (u32, wire::GroupHeartbeat)| {
            let group = self.find_group(Envelope {
                group: GroupId(heartbeat.group),
                generation: heartbeat.generation,
                ..envelope
            });
            async move {
                let result =
                    match async { accept_heartbeat(group?, sender, heartbeat.request.unwrap_or_default()).await }.await
                    {
                        Ok(response) => HeartbeatResult::Response(response),
                        Err(status) => HeartbeatResult::Error(format_status(envelope.to, &status)),
                    };
                wire::HeartbeatBatchResponse { index, result: Some(result) }
            }
        };
        let mut pending =
            FuturesUnordered::from_iter((0..).zip(request.into_inner().heartbeats).take(HEARTBEATS_MAX).map(respond));
        // The prompt responses go out in one write.
        let ready: Vec<_> = pending.by_ref().take_until(tokio::time::sleep(self.heartbeat_linger)).collect().await;
        Ok(Response::new(futures::stream::iter(ready).chain(pending).map(Ok).boxed()))
    }

    async fn vote(&self, request: Request<wire::VoteRequest>) -> Result<Response<wire::VoteResponse>, Status> {
        let (group, sender) = self.resolve_voting_group(&request)?;
        let candidacy: Candidacy = decode_request(request)?;
        sender.verify_vote(&candidacy.vote)?;
        let term = candidacy.vote.leader_id.term;
        // If the vote changes before openraft handles the request, openraft treats it as an ordinary election.
        let current = group.raft().with_raft_state(|state| *state.vote_ref()).await.map_err(stopped_status)?;
        let response = group.raft().vote(candidacy.for_voter(current)).await;
        if response.as_ref().is_ok_and(|response| response.vote_granted) {
            group.lease().record_vote(term);
        }
        reply(response)
    }

    async fn pre_vote(&self, request: Request<wire::VoteRequest>) -> Result<Response<wire::VoteResponse>, Status> {
        let (group, sender) = self.resolve_voting_group(&request)?;
        let candidacy: Candidacy = decode_request(request)?;
        sender.verify_vote(&candidacy.vote)?;
        reply(group.raft().pre_vote(VoteRequest::new(candidacy.vote, candidacy.last)).await)
    }

    async fn transfer_leader(
        &self,
        request: Request<wire::TransferLeaderRequest>,
    ) -> Result<Response<wire::TransferLeaderResponse>, Status> {
        let (group, sender) = self.resolve_voting_group(&request)?;
        check_can_lead(&group)?;
        let rpc: TransferLeaderRequest<TypeConfig> = decode_request(request)?;
        sender.verify_vote(rpc.from_leader())?;
        reply(group.raft().handle_transfer_leader(rpc).await)
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<wire::InstallSnapshotRequest>>,
    ) -> Result<Response<wire::InstallSnapshotResponse>, Status> {
        let (group, sender) = self.resolve_group(&request)?;
        check_can_append(&group)?;
        let _permit = self
            .snapshot_permits
            .clone()
            .try_acquire_owned()
            .map_err(|_| Status::aborted("too many snapshots are being received"))?;
        let response = receive_snapshot(&group, sender, request.into_inner(), self.snapshot_idle_timeout).await?;
        Ok(Response::new(response.into()))
    }
}
