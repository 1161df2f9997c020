//! The incoming side: finds the group that a call is for, and lets its replica answer.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::BoxStream;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status, Streaming};

use crate::config::HostOptions;
use crate::group::{Group, Groups};
use crate::messages::MissingField;
use crate::network::identity::{Envelope, Sender};
use crate::network::pool::Peers;
use crate::network::receive_snapshot::receive_snapshot;
use crate::raft_types::Types;
use crate::types::NodeId;
use crate::wire;
use crate::wire::raft_server::Raft;
use dnc_proto::ClusterId;

/// The service of one process.
pub(crate) struct Service {
    cluster: ClusterId,
    me: NodeId,
    groups: Arc<Groups>,
    peers: Arc<dyn Peers>,
    snapshots: Arc<Semaphore>,
    snapshot_progress: Duration,
}

// === impl Service ===

impl Service {
    pub(crate) fn new(
        cluster: ClusterId,
        me: NodeId,
        groups: Arc<Groups>,
        peers: Arc<dyn Peers>,
        options: &HostOptions,
    ) -> Self {
        Self {
            cluster,
            me,
            groups,
            peers,
            snapshots: Arc::new(Semaphore::new(options.snapshots_inflight_max)),
            snapshot_progress: Duration::from_millis(options.snapshot_progress_ms),
        }
    }

    /// The group that a call is for, and who calls.
    fn group<T>(&self, call: &Request<T>) -> Result<(Group, Sender), Status> {
        let envelope = Envelope::open(call.metadata(), self.cluster, self.me)?;
        let sender = Sender::of(&envelope, dnc_tls::peer(call.extensions()), &*self.peers)?;
        let (me, group) = (self.me, envelope.group);
        let running = self
            .groups
            .get(group)
            .ok_or_else(|| Status::not_found(format!("group {group} is not running on node {me}")))?;
        let (ours, theirs) = (running.generation(), envelope.generation);
        if ours != theirs {
            // Whoever belongs to another generation of the group does not belong to this one, whatever its term.
            let from = envelope.from;
            return Err(Status::aborted(format!(
                "group {group} on node {me} has generation {ours}, but the request from node {from} has \
                 generation {theirs}"
            )));
        }
        Ok((running, sender))
    }

    /// The same for calls that can end a leader's lease. A replica that has just started may have
    /// promised an earlier leader to wait, and has forgotten it: it waits in any case. And one that was
    /// discarded has forgotten its log: it waits until it has it again.
    fn voting_group<T>(&self, call: &Request<T>) -> Result<(Group, Sender), Status> {
        let (group, sender) = self.group(call)?;
        if !group.may_vote() {
            let (me, id) = (self.me, group.id());
            let reason = format!("node {me} has just started and does not vote in elections of group {id} yet");
            return Err(Status::aborted(reason));
        }
        Ok((group, sender))
    }
}

// Both are answers of the peer itself: they must not end the connection, which other groups use too.

/// Refuses to lead where nothing new is to be written.
fn may_lead(group: &Group) -> Result<(), Status> {
    group.replica().store.hold().map_or(Ok(()), |hold| Err(Status::aborted(hold.why.clone())))
}

/// Refuses what would fill a disk that has no room.
fn has_room(group: &Group) -> Result<(), Status> {
    match group.replica().store.hold().filter(|hold| hold.takes_no_appends) {
        Some(hold) => Err(Status::aborted(hold.why.clone())),
        None => Ok(()),
    }
}

fn read<M, T: TryFrom<M, Error = MissingField>>(request: Request<M>) -> Result<T, Status> {
    request.into_inner().try_into().map_err(|error: MissingField| Status::invalid_argument(error.to_string()))
}

fn stopped(fatal: impl std::fmt::Display) -> Status {
    Status::aborted(format!("the replica has stopped: {fatal}"))
}

fn reply<T, M: From<T>>(answer: Result<T, impl std::fmt::Display>) -> Result<Response<M>, Status> {
    answer.map(|answer| Response::new(answer.into())).map_err(stopped)
}

#[tonic::async_trait]
impl Raft for Service {
    type AppendStream = BoxStream<'static, Result<wire::AppendResponse, Status>>;

    async fn append(
        &self,
        request: Request<Streaming<wire::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let (group, sender) = self.group(&request)?;
        has_room(&group)?;
        let taking = group.clone();
        // A broken stream ends the input; what was taken from it before is still answered.
        let input = futures::stream::unfold((request.into_inner(), taking), move |(mut requests, taking)| async move {
            let message = requests.message().await.ok()??;
            has_room(&taking).ok()?;
            match AppendEntriesRequest::try_from(message) {
                Ok(request) => {
                    sender.owns(&request.vote).ok()?;
                    Some((request, (requests, taking)))
                }
                Err(error) => {
                    tracing::warn!(%error, "failed to decode an append request; closing its stream");
                    None
                }
            }
        });
        let answers = group.raft().stream_append(Box::pin(input));
        let answers = answers.map(|answer| answer.map(wire::AppendResponse::from).map_err(stopped));
        Ok(Response::new(answers.boxed()))
    }

    async fn heartbeat(
        &self,
        request: Request<wire::HeartbeatRequest>,
    ) -> Result<Response<wire::HeartbeatResponse>, Status> {
        let (group, sender) = self.group(&request)?;
        let rpc: AppendEntriesRequest<Types> = read(request)?;
        sender.owns(&rpc.vote)?;
        reply(group.raft().append_entries(rpc).await)
    }

    async fn vote(&self, request: Request<wire::VoteRequest>) -> Result<Response<wire::VoteResponse>, Status> {
        let (group, sender) = self.voting_group(&request)?;
        let rpc: VoteRequest<Types> = read(request)?;
        sender.owns(&rpc.vote)?;
        let term = rpc.vote.leader_id.term;
        let answer = group.raft().vote(rpc).await;
        if answer.as_ref().is_ok_and(|answer| answer.vote_granted) {
            group.lease().voted(term);
        }
        reply(answer)
    }

    async fn pre_vote(&self, request: Request<wire::VoteRequest>) -> Result<Response<wire::VoteResponse>, Status> {
        let (group, sender) = self.voting_group(&request)?;
        let rpc: VoteRequest<Types> = read(request)?;
        sender.owns(&rpc.vote)?;
        reply(group.raft().pre_vote(rpc).await)
    }

    async fn transfer_leader(
        &self,
        request: Request<wire::TransferLeaderRequest>,
    ) -> Result<Response<wire::TransferLeaderResponse>, Status> {
        let (group, sender) = self.voting_group(&request)?;
        may_lead(&group)?;
        let rpc: TransferLeaderRequest<Types> = read(request)?;
        sender.owns(rpc.from_leader())?;
        reply(group.raft().handle_transfer_leader(rpc).await)
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<wire::InstallSnapshotRequest>>,
    ) -> Result<Response<wire::InstallSnapshotResponse>, Status> {
        let (group, sender) = self.group(&request)?;
        has_room(&group)?;
        let _permit = self
            .snapshots
            .clone()
            .try_acquire_owned()
            .map_err(|_| Status::aborted("too many snapshots are being received"))?;
        let answer = receive_snapshot(&group, sender, request.into_inner(), self.snapshot_progress).await?;
        Ok(Response::new(answer.into()))
    }
}
