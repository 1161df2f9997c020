//! Scans the whole store to detect corruption before a request needs the affected data.
//!
//! RocksDB verifies the checksum of every block that it reads. Cached blocks are not reread. Filter blocks are not
//! scanned, so corruption in them is only detected by key lookups.

use std::time::{Duration, Instant};

use rocksdb::{DBRawIterator, ReadOptions};

use crate::error::StoreError;
use crate::storage::db::{Db, Family};
use crate::storage::store::Store;

/// After each batch, the scan drops its iterator, so that obsolete files can be deleted, and applies the rate limit.
const BATCH_BYTES: u64 = 4 << 20;

/// The longest single sleep, so that a stop request takes effect promptly.
const MAX_SLEEP: Duration = Duration::from_millis(100);

impl Store {
    /// Reads all data at no more than `bytes_per_s`. Returns the number of bytes read, or `None` if `should_stop` ended
    /// the scan early. Does blocking I/O.
    ///
    /// Corruption is returned as an error and also published through [`Store::corruption`].
    pub fn scrub(&self, bytes_per_s: u64, should_stop: impl Fn() -> bool) -> Result<Option<u64>, StoreError> {
        let started = Instant::now();
        let mut bytes_read = 0;
        for family in Family::ALL {
            let mut from = Some(Vec::new());
            while let Some(start) = from {
                let (bytes, next) = scan_batch(self.db(), family, &start)?;
                bytes_read += bytes;
                from = next;
                if !throttle(started, bytes_read, bytes_per_s, &should_stop) {
                    return Ok(None);
                }
            }
        }
        Ok(Some(bytes_read))
    }
}

/// Reads one batch from `start`. Returns its size in bytes and the key to resume at, or `None` at the end.
fn scan_batch(db: &Db, family: Family, start: &[u8]) -> Result<(u64, Option<Vec<u8>>), StoreError> {
    let mut options = ReadOptions::default();
    options.set_verify_checksums(true);
    // A one-time scan must not evict frequently read blocks from the cache.
    options.fill_cache(false);
    let mut pairs: DBRawIterator<'_> = db.raw().raw_iterator_cf_opt(db.family(family), options);
    pairs.seek(start);
    let mut bytes = 0;
    while let Some((key, value)) = pairs.item() {
        if bytes >= BATCH_BYTES {
            return Ok((bytes, Some(key.to_vec())));
        }
        bytes += (key.len() + value.len()) as u64;
        pairs.next();
    }
    pairs.status().map_err(|source| db.read_error(source))?;
    Ok((bytes, None))
}

/// Sleeps until `bytes_read` is within the rate limit. Returns `false` if the scan should stop.
fn throttle(started: Instant, bytes_read: u64, bytes_per_s: u64, should_stop: &impl Fn() -> bool) -> bool {
    let due = Duration::from_secs_f64(bytes_read as f64 / bytes_per_s.max(1) as f64);
    loop {
        if should_stop() {
            return false;
        }
        let remaining = due.saturating_sub(started.elapsed());
        if remaining.is_zero() {
            return true;
        }
        std::thread::sleep(remaining.min(MAX_SLEEP));
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::PathBuf;

    use super::*;
    use crate::config::StoreOptions;

    const UNLIMITED_RATE: u64 = 1 << 40;

    fn populated_store(dir: &std::path::Path) -> Store {
        let store = Store::open(dir, StoreOptions::default()).expect("open");
        for key in 0..200u32 {
            store.local_put_sync(&key.to_be_bytes(), &[7; 1_000]).expect("put");
        }
        store
    }

    #[test]
    fn scrub_reads_everything_unless_stopped() {
        let dir = tempfile::tempdir().expect("temp dir");
        let store = populated_store(dir.path());
        let bytes_read = store.scrub(UNLIMITED_RATE, || false).expect("no corruption").expect("the scan should finish");
        assert!(bytes_read > 200 * 1_000, "{bytes_read}");
        assert_eq!(store.scrub(UNLIMITED_RATE, || true).expect("no corruption"), None);
        assert_eq!(*store.corruption().borrow(), None);
    }

    #[test]
    fn bit_flip_in_an_sst_file_is_detected_and_recorded() {
        let dir = tempfile::tempdir().expect("temp dir");
        drop(populated_store(dir.path()));
        // Reopening flushes the write-ahead log to SST files.
        drop(Store::open(dir.path(), StoreOptions::default()).expect("open again"));
        let files = fs::read_dir(dir.path()).expect("list files").map(|entry| entry.expect("entry").path());
        let tables = files.filter(|path| path.extension().is_some_and(|extension| extension == "sst"));
        let size = |path: &PathBuf| fs::metadata(path).expect("metadata").len();
        let largest = tables.max_by_key(size).expect("there are tables");
        let mut bytes = fs::read(&largest).expect("read");
        // Corrupt a data block near the start. Opening only reads the metadata at the end.
        let offset = bytes.len() / 10;
        bytes[offset] ^= 1;
        fs::write(&largest, bytes).expect("flipped");
        let store = Store::open(dir.path(), StoreOptions::default()).expect("opening does not detect the corruption");
        let error = store.scrub(UNLIMITED_RATE, || false).expect_err("the scrub should detect the corruption");
        assert!(error.is_corruption(), "{error:?}");
        assert!(store.corruption().borrow().is_some());
    }
}
