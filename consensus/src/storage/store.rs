//! The RocksDB store that all Raft groups of a process share.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use rocksdb::WriteBatch;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::config::StoreOptions;
use crate::error::{ENOSPC_MESSAGE, StoreError};
use crate::storage::db::{Db, Family, prefix_end};
use crate::storage::keyspace::Epochs;
use crate::storage::periodic::PeriodicThread;
use crate::storage::reclaim::ReclaimThread;
use crate::storage::wal_mark;
use crate::storage::wal_sync::{SyncCounters, WalSync};

/// The store of a process. Cheap to clone. It closes once all clones, the [`Host`], its groups and every [`Keyspace`]
/// are dropped. Only then can the directory be reopened.
///
/// [`Host`]: crate::Host
/// [`Keyspace`]: crate::Keyspace
#[derive(Clone)]
pub struct Store {
    inner: Arc<Inner>,
}

struct Inner {
    // Field order matters: the first 3 fields own threads that hold references to later fields.
    _sync_mark_thread: PeriodicThread,
    wal: Arc<WalSync>,
    _reclaim_thread: ReclaimThread,
    epochs: Epochs,
    db: Arc<Db>,
    path: PathBuf,
    /// Set while the store must reject new writes.
    read_only: Mutex<Option<Arc<ReadOnlyMode>>>,
}

/// A temporary mode in which the store rejects new writes because the disk is unhealthy. Reads continue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadOnlyMode {
    /// The error message for rejected writes.
    pub reason: String,
    /// Whether entries replicated from other leaders are rejected too, because the disk cannot store them.
    pub rejects_appends: bool,
}

/// The state of the store's disk I/O.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DiskState {
    /// How long the current fsync has been running, if there is one.
    pub syncing_for: Option<Duration>,
    /// The error from an earlier write or fsync. It persists until the store is reopened.
    pub failure: Option<String>,
}

const CLOSE_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Waits for a store to close. See [`Store::close_watcher`].
pub struct CloseWatcher {
    liveness_token: Weak<()>,
}

/// Store statistics for metrics. Sizes are in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StoreStats {
    /// The size of all memtables.
    pub memtable_bytes: u64,
    /// The memory used by the block cache.
    pub block_cache_bytes: u64,
    /// The counters of the write-ahead log sync thread.
    pub sync: SyncCounters,
}

