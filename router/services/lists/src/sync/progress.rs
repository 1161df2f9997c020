//! Tracks the progress of a list sync (a download and import), for status requests to the router that runs it.

use std::sync::Arc;

use dnc_proto::v1;
use parking_lot::Mutex;

/// A shared handle for updating and reading a sync's progress.
#[derive(Clone, Debug, Default)]
pub struct ProgressHandle(Arc<Mutex<SyncProgress>>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SyncProgress {
    pub phase: SyncPhase,
    /// The completed work, in the phase's unit: bytes, batches or shards.
    pub done: u64,
    /// The phase's total work, or 0 if unknown.
    pub total: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SyncPhase {
    /// Listing the source's files.
    #[default]
    Listing,
    /// Downloading a file.
    Fetching,
    /// Importing the downloaded files.
    Importing(v1::ImportPhase),
}

// === impl ProgressHandle ===

impl ProgressHandle {
    pub fn get(&self) -> SyncProgress {
        *self.0.lock()
    }

    /// Starts a phase with `total` units of work, or 0 if unknown.
    pub fn start_phase(&self, phase: SyncPhase, total: u64) {
        *self.0.lock() = SyncProgress { phase, done: 0, total };
    }

    /// Sets the units of work completed in this phase.
    pub fn set_done(&self, done: u64) {
        self.0.lock().done = done;
    }

    /// Copies the progress of the sync's import.
    pub fn set_from_import(&self, progress: &v1::ImportProgress) {
        let phase = SyncPhase::Importing(progress.phase());
        *self.0.lock() = SyncProgress { phase, done: progress.done, total: progress.total };
    }
}

// === impl SyncPhase ===

impl SyncPhase {
    /// Returns the name used in API responses.
    pub fn as_str(self) -> &'static str {
        match self {
            SyncPhase::Listing => "listing",
            SyncPhase::Fetching => "fetching",
            SyncPhase::Importing(v1::ImportPhase::Reading) => "reading",
            SyncPhase::Importing(v1::ImportPhase::Staging) => "staging",
            SyncPhase::Importing(v1::ImportPhase::Sealing) => "sealing",
            SyncPhase::Importing(v1::ImportPhase::Activating) => "activating",
            // The import has not started to read the files.
            SyncPhase::Importing(_) => "loading",
        }
    }
}
