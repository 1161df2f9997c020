//! Sends requests about call attempts to their shards. Those that arrive while a shard's log entry is being written
//! share the next one.
//!
//! Admission control bounds the queues, because a request is dropped once nobody waits for it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use dnc_core::base::ids::{ShardId, TenantId};
use dnc_core::shard::attempts::{AttemptAction, AttemptReply, AttemptRequest};
use dnc_core::shard::command::{MAX_BATCH, ShardCommand, ShardReply};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::SharedCluster;

/// A shard's writes, or one tenant's reads of it. A scrub's reads therefore delay no reservation and no other tenant.
type Lane = (ShardId, Option<TenantId>);

/// Clones share their queues.
#[derive(Clone)]
pub struct AttemptClient {
    cluster: SharedCluster,
    /// A lane has an entry while a task serves it.
    queues: Arc<Mutex<BTreeMap<Lane, VecDeque<QueuedRequests>>>>,
}

struct QueuedRequests {
    requests: Vec<AttemptRequest>,
    deadline: Instant,
    replies: oneshot::Sender<Vec<AttemptReply>>,
}

impl AttemptClient {
    pub fn new(cluster: SharedCluster) -> Self {
        Self { cluster, queues: Arc::default() }
    }

    /// Returns a reply for each request, or `None` if it did not arrive by `until`. Such a request may be applied until
    /// `deadline` or later, and can be retried.
    pub async fn send(
        &self,
        requests: Vec<AttemptRequest>,
        until: Instant,
        deadline: Instant,
    ) -> Vec<Option<AttemptReply>> {
        let shards = self.cluster.snapshot().catalog.shard_map.shards().max(1);
        let (mut replies, mut lanes) = (vec![None; requests.len()], BTreeMap::<Lane, Vec<_>>::new());
        for (position, request) in requests.into_iter().enumerate() {
            let reader = (request.action == AttemptAction::Read).then_some(request.tenant);
            lanes.entry((ShardId(request.number.block().shard(shards)), reader)).or_default().push((position, request));
        }
        let mut pending = Vec::new();
        for (lane, mut items) in lanes {
            while !items.is_empty() {
                let (positions, requests): (Vec<_>, _) = items.drain(..items.len().min(MAX_BATCH)).unzip();
                let (sender, receiver) = oneshot::channel();
                self.enqueue(lane, QueuedRequests { requests, deadline, replies: sender });
                pending.push((positions, receiver));
            }
        }
        for (positions, receiver) in pending {
            let received = timeout_at(until, receiver).await.into_iter().flatten().flatten();
            positions.into_iter().zip(received).for_each(|(position, reply)| replies[position] = Some(reply));
        }
        replies
    }

    fn enqueue(&self, lane: Lane, requests: QueuedRequests) {
        let mut queues = self.queues.lock();
        if !queues.contains_key(&lane) {
            tokio::spawn(self.clone().serve(lane));
        }
        queues.entry(lane).or_default().push_back(requests);
    }

    async fn serve(self, lane: Lane) {
        loop {
            let mut batch = self.next_batch(lane);
            let Some(deadline) = batch.iter().map(|queued| queued.deadline).max() else { return };
            let counts = Vec::from_iter(batch.iter().map(|queued| queued.requests.len()));
            let command =
                ShardCommand::Attempts(batch.iter_mut().flat_map(|queued| queued.requests.drain(..)).collect());
            let reply = match lane {
                (shard, None) => self.cluster.write(shard, &command, deadline).await.ok(),
                (shard, Some(_)) => {
                    match self.cluster.query(shard, &ShardQuery::Preview(command.into()), deadline).await {
                        Ok(QueryResponse::Preview(reply)) => Some(reply),
                        _ => None,
                    }
                }
            };
            if let Some(ShardReply::Attempts(replies)) = reply {
                let mut replies = replies.into_iter();
                for (queued, count) in batch.into_iter().zip(counts) {
                    // The request may have timed out.
                    let _ = queued.replies.send(replies.by_ref().take(count).collect());
                }
            }
        }
    }

    /// An empty batch closes the lane.
    fn next_batch(&self, lane: Lane) -> Vec<QueuedRequests> {
        let (mut queues, mut size) = (self.queues.lock(), 0);
        let queue = queues.entry(lane).or_default();
        queue.retain(|queued| !queued.replies.is_closed());
        let fits = |queued: &&QueuedRequests| {
            size += queued.requests.len();
            size <= MAX_BATCH
        };
        let count = queue.iter().take_while(fits).count();
        let batch = Vec::from_iter(queue.drain(..count));
        if batch.is_empty() {
            queues.remove(&lane);
        }
        batch
    }
}
