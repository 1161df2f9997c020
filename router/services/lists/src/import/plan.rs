//! Splits a full list into per-shard runs, which fully determine the writes of an import. A run replaces a contiguous
//! range of blocks (10,000 numbers each). No I/O.
//!
//! In every shard, the runs cover each imported range exactly once, even if the shard has no block in it. A block that
//! its run omits is therefore empty. Each run fits in one Raft log entry.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use dnc_core::base::ids::ShardId;
use dnc_core::number::area::Area;
use dnc_core::number::block::{Block, BlockId};
use dnc_core::shard::command::{BlockRun, MAX_RUN_BYTES};
use dnc_diagnostic::reason;

use super::error::Error;

/// The maximum encoded size of a block's ID and length in a run.
const BLOCK_OVERHEAD_BYTES: usize = 1 + 9 + 3;
/// How many areas the error about numbers outside the coverage lists.
const MAX_LISTED_AREAS: usize = 5;

/// The batches that an import writes: the runs of a full list, or the edits from [`super::edit_plan`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StagingPlan<B = BlockRun> {
    /// The batches, indexed by shard ID.
    shards: Vec<Vec<B>>,
}

// === impl StagingPlan ===

impl StagingPlan {
    /// Splits `blocks` into runs that cover `ranges`. Both must be sorted, and the ranges disjoint.
    pub fn new(ranges: &[RangeInclusive<u64>], blocks: &[(BlockId, Block)], shards: u32) -> Result<Self, Error> {
        let mut plan = Self { shards: vec![Vec::new(); shards as usize] };
        let mut outside = BTreeSet::new();
        let mut rest = blocks;
        for range in ranges {
            let before = rest.partition_point(|(id, _)| id.0 < *range.start());
            let (skipped, from) = rest.split_at(before);
            outside.extend(skipped.iter().filter_map(|(id, _)| id.area()));
            let within = from.partition_point(|(id, _)| id.0 <= *range.end());
            let (inside, after) = from.split_at(within);
            plan.add_range(range, inside, shards);
            rest = after;
        }
        outside.extend(rest.iter().filter_map(|(id, _)| id.area()));
        if outside.is_empty() {
            Ok(plan)
        } else {
            Err(Error::Coverage(reason!("number_outside_coverage").message(outside_coverage_message(&outside))))
        }
    }

    /// Adds the runs that cover one range in every shard.
    fn add_range(&mut self, range: &RangeInclusive<u64>, blocks: &[(BlockId, Block)], shards: u32) {
        let mut builders: Vec<RunBuilder> = (0..shards).map(|_| RunBuilder::new(*range.start())).collect();
        for (id, block) in blocks {
            let shard = id.shard(shards) as usize;
            let bytes = block.as_bytes().len() + BLOCK_OVERHEAD_BYTES;
            if builders[shard].bytes + bytes > MAX_RUN_BYTES && !builders[shard].blocks.is_empty() {
                let full = std::mem::replace(&mut builders[shard], RunBuilder::new(id.0));
                self.shards[shard].push(full.finish(id.0 - 1));
            }
            builders[shard].bytes += bytes;
            builders[shard].blocks.push((*id, block.clone()));
        }
        for (runs, builder) in self.shards.iter_mut().zip(builders) {
            runs.push(builder.finish(*range.end()));
        }
    }
}

impl<B> StagingPlan<B> {
    /// Creates a plan from batches indexed by shard ID.
    pub fn from_batches(shards: Vec<Vec<B>>) -> Self {
        Self { shards }
    }

    /// Returns the number of batches across all shards.
    pub fn batch_count(&self) -> usize {
        self.shards.iter().map(Vec::len).sum()
    }

    /// Iterates over all shard IDs.
    pub fn shards(&self) -> impl Iterator<Item = ShardId> + use<B> {
        let count = u32::try_from(self.shards.len()).expect("the shard count came from a u32");
        (0..count).map(ShardId)
    }

    pub fn batches(&self, shard: ShardId) -> &[B] {
        self.shards.get(shard.0 as usize).map_or(&[], Vec::as_slice)
    }
}

struct RunBuilder {
    first: u64,
    blocks: Vec<(BlockId, Block)>,
    bytes: usize,
}

impl RunBuilder {
    fn new(first: u64) -> Self {
        Self { first, blocks: Vec::new(), bytes: 0 }
    }

    fn finish(self, last: u64) -> BlockRun {
        BlockRun { first: BlockId(self.first), last: BlockId(last), blocks: self.blocks }
    }
}