impl Store {
    /// Opens the store in the directory `path`, creating it if necessary.
    ///
    /// If a power failure lost part of the unsynced tail of the write-ahead log, the log is truncated there. None of
    /// that data was acknowledged. Any other corruption is an error (see [`StoreError::is_corruption`]).
    pub fn open(path: &Path, options: StoreOptions) -> Result<Self, StoreError> {
        let db = Arc::new(Db::open(path, &options)?);
        let wal = Arc::new(WalSync::start(db.clone()).map_err(|_| StoreError::Closed)?);
        let _sync_mark_thread = wal_mark::start_updater(db.clone(), wal.clone()).map_err(|_| StoreError::Closed)?;
        let _reclaim_thread = ReclaimThread::start(db.clone()).map_err(|_| StoreError::Closed)?;
        let epochs = Epochs::new(db.clone());
        let inner = Inner {
            _sync_mark_thread,
            wal,
            _reclaim_thread,
            epochs,
            db,
            path: path.to_owned(),
            read_only: Mutex::default(),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    pub fn path(&self) -> &Path {
        &self.inner.path
    }

    /// Reads a local (non-replicated) value.
    pub fn local_get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.inner.db.get(Family::Local, key)
    }

    /// Returns the local keys that start with `prefix`, with their values. Panics if `prefix` is empty or all `0xff`.
    pub fn local_scan(&self, prefix: &[u8]) -> Result<BTreeMap<Vec<u8>, Vec<u8>>, StoreError> {
        let mut iter = self.inner.db.range(Family::Local, prefix, &prefix_end(prefix));
        let mut pairs = BTreeMap::new();
        iter.seek_to_first();
        while let Some((key, value)) = iter.item() {
            pairs.insert(key.to_vec(), value.to_vec());
            iter.next();
        }
        iter.status().map_err(|source| self.inner.db.read_error(source))?;
        Ok(pairs)
    }

    /// Writes a local value, and blocks until it is durable.
    pub fn local_put_sync(&self, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        let mut batch = WriteBatch::default();
        batch.put_cf(self.inner.db.family(Family::Local), key, value);
        self.write_synced(batch)
    }

    /// Deletes a local value, and blocks until the deletion is durable.
    pub fn local_delete_sync(&self, key: &[u8]) -> Result<(), StoreError> {
        let mut batch = WriteBatch::default();
        batch.delete_cf(self.inner.db.family(Family::Local), key);
        self.write_synced(batch)
    }

    /// Writes a batch, and blocks until it is durable.
    pub(crate) fn write_synced(&self, batch: WriteBatch) -> Result<(), StoreError> {
        self.inner.db.write(batch)?;
        self.inner.wal.wait_blocking().map_err(|error| StoreError::SyncFailed(error.to_string()))
    }

    /// Subscribes to the message of the first corruption that a read, a replica or the checksum scrub detects. Once
    /// set, it never changes.
    pub fn corruption(&self) -> watch::Receiver<Option<String>> {
        self.inner.db.corruption().watch()
    }

    /// Returns a handle for waiting until the store is closed. It does not keep the store open.
    pub fn close_watcher(&self) -> CloseWatcher {
        CloseWatcher { liveness_token: self.inner.db.liveness_token() }
    }

    /// Returns the current statistics.
    pub fn stats(&self) -> StoreStats {
        let sum = |property: &str| {
            let read = |family| self.inner.db.raw().property_int_value_cf(self.inner.db.family(family), property);
            Family::ALL.into_iter().filter_map(|family| read(family).ok().flatten()).sum()
        };
        StoreStats {
            memtable_bytes: sum("rocksdb.cur-size-all-mem-tables"),
            // All families share one cache.
            block_cache_bytes: self
                .inner
                .db
                .raw()
                .property_int_value_cf(self.inner.db.family(Family::Data), "rocksdb.block-cache-usage")
                .ok()
                .flatten()
                .unwrap_or_default(),
            sync: self.inner.wal.counters(),
        }
    }

    /// Returns the duration of any running fsync, and any earlier I/O failure.
    pub fn disk_state(&self) -> DiskState {
        DiskState { syncing_for: self.inner.wal.syncing_for(), failure: self.failure() }
    }

    fn failure(&self) -> Option<String> {
        self.inner.db.failure().or_else(|| self.inner.wal.failure())
    }

    /// Returns the read-only mode, if it is active. After a failed write or sync, it lasts until the store is reopened:
    /// readable data may not be durable, so not even an existing entry may be acknowledged.
    pub(crate) fn read_only(&self) -> Option<Arc<ReadOnlyMode>> {
        if let Some(reason) = self.failure() {
            return Some(Arc::new(ReadOnlyMode {
                reason: StoreError::SyncFailed(reason).to_string(),
                rejects_appends: true,
            }));
        }
        self.inner.read_only.lock().clone()
    }

    pub(crate) fn set_read_only(&self, mode: Option<ReadOnlyMode>) {
        *self.inner.read_only.lock() = mode.map(Arc::new);
    }

    pub(crate) fn db(&self) -> &Arc<Db> {
        &self.inner.db
    }

    pub(crate) fn epochs(&self) -> &Epochs {
        &self.inner.epochs
    }

    pub(crate) fn wal(&self) -> &WalSync {
        &self.inner.wal
    }
}

// === impl DiskState ===

impl DiskState {
    /// Whether a write or fsync has failed because the disk was full.
    pub fn is_disk_full(&self) -> bool {
        self.failure.as_ref().is_some_and(|reason| reason.contains(ENOSPC_MESSAGE))
    }
}

// === impl CloseWatcher ===

impl CloseWatcher {
    /// Waits for the store to close. Returns `false` on timeout.
    pub async fn wait_closed(&self, timeout: Duration) -> bool {
        let deadline = Instant::now() + timeout;
        while self.liveness_token.strong_count() > 0 {
            if Instant::now() >= deadline {
                return false;
            }
            sleep(CLOSE_POLL_INTERVAL).await;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_values_survive_a_restart() {
        let dir = tempfile::tempdir().expect("temp dir");
        {
            let store = Store::open(dir.path(), StoreOptions::default()).expect("open");
            store.local_put_sync(b"id", b"7").expect("put");
            store.local_put_sync(b"old", b"1").expect("put");
            store.local_delete_sync(b"old").expect("delete");
            assert!(store.stats().sync.requests_served >= 3);
        }
        let store = Store::open(dir.path(), StoreOptions::default()).expect("open again");
        assert_eq!(store.local_get(b"id").expect("get").as_deref(), Some(b"7".as_slice()));
        assert_eq!(store.local_get(b"old").expect("get"), None);
        assert_eq!(store.local_scan(b"i").expect("scan"), [(b"id".to_vec(), b"7".to_vec())].into());
    }
}
