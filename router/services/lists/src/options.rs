//! What imports and syncs take from a router's settings.

use std::path::PathBuf;
use std::time::Duration;

use crate::import::ImportOptions;
use dnc_remote::SyncOptions;

/// What can be set about lists.
#[derive(Clone, Debug)]
pub struct Options {
    /// Folder for the files of an import while it lasts.
    pub spool_dir: PathBuf,
    /// Time for a check.
    pub check: Duration,
    /// Limits on imports.
    pub import: ImportOptions,
    /// Limits on syncs, and how their sources are reached.
    pub sync: SyncOptions,
}

// === impl Options ===

impl Default for Options {
    fn default() -> Self {
        Self {
            spool_dir: std::env::temp_dir(),
            check: Duration::from_secs(1),
            import: ImportOptions::default(),
            sync: SyncOptions::default(),
        }
    }
}
