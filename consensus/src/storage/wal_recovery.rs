//! Repairs the write-ahead log (WAL) before RocksDB reads it. A power failure may lose written data, which counts as
//! corruption only if that data may have been acknowledged.
//!
//! A write is acknowledged only after a sync that covers it. After a power failure, any part of the data since the last
//! sync may be missing while the rest survives: a file may be truncated, zeroed sectors may precede intact ones, or a
//! file may be complete while its predecessor is not. A later write may depend on an earlier one, so the recovered WAL
//! must be a prefix of the written data. It is therefore truncated at the first missing data.
//!
//! The sync mark (`wal_mark`) is a lower bound of the synced position:
//!
//! - Data missing *before* the mark was synced. This is corruption, and no file is changed.
//! - Data missing *after* the mark is dropped with everything that follows, if it looks like a power failure: a
//!   truncated file or zeroed sectors. On a disk that honors fsync, this loses no acknowledged write even if the mark
//!   is stale, because the missing data cannot have been synced, and so neither was anything after it.
//! - Any other unreadable data is left to RocksDB, which rejects it. So a bit flip in data synced after the mark is
//!   still corruption.
//! - Without a mark (it is unreadable, or the store is from an earlier release), nothing is known to be synced. The WAL
//!   is still truncated at the first zeroed sectors, because RocksDB might skip them silently. Everything else is left
//!   to RocksDB.
//!
//! When RocksDB creates a WAL file, it records the previous file's length in it, which shows whether the two are
//! contiguous. Files that a flush has made obsolete are safe here: RocksDB syncs a WAL file before it commits an SST
//! file with data from it, and on open it deletes obsolete files before the first mark is written (`wal_mark`).

use std::fs::File;
use std::io;
use std::path::Path;

use rocksdb::{DB, Options};

use crate::error::StoreError;
use crate::storage::wal_file::{WalFile, WalScan};
use crate::storage::wal_mark::SyncMark;

/// A WAL file's number, length and scan result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ScannedFile {
    number: u64,
    length: u64,
    scan: WalScan,
}

/// The point at which to truncate the WAL: an index into the file list, and that file's new length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct TruncationPoint {
    file_index: usize,
    length: u64,
}

/// Prepares a store's directory for opening after a crash or power failure. Changes files only when necessary, so it is
/// safe on a store that is open elsewhere, where all written data is readable.
pub(crate) fn prepare(dir: &Path) -> Result<(), StoreError> {
    let read_error = |source| StoreError::WalRead { path: dir.to_owned(), source };
    if !dir.join("CURRENT").try_exists().map_err(read_error)? {
        // There is no store yet. A mark left by a deleted store would make the new one look corrupt.
        return SyncMark::remove(dir).map_err(read_error);
    }
    let files = WalFile::list(dir).map_err(read_error)?;
    let mark = SyncMark::read(dir);
    if mark.is_none() && files.is_empty() {
        return finish_creating(dir);
    }
    let scanned: Vec<ScannedFile> =
        files.iter().map(ScannedFile::read).collect::<io::Result<_>>().map_err(read_error)?;
    if let Some(end) = find_truncation_point(&scanned, mark)? {
        let dropped = truncate_at(&files, end).map_err(read_error)?;
        tracing::warn!(
            bytes = dropped,
            "dropped the unsynced end of the write-ahead log, which was partly lost in a power failure"
        );
    }
    Ok(())
}

/// Completes a store whose creation was interrupted, leaving a manifest but no WAL file. RocksDB would report a lost
/// WAL, so this opens it without WAL verification, which creates the file. Only such a store has none of our column
/// families.
fn finish_creating(dir: &Path) -> Result<(), StoreError> {
    let options = Options::default();
    match DB::list_cf(&options, dir) {
        Ok(families) if families == [rocksdb::DEFAULT_COLUMN_FAMILY_NAME] => {}
        // The regular open reports any other problem.
        _ => return Ok(()),
    }
    DB::open(&options, dir).map(drop).map_err(|source| StoreError::Open { path: dir.to_owned(), source })
}

