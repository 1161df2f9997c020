//! What can be set about the audit log on a router.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// A router's part in the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AuditOptions {
    /// The archive: `file:///folder` or `s3://bucket/path`, the same for all routers that have it. The first of them opens the log, and
    /// from then on all routers record.
    pub place: String,
    /// Where the keys of its blocks are: what is deleted there must be gone. Without it, `keys` in the archive.
    pub keys_place: String,
    /// The file with the keys that those are encrypted with: the first one encrypts, all of them decrypt.
    pub key_file: PathBuf,
    /// How often records are archived, seconds; sooner while there are many.
    pub every_s: u64,
    /// Bytes of routers' records that wait on the nodes at most, in all shards together.
    pub max_waiting_bytes: u64,
    /// Those who co-sign checkpoints, each as its public key, a space, and its URL.
    pub witnesses: Vec<String>,
    /// The id of a cluster that is gone, and whose archive this one goes on with. While it is set, nothing expires.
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
    /// Each limit with the most that it may be; none of them may be zero.
    pub fn bounds(&self) -> [(&'static str, u64, u64); 2] {
        [("audit.every_s", self.every_s, 300), ("audit.max_waiting_bytes", self.max_waiting_bytes, 1 << 40)]
    }
}
