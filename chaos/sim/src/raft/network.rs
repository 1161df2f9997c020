//! Outgoing Raft RPCs. As in production, every failure is reported as `Unreachable`.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use dnc_consensus::{GroupId, Lease, NodeId};
use dnc_core::codec;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, StreamAppendError, StreamAppendResult,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{EmptyNode, OptionalSend, RaftNetworkV2};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::group::PeerResolver;
use super::{Snapshot, SnapshotPairs, TypeConfig, Vote};
use crate::net::Endpoint;

const INSTALL_SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(3);

/// Creates the peer clients of one group.
pub struct NetworkFactory {
    pub(super) endpoint: Endpoint,
    pub(super) group: GroupId,
    pub(super) peers: PeerResolver,
    pub(super) lease: Arc<Lease>,
}

/// Sends one group's RPCs to one peer.
pub struct PeerClient {
    endpoint: Endpoint,
    group: GroupId,
    to: NodeId,
    peers: PeerResolver,
    lease: Arc<Lease>,
}

impl RaftNetworkFactory<TypeConfig> for NetworkFactory {
    type Network = PeerClient;

    async fn new_client(&mut self, to: NodeId, _node: &EmptyNode) -> PeerClient {
        let (endpoint, peers, lease) = (self.endpoint.clone(), self.peers.clone(), self.lease.clone());
        PeerClient { endpoint, group: self.group, to, peers, lease }
    }
}

// === impl PeerClient ===

impl PeerClient {
    async fn call<M: Serialize, R: DeserializeOwned>(
        &self,
        kind: &str,
        message: &M,
        timeout: Duration,
    ) -> Result<R, Unreachable<TypeConfig>> {
        let host = (self.peers)(self.to).ok_or_else(|| Unreachable::from_string("the peer has no address"))?;
        let path = format!("raft/{}/{}/{kind}", self.group, self.to);
        let response = self.endpoint.call(&host, &path, codec::encode(message), timeout).await;
        codec::decode(&response.map_err(Unreachable::from_string)?).map_err(Unreachable::from_string)
    }
}

impl RaftNetworkV2<TypeConfig> for PeerClient {
    type SnapshotData = SnapshotPairs;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        let sent_at = Instant::now();
        let response: StreamAppendResult<TypeConfig> = self.call("append", &rpc, option.hard_ttl()).await?;
        if !matches!(response, Err(StreamAppendError::HigherVote(_))) {
            self.lease.record_ack(self.to, rpc.vote.leader_id.term, sent_at);
        }
        Ok(response.map_err(AppendError::from))
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        Ok(self.call("vote", &rpc, option.hard_ttl()).await?)
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        Ok(self.call("prevote", &rpc, option.hard_ttl()).await?)
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        Ok(self.call("transfer", &req, option.hard_ttl()).await?)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let message = (vote, snapshot.meta, snapshot.snapshot.as_ref().clone());
        tokio::select! {
            biased;
            closed = cancel => Err(closed.into()),
            result = self.call("snapshot", &message, INSTALL_SNAPSHOT_TIMEOUT) => Ok(result?),
        }
    }
}
