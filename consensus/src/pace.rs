//! Keeps snapshots and bulks from filling RocksDB faster than it can write tables.
//!
//! RocksDB first slows down and then stops the writes of the whole process when too many memtables wait to be written, or too
//! many new tables to be compacted. Snapshots and bulks come as fast as the network brings them; a vote, an entry or an opt-out that
//! waits behind them comes too late. So these wait well before that.

use std::time::{Duration, Instant};

use crate::db::{Db, Family, NEW_TABLES_SLOW};

/// Commands from this size on count as parts of bulks: some dozens of entries.
pub(crate) const BULK_BYTES: usize = 4 << 10;

/// Full memtables that may wait to be written. RocksDB slows down at three, and stops at four.
const MEMTABLES_MAX: i32 = 1;

/// New tables that may wait to be compacted.
const TABLES_MAX: i32 = NEW_TABLES_SLOW / 2;

/// The longest that a chunk waits. Its sender takes a transfer without progress for stuck, and a chunk a second is little for
/// any disk.
const LIMIT: Duration = Duration::from_secs(1);

/// Between two looks.
const NAP: Duration = Duration::from_millis(5);

/// Waits while the disk has too much to catch up with. Blocks.
pub(crate) fn wait(db: &Db) {
    let began = Instant::now();
    while is_behind(db) && began.elapsed() < LIMIT {
        std::thread::sleep(NAP);
    }
}

/// The same for a command of a bulk, until `deadline` at most.
pub(crate) async fn wait_until(db: &Db, deadline: tokio::time::Instant) {
    while is_behind(db) && tokio::time::Instant::now() < deadline {
        tokio::time::sleep(NAP).await;
    }
}

fn is_behind(db: &Db) -> bool {
    let more_than = |limit: i32, property: &str| {
        let value = db.raw().property_value_cf(db.family(Family::Data), property).ok().flatten();
        // What cannot be read holds up nobody.
        value.and_then(|value| value.parse::<i32>().ok()).is_some_and(|value| value > limit)
    };
    more_than(MEMTABLES_MAX, "rocksdb.num-immutable-mem-table") || more_than(TABLES_MAX, "rocksdb.num-files-at-level0")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::config::StoreOptions;
    use crate::keyspace::Epochs;
    use crate::snapshot::Spool;
    use crate::testing::noise;
    use crate::types::GroupId;

    #[test]
    fn a_snapshot_that_comes_faster_than_the_disk_writes_stops_no_writes() {
        let folder = tempfile::tempdir().expect("folder");
        let options = StoreOptions { write_buffer_mib: 1, ..StoreOptions::default() };
        // Tables are written at 8 MiB a second.
        let db = Db::open_tuned(folder.path(), &options, |db| db.set_ratelimiter(8 << 20, 10_000, 10)).expect("open");
        let db = Arc::new(db);
        let mut spool = Spool::new(Epochs::new(db.clone()).begin(GroupId(1)));
        for number in 0..40 {
            let mut chunk = Vec::new();
            for key in 0..25u64 {
                let pair = noise(number * 100 + key, 10 << 10);
                chunk.extend(8u32.to_le_bytes());
                chunk.extend((pair.len() as u32).to_le_bytes());
                chunk.extend((number * 100 + key).to_be_bytes());
                chunk.extend(pair);
            }
            spool.keep_pace();
            spool.add(number, &chunk).expect("added");
        }
        let stalls = db.raw().property_value_cf(db.family(Family::Data), "rocksdb.cf-write-stall-stats");
        let stalls = stalls.expect("read").expect("known");
        println!("{stalls}");
        for line in ["total-stops", "total-delays"] {
            let found = stalls.lines().find(|found| found.contains(line)).expect("told");
            assert!(found.trim_end().ends_with(" 0"), "{found}");
        }
    }
}
