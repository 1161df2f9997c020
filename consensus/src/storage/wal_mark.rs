//! The *sync mark*: a file that records how far the write-ahead log (WAL) is known to be synced. Missing data before
//! the mark may have been acknowledged. Data beyond the mark that a power failure loses was never acknowledged (see
//! `wal_recovery`).
//!
//! The mark is one line within one sector, so a power failure leaves either the old or the new mark. A dedicated thread
//! writes it after a sync, about once per second, so no write waits for it. It may lag behind the synced position, but
//! is never ahead of it.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rocksdb::{WriteBatch, WriteOptions};
use xxhash_rust::xxh3::xxh3_64;

use crate::storage::db::Db;
use crate::storage::periodic::PeriodicThread;
use crate::storage::wal_file::WalFile;
use crate::storage::wal_sync::WalSync;

/// WAL file `file_number` is synced up to `length`, and all earlier files are synced completely.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SyncMark {
    pub(crate) file_number: u64,
    pub(crate) length: u64,
}

/// The mark's file name in the store's directory.
const FILE_NAME: &str = "wal-synced";

/// The first field of the line. This release ignores a mark with any other tag.
const FORMAT_TAG: &str = "dnc-wal-synced-1";

/// How far the mark may lag while there are writes.
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);

// === impl SyncMark ===

impl SyncMark {
    /// Reads the mark in `dir`. Returns `None` if it is missing or invalid.
    pub(crate) fn read(dir: &Path) -> Option<Self> {
        let text = fs::read_to_string(dir.join(FILE_NAME)).ok()?;
        let (line, checksum) = text.trim_end().rsplit_once(' ')?;
        let mut fields = line.split(' ');
        if checksum != line_checksum(line) || fields.next() != Some(FORMAT_TAG) {
            return None;
        }
        Some(Self { file_number: fields.next()?.parse().ok()?, length: fields.next()?.parse().ok()? })
    }

    /// Deletes the mark in `dir`, if there is one.
    pub(crate) fn remove(dir: &Path) -> io::Result<()> {
        match fs::remove_file(dir.join(FILE_NAME)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }

    /// Overwrites the previous mark in place and syncs it.
    pub(crate) fn write(self, dir: &Path) -> io::Result<()> {
        let file = File::options().create(true).truncate(false).write(true).open(dir.join(FILE_NAME))?;
        // Zero padding keeps the length constant.
        let line = format!("{FORMAT_TAG} {:020} {:020}", self.file_number, self.length);
        file.write_all_at(format!("{line} {}\n", line_checksum(&line)).as_bytes(), 0)?;
        file.sync_data()
    }

    /// Syncs the WAL and returns a lower bound of the synced position.
    pub(crate) fn sync_and_capture(db: &Db, wal: &WalSync) -> io::Result<Self> {
        let newest = WalFile::list(db.raw().path())?.pop().ok_or(io::ErrorKind::NotFound)?;
        let mark = Self { file_number: newest.number, length: newest.length()? };
        // RocksDB may still be switching to the newest file, which a sync would not cover yet. Writes are blocked
        // during the switch, so once this WAL-only write succeeds, the switch is complete. During a write stall it
        // fails instead of waiting, because the store may be closing and a stale mark is safe.
        let mut barrier = WriteBatch::default();
        barrier.put_log_data(b"mark");
        let mut options = WriteOptions::default();
        options.set_no_slowdown(true);
        db.raw().write_opt(barrier, &options).map_err(io::Error::other)?;
        wal.wait_blocking()?;
        Ok(mark)
    }
}

fn line_checksum(line: &str) -> String {
    format!("{:016x}", xxh3_64(line.as_bytes()))
}

/// Writes the first mark of a newly opened store, then updates it until the returned handle is dropped. A failed update
/// leaves a stale mark, which only means that less corruption can be detected.
///
/// The first mark is durable before this run acknowledges any write. Syncing the directory does the same for the
/// deletion of the WAL files that opening made obsolete. If one of them reappeared, newer files would be mistaken for
/// its continuation.
pub(crate) fn start_updater(db: Arc<Db>, wal: Arc<WalSync>) -> io::Result<PeriodicThread> {
    update_mark(&db, &wal);
    if let Err(error) = File::open(db.raw().path()).and_then(|dir| dir.sync_all()) {
        tracing::warn!(%error, "failed to sync the store's directory");
    }
    let mut served_at_mark = wal.counters().requests_served;
    PeriodicThread::start("raft-wal-mark", UPDATE_INTERVAL, move |_| {
        let served = wal.counters().requests_served;
        if served != served_at_mark && wal.failure().is_none() {
            update_mark(&db, &wal);
            // Count the update's own sync request, if it got far enough to make one.
            served_at_mark = wal.counters().requests_served.min(served + 1);
        }
    })
}

fn update_mark(db: &Db, wal: &WalSync) {
    let result = SyncMark::sync_and_capture(db, wal).and_then(|mark| mark.write(db.raw().path()));
    if let Err(error) = result {
        tracing::warn!(%error, "failed to record the synced position of the write-ahead log");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::StoreOptions;
    use crate::storage::store::Store;

    #[test]
    fn mark_round_trips_and_torn_mark_is_ignored() {
        let dir = tempfile::tempdir().expect("temp dir");
        assert_eq!(SyncMark::read(dir.path()), None);
        for mark in [SyncMark { file_number: 7, length: u64::MAX }, SyncMark { file_number: 12, length: 0 }] {
            mark.write(dir.path()).expect("write");
            assert_eq!(SyncMark::read(dir.path()), Some(mark));
        }
        let path = dir.path().join(FILE_NAME);
        let text = fs::read(&path).expect("read");
        for torn in [&text[..text.len() / 2], &[0; 80], b""] {
            fs::write(&path, torn).expect("write");
            assert_eq!(SyncMark::read(dir.path()), None);
        }
    }

    #[test]
    fn mark_of_a_closed_store_covers_the_last_synced_write() {
        let dir = tempfile::tempdir().expect("temp dir");
        let store = Store::open(dir.path(), StoreOptions::default()).expect("open");
        let first = SyncMark::read(dir.path()).expect("the mark should exist before the first write");
        assert_eq!(first.file_number, WalFile::list(dir.path()).expect("list files").pop().expect("a log").number);
        store.local_put_sync(b"key", &[7; 1_000]).expect("put");
        drop(store);
        let last = SyncMark::read(dir.path()).expect("a mark");
        assert!(last.file_number == first.file_number && last.length > first.length + 1_000, "{first:?}, {last:?}");
    }
}
