//! The replicated key-value state of one Raft group. An *epoch* is one copy of that state, under its own key prefix.
//!
//! A snapshot is received into a new epoch, alongside the active one. When it is complete, the group switches to it,
//! and the old epoch is deleted once its last reader is dropped. Readers therefore never see a partially received or
//! partially deleted state.

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use rocksdb::DBRawIterator;

use crate::error::StoreError;
use crate::storage::db::{Db, Family, prefix_end, range_options};
use crate::types::GroupId;

/// The state of a group in one epoch. Cheap to clone.
///
/// It stays readable and consistent while it is held, but becomes stale when the group switches epochs.
/// [`StateMachine::load`] then provides a new keyspace, which must replace it.
///
/// [`StateMachine::load`]: crate::StateMachine::load
#[derive(Clone)]
pub struct Keyspace {
    inner: Arc<KeyspaceInner>,
}

struct KeyspaceInner {
    db: Arc<Db>,
    group: GroupId,
    epoch: u64,
    prefix: [u8; PREFIX_LEN],
    /// Whether to delete the epoch's keys when the last handle is dropped.
    delete_on_drop: AtomicBool,
}

/// Allocates epochs and tracks those in use. A group may restart within a process while readers from its previous run
/// remain, so both runs must share the same epoch handles.
pub(crate) struct Epochs {
    db: Arc<Db>,
    /// Higher than every epoch that this process has used.
    next: AtomicU64,
    state: Mutex<EpochsState>,
}

#[derive(Default)]
struct EpochsState {
    in_use: HashMap<GroupId, Weak<KeyspaceInner>>,
    /// Groups whose leftover epochs from earlier processes have been deleted.
    cleaned: HashSet<GroupId>,
}

/// The length of the group ID and epoch that precede each state machine key.
pub(crate) const PREFIX_LEN: usize = 16;

// === impl Keyspace ===

impl Keyspace {
    fn new(db: Arc<Db>, group: GroupId, epoch: u64, delete_on_drop: bool) -> Self {
        let prefix = prefix(group, epoch);
        Self {
            inner: Arc::new(KeyspaceInner {
                db,
                group,
                epoch,
                prefix,
                delete_on_drop: AtomicBool::new(delete_on_drop),
            }),
        }
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.inner.db.get(Family::Data, &self.full_key(key))
    }

    /// Returns what `f` makes of each key's value, in the order of `keys`. Much cheaper than individual lookups.
    pub fn get_many<T>(
        &self,
        keys: impl IntoIterator<Item: AsRef<[u8]>>,
        f: impl Fn(Option<&[u8]>) -> T,
    ) -> Result<Vec<T>, StoreError> {
        let full: Vec<_> = keys.into_iter().map(|key| self.full_key(key.as_ref())).collect();
        self.inner.db.get_many(Family::Data, &full, f)
    }

    /// Returns whether each key exists, in the order of `keys`.
    pub fn contains_keys(&self, keys: &[Vec<u8>]) -> Result<Vec<bool>, StoreError> {
        self.get_many(keys, |value| value.is_some())
    }

    /// Calls `f` with each key that starts with `prefix` and its value, in key order, until `f` breaks. Concurrent
    /// writes are not visible.
    pub fn scan(&self, prefix: &[u8], f: impl FnMut(&[u8], &[u8]) -> ControlFlow<()>) -> Result<(), StoreError> {
        self.scan_from(prefix, prefix, f)
    }

    /// Like [`Self::scan`], but starts at `start`, which is a complete key including the prefix.
    pub fn scan_from(
        &self,
        prefix: &[u8],
        start: &[u8],
        f: impl FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), StoreError> {
        let Some((from, to)) = self.range(prefix, start) else { return Ok(()) };
        for_each_pair(&self.inner.db, self.inner.db.range(Family::Data, &from, &to), f)
    }

    /// Like [`Self::scan`], but does not fill the block cache. Use it for one-time scans of a whole table.
    pub fn scan_uncached(
        &self,
        prefix: &[u8],
        f: impl FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), StoreError> {
        let Some((from, to)) = self.range(prefix, prefix) else { return Ok(()) };
        let mut options = range_options(&from, &to);
        options.fill_cache(false);
        let db = &self.inner.db;
        for_each_pair(db, db.raw().raw_iterator_cf_opt(db.family(Family::Data), options), f)
    }

