//! Compares imported list data with the parent version (a `ResidentVersion`, in memory), to find the blocks to write
//! and to count the changes. No I/O.
//!
//! A *block* covers 10,000 consecutive numbers, and a *line* is a number's last four digits. A full list arrives as
//! *runs*, each the whole content of a range of blocks. A change list arrives as *edits*. *Staged* blocks are those
//! that the import has written so far.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::base::ids::ShardId;
use dnc_core::number::block::{Block, BlockId};
use dnc_core::shard::command::{BlockEdit, BlockRun, DiffCounts, ShardRejection};

use super::resident::ResidentVersion;

/// Blocks by ID. An empty block is a deletion.
pub type Blocks = BTreeMap<BlockId, Block>;

/// How the blocks touched by a run or by edits compare with the parent version.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Difference {
    /// The new content of the blocks that differ from the parent's. An empty block is a deletion.
    pub changed: Vec<(BlockId, Block)>,
    /// The blocks that equal the parent's.
    pub unchanged: Vec<BlockId>,
}

// === impl Difference ===

impl Difference {
    /// Records a block's new content, and counts the added, dropped and unchanged numbers.
    fn record(&mut self, id: BlockId, old: &Block, new: Block) -> DiffCounts {
        let diff = new.diff(old);
        if *old == new {
            self.unchanged.push(id);
        } else {
            self.changed.push((id, new));
        }
        DiffCounts { added: diff.added.into(), dropped: diff.dropped.into(), unchanged: diff.unchanged.into() }
    }
}

/// Rejects a run unless its blocks are sorted, within its range, owned by this shard, and non-empty.
pub fn check_run(run: &BlockRun, shard: ShardId, shard_count: u32) -> Result<(), ShardRejection> {
    let in_order = run.blocks.windows(2).all(|pair| pair[0].0 < pair[1].0);
    let is_valid = run.blocks.iter().all(|(id, block)| {
        (run.first..=run.last).contains(id) && id.shard(shard_count) == shard.0 && !block.is_empty()
    });
    if in_order && is_valid && run.first <= run.last { Ok(()) } else { Err(ShardRejection::InvalidBlocks) }
}

/// Rejects edits unless their blocks are sorted and owned by this shard, and no number is both added and dropped.
pub fn check_edits(edits: &[BlockEdit], shard: ShardId, shard_count: u32) -> Result<(), ShardRejection> {
    let in_order = edits.windows(2).all(|pair| pair[0].block < pair[1].block);
    let is_valid =
        edits.iter().all(|edit| edit.block.shard(shard_count) == shard.0 && edit.add.diff(&edit.drop).unchanged == 0);
    if in_order && is_valid { Ok(()) } else { Err(ShardRejection::InvalidBlocks) }
}

/// Compares a run with the same range of the parent version. The run replaces anything staged earlier in that range.
pub fn diff_run(run: BlockRun, parent: &ResidentVersion, staged: &Blocks) -> (Difference, DiffCounts) {
    let empty = Block::default();
    let mut difference = Difference::default();
    let mut counts = DiffCounts::default();
    let mut record = |id, new| counts += difference.record(id, parent.block(id).unwrap_or(&empty), new);
    let stored: BTreeSet<BlockId> = parent
        .range(run.first, run.last)
        .iter()
        .chain(staged.range(run.first..=run.last).map(|(id, _)| id))
        .copied()
        .collect();
    let mut existing = stored.into_iter().peekable();
    for (id, new) in run.blocks {
        while let Some(deleted) = existing.next_if(|old| *old < id) {
            record(deleted, empty.clone());
        }
        existing.next_if_eq(&id);
        record(id, new);
    }
    existing.for_each(|deleted| record(deleted, empty.clone()));
    (difference, counts)
}

