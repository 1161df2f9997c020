//! Coalesces the periodic heartbeats of all groups into one RPC for each peer. Every group still gets its own request and
//! response, so the lease is the same as with separate RPCs.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tonic::{Code, Status};

use crate::encoding::wire::heartbeat_batch_response::Result as HeartbeatResult;
use crate::encoding::wire::{GroupHeartbeat, HeartbeatBatchRequest, HeartbeatRequest};
use crate::network::client::format_status;
use crate::network::pool::{GroupGeneration, Pool, PooledConnection, TrafficClass};
use crate::types::{GroupId, NodeId};

/// Further heartbeats of a round are sent individually.
pub(crate) const HEARTBEATS_MAX: usize = 8_192;

/// Accepts heartbeats during a [`HeartbeatRound`].
#[derive(Default)]
pub(crate) struct HeartbeatQueue(Mutex<Option<mpsc::Sender<QueuedHeartbeat>>>);

pub(crate) struct HeartbeatRound<'a> {
    pool: &'a Arc<Pool>,
    queued: mpsc::Receiver<QueuedHeartbeat>,
}

struct QueuedHeartbeat {
    to: NodeId,
    message: GroupHeartbeat,
    reply: oneshot::Sender<HeartbeatResult>,
}

/// The senders of a batch that have no response yet, by position.
type Replies = BTreeMap<u32, oneshot::Sender<HeartbeatResult>>;

impl HeartbeatQueue {
    /// Returns `None` if the caller must send the heartbeat itself: between rounds, so that a linearizable read does not
    /// wait for one, and to a peer of an earlier release.
    pub(crate) async fn send(
        &self,
        to: NodeId,
        (group, generation): GroupGeneration,
        request: HeartbeatRequest,
    ) -> Option<HeartbeatResult> {
        let (reply, response) = oneshot::channel();
        let message = GroupHeartbeat { group: group.0, generation, request: Some(request) };
        self.0.lock().as_ref()?.try_send(QueuedHeartbeat { to, message, reply }).ok()?;
        response.await.ok()
    }
}

impl<'a> HeartbeatRound<'a> {
    pub(crate) fn start(pool: &'a Arc<Pool>) -> Self {
        let (sender, queued) = mpsc::channel(HEARTBEATS_MAX);
        *pool.heartbeats.0.lock() = Some(sender);
        Self { pool, queued }
    }

    /// Waits briefly for `expected` heartbeats, and sends them in the background.
    pub(crate) async fn send(mut self, expected: usize) {
        let mut batches = BTreeMap::<_, Vec<_>>::new();
        let collect = async {
            for _ in 0..expected.min(HEARTBEATS_MAX) {
                let Some(heartbeat) = self.queued.recv().await else { break };
                batches.entry(heartbeat.to).or_default().push(heartbeat);
            }
        };
        let _ = timeout(self.pool.options.heartbeat_linger(), collect).await;
        *self.pool.heartbeats.0.lock() = None;
        for (to, batch) in batches {
            tokio::spawn(send_batch(self.pool.clone(), to, batch));
        }
    }
}

async fn send_batch(pool: Arc<Pool>, to: NodeId, batch: Vec<QueuedHeartbeat>) {
    let Ok(connection) = pool.get(to, TrafficClass::Control) else { return };
    let (heartbeats, mut replies): (_, Replies) =
        (0..).zip(batch).map(|(index, heartbeat)| (heartbeat.message, (index, heartbeat.reply))).unzip();
    let request = pool.envelope(to, (GroupId(0), 0)).wrap(HeartbeatBatchRequest { heartbeats });
    let error = match timeout(pool.options.heartbeat_interval(), exchange(&connection, request, &mut replies)).await {
        Ok(Ok(())) => return,
        Ok(Err(status)) if status.code() == Code::Unimplemented => return,
        Ok(Err(status)) => {
            pool.report_failure(&connection, &status);
            format_status(to, &status)
        }
        Err(_) => format!("node {to} did not respond in time"),
    };
    for reply in replies.into_values() {
        let _ = reply.send(HeartbeatResult::Error(error.clone()));
    }
}

async fn exchange(
    connection: &PooledConnection,
    request: tonic::Request<HeartbeatBatchRequest>,
    replies: &mut Replies,
) -> Result<(), Status> {
    let mut responses = connection.client.clone().heartbeat_batch(request).await?.into_inner();
    while let Some(response) = responses.message().await? {
        if let Some((reply, result)) = replies.remove(&response.index).zip(response.result) {
            let _ = reply.send(result);
        }
    }
    Ok(())
}