    /// Returns the database key range for keys with `prefix`, starting at `start`, or `None` if it is empty.
    pub(crate) fn range(&self, prefix: &[u8], start: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
        let from = self.full_key(start.max(prefix));
        let to = prefix_end(&self.full_key(prefix));
        (from < to).then_some((from, to))
    }

    pub(crate) fn epoch(&self) -> u64 {
        self.inner.epoch
    }

    pub(crate) fn prefix(&self) -> &[u8; PREFIX_LEN] {
        &self.inner.prefix
    }

    /// The size of the state's table files. It omits unflushed writes, and values that are large enough for blob files.
    pub(crate) fn approximate_bytes(&self) -> u64 {
        let (db, end) = (&self.inner.db, prefix_end(&self.inner.prefix));
        db.raw().get_approximate_sizes_cf(&db.family(Family::Data), &[rocksdb::Range::new(&self.inner.prefix, &end)])[0]
    }

    pub(crate) fn db(&self) -> &Arc<Db> {
        &self.inner.db
    }

    pub(crate) fn full_key(&self, key: &[u8]) -> Vec<u8> {
        let mut full = Vec::with_capacity(PREFIX_LEN + key.len());
        full.extend_from_slice(&self.inner.prefix);
        full.extend_from_slice(key);
        full
    }
}

// === impl Epochs ===

impl Epochs {
    pub(crate) fn new(db: Arc<Db>) -> Self {
        Self { db, next: AtomicU64::new(1), state: Mutex::default() }
    }

    /// Opens the keyspace of a starting group. The group's first start in this process deletes epochs left by earlier
    /// processes. Epochs that this process abandons are deleted on drop.
    pub(crate) fn open(&self, group: GroupId, epoch: u64) -> Result<Keyspace, StoreError> {
        let mut state = self.state.lock();
        if !state.cleaned.contains(&group) {
            let deleted = delete_other_epochs(&self.db, group, epoch)?;
            if deleted > 0 {
                tracing::info!(%group, epochs = deleted, "deleted the leftovers of an unfinished snapshot");
            }
            state.cleaned.insert(group);
        }
        self.next.fetch_max(epoch + 1, Ordering::SeqCst);
        if let Some(inner) = state.in_use.get(&group).and_then(Weak::upgrade)
            && inner.epoch == epoch
        {
            return Ok(Keyspace { inner });
        }
        let keyspace = Keyspace::new(self.db.clone(), group, epoch, /* delete_on_drop */ false);
        state.in_use.insert(group, Arc::downgrade(&keyspace.inner));
        Ok(keyspace)
    }

    /// Returns an epoch number that this process has not used.
    pub(crate) fn allocate(&self) -> u64 {
        self.next.fetch_add(1, Ordering::SeqCst)
    }

    /// Creates an empty keyspace for an incoming snapshot. It is deleted on drop unless it is activated.
    pub(crate) fn create_temporary(&self, group: GroupId) -> Keyspace {
        let epoch = self.allocate();
        Keyspace::new(self.db.clone(), group, epoch, /* delete_on_drop */ true)
    }

    /// Makes a temporary keyspace the group's active one, so that it is no longer deleted on drop.
    pub(crate) fn activate(&self, new: &Keyspace) {
        new.inner.delete_on_drop.store(false, Ordering::SeqCst);
        self.state.lock().in_use.insert(new.inner.group, Arc::downgrade(&new.inner));
    }

    /// Marks a replaced keyspace for deletion once its last reader is dropped.
    pub(crate) fn retire(&self, old: &Keyspace) {
        old.inner.delete_on_drop.store(true, Ordering::SeqCst);
    }
}

impl fmt::Debug for Keyspace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keyspace").field("group", &self.inner.group).field("epoch", &self.inner.epoch).finish()
    }
}

impl Drop for KeyspaceInner {
    fn drop(&mut self) {
        if !self.delete_on_drop.load(Ordering::SeqCst) {
            return;
        }
        if let Err(error) = delete_epoch(&self.db, &self.prefix) {
            // Not leaked: the group's next start finds and deletes it.
            tracing::warn!(group = %self.group, epoch = self.epoch, %error, "failed to delete an unused state epoch");
        }
    }
}

