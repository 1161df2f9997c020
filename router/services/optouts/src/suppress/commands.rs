//! Splits the items of a bulk request into per-shard commands and sends them.
//!
//! Each shard has its own queue, so an unresponsive shard does not block the items of other shards. It can delay them,
//! because each of its commands holds [`BulkLimiter`] permits for up to 1 second.

use std::collections::{BTreeMap, VecDeque};

use dnc_core::base::ids::ShardId;
use dnc_core::shard::command::MAX_RUN_BYTES;
use futures::{StreamExt, stream};
use tokio::time::Instant;

use super::bulk_limiter::BulkLimiter;

/// The number of shards that one request writes to concurrently. If this many are unresponsive, the writes to the
/// remaining shards never start.
const MAX_CONCURRENT_SHARDS: usize = 64;
/// The number of a request's commands that may be waiting or in flight for one shard.
const MAX_COMMANDS_PER_SHARD: usize = 4;

/// Groups `items` into commands and calls `write` for each, as `limiter` allows. Returns the results in no particular
/// order.
pub async fn write_all<T, F: Future>(
    limiter: &BulkLimiter,
    items: Vec<T>,
    deadline: Instant,
    shard_of: impl Fn(&T) -> ShardId,
    size_of: impl Fn(&T) -> usize,
    write: impl Fn(ShardId, Vec<T>) -> F,
) -> Vec<F::Output> {
    let mut queues: BTreeMap<ShardId, VecDeque<T>> = BTreeMap::new();
    for item in items {
        queues.entry(shard_of(&item)).or_default().push_back(item);
    }
    let (size_of, write) = (&size_of, &write);
    let shards = stream::iter(queues).map(|(shard, mut queue)| {
        // Build each batch lazily, because the maximum command size can change while the request is being written.
        let commands = std::iter::from_fn(move || next_batch(&mut queue, limiter.max_batch_len(deadline), size_of));
        let writes = stream::iter(commands).map(move |batch| limiter.write(batch.len(), deadline, write(shard, batch)));
        writes.buffer_unordered(MAX_COMMANDS_PER_SHARD).collect::<Vec<_>>()
    });
    shards.buffer_unordered(MAX_CONCURRENT_SHARDS).concat().await
}

/// Takes the next command's items: up to `max_items`, or as many as fit in a Raft log entry, but at least 1.
fn next_batch<T>(queue: &mut VecDeque<T>, max_items: usize, size_of: impl Fn(&T) -> usize) -> Option<Vec<T>> {
    let mut bytes = 0;
    let fits = |item: &&T| {
        bytes += size_of(item);
        bytes <= MAX_RUN_BYTES
    };
    let count = queue.iter().take(max_items).take_while(fits).count().max(1);
    (!queue.is_empty()).then(|| queue.drain(..count).collect())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::{sleep, timeout_at};

    use super::*;

    /// Returns how many of 8,000 items across 16 shards are written within 5 seconds, right after a single-number
    /// write.
    async fn written_by_deadline(latency: impl Fn(ShardId) -> Duration) -> usize {
        let (limiter, deadline) = (BulkLimiter::default(), Instant::now() + Duration::from_secs(5));
        limiter.record_single_write();
        let write = |shard, batch: Vec<u32>| {
            let latency = latency(shard);
            async move { timeout_at(deadline, sleep(latency)).await.map_or(0, |()| batch.len()) }
        };
        write_all(&limiter, (0..8_000).collect(), deadline, |item| ShardId(item % 16), |_| 1, write).await.iter().sum()
    }

    #[tokio::test(start_paused = true)]
    async fn unresponsive_shards_do_not_block_other_shards() {
        let latency = |shard: ShardId| Duration::from_millis(if shard.0 < 6 { 60_000 } else { 5 });
        assert_eq!(written_by_deadline(latency).await, 5_000);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_shards_meet_the_deadline_while_throttled() {
        assert_eq!(written_by_deadline(|_| Duration::from_millis(600)).await, 8_000);
    }
}
