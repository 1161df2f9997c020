//! The backup location of `dnc server`, as its components share it.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::Location;

/// The most changed files that are remembered.
const MAX_CHANGED_FILES: usize = 100_000;

/// A location, with the settings that apply to it if it is a bucket. Empty ones have their defaults.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageAccess {
    pub url: String,
    pub endpoint: String,
    pub region: String,
    /// `ACCESS_KEY_ID:SECRET_ACCESS_KEY`.
    pub key: Option<String>,
}

/// Clones share their state, so that a new key reaches every client of the bucket.
#[derive(Clone)]
pub struct OwnStorage(Arc<Shared>);

struct Shared {
    access: Mutex<StorageAccess>,
    /// `None` unless a move is watching, and has missed nothing.
    changed_files: Mutex<Option<BTreeSet<String>>>,
}

impl OwnStorage {
    pub fn new(access: StorageAccess) -> Self {
        Self(Arc::new(Shared { access: Mutex::new(access), changed_files: Mutex::default() }))
    }

    pub fn access(&self) -> StorageAccess {
        self.0.access.lock().clone()
    }

    pub fn contains(&self, location: &Location) -> bool {
        location.is_below(std::slice::from_ref(&self.0.access.lock().url))
    }

    pub fn set_key(&self, key: Option<String>) {
        self.0.access.lock().key = key;
    }

    /// Starts to remember which files of the audit archive change, or stops.
    pub fn watch_changes(&self, is_on: bool) {
        *self.0.changed_files.lock() = is_on.then(BTreeSet::new);
    }

    pub fn record_change(&self, file: &str) {
        let mut changed = self.0.changed_files.lock();
        changed.take_if(|files| files.insert(file.into()) && files.len() > MAX_CHANGED_FILES);
    }

    /// The files that were written or deleted since the last call; `None` if that is not known.
    pub fn take_changes(&self) -> Option<BTreeSet<String>> {
        self.0.changed_files.lock().as_mut().map(std::mem::take)
    }
}

impl PartialEq for OwnStorage {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for OwnStorage {}

impl std::fmt::Debug for OwnStorage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("OwnStorage")
    }
}
