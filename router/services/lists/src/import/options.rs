//! Limits on imports.

use serde::{Deserialize, Serialize};

/// Most bytes in one piece of an import.
pub const MAX_CHUNK_BYTES: usize = 1 << 20;

/// Limits on imports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ImportOptions {
    /// Most imports at a time.
    pub max_at_once: usize,
    /// Most bytes of all files of one import together, as they arrive.
    pub max_bytes: u64,
    /// Most files in one import.
    pub max_files: usize,
    /// Most blocks in one import, which limits its memory: 1.3 kB each at most.
    pub max_blocks: usize,
    /// Most changes in one import of change lists, which limits its memory: 24 bytes each.
    pub max_changes: usize,
    /// Shards that are written to at a time.
    pub shards_at_once: usize,
    /// How long the caller may be silent while it sends, seconds.
    pub idle_s: u64,
    /// How long one run may take to be written, seconds.
    pub run_s: u64,
    /// How long replicas may take to be ready after the last run, seconds.
    pub verify_s: u64,
    /// How long an import may take from its first write to a shard to its last, seconds. Whoever loads into the same
    /// registry later gives up what another router began longer ago, and five minutes: it must be gone.
    pub stage_s: u64,
    /// How long an import may take in all, seconds.
    pub limit_s: u64,
}

// === impl ImportOptions ===

impl Default for ImportOptions {
    fn default() -> Self {
        Self {
            max_at_once: 2,
            max_bytes: 16 << 30,
            max_files: 2_000,
            max_blocks: dnc_core::block::DEFAULT_BLOCK_LIMIT,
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