/// Calls `f` with each key (without the group and epoch prefix) and its value, until `f` breaks.
pub(crate) fn for_each_pair(
    db: &Db,
    mut pairs: DBRawIterator<'_>,
    mut f: impl FnMut(&[u8], &[u8]) -> ControlFlow<()>,
) -> Result<(), StoreError> {
    pairs.seek_to_first();
    while let Some((key, value)) = pairs.item() {
        if f(&key[PREFIX_LEN..], value).is_break() {
            return Ok(());
        }
        pairs.next();
    }
    pairs.status().map_err(|source| db.read_error(source))
}

/// Deletes an epoch and schedules its disk space to be reclaimed.
fn delete_epoch(db: &Db, prefix: &[u8; PREFIX_LEN]) -> Result<(), StoreError> {
    let end = prefix_end(prefix);
    // A new replica's first snapshot replaces an empty epoch. Compacting it would rewrite other groups' files for nothing.
    if db.is_range_empty(Family::Data, prefix, &end) {
        return Ok(());
    }
    db.delete_range(Family::Data, prefix, &end)?;
    db.reclaim_queue().enqueue(db, Family::Data, prefix, &end);
    Ok(())
}

/// The key prefix of an epoch.
fn prefix(group: GroupId, epoch: u64) -> [u8; PREFIX_LEN] {
    let mut prefix = [0; PREFIX_LEN];
    prefix[..8].copy_from_slice(&group.0.to_be_bytes());
    prefix[8..].copy_from_slice(&epoch.to_be_bytes());
    prefix
}

/// Deletes all of a group's epochs except `in_use`, and returns their count. Failed snapshot transfers and crashes
/// leave such epochs behind.
pub(crate) fn delete_other_epochs(db: &Db, group: GroupId, in_use: u64) -> Result<usize, StoreError> {
    let end = prefix_end(&group.0.to_be_bytes());
    let mut from = prefix(group, 0).to_vec();
    let mut deleted = 0;
    loop {
        let next_epoch = {
            let mut keys = db.range(Family::Data, &from, &end);
            keys.seek_to_first();
            let next_epoch = keys.key().map(|key| {
                let epoch = key[8..PREFIX_LEN].try_into().expect("every data key has an 8-byte epoch");
                u64::from_be_bytes(epoch)
            });
            keys.status().map_err(|source| db.read_error(source))?;
            next_epoch
        };
        let Some(epoch) = next_epoch else { return Ok(deleted) };
        let first = prefix(group, epoch);
        if epoch != in_use {
            delete_epoch(db, &first)?;
            deleted += 1;
        }
        from = prefix_end(&first);
    }
}

#[cfg(test)]
mod tests {
    use rocksdb::WriteBatch;

    use super::*;
    use crate::config::StoreOptions;

    fn open() -> (tempfile::TempDir, Arc<Db>) {
        let dir = tempfile::tempdir().expect("temp dir");
        let db = Arc::new(Db::open(dir.path(), &StoreOptions::default()).expect("open"));
        (dir, db)
    }

    fn persistent_keyspace(db: Arc<Db>, group: GroupId, epoch: u64) -> Keyspace {
        Keyspace::new(db, group, epoch, /* delete_on_drop */ false)
    }

    fn put(keyspace: &Keyspace, keys: &[&[u8]]) {
        let mut batch = WriteBatch::default();
        for key in keys {
            batch.put_cf(keyspace.db().family(Family::Data), keyspace.full_key(key), key);
        }
        keyspace.db().write(batch).expect("write");
    }

    fn keys(keyspace: &Keyspace, prefix: &[u8], start: &[u8]) -> Vec<Vec<u8>> {
        let mut keys = Vec::new();
        let collect = |key: &[u8], value: &[u8]| {
            assert_eq!(key, value);
            keys.push(key.to_vec());
            ControlFlow::Continue(())
        };
        keyspace.scan_from(prefix, start, collect).expect("scan");
        keys
    }