/// Applies each edit to its staged block, or else to the parent's. Returns counts for each edit in order. They are
/// relative to the parent, so a retry returns the same counts.
pub fn apply_edits(edits: &[BlockEdit], parent: &ResidentVersion, staged: &Blocks) -> (Difference, Vec<DiffCounts>) {
    let empty = Block::default();
    let mut difference = Difference::default();
    let mut counts = Vec::with_capacity(edits.len());
    for edit in edits {
        let old = parent.block(edit.block).unwrap_or(&empty);
        let current = staged.get(&edit.block).unwrap_or(old);
        // A restore adds every block to an empty version, which needs no bitmap pass.
        let is_new = current.is_empty() && edit.drop.is_empty();
        let edited = if is_new { edit.add.clone() } else { current.edited(&edit.add, &edit.drop) };
        counts.push(difference.record(edit.block, old, edited));
    }
    (difference, counts)
}

#[cfg(test)]
mod tests {
    use dnc_core::number::block::BlockBuilder;
    use proptest::prelude::*;

    use super::*;

    type Model = BTreeMap<u64, BTreeSet<u16>>;

    fn block(lines: &BTreeSet<u16>) -> Block {
        let mut builder = BlockBuilder::default();
        for line in lines {
            builder.insert(*line).expect("the last four digits of a number");
        }
        builder.build()
    }

    fn blocks(model: &Model) -> Vec<(BlockId, Block)> {
        model.iter().filter(|(_, lines)| !lines.is_empty()).map(|(id, lines)| (BlockId(*id), block(lines))).collect()
    }

    fn numbers(model: &Model) -> BTreeSet<(u64, u16)> {
        model.iter().flat_map(|(id, lines)| lines.iter().map(|line| (*id, *line))).collect()
    }

    fn model() -> impl Strategy<Value = Model> {
        proptest::collection::btree_map(0u64..12, proptest::collection::btree_set(0u16..20, 0..8), 0..12)
    }

    proptest! {
        #[test]
        fn a_run_replaces_its_range_and_counts_what_changed(
            parent in model(), before in model(), imported in model(), first in 0u64..12, span in 0u64..12,
        ) {
            let last = first + span;
            let within = |id: &u64| (first..=last).contains(id);
            let run = BlockRun {
                first: BlockId(first),
                last: BlockId(last),
                blocks: blocks(&imported).into_iter().filter(|(id, _)| within(&id.0)).collect(),
            };
            let resident = ResidentVersion::new(blocks(&parent));
            // An earlier attempt had staged something else.
            let mut staged: Blocks = before.iter().map(|(id, lines)| (BlockId(*id), block(lines))).collect();
            let (difference, actual_counts) = diff_run(run, &resident, &staged);
            apply_difference(&mut staged, &difference);
            let result = resident.with_changes(staged.iter());

            let mut expected = parent.clone();
            expected.extend(before.clone());
            expected.retain(|id, _| !within(id));
            expected.extend(imported.iter().filter(|(id, _)| within(id)).map(|(i, l)| (*i, l.clone())));
            prop_assert_eq!(result.summary(), ResidentVersion::new(blocks(&expected)).summary());

            let numbers_in = |m: &Model| -> BTreeSet<(u64, u16)> {
                numbers(m).into_iter().filter(|(id, _)| within(id)).collect()
            };
            prop_assert_eq!(actual_counts, count_changes(&numbers_in(&parent), &numbers_in(&imported)));
        }

        #[test]
        fn edits_are_applied_and_counted_against_parent(
            parent in model(), before in model(), adds in model(), drops in model(),
        ) {
            let resident = ResidentVersion::new(blocks(&parent));
            let mut staged: Blocks = before.iter().map(|(id, lines)| (BlockId(*id), block(lines))).collect();
            let ids: BTreeSet<u64> = adds.keys().chain(drops.keys()).copied().collect();
            let lines = |model: &Model, id: &u64| model.get(id).cloned().unwrap_or_default();
            let edits: Vec<BlockEdit> = ids
                .iter()
                .map(|id| {
                    let add = &lines(&adds, id) - &lines(&drops, id);
                    BlockEdit { block: BlockId(*id), add: block(&add), drop: block(&lines(&drops, id)) }
                })
                .collect();
            prop_assert_eq!(check_edits(&edits, ShardId(0), 1), Ok(()));
            let (difference, counts) = apply_edits(&edits, &resident, &staged);
            apply_difference(&mut staged, &difference);
            let retry = apply_edits(&edits, &resident, &staged);
            prop_assert_eq!(&retry, &(difference, counts.clone()));

            let mut expected = parent.clone();
            expected.extend(before.clone());
            for id in &ids {
                let edited = &(&lines(&expected, id) | &lines(&adds, id)) - &lines(&drops, id);
                expected.insert(*id, edited);
            }
            let result = resident.with_changes(staged.iter());
            prop_assert_eq!(result.summary(), ResidentVersion::new(blocks(&expected)).summary());
            let numbers_in = |m: &Model, block_id: u64| -> BTreeSet<(u64, u16)> {
                numbers(m).into_iter().filter(|(id, _)| *id == block_id).collect()
            };
            let expected_counts: Vec<DiffCounts> = ids.iter().map(|id| count_changes(&numbers_in(&parent, *id), &numbers_in(&expected, *id))).collect();
            prop_assert_eq!(counts, expected_counts);
        }
    }

