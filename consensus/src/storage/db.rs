//! The RocksDB wrapper and its 4 column families. The keys of a Raft group start with the group ID.
//!
//! | family | key | value |
//! | --- | --- | --- |
//! | raft_log | group, index | a log entry |
//! | raft_state | group, one letter | vote, committed, purged, applied, membership, floor, generation, log growth |
//! | data | group, epoch, the state machine's key | the state machine's value |
//! | local | the caller's key | the caller's value, which is not replicated |
//!
//! Integers in keys are big-endian, so RocksDB sorts them numerically. `records` defines the values of the first two
//! families. A release that writes data that earlier releases cannot read must increment the version in `format`.

use std::path::Path;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use rocksdb::{
    Cache, ColumnFamily, ColumnFamilyDescriptor, DB, DBRawIterator, ErrorKind, Options, ReadOptions, WriteBatch,
};

use crate::config::StoreOptions;
use crate::encoding::codec::{self, StoredValue};
use crate::error::StoreError;
use crate::storage::corruption::CorruptionTracker;
use crate::storage::db_options::{db_options, family_options, start_compaction_threads};
use crate::storage::format;
use crate::storage::reclaim::ReclaimQueue;
use crate::storage::wal_recovery;
use crate::types::GroupId;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Family {
    Log,
    State,
    Data,
    Local,
}

/// A per-group metadata record in `raft_state`. `Floor` is the last log position of a discarded replica, and
/// `Generation` counts the group's recoveries from quorum loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Record {
    Vote,
    Committed,
    Purged,
    Applied,
    Membership,
    Floor,
    Generation,
    LogGrowth,
}

pub(crate) struct Db {
    raw: DB,
    corruption: CorruptionTracker,
    failure: Mutex<Option<String>>,
    reclaim_queue: ReclaimQueue,
    /// Dropped last, so once it is gone, the directory can be reopened.
    liveness_token: Arc<()>,
}

// === impl Family ===

impl Family {
    pub(crate) const ALL: [Self; 4] = [Self::Log, Self::State, Self::Data, Self::Local];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Log => "raft_log",
            Self::State => "raft_state",
            Self::Data => "data",
            Self::Local => "local",
        }
    }
}

// === impl Record ===

impl Record {
    fn key_suffix(self) -> u8 {
        match self {
            Self::Vote => b'v',
            Self::Committed => b'c',
            Self::Purged => b'p',
            Self::Applied => b'a',
            Self::Membership => b'm',
            Self::Floor => b'f',
            Self::Generation => b'g',
            Self::LogGrowth => b'l',
        }
    }

    fn description(self) -> &'static str {
        match self {
            Self::Vote => "the vote of a group",
            Self::Committed => "the committed position of a group",
            Self::Purged => "the purged position of a group",
            Self::Applied => "the applied position of a group",
            Self::Membership => "the applied membership of a group",
            Self::Floor => "the floor of a group",
            Self::Generation => "the generation of a group",
            Self::LogGrowth => "the log growth of a group",
        }
    }

    pub(crate) fn key(self, group: GroupId) -> [u8; 9] {
        let mut key = [0; 9];
        key[..8].copy_from_slice(&group.0.to_be_bytes());
        key[8] = self.key_suffix();
        key
    }

    pub(crate) fn decode<T: StoredValue>(self, bytes: &[u8]) -> Result<T, StoreError> {
        codec::decode(bytes).map_err(|source| StoreError::Decode { what: self.description(), source })
    }
}

// === impl Db ===

impl Db {
    pub(crate) fn open(path: &Path, options: &StoreOptions) -> Result<Self, StoreError> {
        Self::open_tuned(path, options, |_| {})
    }

    pub(crate) fn open_tuned(
        path: &Path,
        options: &StoreOptions,
        tune: impl FnOnce(&mut Options),
    ) -> Result<Self, StoreError> {
        start_compaction_threads(options.background_jobs);
        format::check_supported(path)?;
        wal_recovery::prepare(path)?;
        let open_error = |source| StoreError::Open { path: path.to_owned(), source };
        let mut db_options = db_options(options).map_err(open_error)?;
        // This cache has few shards, each big enough for the largest filter block that an earlier release wrote. An LRU
        // cache has 1 MiB shards, and would reread a larger block on every lookup.
        let cache = Cache::new_hyper_clock_cache(options.block_cache_bytes(), 0);
        let describe =
            |family: Family| Ok(ColumnFamilyDescriptor::new(family.name(), family_options(options, &cache, family)?));
        let families: Vec<_> = Family::ALL.into_iter().map(describe).collect::<Result<_, _>>().map_err(open_error)?;
        db_options.set_max_total_wal_size(options.wal_mib_max << 20);
        tune(&mut db_options);
        let raw = DB::open_cf_descriptors(&db_options, path, families).map_err(open_error)?;
        let db = Self {
            raw,
            corruption: CorruptionTracker::default(),
            failure: Mutex::default(),
            reclaim_queue: ReclaimQueue::default(),
            liveness_token: Arc::default(),
        };
        format::upgrade(&db, path)?;
        Ok(db)
    }