/// Returns where to truncate the WAL, or `None` if that is not needed. Fails if synced data is missing.
fn find_truncation_point(
    files: &[ScannedFile],
    stored_mark: Option<SyncMark>,
) -> Result<Option<TruncationPoint>, StoreError> {
    let mark = stored_mark.unwrap_or(SyncMark { file_number: 0, length: 0 });
    let corruption = |file_number: u64, detail: &str| {
        let SyncMark { file_number: marked_file, length } = mark;
        let detail = format!(
            "{file_number:06}.log {detail}, but the log was synced up to byte {length} of {marked_file:06}.log"
        );
        Err(StoreError::Corrupt(detail))
    };
    if files.last().is_none_or(|newest| newest.number < mark.file_number) {
        return corruption(mark.file_number, "is missing");
    }
    for (index, file) in files.iter().enumerate() {
        let ScannedFile { number, length, scan } = *file;
        if number == mark.file_number && length < mark.length {
            return corruption(number, "is truncated");
        }
        if let Some(end) = scan.hole_end {
            if number < mark.file_number || (number == mark.file_number && end <= mark.length) {
                return corruption(number, "has a blank region in the middle");
            }
            return Ok(Some(TruncationPoint { file_index: index, length: scan.valid_end }));
        }
        let predecessor = files.get(index + 1).and_then(|next| next.scan.predecessor);
        if predecessor.is_some_and(|(prev_number, prev_length)| prev_number == number && prev_length > length) {
            if number < mark.file_number {
                return corruption(number, "is truncated");
            }
            return Ok(stored_mark.map(|_| TruncationPoint { file_index: index + 1, length: 0 }));
        }
    }
    Ok(None)
}

/// Truncates the WAL and returns the number of bytes dropped. Starts with the last file, so that a retry after an
/// interruption finds the same truncation point.
fn truncate_at(files: &[WalFile], end: TruncationPoint) -> io::Result<u64> {
    let mut dropped = 0;
    for (index, file) in files.iter().enumerate().skip(end.file_index).rev() {
        let length = if index == end.file_index { end.length } else { 0 };
        dropped += file.length()?.saturating_sub(length);
        let file = File::options().write(true).open(&file.path)?;
        file.set_len(length)?;
        file.sync_all()?;
    }
    Ok(dropped)
}

// === impl ScannedFile ===

