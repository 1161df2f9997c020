//! The `audit` section of a router's settings.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// A router's audit log settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AuditOptions {
    /// The archive's location: `file:///directory` or `s3://bucket/path`. It must be the same on all routers that set
    /// it. The first such router opens the log, and from then on all routers record.
    pub place: String,
    /// The location of the block keys, where deletion must be permanent. Defaults to `keys` in the archive.
    pub keys_place: String,
    /// The file with the keys that encrypt the block keys. The first key encrypts, and all of them decrypt.
    pub key_file: PathBuf,
    /// The archiving interval in seconds. Archiving runs more often when there are many records.
    pub every_s: u64,
    /// The maximum size of the routers' unarchived records on the nodes, across all shards.
    pub max_waiting_bytes: u64,
    /// The witnesses that co-sign checkpoints, each as a public key, a space and a URL.
    pub witnesses: Vec<String>,
    /// The ID of a lost cluster whose archive this cluster continues. No records expire while this is set.
    pub take_over: String,
}

// === impl AuditOptions ===

impl Default for AuditOptions {
    fn default() -> Self {
        AuditOptions {
            place: String::new(),
            keys_place: String::new(),
            key_file: PathBuf::new(),
            every_s: 30,
            max_waiting_bytes: 2 << 30,
            witnesses: Vec::new(),
            take_over: String::new(),
        }
    }
}

impl AuditOptions {
    /// Returns the name, value and maximum of each numeric setting. None of them may be 0.
    pub fn bounds(&self) -> [(&'static str, u64, u64); 2] {
        [("audit.every_s", self.every_s, 300), ("audit.max_waiting_bytes", self.max_waiting_bytes, 1 << 40)]
    }
}