    pub(crate) fn raw(&self) -> &DB {
        &self.raw
    }

    /// Returns a weak reference that expires once the database is closed.
    pub(crate) fn liveness_token(&self) -> Weak<()> {
        Arc::downgrade(&self.liveness_token)
    }

    pub(crate) fn corruption(&self) -> &CorruptionTracker {
        &self.corruption
    }

    /// Wraps a read error, and records it if it indicates corruption.
    pub(crate) fn read_error(&self, source: rocksdb::Error) -> StoreError {
        self.corruption.observe(StoreError::Read(source))
    }

    /// Records inconsistent stored data as corruption, and returns the error.
    pub(crate) fn corruption_error(&self, message: String) -> StoreError {
        self.corruption.observe(StoreError::Corrupt(message))
    }

    pub(crate) fn family(&self, family: Family) -> &ColumnFamily {
        self.raw.cf_handle(family.name()).expect("opening created every family")
    }

    pub(crate) fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.raw.get_cf(self.family(family), key).map_err(|source| self.read_error(source))
    }

    /// Returns what `f` makes of each key's value, in the order of `keys`.
    pub(crate) fn get_many<T>(
        &self,
        family: Family,
        keys: &[Vec<u8>],
        f: impl Fn(Option<&[u8]>) -> T,
    ) -> Result<Vec<T>, StoreError> {
        let results = self.raw.batched_multi_get_cf(self.family(family), keys, /* sorted_input */ false);
        results.into_iter().map(|result| Ok(f(result.map_err(|source| self.read_error(source))?.as_deref()))).collect()
    }

    /// Writes a batch. It is readable immediately, but not yet synced.
    pub(crate) fn write(&self, batch: WriteBatch) -> Result<(), StoreError> {
        self.raw.write(batch).map_err(|source| {
            if source.kind() == ErrorKind::IOError {
                self.record_disk_failure(&source);
            }
            self.corruption.observe(StoreError::Write(source))
        })
    }

    /// Records a failed write or sync. Returns the first failure's message, because later errors only report that an
    /// earlier one occurred.
    pub(crate) fn record_disk_failure(&self, error: &rocksdb::Error) -> String {
        self.failure.lock().get_or_insert_with(|| error.to_string()).clone()
    }

    /// The first write or sync error, if any. The affected file accepts no more writes until the store is reopened.
    pub(crate) fn failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }

    pub(crate) fn get_record<T: StoredValue>(&self, group: GroupId, record: Record) -> Result<Option<T>, StoreError> {
        let bytes = self.get(Family::State, &record.key(group))?;
        bytes.map(|bytes| record.decode(&bytes)).transpose()
    }

    pub(crate) fn put_record<T: StoredValue>(&self, batch: &mut WriteBatch, group: GroupId, record: Record, value: &T) {
        batch.put_cf(self.family(Family::State), record.key(group), codec::encode(value));
    }

    /// Returns an iterator over the keys of one family in `[from, to)`.
    pub(crate) fn range(&self, family: Family, from: &[u8], to: &[u8]) -> DBRawIterator<'_> {
        self.raw.raw_iterator_cf_opt(self.family(family), range_options(from, to))
    }

    /// Whether one family certainly has no key in `[from, to)`.
    pub(crate) fn is_range_empty(&self, family: Family, from: &[u8], to: &[u8]) -> bool {
        let mut keys = self.range(family, from, to);
        keys.seek_to_first();
        !keys.valid() && keys.status().is_ok()
    }

    /// The deleted ranges that still use disk space.
    pub(crate) fn reclaim_queue(&self) -> &ReclaimQueue {
        &self.reclaim_queue
    }

    /// Deletes the keys of one family in `[from, to)`.
    pub(crate) fn delete_range(&self, family: Family, from: &[u8], to: &[u8]) -> Result<(), StoreError> {
        let mut batch = WriteBatch::default();
        batch.delete_range_cf(self.family(family), from, to);
        self.write(batch)
    }
}

/// Read options that restrict an iterator to `[from, to)`.
pub(crate) fn range_options(from: &[u8], to: &[u8]) -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_iterate_lower_bound(from);
    options.set_iterate_upper_bound(to);
    options
}

