//! The router's `[scrub_results]` settings.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// Where and how long the results of uploaded scrubs are kept. All routers need the same settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ScrubResultOptions {
    /// `file:///directory` or `s3://bucket/path`. If empty or `none`, no results are kept, except that `dnc server`
    /// replaces an empty one with its data directory.
    pub location: String,
    /// File with the encryption keys, one per line. Required with `location`.
    pub key_file: PathBuf,
    /// How long results are kept, in days.
    pub keep_days: u64,
    /// Maximum size of one tenant's results, in bytes. Beyond it, new results are not kept.
    pub max_tenant_bytes: u64,
    /// Where `dnc server` keeps a copy of the lead lists in use. It is not a setting.
    #[serde(skip)]
    pub backup_location: Option<String>,
}

impl Default for ScrubResultOptions {
    fn default() -> Self {
        Self {
            location: String::new(),
            key_file: PathBuf::new(),
            keep_days: 30,
            max_tenant_bytes: 10 << 30,
            backup_location: None,
        }
    }
}

impl ScrubResultOptions {
    /// The name, value and maximum of each limit. No value may be 0.
    pub fn bounds(&self) -> [(&'static str, u64, u64); 2] {
        [
            ("scrub_results.keep_days", self.keep_days, 3_650),
            ("scrub_results.max_tenant_bytes", self.max_tenant_bytes, 1 << 50),
        ]
    }
}
