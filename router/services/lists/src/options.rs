//! The router settings that imports and syncs use.

use std::path::PathBuf;
use std::time::Duration;

use crate::import::ImportOptions;
use dnc_remote::SyncOptions;

/// The settings of the lists service.
#[derive(Clone, Debug)]
pub struct Options {
    /// The directory for the temporary files of imports in progress.
    pub spool_dir: PathBuf,
    /// The timeout for checking a number.
    pub check_timeout: Duration,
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
            check_timeout: Duration::from_secs(1),
            import: ImportOptions::default(),
            sync: SyncOptions::default(),
        }
    }
}