/// Returns the exclusive upper bound of the keys with `prefix`. Panics unless some byte is below 255, which holds for
/// every prefix that starts with a group ID.
pub(crate) fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    loop {
        let last = end.pop().expect("group IDs are below u64::MAX, so some byte is below 255");
        if last < u8::MAX {
            end.push(last + 1);
            return end;
        }
    }
}

#[cfg(test)]
mod tests {
    use rocksdb::statistics::Ticker;

    use super::*;

    #[test]
    fn prefix_end_sorts_after_all_keys_with_the_prefix() {
        assert_eq!(prefix_end(&[1, 2]), vec![1, 3]);
        assert_eq!(prefix_end(&[1, 255]), vec![2]);
        assert_eq!(prefix_end(&[1, 255, 255]), vec![2]);
    }

    #[test]
    fn first_disk_failure_is_reported() {
        let dir = tempfile::tempdir().expect("temp dir");
        let db = Db::open(dir.path(), &StoreOptions::default()).expect("open");
        assert_eq!(db.failure(), None);
        let errors = ["a", "b"].map(|name| {
            DB::open_for_read_only(&Options::default(), dir.path().join(name), /* error_if_log_file_exist */ false)
        });
        let [first, second] = errors.map(|opened| opened.expect_err("the database should not exist"));
        assert_eq!(db.record_disk_failure(&first), first.to_string());
        assert_eq!(db.record_disk_failure(&second), first.to_string());
        assert_eq!(db.failure(), Some(first.to_string()));
    }

    /// Returns the average bytes loaded into the block cache per lookup of a missing key, in a database with `keys`
    /// keys.
    fn bytes_read_per_lookup(keys: u64) -> u64 {
        const LOOKUPS: u64 = 500;
        let dir = tempfile::tempdir().expect("temp dir");
        // Too small to cache much of the tables.
        let options = StoreOptions { block_cache_mib: 1, ..StoreOptions::default() };
        let mut stats = None;
        let tune = |options: &mut Options| {
            options.enable_statistics();
            stats = Some(options.clone());
        };
        let db = Db::open_tuned(dir.path(), &options, tune).expect("open");
        let stats = stats.expect("open_tuned calls the closure");
        let key = |number: u64| xxhash_rust::xxh3::xxh3_128(&number.to_be_bytes()).to_be_bytes();
        for from in (0..keys).step_by(1_000) {
            let mut batch = WriteBatch::default();
            for number in from..from + 1_000 {
                batch.put_cf(db.family(Family::Data), key(number), []);
            }
            db.write(batch).expect("write");
        }
        db.raw().flush_cf(db.family(Family::Data)).expect("flush");
        db.raw().compact_range_cf(db.family(Family::Data), None::<&[u8]>, None::<&[u8]>);
        let bytes_read = || stats.get_ticker_count(Ticker::BlockCacheBytesWrite);
        let before = bytes_read();
        for number in keys..keys + LOOKUPS {
            assert_eq!(db.get(Family::Data, &key(number)).expect("get"), None);
        }
        (bytes_read() - before) / LOOKUPS
    }

    #[test]
    fn lookup_in_a_large_table_reads_few_bytes() {
        // An unpartitioned filter for this many keys would not fit in the cache, so every lookup would reread it.
        let bytes = bytes_read_per_lookup(1_000_000);
        assert!(bytes < 8 << 10, "{bytes} bytes per lookup");
    }

    #[test]
    fn compaction_evicts_the_blocks_of_deleted_tables() {
        let dir = tempfile::tempdir().expect("temp dir");
        let db = Db::open(dir.path(), &StoreOptions::default()).expect("open");
        let family = db.family(Family::Data);
        let cached = || db.raw().property_int_value_cf(family, "rocksdb.block-cache-usage").unwrap().unwrap();
        let empty = cached();
        for _ in 0..2 {
            (0..100_u8).for_each(|key| db.raw().put_cf(family, [key], [key; 10_000]).expect("put"));
            db.raw().flush_cf(family).expect("flush");
            assert!((0..100).all(|key| db.get(Family::Data, &[key]).expect("get").is_some()));
        }
        assert!(cached() > 2_000_000);
        db.raw().compact_range_cf(family, None::<&[u8]>, None::<&[u8]>);
        db.raw().wait_for_compact(&rocksdb::WaitForCompactOptions::default()).expect("wait");
        assert!(cached() < empty + 100_000, "{} bytes", cached());
    }

