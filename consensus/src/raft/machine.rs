//! The replicated state machine trait, and the atomic batch through which it writes.

use rocksdb::WriteBatch;

use crate::config::PAIR_BYTES_MAX;
use crate::error::{MachineError, StoreError};
use crate::storage::db::Family;
use crate::storage::keyspace::Keyspace;
use crate::types::{GroupId, LogPosition};

/// A deterministic state machine: the same commands in the same order produce the same state on every replica. It must
/// depend only on the commands and the state.
///
/// The state lives in the [`Keyspace`], from which [`Self::load`] rebuilds any in-memory data. An implementation may
/// also keep an *overlay* of commands that are in the log but not yet applied. Readers on other threads that need
/// results as recent as the log must read [`Group::tail`] first, then the overlay, then the state. In any other order,
/// they could miss an entry that moves between two reads.
///
/// `load`, `apply` and `applied` are never called concurrently with each other, and neither are `appended` and
/// `truncated`. The two sets run on different tasks, but an entry is always appended before it is applied. No method
/// may block on this replica's own [`Group`].
///
/// An error stops the replica, because continuing would make it diverge from the others.
///
/// [`Group`]: crate::Group
/// [`Group::tail`]: crate::Group::tail
pub trait StateMachine: Send + Sync + 'static {
    /// Rebuilds all in-memory data from `state`, which replaces any earlier keyspace. Called before the group starts
    /// and after a snapshot is installed. Publish the data and the keyspace together, because readers of an old
    /// keyspace see the old state until they drop it.
    ///
    /// This must not change overlays, which `appended`, `truncated` and `applied` maintain.
    fn load(&self, state: &Keyspace) -> Result<(), MachineError>;

    /// Applies a committed command and returns the reply for its proposer. A typical implementation reads `tx.state()`,
    /// calls `tx.put(..)` and `tx.commit()?`, and then updates its in-memory data. If it does not commit `tx`, that
    /// happens on return.
    fn apply(&self, command: &[u8], tx: &mut ApplyTransaction<'_>) -> Result<Vec<u8>, MachineError>;

    /// Called when a command is appended to the log, before the entry can be acknowledged or appear in the tail. The
    /// command may never be committed. Also called at startup for each unapplied entry, before the group serves
    /// requests.
    fn appended(&self, at: LogPosition, command: &[u8]);

    /// Called when the entries after `after_index` are removed because they conflict with the leader's log. The index
    /// is also 0 if entry 0 is removed, since that entry is the initial membership and never a command.
    fn truncated(&self, after_index: u64);

    /// Called when all entries up to `at` are applied and visible, so overlays may drop them. This happens after every
    /// entry, including blank and membership entries, and after every `load`.
    fn applied(&self, at: LogPosition);
}

/// The writes of one committed command. They are buffered and then committed atomically with the applied position, so a
/// crash preserves either both or neither.
pub struct ApplyTransaction<'a> {
    group: GroupId,
    at: LogPosition,
    state: &'a Keyspace,
    batch: WriteBatch,
    /// The key and value of the record that marks `at` as applied.
    applied_record: ([u8; 9], Vec<u8>),
    committed: bool,
    error: Option<String>,
}

// === impl ApplyTransaction ===

impl<'a> ApplyTransaction<'a> {
    pub(crate) fn new(
        group: GroupId,
        at: LogPosition,
        state: &'a Keyspace,
        applied_record: ([u8; 9], Vec<u8>),
    ) -> Self {
        Self { group, at, state, batch: WriteBatch::default(), applied_record, committed: false, error: None }
    }

    /// The group that the command belongs to.
    pub fn group(&self) -> GroupId {
        self.group
    }

    /// The command's log position.
    pub fn position(&self) -> LogPosition {
        self.at
    }

    /// The group's state. It reflects this command's writes only after [`Self::commit`].
    pub fn state(&self) -> &Keyspace {
        self.state
    }

    /// Sets a key. The commit fails if the key and value together exceed [`PAIR_BYTES_MAX`].
    pub fn put(&mut self, key: &[u8], value: &[u8]) {
        if self.check_writable() && key.len() + value.len() > PAIR_BYTES_MAX {
            let bytes = key.len() + value.len();
            self.error = Some(format!("a key-value pair of {bytes} bytes exceeds the limit of {PAIR_BYTES_MAX}"));
        }
        self.batch.put_cf(self.state.db().family(Family::Data), self.state.full_key(key), value);
    }