    fn apply_difference(staged: &mut Blocks, difference: &Difference) {
        staged.extend(difference.changed.iter().cloned());
        difference.unchanged.iter().for_each(|id| drop(staged.remove(id)));
    }

    fn count_changes(old: &BTreeSet<(u64, u16)>, new: &BTreeSet<(u64, u16)>) -> DiffCounts {
        DiffCounts {
            added: new.difference(old).count() as u64,
            dropped: old.difference(new).count() as u64,
            unchanged: new.intersection(old).count() as u64,
        }
    }

    #[test]
    fn invalid_edits_are_rejected() {
        let owned_ids = (0u64..).map(BlockId).filter(|id| id.shard(4) == 2);
        let ids: Vec<BlockId> = owned_ids.take(2).collect();
        let (one, both) = (block(&BTreeSet::from([1])), block(&BTreeSet::from([1, 2])));
        let edit = |block, add: &Block, drop: &Block| BlockEdit { block, add: add.clone(), drop: drop.clone() };
        let none = Block::default();
        let valid = [edit(ids[0], &one, &none), edit(ids[1], &none, &both)];
        assert_eq!(check_edits(&valid, ShardId(2), 4), Ok(()));
        assert_eq!(check_edits(&valid, ShardId(1), 4), Err(ShardRejection::InvalidBlocks));
        let invalid = [
            vec![edit(ids[1], &one, &none), edit(ids[0], &one, &none)],
            vec![edit(ids[0], &one, &none), edit(ids[0], &one, &none)],
            vec![edit(ids[0], &one, &both)],
        ];
        for edits in invalid {
            assert_eq!(check_edits(&edits, ShardId(2), 4), Err(ShardRejection::InvalidBlocks));
        }
    }

    #[test]
    fn invalid_run_is_rejected() {
        let lines = BTreeSet::from([1u16]);
        let owned_ids = (0u64..).map(BlockId).filter(|id| id.shard(4) == 2);
        let ids: Vec<BlockId> = owned_ids.take(3).collect();
        let run = |blocks: Vec<(BlockId, Block)>| BlockRun { first: ids[0], last: ids[1], blocks };
        let valid = run(vec![(ids[0], block(&lines)), (ids[1], block(&lines))]);
        assert_eq!(check_run(&valid, ShardId(2), 4), Ok(()));
        let invalid = [
            run(vec![(ids[1], block(&lines)), (ids[0], block(&lines))]),
            run(vec![(ids[0], block(&lines)), (ids[0], block(&lines))]),
            run(vec![(ids[2], block(&lines))]),
            run(vec![(ids[0], Block::default())]),
            BlockRun { first: BlockId(5), last: BlockId(4), blocks: vec![] },
        ];
        for run in invalid {
            assert_eq!(check_run(&run, ShardId(2), 4), Err(ShardRejection::InvalidBlocks));
        }
        assert_eq!(check_run(&valid, ShardId(1), 4), Err(ShardRejection::InvalidBlocks));
    }
}