    /// Simulates a crash by copying the files of an open database. `pick_torn_wal` may choose a WAL file to truncate.
    fn crash_copy(db: &Db, pick_torn_wal: impl Fn(&[u64]) -> Option<u64>) -> tempfile::TempDir {
        let copy = tempfile::tempdir().expect("temp dir");
        let mut logs = Vec::new();
        for file in std::fs::read_dir(db.raw().path()).expect("read dir") {
            let file = file.expect("file");
            std::fs::copy(file.path(), copy.path().join(file.file_name())).expect("copy");
            let name = file.file_name().into_string().expect("name");
            logs.extend(name.strip_suffix(".log").and_then(|number| number.parse::<u64>().ok()));
        }
        logs.sort_unstable();
        if let Some(log) = pick_torn_wal(&logs) {
            let path = copy.path().join(format!("{log:06}.log"));
            let file = std::fs::OpenOptions::new().write(true).open(path).expect("log file");
            let length = file.metadata().expect("length").len();
            file.set_len(length - 3).expect("truncate");
        }
        copy
    }

    fn put(db: &Db, family: Family, key: &[u8]) {
        let mut batch = WriteBatch::default();
        batch.put_cf(db.family(family), key, [7; 100]);
        db.write(batch).expect("write");
    }

    #[test]
    fn unsynced_write_survives_a_process_crash() {
        let dir = tempfile::tempdir().expect("temp dir");
        let db = Db::open(dir.path(), &StoreOptions::default()).expect("open");
        put(&db, Family::Data, b"a");
        let copy = crash_copy(&db, |_| None);
        let db = Db::open(copy.path(), &StoreOptions::default()).expect("open the copy");
        assert!(db.get(Family::Data, b"a").expect("get").is_some());
    }

    #[test]
    fn torn_wal_tail_is_dropped() {
        let dir = tempfile::tempdir().expect("temp dir");
        let db = Db::open(dir.path(), &StoreOptions::default()).expect("open");
        put(&db, Family::Data, b"a");
        put(&db, Family::Data, b"b");
        let copy = crash_copy(&db, |logs| logs.last().copied());
        let db = Db::open(copy.path(), &StoreOptions::default()).expect("open the copy");
        assert!(db.get(Family::Data, b"a").expect("get").is_some());
        assert!(db.get(Family::Data, b"b").expect("get").is_none());
    }

    #[test]
    fn hole_in_the_wal_fails_open() {
        let dir = tempfile::tempdir().expect("temp dir");
        let db = Db::open(dir.path(), &StoreOptions::default()).expect("open");
        put(&db, Family::Data, b"a");
        put(&db, Family::Log, b"b");
        // The flush starts a second WAL file. The other family still needs the first.
        db.raw().flush_cf(db.family(Family::Log)).expect("flush");
        put(&db, Family::Data, b"c");
        put(&db, Family::Data, b"d");
        let intact = crash_copy(&db, |_| None);
        Db::open(intact.path(), &StoreOptions::default()).expect("two files in order");
        let torn = crash_copy(&db, |logs| logs.last().copied());
        Db::open(torn.path(), &StoreOptions::default()).expect("the newest file torn");
        let copy = crash_copy(&db, |logs| {
            assert_eq!(logs.len(), 2, "the test needs two files");
            logs.first().copied()
        });
        let error = Db::open(copy.path(), &StoreOptions::default()).err();
        assert!(matches!(error, Some(StoreError::Open { .. })));
    }

    #[test]
    fn corruption_inside_the_wal_fails_open() {
        use std::os::unix::fs::FileExt;
        let dir = tempfile::tempdir().expect("temp dir");
        let db = Db::open(dir.path(), &StoreOptions::default()).expect("open");
        for key in 0..50_u8 {
            put(&db, Family::Data, &[key]);
        }
        let copy = crash_copy(&db, |_| None);
        for file in std::fs::read_dir(copy.path()).expect("read dir") {
            let path = file.expect("file").path();
            if path.extension().is_some_and(|extension| extension == "log") {
                let file = std::fs::OpenOptions::new().write(true).open(path).expect("log file");
                file.write_all_at(&[0xaa; 8], 1_000).expect("corrupt the file");
            }
        }
        let error = Db::open(copy.path(), &StoreOptions::default()).err();
        assert!(matches!(error, Some(StoreError::Open { .. })));
    }

    #[test]
    fn locked_store_error_includes_the_path() {
        let dir = tempfile::tempdir().expect("temp dir");
        let _open = Db::open(dir.path(), &StoreOptions::default()).expect("open");
        let error = Db::open(dir.path(), &StoreOptions::default()).err().expect("should be rejected");
        assert!(error.to_string().contains(&dir.path().display().to_string()));
    }
}
