//! How a version is made of the one before: what the load speaks for is replaced, or it is edited. Pure.

use dnc_core::block::{Block, BlockId};
use dnc_core::registry::Coverage;
use dnc_files::{BlockChange, Settled};

use super::areas::{self, Counts};
use super::read::{Entries, Lists};
use super::scope::Scope;
use super::stage::Sum;
use super::timeline::Timeline;

/// How a version is made of the one before.
pub enum VersionDelta<'a> {
    /// These blocks are all that there is of what the load speaks for.
    Replace(&'a [(BlockId, Block)]),
    /// Numbers come and go.
    Edit(Settled),
}

// === impl VersionDelta ===

impl<'a> VersionDelta<'a> {
    /// What becomes of these lists on top of what covers `before`; with `add` no number goes.
    pub fn of(lists: &'a Lists, timeline: &Timeline, add: bool, before: Option<&Coverage>) -> Self {
        match &lists.entries {
            Entries::Changes(latest) => {
                VersionDelta::Edit(latest.settle(|area, at| timeline.deletes(before, area, at)))
            }
            Entries::Full(blocks) if add && before.is_some() => {
                let added = |(block, adds): &(BlockId, Block)| BlockChange {
                    block: *block,
                    adds: adds.clone(),
                    drops: Block::default(),
                };
                let adds = blocks.iter().map(|(_, block)| block.len() as u64).sum();
                VersionDelta::Edit(Settled { blocks: blocks.iter().map(added).collect(), adds, ..Settled::default() })
            }
            Entries::Full(blocks) => VersionDelta::Replace(blocks),
        }
    }

    /// Numbers of the version by area. Before it is staged, of edits this is the most that they could do. `None` if more
    /// numbers went than there were.
    pub fn counts(&self, scope: &Scope, before: &Counts, staged: Option<&Sum>) -> Option<Counts> {
        match (self, staged) {
            (VersionDelta::Replace(blocks), _) => Some(areas::replaced(before, scope, areas::of(blocks))),
            (VersionDelta::Edit(_), Some(sum)) => areas::amended(before, &sum.by_area),
            (VersionDelta::Edit(edits), None) => Some(areas::foreseen(before, edits)),
        }
    }

    /// Deletions that came too late.
    pub fn passed_over(&self) -> u64 {
        match self {
            VersionDelta::Replace(_) => 0,
            VersionDelta::Edit(edits) => edits.passed_over,
        }
    }
}
