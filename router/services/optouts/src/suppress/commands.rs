//! The items of a bulk as commands to their shards. Each shard has a queue of its own, so one that does not answer keeps no item of
//! another out. It may delay them: each of its commands holds the [room](super::room) for up to a second.

use std::collections::{BTreeMap, VecDeque};

use dnc_core::command::MAX_RUN_BYTES;
use dnc_core::ids::ShardId;
use futures::{StreamExt, stream};
use tokio::time::Instant;

use super::room::BulkRoom;

/// Shards that a bulk writes to at a time. Where so many do not answer, the items of those behind them are not begun.
const SHARDS_AT_ONCE: usize = 64;
/// Its commands that wait for a shard or are under way.
const COMMANDS_AT_ONCE: usize = 4;

/// Has `write` send all items, a command at a time as the room lets it. What came of each command, in no order.
pub async fn write_all<T, F: Future>(
    room: &BulkRoom,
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
        // Cut as late as can be: how long a command may be changes while a bulk is written.
        let commands = std::iter::from_fn(move || next(&mut queue, room.command_max(deadline), size_of));
        let writes = stream::iter(commands).map(move |batch| room.write(batch.len(), deadline, write(shard, batch)));
        writes.buffer_unordered(COMMANDS_AT_ONCE).collect::<Vec<_>>()
    });
    shards.buffer_unordered(SHARDS_AT_ONCE).concat().await
}

/// The items of the next command: `most` of them, or as many as fit into a log entry.
fn next<T>(queue: &mut VecDeque<T>, most: usize, size_of: impl Fn(&T) -> usize) -> Option<Vec<T>> {
    let mut bytes = 0;
    let fits = |item: &&T| {
        bytes += size_of(item);
        bytes <= MAX_RUN_BYTES
    };
    let count = queue.iter().take(most).take_while(fits).count().max(1);
    (!queue.is_empty()).then(|| queue.drain(..count).collect())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::{sleep, timeout_at};

    use super::*;

    /// How many of 8,000 items over 16 shards are written in five seconds, just after a single write.
    async fn in_time(latency: impl Fn(ShardId) -> Duration) -> usize {
        let (room, deadline) = (BulkRoom::default(), Instant::now() + Duration::from_secs(5));
        room.single();
        let write = |shard, batch: Vec<u32>| {
            let latency = latency(shard);
            async move { timeout_at(deadline, sleep(latency)).await.map_or(0, |()| batch.len()) }
        };
        write_all(&room, (0..8_000).collect(), deadline, |item| ShardId(item % 16), |_| 1, write).await.iter().sum()
    }

    #[tokio::test(start_paused = true)]
    async fn shards_that_do_not_answer_keep_no_item_of_the_others_out() {
        let latency = |shard: ShardId| Duration::from_millis(if shard.0 < 6 { 60_000 } else { 5 });
        assert_eq!(in_time(latency).await, 5_000);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_shards_take_all_items_in_time_beside_single_writes() {
        assert_eq!(in_time(|_| Duration::from_millis(600)).await, 8_000);
    }
}
