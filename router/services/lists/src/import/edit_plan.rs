//! Splits the edits of change lists into per-shard batches. No I/O.
//!
//! An edit changes one block: 10,000 numbers that differ only in their line number (the last 4 digits). A busy day's
//! changes touch every area code and thousands of blocks in each shard, most of them once. Each batch costs a Raft log
//! entry, so batches span area codes and are as large as an entry allows. Per-area counts come from the result of each
//! edit.

use std::collections::BTreeSet;

use dnc_core::shard::command::{BlockEdit, MAX_RUN_BYTES};
use dnc_diagnostic::reason;
use dnc_files::{BlockChange, Settled};

use super::error::Error;
use super::plan::{self, StagingPlan};
use super::scope::ImportScope;

/// Even the smallest edit can rewrite a whole block, so this limits a replica's writes to 1.25 MB per batch.
const MAX_EDITS_PER_BATCH: usize = 1_000;

/// The encoded size of an edit without its 2 blocks: field names, the block ID and 2 lengths.
const EDIT_OVERHEAD_BYTES: usize = 1 + 15 + 9 + 2 * 3;

/// A batch of edits for one shard, sorted by block.
pub type EditBatch = Vec<BlockEdit>;

/// Splits `changes` into batches. Fails if any change is outside `scope`.
pub fn plan(scope: &ImportScope, changes: &Settled, shards: u32) -> Result<StagingPlan<EditBatch>, Error> {
    let mut batches: Vec<Vec<EditBatch>> = vec![Vec::new(); shards as usize];
    // The size of each shard's last batch.
    let mut batch_bytes = vec![0; shards as usize];
    let mut outside = BTreeSet::new();
    for BlockChange { block, adds, drops } in &changes.blocks {
        let area = block.area();
        if !area.map_or(matches!(scope, ImportScope::Everywhere(_)), |area| scope.covers(area)) {
            outside.extend(area);
            continue;
        }
        let shard = block.shard(shards) as usize;
        let bytes = adds.as_bytes().len() + drops.as_bytes().len() + EDIT_OVERHEAD_BYTES;
        let edit = BlockEdit { block: *block, add: adds.clone(), drop: drops.clone() };
        match batches[shard].last_mut() {
            Some(batch) if batch.len() < MAX_EDITS_PER_BATCH && batch_bytes[shard] + bytes <= MAX_RUN_BYTES => {
                batch.push(edit);
                batch_bytes[shard] += bytes;
            }
            _ => {
                batches[shard].push(vec![edit]);
                batch_bytes[shard] = bytes;
            }
        }
    }
    if outside.is_empty() {
        Ok(StagingPlan::from_batches(batches))
    } else {
        Err(Error::Coverage(reason!("number_outside_coverage").message(plan::outside_coverage_message(&outside))))
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::codec;
    use dnc_core::number::block::{Block, BlockBuilder, BlockId};

    use super::*;
    use crate::import::scope::tests::areas_scope;

    fn block(lines: u16) -> Block {
        let mut builder = BlockBuilder::new();
        for line in 0..lines {
            builder.insert(line).expect("valid line number");
        }
        builder.build()
    }

    fn additions(lines: u16, blocks: impl Iterator<Item = u64>) -> Settled {
        let change = |id| BlockChange { block: BlockId(id), adds: block(lines), drops: Block::default() };
        Settled { blocks: blocks.map(change).collect(), ..Settled::default() }
    }

    #[test]
    fn edits_reach_their_shard_once_in_bounded_batches() {
        for lines in [1, 700] {
            let changes = additions(lines, (1_201_000..1_206_000).chain(1_818_100..1_818_103));
            let areas = ["201", "202", "203", "204", "205", "818"];
            let plan = plan(&areas_scope(&areas), &changes, 4).expect("all edits are in scope");
            let mut planned = Vec::new();
            for shard in plan.shards() {
                for batch in plan.batches(shard) {
                    assert!(codec::encode(batch).len() <= MAX_RUN_BYTES + 64);
                    assert!((1..=MAX_EDITS_PER_BATCH).contains(&batch.len()));
                    assert!(batch.is_sorted_by(|a, b| a.block < b.block));
                    assert!(batch.iter().all(|edit| edit.block.shard(4) == shard.0));
                    planned.extend(batch.iter().map(|edit| edit.block));
                }
            }
            planned.sort_unstable();
            assert_eq!(planned, changes.blocks.iter().map(|change| change.block).collect::<Vec<_>>());
        }
    }

    #[test]
    fn scattered_edits_make_one_batch_per_shard() {
        let changes = additions(1, (201..=989).map(|area| 1_000_000 + area * 1_000 + 555));
        let areas: Vec<String> = (201..=989).map(|area| area.to_string()).collect();
        let areas: Vec<&str> = areas.iter().map(String::as_str).collect();
        let plan = plan(&areas_scope(&areas), &changes, 4).expect("all edits are in scope");
        assert_eq!(plan.batch_count(), 4);
    }

    #[test]
    fn edit_outside_coverage_is_rejected_with_its_area() {
        let changes = additions(700, 1_202_555..1_202_556);
        let result = plan(&areas_scope(&["201"]), &changes, 4);
        assert!(
            matches!(result, Err(Error::Coverage(error)) if error.message.contains("202") && !error.message.contains("555"))
        );
    }
}
