//! Derives a new list version from its parent, by replacing the covered areas or by editing them. No I/O.

use dnc_core::number::block::{Block, BlockId};
use dnc_core::registry::Coverage;
use dnc_files::{BlockChange, Settled};

use super::areas::{self, AreaCounts};
use super::read::{Entries, ParsedLists};
use super::scope::ImportScope;
use super::stage::StagedDiff;
use super::timeline::Timeline;

/// The difference between a new version and its parent.
pub enum VersionDelta<'a> {
    /// These blocks (ranges of 10,000 numbers) are the complete content of the areas that the import covers.
    Replace(&'a [(BlockId, Block)]),
    /// The net additions and deletions of individual numbers.
    Edit(Settled),
}

// === impl VersionDelta ===

impl<'a> VersionDelta<'a> {
    /// Computes the delta of `lists` against a parent with the coverage `before`. With `add`, a full list removes no
    /// numbers.
    pub fn new(lists: &'a ParsedLists, timeline: &Timeline, add: bool, before: Option<&Coverage>) -> Self {
        match &lists.entries {
            Entries::Changes(latest) => {
                VersionDelta::Edit(latest.settle(|area, time| timeline.deletion_applies(before, area, time)))
            }
            Entries::Full(blocks) if add && before.is_some() => {
                let to_addition = |(block, adds): &(BlockId, Block)| BlockChange {
                    block: *block,
                    adds: adds.clone(),
                    drops: Block::default(),
                };
                let adds = blocks.iter().map(|(_, block)| block.len() as u64).sum();
                VersionDelta::Edit(Settled {
                    blocks: blocks.iter().map(to_addition).collect(),
                    adds,
                    ..Settled::default()
                })
            }
            Entries::Full(blocks) => VersionDelta::Replace(blocks),
        }
    }

    /// Returns the new version's counts per area, or `None` if a count would become negative. Without `staged` (the
    /// changes that the shards counted), assumes that every edit takes effect.
    pub fn counts(&self, scope: &ImportScope, before: &AreaCounts, staged: Option<&StagedDiff>) -> Option<AreaCounts> {
        match (self, staged) {
            (VersionDelta::Replace(blocks), _) => {
                Some(areas::after_replacement(before, scope, areas::count_by_area(blocks)))
            }
            (VersionDelta::Edit(_), Some(diff)) => areas::after_edits(before, &diff.by_area),
            (VersionDelta::Edit(edits), None) => Some(areas::estimate_after_edits(before, edits)),
        }
    }

    /// Returns how many deletions were skipped because they are not newer than the parent's data.
    pub fn skipped_deletions(&self) -> u64 {
        match self {
            VersionDelta::Replace(_) => 0,
            VersionDelta::Edit(edits) => edits.passed_over,
        }
    }
}
