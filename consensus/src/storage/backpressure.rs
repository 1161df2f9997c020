//! Keeps snapshots and bulk writes from filling RocksDB faster than it can flush and compact.
//!
//! When too many memtables or level-0 files pile up, RocksDB slows and then stops all writes of the process. Snapshots
//! and bulk writes arrive at network speed, and votes, log entries and opt-outs that stall behind them would be too
//! late. So snapshots and bulk writes pause long before RocksDB's thresholds.

use std::time::{Duration, Instant};

use crate::storage::db::{Db, Family};
use crate::storage::db_options::L0_SLOWDOWN_TRIGGER;

/// Commands of at least this size (a few dozen records) count as bulk writes.
pub(crate) const BULK_COMMAND_BYTES: usize = 4 << 10;

/// The number of full memtables that may await a flush. RocksDB slows writes at 3 and stops them at 4.
const MAX_IMMUTABLE_MEMTABLES: i32 = 1;

/// The number of level-0 files that may await compaction.
const MAX_L0_FILES: i32 = L0_SLOWDOWN_TRIGGER / 2;

/// The maximum delay for a snapshot chunk. The sender aborts a transfer that makes no progress, and any disk can handle
/// 1 chunk per second.
const MAX_CHUNK_DELAY: Duration = Duration::from_secs(1);

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Blocks while RocksDB has a flush or compaction backlog, for at most [`MAX_CHUNK_DELAY`].
pub(crate) fn wait_for_backlog_blocking(db: &Db) {
    let started = Instant::now();
    while has_backlog(db) && started.elapsed() < MAX_CHUNK_DELAY {
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Waits asynchronously while RocksDB has a backlog, until `deadline` at most. Used for bulk commands.
pub(crate) async fn wait_for_backlog(db: &Db, deadline: tokio::time::Instant) {
    while has_backlog(db) && tokio::time::Instant::now() < deadline {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn has_backlog(db: &Db) -> bool {
    let exceeds = |limit: i32, property: &str| {
        let value = db.raw().property_value_cf(db.family(Family::Data), property).ok().flatten();
        // An unreadable property does not delay writes.
        value.and_then(|value| value.parse::<i32>().ok()).is_some_and(|value| value > limit)
    };
    exceeds(MAX_IMMUTABLE_MEMTABLES, "rocksdb.num-immutable-mem-table")
        || exceeds(MAX_L0_FILES, "rocksdb.num-files-at-level0")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::config::StoreOptions;
    use crate::raft::snapshot::SnapshotWriter;
    use crate::storage::keyspace::Epochs;
    use crate::testing::random_bytes;
    use crate::types::GroupId;

    #[test]
    fn snapshot_faster_than_the_disk_causes_no_write_stall() {
        let dir = tempfile::tempdir().expect("temp dir");
        let options = StoreOptions { write_buffer_mib: 1, ..StoreOptions::default() };
        // Limit flushes and compactions to 8 MiB/s. The other arguments are the refill period in microseconds, and
        // fairness.
        let db = Db::open_tuned(dir.path(), &options, |db| db.set_ratelimiter(8 << 20, 10_000, 10)).expect("open");
        let db = Arc::new(db);
        let mut writer = SnapshotWriter::new(Epochs::new(db.clone()).create_temporary(GroupId(1)));
        for number in 0..40 {
            let mut chunk = Vec::new();
            for key in 0..25u64 {
                let value = random_bytes(number * 100 + key, 10 << 10);
                chunk.extend(8u32.to_le_bytes());
                chunk.extend((value.len() as u32).to_le_bytes());
                chunk.extend((number * 100 + key).to_be_bytes());
                chunk.extend(value);
            }
            writer.wait_for_backlog();
            writer.write_chunk(number, &chunk).expect("added");
        }
        let stalls = db.raw().property_value_cf(db.family(Family::Data), "rocksdb.cf-write-stall-stats");
        let stalls = stalls.expect("read").expect("should be set");
        println!("{stalls}");
        for counter in ["total-stops", "total-delays"] {
            let stat_line =
                stalls.lines().find(|stat_line| stat_line.contains(counter)).expect("the counter should be reported");
            assert!(stat_line.trim_end().ends_with(" 0"), "{stat_line}");
        }
    }
}