    #[test]
    fn scan_stays_within_its_prefix_group_and_epoch() {
        let (_dir, db) = open();
        let keyspace = persistent_keyspace(db.clone(), GroupId(1), 0);
        put(&keyspace, &[b"a", b"b", b"b\xff", b"b\xff\xff", b"c"]);
        put(&persistent_keyspace(db.clone(), GroupId(1), 1), &[b"b1"]);
        put(&persistent_keyspace(db, GroupId(2), 0), &[b"b2"]);
        assert_eq!(keys(&keyspace, b"b", b"b"), [b"b".to_vec(), b"b\xff".to_vec(), b"b\xff\xff".to_vec()]);
        assert_eq!(keys(&keyspace, b"b", b"b\xff"), [b"b\xff".to_vec(), b"b\xff\xff".to_vec()]);
        assert_eq!(keys(&keyspace, b"b", b"a").len(), 3);
        assert_eq!(keys(&keyspace, b"b", b"c").len(), 0);
        assert_eq!(keys(&keyspace, b"", b"").len(), 5);
        let mut visited = 0;
        let stop = |_: &[u8], _: &[u8]| {
            visited += 1;
            ControlFlow::Break(())
        };
        keyspace.scan(b"", stop).expect("scan");
        assert_eq!(visited, 1);
        assert_eq!(keyspace.get(b"c").expect("get").as_deref(), Some(b"c".as_slice()));
        assert_eq!(keyspace.get(b"d").expect("get"), None);
    }

    #[test]
    fn retired_epoch_is_readable_until_its_last_handle_drops() {
        let (_dir, db) = open();
        let epochs = Epochs::new(db.clone());
        let old = epochs.open(GroupId(1), 0).expect("open");
        put(&old, &[b"x"]);
        let reader = old.clone();
        epochs.retire(&old);
        drop(old);
        assert!(reader.get(b"x").expect("get").is_some());
        drop(reader);
        assert!(persistent_keyspace(db, GroupId(1), 0).get(b"x").expect("get").is_none());
    }

    #[test]
    fn temporary_epoch_is_deleted_unless_activated() {
        let (_dir, db) = open();
        let epochs = Epochs::new(db.clone());
        let abandoned = epochs.create_temporary(GroupId(1));
        put(&abandoned, &[b"x"]);
        drop(abandoned);
        let activated = epochs.create_temporary(GroupId(1));
        put(&activated, &[b"x"]);
        epochs.activate(&activated);
        drop(activated);
        assert!(persistent_keyspace(db.clone(), GroupId(1), 1).get(b"x").expect("get").is_none());
        assert!(persistent_keyspace(db, GroupId(1), 2).get(b"x").expect("get").is_some());
    }

    #[test]
    fn leftover_epochs_are_found_and_deleted() {
        let (_dir, db) = open();
        for epoch in [0, 3, 4, u64::MAX] {
            put(&persistent_keyspace(db.clone(), GroupId(1), epoch), &[b"x", b"y"]);
        }
        put(&persistent_keyspace(db.clone(), GroupId(2), 0), &[b"x"]);
        assert_eq!(delete_other_epochs(&db, GroupId(1), 3).expect("delete"), 3);
        assert_eq!(delete_other_epochs(&db, GroupId(1), 3).expect("delete"), 0);
        assert_eq!(keys(&persistent_keyspace(db.clone(), GroupId(1), 3), b"", b"").len(), 2);
        assert_eq!(keys(&persistent_keyspace(db, GroupId(2), 0), b"", b"").len(), 1);
    }

    #[test]
    fn restarted_group_shares_its_epoch_and_never_reuses_a_number() {
        let (_dir, db) = open();
        let epochs = Epochs::new(db.clone());
        let first_run = epochs.open(GroupId(1), 0).expect("open");
        put(&first_run, &[b"x"]);
        let unfinished = epochs.create_temporary(GroupId(1));
        let second_run = epochs.open(GroupId(1), 0).expect("open");
        let received = epochs.create_temporary(GroupId(1));
        assert_ne!(received.epoch(), unfinished.epoch());
        put(&received, &[b"y"]);
        epochs.activate(&received);
        epochs.retire(&second_run);
        drop(second_run);
        drop(unfinished);
        assert!(first_run.get(b"x").expect("get").is_some(), "the epoch still has a reader");
        drop(first_run);
        assert!(persistent_keyspace(db, GroupId(1), 0).get(b"x").expect("get").is_none());
        assert!(received.get(b"y").expect("get").is_some());
    }
}
