//! Outgoing Raft RPCs.
//!
//! Every failure is reported as *unreachable*, which makes openraft back off before it retries.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, Stream, StreamExt};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};
use openraft::{EmptyNode, OptionalSend, RaftNetworkV2};
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::encoding::messages::{Candidacy, HeartbeatOutcome, MissingField};
use crate::encoding::wire;
use crate::encoding::wire::heartbeat_batch_response::Result as HeartbeatResult;
use crate::encoding::wire::raft_client::RaftClient;
use crate::group::lease::Lease;
use crate::network::append::open_append_stream;
use crate::network::pool::{GroupGeneration, Pool, TrafficClass};
use crate::network::send_snapshot::send_snapshot;
use crate::raft::raft_types::{Snapshot, TypeConfig, Vote};
use crate::raft::replica::Replica;
use crate::raft::snapshot::SnapshotData;
use crate::types::NodeId;

/// Creates the RPC clients of one group.
pub(crate) struct ClientFactory {
    pub(crate) pool: Arc<Pool>,
    pub(crate) group_generation: GroupGeneration,
    /// The replica on this node, which sends the requests.
    pub(crate) replica: Arc<Replica>,
    /// Notified of acknowledged heartbeats.
    pub(crate) lease: Arc<Lease>,
}

/// One group's RPC client for one peer.
pub(crate) struct Client {
    pool: Arc<Pool>,
    to: NodeId,
    group_generation: GroupGeneration,
    replica: Arc<Replica>,
    lease: Arc<Lease>,
    /// Whether this client sends heartbeats, which do not use the append stream.
    for_heartbeats: bool,
}

/// The error for a peer that could not be reached or sent an invalid response.
pub(crate) fn unreachable(reason: impl std::fmt::Display) -> Unreachable<TypeConfig> {
    Unreachable::from_string(reason)
}

// === impl ClientFactory ===

impl ClientFactory {
    fn client(&self, to: NodeId, for_heartbeats: bool) -> Client {
        let (pool, group_generation) = (self.pool.clone(), self.group_generation);
        Client { pool, to, group_generation, replica: self.replica.clone(), lease: self.lease.clone(), for_heartbeats }
    }
}

impl RaftNetworkFactory<TypeConfig> for ClientFactory {
    type Network = Client;

    async fn new_client(&mut self, target: NodeId, _node: &EmptyNode) -> Client {
        self.client(target, /* for_heartbeats */ false)
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, _node: &EmptyNode) -> Client {
        self.client(target, /* for_heartbeats */ true)
    }
}

// === impl Client ===

impl Client {
    /// Makes a unary RPC on the control connection.
    async fn call<M, A, T, F>(
        &self,
        message: M,
        timeout: Duration,
        call: impl FnOnce(RaftClient<Channel>, Request<M>) -> F,
    ) -> Result<T, RPCError<TypeConfig>>
    where
        T: TryFrom<A, Error = MissingField>,
        F: Future<Output = Result<Response<A>, Status>>,
    {
        let request = self.pool.envelope(self.to, self.group_generation).wrap(message);
        let connection = self.pool.get(self.to, TrafficClass::Control).map_err(unreachable)?;
        match tokio::time::timeout(timeout, call(connection.client.clone(), request)).await {
            Ok(Ok(response)) => T::try_from(response.into_inner()).map_err(|error| unreachable(error).into()),
            Ok(Err(status)) => {
                self.pool.report_failure(&connection, &status);
                Err(unreachable(format_status(self.to, &status)).into())
            }
            Err(_) => Err(unreachable(format!("node {} did not respond within {timeout:?}", self.to)).into()),
        }
    }
}

/// Formats a peer's gRPC error as one line.
pub(crate) fn format_status(to: NodeId, status: &Status) -> String {
    format!("node {to}: {}: {}", status.code(), status.message())
}

impl RaftNetworkV2<TypeConfig> for Client {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        if !rpc.entries.is_empty() {
            // openraft only sends entries on append streams. This RPC would drop them.
            return Err(unreachable("a heartbeat must not contain entries").into());
        }
        let term = rpc.vote.leader_id.term;
        let previous = rpc.prev_log_id;
        // Taken before sending, so the follower's lease cannot have started earlier.
        let sent_at = Instant::now();
        let request = wire::HeartbeatRequest::from(rpc);
        let response = match self.pool.heartbeats.send(self.to, self.group_generation, request).await {
            Some(HeartbeatResult::Response(response)) => HeartbeatOutcome::try_from(response).map_err(unreachable)?,
            Some(HeartbeatResult::Error(error)) => return Err(unreachable(error).into()),
            None => {
                self.call(
                    request,
                    option.hard_ttl(),
                    |mut client, request| async move { client.heartbeat(request).await },
                )
                .await?
            }
        };
        // A follower that knows of a higher vote grants no lease.
        if !matches!(response, HeartbeatOutcome::HigherVote(_)) {
            self.lease.record_ack(self.to, term, sent_at);
        }
        Ok(response.into_result(previous).map_err(unreachable)?)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<
        's,
        Result<BoxStream<'s, Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>>, RPCError<TypeConfig>>,
    >
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        if self.for_heartbeats {
            return stream_append_sequential(self, input, option);
        }
        let (replica, to) = (self.replica.clone(), self.to);
        // Only learners are throttled, because commits wait for voters.
        let is_learner = move || replica.tail.read().membership.is_some_and(|members| members.learners.contains(&to));
        let responses = open_append_stream(self.pool.clone(), self.to, self.group_generation, input, is_learner);
        async move { Ok(responses.await?.boxed()) }.boxed()
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.call(wire::VoteRequest::from(Candidacy::from(rpc)), option.hard_ttl(), |mut client, request| async move {
            client.vote(request).await
        })
        .await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.call(wire::VoteRequest::from(Candidacy::from(rpc)), option.hard_ttl(), |mut client, request| async move {
            client.pre_vote(request).await
        })
        .await
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.call(wire::TransferLeaderRequest::from(req), option.hard_ttl(), |mut client, request| async move {
            client.transfer_leader(request).await
        })
        .await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        // A transfer has no deadline: it may take as long as it makes progress.
        tokio::select! {
            closed = cancel => Err(closed.into()),
            sent = send_snapshot(&self.pool, self.to, self.group_generation, vote, snapshot) => sent,
        }
    }
}
