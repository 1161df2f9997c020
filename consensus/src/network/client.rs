//! Raft's outgoing messages.
//!
//! Every failure is reported as *unreachable*, which makes Raft wait before it tries again.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, Stream, StreamExt};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{EmptyNode, OptionalSend, RaftNetworkV2};
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::lease::Lease;
use crate::messages::MissingField;
use crate::network::append::open_append_stream;
use crate::network::pool::{GroupGeneration, Pool, Purpose};
use crate::network::send_snapshot::send_snapshot;
use crate::raft_types::{Snapshot, Types, Vote};
use crate::replica::Replica;
use crate::snapshot::SnapshotData;
use crate::types::NodeId;
use crate::wire;
use crate::wire::raft_client::RaftClient;

/// Makes the clients of one group.
pub(crate) struct ClientFactory {
    pub(crate) pool: Arc<Pool>,
    pub(crate) of: GroupGeneration,
    /// This end of it.
    pub(crate) replica: Arc<Replica>,
    /// Told what is answered.
    pub(crate) lease: Arc<Lease>,
}

/// One group's way to one peer.
pub(crate) struct Client {
    pool: Arc<Pool>,
    to: NodeId,
    of: GroupGeneration,
    replica: Arc<Replica>,
    lease: Arc<Lease>,
    /// Heartbeats are single calls of their own.
    heartbeats: bool,
}

/// The peer could not be asked, or did not answer as it should.
pub(crate) fn unreachable(reason: impl std::fmt::Display) -> Unreachable<Types> {
    Unreachable::from_string(reason)
}

// === impl ClientFactory ===

impl ClientFactory {
    fn client(&self, to: NodeId, heartbeats: bool) -> Client {
        let (pool, of) = (self.pool.clone(), self.of);
        Client { pool, to, of, replica: self.replica.clone(), lease: self.lease.clone(), heartbeats }
    }
}

impl RaftNetworkFactory<Types> for ClientFactory {
    type Network = Client;

    async fn new_client(&mut self, target: NodeId, _node: &EmptyNode) -> Client {
        self.client(target, false)
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, _node: &EmptyNode) -> Client {
        self.client(target, true)
    }
}

// === impl Client ===

impl Client {
    /// Makes one call on the control connection, within a time limit.
    async fn call<M, A, T, F>(
        &self,
        message: M,
        limit: Duration,
        call: impl FnOnce(RaftClient<Channel>, Request<M>) -> F,
    ) -> Result<T, RPCError<Types>>
    where
        T: TryFrom<A, Error = MissingField>,
        F: Future<Output = Result<Response<A>, Status>>,
    {
        let request = self.pool.envelope(self.to, self.of).seal(message);
        let loan = self.pool.get(self.to, Purpose::Control).map_err(unreachable)?;
        match tokio::time::timeout(limit, call(loan.client.clone(), request)).await {
            Ok(Ok(answer)) => T::try_from(answer.into_inner()).map_err(|error| unreachable(error).into()),
            Ok(Err(status)) => {
                self.pool.failed(&loan, &status);
                Err(unreachable(describe(self.to, &status)).into())
            }
            Err(_) => Err(unreachable(format!("node {} did not respond within {limit:?}", self.to)).into()),
        }
    }
}

/// A status in one line.
pub(crate) fn describe(to: NodeId, status: &Status) -> String {
    format!("node {to}: {}: {}", status.code(), status.message())
}

impl RaftNetworkV2<Types> for Client {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<Types>, RPCError<Types>> {
        if !rpc.entries.is_empty() {
            // The library sends them on append streams alone, and here they would get lost.
            return Err(unreachable("a heartbeat must not contain entries").into());
        }
        let term = rpc.vote.leader_id.term;
        // Before it leaves: what is answered was heard after this.
        let sent = Instant::now();
        let answer = self
            .call(wire::HeartbeatRequest::from(rpc), option.hard_ttl(), |mut to, request| async move {
                to.heartbeat(request).await
            })
            .await?;
        // Whoever knows of a later leader promises nothing.
        if !matches!(answer, AppendEntriesResponse::HigherVote(_)) {
            self.lease.answered(self.to, term, sent);
        }
        Ok(answer)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<StreamAppendResult<Types>, RPCError<Types>>>, RPCError<Types>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        if self.heartbeats {
            return stream_append_sequential(self, input, option);
        }
        let (replica, to) = (self.replica.clone(), self.to);
        // What others wait for is never held back: who votes is part of every majority.
        let learns = move || replica.tail.read().membership.is_some_and(|members| members.learners.contains(&to));
        let answers = open_append_stream(self.pool.clone(), self.to, self.of, input, learns);
        async move { Ok(answers.await?.boxed()) }.boxed()
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.call(
            wire::VoteRequest::from(rpc),
            option.hard_ttl(),
            |mut to, request| async move { to.vote(request).await },
        )
        .await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.call(wire::VoteRequest::from(rpc), option.hard_ttl(), |mut to, request| async move {
            to.pre_vote(request).await
        })
        .await
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        self.call(wire::TransferLeaderRequest::from(req), option.hard_ttl(), |mut to, request| async move {
            to.transfer_leader(request).await
        })
        .await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        // A transfer has no deadline: it may take as long as it makes progress.
        tokio::select! {
            closed = cancel => Err(closed.into()),
            sent = send_snapshot(&self.pool, self.to, self.of, vote, snapshot) => sent,
        }
    }
}
