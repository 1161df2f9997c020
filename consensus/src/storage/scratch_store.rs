//! Runs state machines without a Raft replica, for simulations that provide their own log, network and crashes.

use std::path::Path;
use std::sync::Arc;

use crate::config::StoreOptions;
use crate::error::StoreError;
use crate::raft::machine::ApplyTransaction;
use crate::storage::db::{Db, Record};
use crate::storage::keyspace::{Epochs, Keyspace};
use crate::types::{GroupId, LogPosition};

/// A RocksDB for temporary keyspaces (key-value states) that belong to no replica.
pub struct ScratchStore {
    epochs: Epochs,
}

// === impl ScratchStore ===

impl ScratchStore {
    /// Opens the store in `dir`, which must be empty.
    pub fn open(dir: &Path) -> Result<Self, StoreError> {
        let db = Db::open(dir, &StoreOptions::default())?;
        Ok(Self { epochs: Epochs::new(Arc::new(db)) })
    }

    /// Creates an empty keyspace that is deleted when its last handle is dropped.
    pub fn create_keyspace(&self, group: GroupId) -> Keyspace {
        self.epochs.create_temporary(group)
    }
}

impl<'a> ApplyTransaction<'a> {
    /// Creates a transaction for applying the command at log position `at` to a [`ScratchStore`] keyspace. It does not
    /// store the applied position.
    pub fn for_scratch_store(group: GroupId, at: LogPosition, state: &'a Keyspace) -> Self {
        ApplyTransaction::new(group, at, state, (Record::Applied.key(group), Vec::new()))
    }
}