/// Formats the error for numbers outside the coverage. It lists their areas, but never a phone number.
pub fn outside_coverage_message(outside: &BTreeSet<Area>) -> String {
    let shown: Vec<String> = outside.iter().take(MAX_LISTED_AREAS).map(Area::to_string).collect();
    let more = match outside.len().saturating_sub(MAX_LISTED_AREAS) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    format!(
        "the files contain numbers outside their declared coverage, in area code {}{more}; correct the coverage \
         or remove those numbers",
        shown.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use dnc_core::codec;
    use dnc_core::number::block::BlockBuilder;
    use proptest::prelude::*;

    use super::*;

    fn block(lines: u16) -> Block {
        let mut builder = BlockBuilder::new();
        for line in 0..lines {
            builder.insert(line).expect("valid line number");
        }
        builder.build()
    }

    fn block_ranges(codes: &[&str]) -> Vec<RangeInclusive<u64>> {
        let mut ranges: Vec<_> =
            codes.iter().flat_map(|code| code.parse::<Area>().expect("valid area code").block_ranges()).collect();
        ranges.sort_by_key(|range| *range.start());
        ranges
    }

    #[test]
    fn every_shard_gets_a_run_for_each_empty_range() {
        let ranges = block_ranges(&["201", "818"]);
        let plan = StagingPlan::new(&ranges, &[], 16).expect("planning should succeed");
        assert_eq!(plan.batch_count(), 32);
        for shard in plan.shards() {
            let covered: Vec<_> = plan.batches(shard).iter().map(|r| r.first.0..=r.last.0).collect();
            assert_eq!(covered, ranges);
        }
    }

    #[test]
    fn numbers_outside_coverage_are_rejected_with_their_areas() {
        let blocks =
            vec![(BlockId(1_201_555), block(1)), (BlockId(1_202_555), block(1)), (BlockId(1_900_555), block(1))];
        let result = StagingPlan::new(&block_ranges(&["201", "818"]), &blocks, 4);
        let Err(Error::Coverage(error)) = result else {
            panic!("expected a coverage error: {result:?}");
        };
        assert!(error.message.contains("202, 900"), "{error}");
        assert!(!error.message.contains("555"), "{error}");
    }

    #[test]
    fn dense_area_is_split_into_several_runs() {
        let blocks: Vec<_> = (1_201_000..1_202_000).map(|id| (BlockId(id), block(700))).collect();
        let plan = StagingPlan::new(&block_ranges(&["201"]), &blocks, 1).expect("planning should succeed");
        assert!(plan.batch_count() > 3);
        for shard in plan.shards() {
            for run in plan.batches(shard) {
                assert!(codec::encode(run).len() <= MAX_RUN_BYTES + 64);
            }
        }
    }

    proptest! {
        #[test]
        fn runs_cover_each_range_once_per_shard_and_hold_each_block_once(
            picks in proptest::collection::btree_map(0u64..3_000, 1u16..2_000, 0..500),
            shards in 1u32..20,
            everywhere in any::<bool>(),
        ) {
            // 3 non-adjacent areas.
            let ids = |pick: u64| [1_201_000, 1_414_000, 1_818_000][(pick / 1_000) as usize] + pick % 1_000;
            let kinds: BTreeMap<u16, Block> = picks.values().map(|n| (n % 7 * 300 + 1, block(n % 7 * 300 + 1))).collect();
            let blocks: Vec<_> = picks
                .iter()
                .map(|(pick, n)| (BlockId(ids(*pick)), kinds[&(n % 7 * 300 + 1)].clone()))
                .collect();
            let ranges = if everywhere { vec![0..=u64::MAX] } else { block_ranges(&["201", "414", "818"]) };
            let plan = StagingPlan::new(&ranges, &blocks, shards).expect("all blocks are in range");
            let mut planned = BTreeMap::new();
            for shard in plan.shards() {
                let mut position = 0;
                let mut next = *ranges[0].start();
                for run in plan.batches(shard) {
                    // Each run starts right after the previous one, or at the start of the next range.
                    prop_assert_eq!(run.first.0, next);
                    prop_assert!(run.last >= run.first);
                    let end = *ranges[position].end();
                    prop_assert!(run.last.0 <= end);
                    next = if run.last.0 == end {
                        position += 1;
                        ranges.get(position).map_or(0, |range| *range.start())
                    } else {
                        run.last.0 + 1
                    };
                    prop_assert!(run.blocks.is_sorted_by(|a, b| a.0 < b.0));
                    let bytes: usize = run.blocks.iter().map(|(_, b)| b.as_bytes().len() + BLOCK_OVERHEAD_BYTES).sum();
                    prop_assert!(bytes <= MAX_RUN_BYTES);
                    for (id, block) in &run.blocks {
                        prop_assert!(run.first <= *id && *id <= run.last);
                        prop_assert_eq!(id.shard(shards), shard.0);
                        prop_assert!(planned.insert(*id, block.clone()).is_none());
                    }
                }
                prop_assert_eq!(position, ranges.len());
            }
            prop_assert_eq!(planned.into_iter().collect::<Vec<_>>(), blocks);
        }
    }
}
