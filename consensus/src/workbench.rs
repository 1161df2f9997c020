//! Runs state machines without a Raft replica, for simulations that provide their own log, network and crashes.

use std::path::Path;
use std::sync::Arc;

use crate::config::StoreOptions;
use crate::db::{Db, Record};
use crate::error::StoreError;
use crate::keyspace::{Epochs, Keyspace};
use crate::machine::Transition;
use crate::types::{GroupId, LogPosition};

/// Creates standalone keyspaces that belong to no replica.
pub struct Workbench {
    epochs: Epochs,
}

// === impl Workbench ===

impl Workbench {
    /// Opens a workbench that stores its keyspaces in `dir`, which must be empty.
    pub fn open(dir: &Path) -> Result<Self, StoreError> {
        let db = Db::open(dir, &StoreOptions::default())?;
        Ok(Self { epochs: Epochs::new(Arc::new(db)) })
    }

    /// Creates an empty keyspace that is deleted when its last handle is dropped.
    pub fn create_keyspace(&self, group: GroupId) -> Keyspace {
        self.epochs.create_temporary(group)
    }
}

impl<'a> Transition<'a> {
    /// Creates a transition for applying one command to a [`Workbench`] keyspace. It does not store the applied
    /// position.
    pub fn on_workbench(group: GroupId, at: LogPosition, state: &'a Keyspace) -> Self {
        Transition::new(group, at, state, (Record::Applied.key(group), Vec::new()))
    }
}
