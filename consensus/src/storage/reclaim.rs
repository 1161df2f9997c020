//! Reclaims the disk space of deleted key ranges.
//!
//! Deleting a range only writes a tombstone. The data stays in its SST files until a compaction processes both, which
//! may never happen without new writes. So large deletions are queued here, and a background thread compacts their
//! ranges one at a time. Compaction only removes deleted data, so it is safe even if a range has been written to since.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocksdb::CompactOptions;

use crate::storage::db::{Db, Family};
use crate::storage::periodic::PeriodicThread;

/// A deleted key range, `[from, to)`, in one column family.
struct DeletedRange {
    family: Family,
    from: Vec<u8>,
    to: Vec<u8>,
    /// RocksDB's latest sequence number at the time of the deletion.
    sequence: u64,
}

/// The deleted ranges that still use disk space.
#[derive(Default)]
pub(crate) struct ReclaimQueue {
    pending: Mutex<Vec<DeletedRange>>,
}

/// The compaction thread. Dropping it cancels the work in progress, because the store is closing.
pub(crate) struct ReclaimThread {
    db: Arc<Db>,
    thread: Option<PeriodicThread>,
}

/// Ranges beyond this limit are not queued. Their space is reclaimed when other writes trigger a compaction.
const MAX_PENDING_RANGES: usize = 4_096;

/// Ranges that are deleted within one interval are compacted after a single flush.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

// === impl ReclaimQueue ===

impl ReclaimQueue {
    /// Queues `[from, to)`, which has just been deleted, for compaction.
    pub(crate) fn enqueue(&self, db: &Db, family: Family, from: &[u8], to: &[u8]) {
        let mut pending = self.pending.lock();
        if pending.len() < MAX_PENDING_RANGES {
            let sequence = db.raw().latest_sequence_number();
            pending.push(DeletedRange { family, from: from.to_vec(), to: to.to_vec(), sequence });
        }
    }

    /// Compacts the queued ranges, and blocks until done. Ranges that an open RocksDB snapshot can still see stay
    /// queued for the next call.
    pub(crate) fn compact_pending(&self, db: &Db) {
        // 0 means that no snapshot is open.
        let oldest_snapshot = db.raw().property_int_value("rocksdb.oldest-snapshot-sequence").ok().flatten();
        let is_reclaimable = |deleted: &mut DeletedRange| {
            oldest_snapshot.is_none_or(|snapshot| snapshot == 0 || snapshot >= deleted.sequence)
        };
        let reclaimable: Vec<_> = self.pending.lock().extract_if(.., is_reclaimable).collect();
        let mut options = CompactOptions::default();
        // Do not block other compactions.
        options.set_exclusive_manual_compaction(false);
        for DeletedRange { family, from, to, .. } in reclaimable {
            db.raw().compact_range_cf_opt(db.family(family), Some(from), Some(to), &options);
        }
    }
}

// === impl ReclaimThread ===

impl ReclaimThread {
    pub(crate) fn start(db: Arc<Db>) -> io::Result<Self> {
        let thread_db = db.clone();
        let thread = PeriodicThread::start("raft-reclaim", POLL_INTERVAL, move |is_final| {
            if !is_final {
                thread_db.reclaim_queue().compact_pending(&thread_db);
            }
        })?;
        Ok(Self { db, thread: Some(thread) })
    }
}

impl Drop for ReclaimThread {
    fn drop(&mut self) {
        // Cancel without waiting (`false`). Otherwise, joining the thread would wait for a running compaction.
        self.db.raw().cancel_all_background_work(false);
        drop(self.thread.take());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::StoreOptions;
    use crate::storage::keyspace::Epochs;
    use crate::testing::{contents, random_bytes};
    use crate::types::GroupId;

    fn sst_bytes(db: &Db) -> u64 {
        db.raw()
            .property_int_value_cf(db.family(Family::Data), "rocksdb.total-sst-files-size")
            .expect("read")
            .expect("should be set")
    }

    #[test]
    fn dropping_an_empty_keyspace_causes_no_compaction() {
        let dir = tempfile::tempdir().expect("temp dir");
        let db = Arc::new(Db::open(dir.path(), &StoreOptions::default()).expect("open"));
        drop(Epochs::new(db.clone()).create_temporary(GroupId(1)));
        assert!(db.reclaim_queue().pending.lock().is_empty());
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn compactions_run_at_a_low_priority_and_flushes_do_not() {
        use rustix::process::{Pid, getpriority_process};
        let dir = tempfile::tempdir().expect("temp dir");
        let _db = Db::open(dir.path(), &StoreOptions::default()).expect("open");
        let niceness = |name: &str| {
            let mut threads = std::fs::read_dir("/proc/self/task").unwrap().flatten();
            let thread = threads.find(|thread| {
                std::fs::read_to_string(thread.path().join("comm")).is_ok_and(|comm| comm.trim() == name)
            });
            getpriority_process(Pid::from_raw(thread.unwrap().file_name().to_str().unwrap().parse().unwrap())).unwrap()
        };
        let normal = getpriority_process(None).unwrap();
        assert_eq!([niceness("rocksdb:low"), niceness("rocksdb:high")], [(normal + 5).min(19), normal]);
    }

    #[test]
    fn space_of_a_dropped_keyspace_is_reclaimed_without_new_writes() {
        let dir = tempfile::tempdir().expect("temp dir");
        let db = Arc::new(Db::open(dir.path(), &StoreOptions::default()).expect("open"));
        let epochs = Epochs::new(db.clone());
        let [dropped, kept] = [1, 2].map(|group| epochs.create_temporary(GroupId(group)));
        epochs.activate(&kept);
        for key in 0..2_000u64 {
            let mut batch = rocksdb::WriteBatch::default();
            batch.put_cf(db.family(Family::Data), dropped.full_key(&key.to_be_bytes()), random_bytes(key, 4_000));
            if key % 20 == 0 {
                batch.put_cf(db.family(Family::Data), kept.full_key(&key.to_be_bytes()), random_bytes(key, 4_000));
            }
            db.write(batch).expect("write");
        }
        // Move the data to the bottom level, as in a long-running store.
        db.raw().flush_cf(db.family(Family::Data)).expect("flush");
        db.raw().compact_range_cf(db.family(Family::Data), None::<&[u8]>, None::<&[u8]>);
        let initial_bytes = sst_bytes(&db);
        // Simulate a snapshot transfer in progress.
        let snapshot = db.raw().snapshot();
        drop(dropped);
        db.reclaim_queue().compact_pending(&db);
        assert_eq!(sst_bytes(&db), initial_bytes);
        drop(snapshot);
        db.reclaim_queue().compact_pending(&db);
        assert!(sst_bytes(&db) < initial_bytes / 10, "{} of {initial_bytes}", sst_bytes(&db));
        assert_eq!(contents(&kept).len(), 100);
    }
}