impl ScannedFile {
    fn read(file: &WalFile) -> io::Result<Self> {
        Ok(Self { number: file.number, length: file.length()?, scan: file.scan()? })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::FileExt;
    use std::sync::Arc;

    use rocksdb::WriteBatch;
    use tempfile::TempDir;

    use super::*;
    use crate::config::StoreOptions;
    use crate::storage::db::{Db, Family};
    use crate::storage::wal_sync::WalSync;
    use crate::testing::random_bytes;

    const SECTOR_BYTES: u64 = 512;

    /// A store that a test writes to before it simulates a power failure.
    struct TestStore {
        dir: TempDir,
        db: Arc<Db>,
        wal: WalSync,
        keys: u64,
    }

    impl TestStore {
        fn new() -> Self {
            let dir = tempfile::tempdir().expect("temp dir");
            let db = Arc::new(Db::open(dir.path(), &StoreOptions::default()).expect("open"));
            let wal = WalSync::start(db.clone()).expect("thread");
            Self { dir, db, wal, keys: 0 }
        }

        /// Writes the next key, as a WAL record of `bytes` bytes, of which 32 are the headers and the key.
        fn put(&mut self, bytes: usize) {
            let mut batch = WriteBatch::default();
            let value = random_bytes(self.keys, bytes - 32);
            batch.put_cf(self.db.family(Family::Data), self.keys.to_be_bytes(), value);
            self.db.write(batch).expect("write");
            self.keys += 1;
        }

        /// Pads the WAL so that the next record starts at a sector boundary.
        fn align(&mut self) {
            let length = self.wal_end().1;
            self.put((2 * SECTOR_BYTES - length % SECTOR_BYTES) as usize);
            assert_eq!(self.wal_end().1 % SECTOR_BYTES, 0);
        }

        fn sync(&self) {
            SyncMark::sync_and_capture(&self.db, &self.wal)
                .and_then(|mark| mark.write(self.dir.path()))
                .expect("marked");
        }

        fn wal_end(&self) -> (u64, u64) {
            let newest = WalFile::list(self.dir.path()).expect("list files").pop().expect("a log");
            (newest.number, newest.length().expect("length"))
        }

        /// Copies the store's files as a crash would leave them.
        fn crash_image(&self) -> CrashImage {
            let dir = tempfile::tempdir().expect("temp dir");
            for entry in fs::read_dir(self.dir.path()).expect("list files") {
                let entry = entry.expect("entry");
                fs::copy(entry.path(), dir.path().join(entry.file_name())).expect("copied");
            }
            CrashImage(dir)
        }
    }

    struct CrashImage(TempDir);

    impl CrashImage {
        fn wal_file(&self, number: u64) -> File {
            File::options().write(true).open(self.0.path().join(format!("{number:06}.log"))).expect("a log")
        }

        fn zero_sectors(&self, number: u64, from: u64, sectors: usize) {
            self.wal_file(number).write_all_at(&vec![0; sectors * SECTOR_BYTES as usize], from).expect("write zeros");
        }

        /// Opens the store and returns the number of surviving keys, asserting that they are a prefix of those written.
        fn open(&self) -> Result<u64, StoreError> {
            let db = Db::open(self.0.path(), &StoreOptions::default())?;
            let mut keys = db.range(Family::Data, &[], &[255]);
            keys.seek_to_first();
            let mut count = 0;
            while let Some(key) = keys.key() {
                assert_eq!(key, u64::to_be_bytes(count), "a later write without an earlier one");
                count += 1;
                keys.next();
            }
            Ok(count)
        }
    }

    #[test]
    fn interrupted_store_creation_is_completed() {
        let dir = tempfile::tempdir().expect("temp dir");
        // This file makes creation fail after CURRENT is written but before the first WAL file is created.
        let stray = dir.path().join("000099.log");
        fs::write(&stray, "").expect("written");
        Db::open(dir.path(), &StoreOptions::default()).err().expect("should be rejected");
        fs::remove_file(&stray).expect("removed");
        assert!(dir.path().join("CURRENT").exists() && WalFile::list(dir.path()).expect("list files").is_empty());
        Db::open(dir.path(), &StoreOptions::default()).expect("finished");
        Db::open(dir.path(), &StoreOptions::default()).expect("opened again");
    }

    #[test]
    fn missing_wal_is_corruption() {
        for has_mark in [false, true] {
            let mut store = TestStore::new();
            store.put(100);
            if has_mark {
                store.sync();
            }
            let image = store.crash_image();
            for file in WalFile::list(image.0.path()).expect("list files") {
                fs::remove_file(file.path).expect("removed");
            }
            assert!(image.open().expect_err("should be rejected").is_corruption());
        }
    }

    #[test]
    fn zeroed_sectors_truncate_after_the_mark_and_are_corruption_before_it() {
        let mut store = TestStore::new();
        store.align();
        for _ in 0..10 {
            store.put(512);
        }
        store.sync();
        let synced = store.keys;
        store.align();
        let (file_number, end) = store.wal_end();
        for _ in 0..200 {
            store.put(512);
        }
        assert_eq!(store.crash_image().open().expect("opened"), store.keys);
        // Zero exactly one record, which RocksDB would skip silently.
        let image = store.crash_image();
        image.zero_sectors(file_number, end + 5 * SECTOR_BYTES, 1);
        assert_eq!(image.open().expect("opened"), synced + 1 + 5);
        assert_eq!(image.open().expect("opened again"), synced + 1 + 5);
        let image = store.crash_image();
        image.zero_sectors(file_number, 4 * SECTOR_BYTES, 1);
        assert!(image.open().expect_err("should be rejected").is_corruption());
        assert!(image.open().expect_err("should be rejected again").is_corruption());
    }

    #[test]
    fn zeroed_sectors_truncate_the_wal_without_a_mark() {
        let mut store = TestStore::new();
        store.align();
        let (file_number, end) = store.wal_end();
        for _ in 0..200 {
            store.put(512);
        }
        // The next WAL block starts with a complete record, so RocksDB would resume there.
        let image = store.crash_image();
        image.zero_sectors(file_number, end + 5 * SECTOR_BYTES, 1);
        assert_eq!(image.open().expect("opened"), 1 + 5);
    }

    #[test]
    fn mark_of_a_deleted_store_is_ignored() {
        let dir = tempfile::tempdir().expect("temp dir");
        SyncMark { file_number: 4_711, length: 1 }.write(dir.path()).expect("marked");
        Db::open(dir.path(), &StoreOptions::default()).map(drop).expect("create");
        Db::open(dir.path(), &StoreOptions::default()).map(drop).expect("opened again");
    }

    #[test]
    fn wal_truncated_before_the_mark_is_corruption() {
        let mut store = TestStore::new();
        store.put(100);
        let (file_number, end) = store.wal_end();
        store.put(100);
        store.sync();
        let image = store.crash_image();
        image.wal_file(file_number).set_len(end).expect("truncate");
        assert!(image.open().expect_err("should be rejected").is_corruption());
    }

    #[test]
    fn bit_flip_after_the_mark_is_corruption() {
        let mut store = TestStore::new();
        store.sync();
        let (file_number, end) = store.wal_end();
        for _ in 0..10 {
            store.put(2_000);
        }
        let image = store.crash_image();
        image.wal_file(file_number).write_all_at(&[0x55], end + 3_000).expect("flipped");
        assert!(image.open().expect_err("should be rejected").is_corruption());
    }

    #[test]
    fn wal_file_after_a_truncated_file_is_dropped() {
        let mut store = TestStore::new();
        store.sync();
        store.put(100);
        let (file_number, end) = store.wal_end();
        store.put(100);
        // The flush starts a second WAL file, while the first is still needed.
        let mut other = WriteBatch::default();
        other.put_cf(store.db.family(Family::Local), b"other", b"family");
        store.db.write(other).expect("write");
        store.db.raw().flush_cf(store.db.family(Family::Local)).expect("flushed");
        store.put(100);
        assert!(store.wal_end().0 > file_number, "the test needs two files");
        assert_eq!(store.crash_image().open().expect("opened"), 3);
        let image = store.crash_image();
        image.wal_file(file_number).set_len(end).expect("truncate");
        assert_eq!(image.open().expect("opened"), 1);
        store.sync();
        let image = store.crash_image();
        image.wal_file(file_number).set_len(end).expect("truncate");
        assert!(image.open().expect_err("should be rejected").is_corruption());
    }

    /// Regardless of which unsynced data is lost, the store opens with all synced writes and a prefix of the rest.
    #[test]
    fn power_failure_leaves_a_prefix_with_all_synced_writes() {
        for seed in 0..40 {
            let mut rng = (0..).map(|counter| {
                u64::from_le_bytes(random_bytes(seed * 1_000 + counter, 8).try_into().expect("8 bytes"))
            });
            let mut random = |bound: u64| rng.next().expect("endless") % bound;
            let mut store = TestStore::new();
            let max_size = [60, 512, 5_000, 90_000][random(4) as usize];
            for _ in 0..random(60) {
                store.put(40 + random(max_size) as usize);
            }
            store.sync();
            let (synced, (file_number, from)) = (store.keys, store.wal_end());
            for _ in 0..random(60) {
                store.put(40 + random(max_size) as usize);
            }
            let image = store.crash_image();
            let mut end = store.wal_end().1;
            if random(2) == 0 {
                end = from + random(end - from + 1);
                image.wal_file(file_number).set_len(end).expect("truncate");
            }
            for page in from / 4_096..=end / 4_096 {
                let (page_start, page_end) = ((page * 4_096).max(from), ((page + 1) * 4_096).min(end));
                if page_start < page_end && random(3) == 0 {
                    image
                        .wal_file(file_number)
                        .write_all_at(&vec![0; (page_end - page_start) as usize], page_start)
                        .expect("write zeros");
                }
            }
            let count = image.open().unwrap_or_else(|error| panic!("seed {seed}: {error:?}"));
            assert!((synced..=store.keys).contains(&count), "seed {seed}: {count} of {synced} to {}", store.keys);
        }
    }
}
