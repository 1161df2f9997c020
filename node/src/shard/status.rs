//! How much a replica holds, and whether it holds what others do.

use std::ops::ControlFlow;
use std::sync::atomic::Ordering;

use super::apply::unsettled;
use super::bloom::Fill;
use super::keys::{self, LiveKey};
use super::{Shard, ShardError, scan_from, scan_uncached, tables};

/// How much a replica holds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Size {
    /// Suppressions that stand.
    pub suppressions: u64,
    /// Exemptions that stand.
    pub exemptions: u64,
    /// Resident blocks; those that versions share count for each.
    pub resident_blocks: u64,
    /// Their bytes.
    pub resident_bytes: u64,
    /// Numbers in resident versions.
    pub resident_numbers: u64,
    /// How full the bloom filter is.
    pub filter: Fill,
    /// Numbers that checks asked for and the filter ruled out.
    pub filter_misses: u64,
    /// Those that it let through.
    pub filter_hits: u64,
    /// Those of these that had no record.
    pub filter_false_hits: u64,
}

/// What the live index holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Warmed {
    /// Suppressions.
    pub suppressions: u64,
    /// Exemptions.
    pub exemptions: u64,
    /// Bytes of their entries.
    pub bytes: u64,
}

// === impl Shard ===

impl Shard {
    /// How much this replica holds.
    pub fn size(&self) -> Size {
        let (resident_blocks, resident_bytes, resident_numbers) = self.versions.size();
        let Warmed { suppressions, exemptions, .. } = self.warm().unwrap_or_default();
        Size {
            suppressions,
            exemptions,
            resident_blocks,
            resident_bytes,
            resident_numbers,
            filter: self.loaded.load().as_ref().map_or_else(Fill::default, |loaded| loaded.standing.fill()),
            filter_misses: self.filtered.misses.load(Ordering::Relaxed),
            filter_hits: self.filtered.hits.load(Ordering::Relaxed),
            filter_false_hits: self.filtered.false_hits.load(Ordering::Relaxed),
        }
    }

    /// When the first suppression or exemption ends by itself, milliseconds since 1970. At once, while there are
    /// exemptions that an opt-out may have ended.
    pub fn due_ms(&self) -> Result<Option<u64>, ShardError> {
        let loaded = self.loaded()?;
        if unsettled(&loaded.state)?.is_some() {
            return Ok(Some(1));
        }
        let mut due = None;
        scan_from(&loaded.state, &[keys::DUE], &[keys::DUE], |key, _| {
            due = Some(LiveKey::parse_due(key)?.0);
            Ok(ControlFlow::Break(()))
        })?;
        Ok(due)
    }

    /// What is in memory for checks besides resident versions: all that they read, from the replica's start on.
    pub fn warm(&self) -> Result<Warmed, ShardError> {
        let loaded = self.loaded()?;
        let index = loaded.index.read();
        Ok(Warmed { suppressions: index.suppressions(), exemptions: index.exemptions(), bytes: index.bytes() })
    }

    /// Checksum over everything that the log decides: equal on replicas that applied the same entries, also where one applied
    /// them with an earlier release. Blocks.
    pub fn checksum(&self) -> Result<u64, ShardError> {
        let mut sum = 0u64;
        scan_uncached(&self.loaded()?.state, b"", |key, value| {
            if key.first() == Some(&keys::RETIRED) {
                return Ok(());
            }
            let mut hash = xxhash_rust::xxh3::Xxh3::new();
            hash.update(&(key.len() as u64).to_le_bytes());
            hash.update(key);
            hash.update(&tables::as_written_today(key, value)?);
            sum = sum.wrapping_add(hash.digest());
            Ok(())
        })?;
        Ok(sum)
    }
}
