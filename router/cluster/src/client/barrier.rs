//! Barriers: log entries that set, in every shard, the minimum revision of the catalog (cluster metadata) that checks
//! may use. Concurrent changes share a barrier, because each one costs an entry in every shard's log.

use dnc_core::base::ids::ShardId;
use dnc_core::shard::command::ShardCommand;
use futures::StreamExt;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};

use super::ClusterClient;

const MAX_CONCURRENT_SHARDS: usize = 16;

/// The shards that did not confirm the barrier.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{} shards did not confirm the change in time, starting with shard {}",
    .0.len(),
    .0.first().map_or(0, |shard| shard.0)
)]
pub struct BarrierError(pub Vec<ShardId>);

/// Serializes the barriers that this process writes.
#[derive(Default)]
pub(super) struct Barriers {
    last: Mutex<Option<CompletedBarrier>>,
}

/// A barrier that all shards have applied.
#[derive(Clone, Copy)]
struct CompletedBarrier {
    revision: u64,
    started: Instant,
}

// === impl ClusterClient ===

impl ClusterClient {
    /// Writes a barrier to every shard's log, so that no later check uses a catalog older than `revision`.
    pub async fn barrier(&self, revision: u64, deadline: Instant) -> Result<(), BarrierError> {
        let requested_at = Instant::now();
        let shards = || (0..self.snapshot().catalog.shard_map.shards()).map(ShardId);
        let Ok(mut last) = timeout_at(deadline, self.barriers.last.lock()).await else {
            return Err(BarrierError(shards().collect()));
        };
        // A barrier that started before this call does not count: a shard may have been recovered since then, and lost
        // it.
        if last.is_some_and(|last| last.revision >= revision && last.started >= requested_at) {
            return Ok(());
        }
        let started = Instant::now();
        // Use the newest revision, so that the barrier also covers the waiting callers.
        let revision = revision.max(self.snapshot().catalog.revision);
        let command = &ShardCommand::Barrier { revision };
        let failed: Vec<ShardId> = futures::stream::iter(shards())
            .map(|shard| async move {
                let error = self.write(shard, command, deadline).await.err()?;
                tracing::warn!(shard = shard.0, revision, %error, "failed to write the barrier");
                Some(shard)
            })
            .buffer_unordered(MAX_CONCURRENT_SHARDS)
            .filter_map(|failed| async move { failed })
            .collect()
            .await;
        if !failed.is_empty() {
            return Err(BarrierError(failed));
        }
        *last = Some(CompletedBarrier { revision, started });
        Ok(())
    }
}
