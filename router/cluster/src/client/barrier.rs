//! Barriers: they tell every shard of a catalog's revision. Changes that wait for one at the same time share it, for each barrier is
//! an entry in every shard's log.

use dnc_core::command::ShardCommand;
use dnc_core::ids::ShardId;
use futures::StreamExt;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};

use super::ClusterClient;

/// Shards that get a barrier at a time.
const SHARDS_AT_ONCE: usize = 16;

/// Shards that did not get the barrier.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{} shards did not confirm the change in time, starting with shard {}",
    .0.len(),
    .0.first().map_or(0, |shard| shard.0)
)]
pub struct BarrierError(pub Vec<ShardId>);

/// The barriers that this process writes, one at a time.
#[derive(Default)]
pub(super) struct Barriers {
    last: Mutex<Option<Written>>,
}

/// A barrier that all shards have.
#[derive(Clone, Copy)]
struct Written {
    revision: u64,
    began: Instant,
}

// === impl ClusterClient ===

impl ClusterClient {
    /// Makes sure that no check is judged by an older catalog from here on: a barrier in every shard's log.
    pub async fn barrier(&self, revision: u64, deadline: Instant) -> Result<(), BarrierError> {
        let asked = Instant::now();
        let shards = || (0..self.known().catalog.shard_map.shards()).map(ShardId);
        let Ok(mut last) = timeout_at(deadline, self.barriers.last.lock()).await else {
            return Err(BarrierError(shards().collect()));
        };
        // One that was there before counts for nothing: a shard may have been recovered since, and lack it.
        if last.is_some_and(|last| last.revision >= revision && last.began >= asked) {
            return Ok(());
        }
        let began = Instant::now();
        // The newest, so that it serves all who wait.
        let revision = revision.max(self.known().catalog.revision);
        let command = &ShardCommand::Barrier { revision };
        let failed: Vec<ShardId> = futures::stream::iter(shards())
            .map(|shard| async move {
                let error = self.write(shard, command, deadline).await.err()?;
                tracing::warn!(shard = shard.0, revision, %error, "failed to write the barrier");
                Some(shard)
            })
            .buffer_unordered(SHARDS_AT_ONCE)
            .filter_map(|failed| async move { failed })
            .collect()
            .await;
        if !failed.is_empty() {
            return Err(BarrierError(failed));
        }
        *last = Some(Written { revision, began });
        Ok(())
    }
}
