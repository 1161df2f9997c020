//! Limits on imports.

use serde::{Deserialize, Serialize};

/// The maximum size of one chunk of an upload.
pub const MAX_CHUNK_BYTES: usize = 1 << 20;

/// Limits on imports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ImportOptions {
    /// The maximum number of concurrent imports.
    pub max_at_once: usize,
    /// The maximum total size of one import's files, as uploaded.
    pub max_bytes: u64,
    /// The maximum number of files in one import.
    pub max_files: usize,
    /// The maximum number of blocks in one import. Limits memory: a block takes up to 1.3 kB.
    pub max_blocks: usize,
    /// The maximum number of changes in one import of change lists. Limits memory: a change takes 24 bytes.
    pub max_changes: usize,
    /// How many shards are written to concurrently.
    pub shards_at_once: usize,
    /// How long an upload may be idle, in seconds.
    pub idle_s: u64,
    /// The timeout for writing one batch of blocks to a shard, in seconds.
    pub run_s: u64,
    /// How long replicas may take to become ready after the last batch, in seconds.
    pub verify_s: u64,
    /// The time limit from an import's first shard write to its last, in seconds. A later import into the same registry
    /// discards unfinished versions that are older than this plus 5 minutes, because they must be abandoned.
    pub stage_s: u64,
    /// The time limit for a whole import, in seconds.
    pub limit_s: u64,
}

// === impl ImportOptions ===

impl Default for ImportOptions {
    fn default() -> Self {
        Self {
            max_at_once: 2,
            max_bytes: 16 << 30,
            max_files: 2_000,
            max_blocks: dnc_core::number::block::DEFAULT_BLOCK_LIMIT,
            max_changes: 10_000_000,
            shards_at_once: 4,
            idle_s: 60,
            run_s: 30,
            verify_s: 120,
            stage_s: 3_600,
            limit_s: 4 * 3_600,
        }
    }
}