    /// Deletes a key if it exists.
    pub fn delete(&mut self, key: &[u8]) {
        self.check_writable();
        self.batch.delete_cf(self.state.db().family(Family::Data), self.state.full_key(key));
    }

    /// Deletes the keys in `[from, to)`.
    pub fn delete_range(&mut self, from: &[u8], to: &[u8]) {
        self.check_writable();
        if from < to {
            let family = self.state.db().family(Family::Data);
            self.batch.delete_range_cf(family, self.state.full_key(from), self.state.full_key(to));
        }
    }

    /// Atomically publishes the buffered writes and the applied position. A second call does nothing, and writing after
    /// the commit is an error.
    pub fn commit(&mut self) -> Result<(), MachineError> {
        if let Some(reason) = &self.error {
            return Err(MachineError::new(reason.clone()));
        }
        if self.committed {
            return Ok(());
        }
        let mut batch = std::mem::take(&mut self.batch);
        let (key, value) = &self.applied_record;
        batch.put_cf(self.state.db().family(Family::State), key, value);
        self.state.db().write(batch)?;
        self.committed = true;
        Ok(())
    }

    /// Adds a membership record to the batch.
    pub(crate) fn put_membership(&mut self, key: [u8; 9], value: &[u8]) {
        self.batch.put_cf(self.state.db().family(Family::State), key, value);
    }

    /// Flags a write after the commit as an error, because a crash could lose it separately from the rest. Returns
    /// `false` if the transaction has an error.
    fn check_writable(&mut self) -> bool {
        if self.committed && self.error.is_none() {
            self.error = Some("the state machine wrote after it had committed".to_owned());
        }
        self.error.is_none()
    }
}

impl From<StoreError> for std::io::Error {
    fn from(error: StoreError) -> Self {
        Self::other(error)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::config::StoreOptions;
    use crate::storage::db::{Db, Record};
    use crate::storage::keyspace::Epochs;

    fn open() -> (tempfile::TempDir, Arc<Db>, Keyspace) {
        let dir = tempfile::tempdir().expect("temp dir");
        let db = Arc::new(Db::open(dir.path(), &StoreOptions::default()).expect("open"));
        let state = Epochs::new(db.clone()).open(GroupId(1), 0).expect("open the epoch");
        (dir, db, state)
    }

    fn transaction(state: &Keyspace) -> ApplyTransaction<'_> {
        let record = (Record::Applied.key(GroupId(1)), b"record".to_vec());
        ApplyTransaction::new(GroupId(1), LogPosition { term: 1, index: 4 }, state, record)
    }

    fn applied_record(db: &Db) -> Option<Vec<u8>> {
        db.get(Family::State, &Record::Applied.key(GroupId(1))).expect("get")
    }

    #[test]
    fn writes_and_position_become_visible_together() {
        let (_dir, db, state) = open();
        let mut tx = transaction(&state);
        tx.put(b"a", b"1");
        tx.put(b"b", b"1");
        tx.put(b"c", b"1");
        tx.delete(b"c");
        tx.delete_range(b"b", b"c");
        tx.delete_range(b"c", b"a");
        assert_eq!(state.get(b"a").expect("get"), None);
        assert_eq!(applied_record(&db), None);
        tx.commit().expect("commit");
        tx.commit().expect("a second commit does nothing");
        assert_eq!(state.get(b"a").expect("get").as_deref(), Some(b"1".as_slice()));
        assert_eq!(state.get(b"b").expect("get"), None);
        assert_eq!(state.get(b"c").expect("get"), None);
        assert_eq!(applied_record(&db).as_deref(), Some(b"record".as_slice()));
    }

    #[test]
    fn write_after_commit_is_an_error() {
        let (_dir, _db, state) = open();
        let mut tx = transaction(&state);
        tx.commit().expect("commit");
        tx.put(b"a", b"1");
        assert!(tx.commit().is_err());
        assert_eq!(state.get(b"a").expect("get"), None);
    }

    #[test]
    fn oversized_key_value_pair_is_an_error() {
        let (_dir, db, state) = open();
        let mut tx = transaction(&state);
        tx.put(b"a", &vec![0; PAIR_BYTES_MAX]);
        assert!(tx.commit().is_err());
        assert_eq!(applied_record(&db), None);
    }
}
