//! Size statistics of a replica, and a checksum for comparing replicas.

use std::ops::ControlFlow;
use std::sync::atomic::Ordering;

use super::apply::first_unreconciled;
use super::bloom::FilterStats;
use super::keys::{self, EntryKey};
use super::{Shard, ShardError, scan_from, scan_uncached, tables};

/// Size and Bloom filter statistics of a replica.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ReplicaStats {
    /// Active suppressions.
    pub suppressions: u64,
    /// Active exemptions.
    pub exemptions: u64,
    /// List blocks (ranges of 10,000 numbers) in memory. A shared block counts once per version.
    pub resident_blocks: u64,
    /// The size of those blocks.
    pub resident_bytes: u64,
    /// Numbers in the list versions that are in memory.
    pub resident_numbers: u64,
    /// The load of the Bloom filter.
    pub filter: FilterStats,
    /// Checked numbers that the filter ruled out.
    pub filter_misses: u64,
    /// Checked numbers that passed the filter.
    pub filter_hits: u64,
    /// Numbers that passed the filter but had no record (false positives).
    pub filter_false_hits: u64,
}

/// The size of the in-memory index of active entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IndexStats {
    /// Active suppressions.
    pub suppressions: u64,
    /// Active exemptions.
    pub exemptions: u64,
    /// The size of the entries in bytes.
    pub bytes: u64,
}

// === impl Shard ===

impl Shard {
    /// Returns the replica's current statistics.
    pub fn stats(&self) -> ReplicaStats {
        let (resident_blocks, resident_bytes, resident_numbers) = self.versions.size();
        let IndexStats { suppressions, exemptions, .. } = self.index_stats().unwrap_or_default();
        ReplicaStats {
            suppressions,
            exemptions,
            resident_blocks,
            resident_bytes,
            resident_numbers,
            filter: self
                .loaded
                .load()
                .as_ref()
                .map_or_else(FilterStats::default, |loaded| loaded.active_filter.stats()),
            filter_misses: self.filter_counters.misses.load(Ordering::Relaxed),
            filter_hits: self.filter_counters.hits.load(Ordering::Relaxed),
            filter_false_hits: self.filter_counters.false_hits.load(Ordering::Relaxed),
        }
    }

    /// When the next expiry sweep is due, in Unix milliseconds: the earliest expiry of an entry or a call attempt.
    /// Returns 1 (immediately) while some exemptions have not been reconciled with opt-outs.
    pub fn next_sweep_ms(&self) -> Result<Option<u64>, ShardError> {
        let loaded = self.loaded_state()?;
        if first_unreconciled(&loaded.state)?.is_some() {
            return Ok(Some(1));
        }
        let mut due = None;
        scan_from(&loaded.state, &[keys::BY_EXPIRY], &[keys::BY_EXPIRY], |key, _| {
            due = Some(EntryKey::parse_expiry_key(key)?.0);
            Ok(ControlFlow::Break(()))
        })?;
        Ok(due.into_iter().chain(super::apply::next_attempt_sweep_ms(&loaded.state)?).min())
    }

    /// Returns the size of the index of active entries. It is fully loaded at startup, and is all that checks read
    /// besides the in-memory lists.
    pub fn index_stats(&self) -> Result<IndexStats, ShardError> {
        let loaded = self.loaded_state()?;
        let index = loaded.index.read();
        Ok(IndexStats {
            suppressions: index.suppression_count(),
            exemptions: index.exemption_count(),
            bytes: index.bytes(),
        })
    }

    /// A checksum of the replicated state. It is equal on replicas that applied the same entries, even with different
    /// releases. Blocks on disk I/O.
    pub fn checksum(&self) -> Result<u64, ShardError> {
        let mut sum = 0u64;
        scan_uncached(&self.loaded_state()?.state, b"", |key, value| {
            if key.first() == Some(&keys::LEGACY) {
                return Ok(());
            }
            let mut hash = xxhash_rust::xxh3::Xxh3::new();
            hash.update(&(key.len() as u64).to_le_bytes());
            hash.update(key);
            hash.update(&tables::normalize_value(key, value)?);
            sum = sum.wrapping_add(hash.digest());
            Ok(())
        })?;
        Ok(sum)
    }
}
