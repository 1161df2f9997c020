//! A resident (in-memory) version of an imported list, for membership tests.
//!
//! A *block* covers the 10,000 numbers that differ only in their last 4 digits, which are called the *line*.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use dnc_core::base::bits::{Bits, CHUNK_LEN, ones};
use dnc_core::number::PhoneNumber;
use dnc_core::number::block::{Block, BlockId, LINES};
use dnc_core::shard::command::SealSummary;

use super::prefetch;
use super::quotients::{Probe, ProbeResults, QuotientTable};

type Blocks = HashMap<BlockId, Block, BuildHasherDefault<BlockHasher>>;

/// All non-empty blocks of one version in one shard. Blocks that did not change are shared with other versions.
#[derive(Default)]
pub struct ResidentVersion {
    blocks: Blocks,
    /// The block IDs in ascending order, for range queries.
    sorted_ids: Vec<BlockId>,
    /// A faster hash index of the same numbers. It is built only for sparse lists, which fit in memory twice.
    quotient_table: Option<QuotientTable>,
    totals: Totals,
}

/// A list gets a quotient table if it averages at most this many numbers per block. The table then takes up to 341
/// bytes per block.
const SPARSE_THRESHOLD: u64 = 64;
/// In bytes.
const HALF_CACHE_LINE: usize = 32;

/// The checksum and size of a version, updated along with its blocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Totals {
    checksum: u64,
    numbers: u64,
    bytes: u64,
}

// === impl ResidentVersion ===

impl ResidentVersion {
    /// Builds a version from its blocks, skipping empty ones.
    pub fn new(blocks: impl IntoIterator<Item = (BlockId, Block)>) -> ResidentVersion {
        let blocks: HashMap<_, _, _> = blocks.into_iter().filter(|(_, block)| !block.is_empty()).collect();
        let sorted_ids = sort_ids(&blocks);
        let mut totals = Totals::default();
        blocks.iter().for_each(|(id, block)| totals.add(*id, block));
        ResidentVersion::assemble(blocks, sorted_ids, totals)
    }

    /// Returns a copy with `changes` applied, where an empty block is a deletion. Only the changed blocks are read for
    /// the totals, but a sparse version's quotient table is rebuilt.
    pub fn with_changes<'a>(&self, changes: impl Iterator<Item = (&'a BlockId, &'a Block)>) -> ResidentVersion {
        let (mut blocks, mut sorted_ids, mut totals) = (self.blocks.clone(), self.sorted_ids.clone(), self.totals);
        let mut ids_changed = false;
        for (id, block) in changes {
            let old = if block.is_empty() { blocks.remove(id) } else { blocks.insert(*id, block.clone()) }
                .unwrap_or_default();
            ids_changed |= old.is_empty() != block.is_empty();
            totals.remove(*id, &old);
            totals.add(*id, block);
        }
        if ids_changed {
            sorted_ids = sort_ids(&blocks);
        }
        ResidentVersion::assemble(blocks, sorted_ids, totals)
    }

    fn assemble(blocks: Blocks, sorted_ids: Vec<BlockId>, totals: Totals) -> ResidentVersion {
        let sparse = totals.numbers <= sorted_ids.len() as u64 * SPARSE_THRESHOLD;
        let sorted = sorted_ids.iter().map(|id| (*id, &blocks[id]));
        let quotient_table = if sparse { QuotientTable::new(totals.numbers, sorted) } else { None };
        ResidentVersion { blocks, sorted_ids, quotient_table, totals }
    }

    /// Allocates a buffer for the probes of `count` numbers.
    pub fn probe_buffer(&self, count: usize) -> Vec<Probe> {
        Vec::with_capacity(if self.quotient_table.is_some() { count } else { 0 })
    }

    /// Appends a probe for each number and prefetches its bucket. Does nothing if there is no quotient table.
    #[inline]
    pub fn prefetch(&self, numbers: &[PhoneNumber], probes: &mut Vec<Probe>) {
        self.quotient_table.iter().for_each(|quotient_table| quotient_table.prefetch(numbers, probes));
    }

    /// Returns one bit per number, which is set if the list contains it.
    pub fn lookup(&self, numbers: &[PhoneNumber]) -> Bits {
        let mut probes = self.probe_buffer(numbers.len());
        self.prefetch(numbers, &mut probes);
        self.lookup_probed(numbers, &probes)
    }

    /// Like [`Self::lookup`], using the probes from [`Self::prefetch`].
    pub fn lookup_probed(&self, numbers: &[PhoneNumber], probes: &[Probe]) -> Bits {
        let Some(quotient_table) = &self.quotient_table else {
            return Bits::from_chunks(numbers, |chunk| self.lookup_in_blocks(chunk));
        };
        assert_eq!(probes.len(), numbers.len(), "each number has a probe");
        let mut probes = probes.chunks(CHUNK_LEN);
        Bits::from_chunks(numbers, |chunk| {
            let ProbeResults { present, uncertain } = quotient_table.look_up(probes.next().unwrap_or_default());
            ones(uncertain)
                .filter(|index| self.contains(chunk[*index]))
                .fold(present, |present, index| present | 1 << index)
        })
    }

    /// Looks up a single number in its block.
    fn contains(&self, number: PhoneNumber) -> bool {
        self.block(number.block()).is_some_and(|block| block.contains(number.line()))
    }

    /// Finds all blocks, then prefetches all lines, then reads them, so that the cache misses overlap. Consecutive
    /// numbers in the same block share one table lookup.
    fn lookup_in_blocks(&self, numbers: &[PhoneNumber]) -> u64 {
        let mut blocks = [None; CHUNK_LEN];
        let mut previous = None;
        for (block, number) in blocks.iter_mut().zip(numbers) {
            let id = number.block();
            *block = match previous {
                Some((previous_id, block)) if previous_id == id => block,
                _ => self.blocks.get(&id),
            };
            previous = Some((id, *block));
        }
        // Sorted numbers within one block touch only a few consecutive cache lines, so they need no prefetch.
        if numbers.first().map(|number| number.block()) != numbers.last().map(|number| number.block()) {
            for (block, number) in blocks.iter().zip(numbers) {
                block.iter().for_each(|block| prefetch_line(block, number.line()));
            }
        }
        let is_listed = |(block, number): (&Option<&Block>, &PhoneNumber)| {
            block.is_some_and(|block: &Block| block.contains(number.line()))
        };
        blocks.iter().zip(numbers).map(is_listed).rev().fold(0, |bits, is_listed| bits << 1 | u64::from(is_listed))
    }

    /// A block, if it is not empty.
    pub fn block(&self, id: BlockId) -> Option<&Block> {
        self.blocks.get(&id)
    }

    /// The non-empty blocks of a range, in order.
    pub fn range(&self, first: BlockId, last: BlockId) -> &[BlockId] {
        let from = self.sorted_ids.partition_point(|id| *id < first);
        let to = self.sorted_ids.partition_point(|id| *id <= last);
        self.sorted_ids.get(from..to).unwrap_or(&[])
    }

    /// The checksum and the count of numbers, for comparing replicas.
    pub fn summary(&self) -> SealSummary {
        SealSummary { checksum: self.totals.checksum, numbers: self.totals.numbers }
    }

    /// The number of blocks.
    pub fn len(&self) -> usize {
        self.sorted_ids.len()
    }

    /// Whether the version contains no numbers.
    pub fn is_empty(&self) -> bool {
        self.sorted_ids.is_empty()
    }

    /// The size of the blocks. The quotient table is excluded, because it is derived from them and never transferred.
    pub fn bytes(&self) -> u64 {
        self.totals.bytes
    }
}

/// Prefetches the bytes that a lookup of `line` reads first: its bit in a dense block, or the area around its
/// interpolated position in a sparse one.
#[inline]
fn prefetch_line(block: &Block, line: u16) {
    let bytes = block.as_bytes();
    let index = bytes.len() * usize::from(line) / usize::from(LINES);
    let margin = if block.is_dense() { 0 } else { HALF_CACHE_LINE };
    prefetch::to_l1(bytes, index.saturating_sub(margin));
    prefetch::to_l1(bytes, index + margin);
}

fn sort_ids(blocks: &Blocks) -> Vec<BlockId> {
    let mut sorted_ids: Vec<BlockId> = blocks.keys().copied().collect();
    sorted_ids.sort_unstable();
    sorted_ids
}

// === impl Totals ===

impl Totals {
    /// An empty block counts as absent.
    fn add(&mut self, id: BlockId, block: &Block) {
        if !block.is_empty() {
            self.checksum = self.checksum.wrapping_add(block.checksum(id));
            self.numbers += block.len() as u64;
            self.bytes += block.as_bytes().len() as u64;
        }
    }

    /// Subtracts a block that was added earlier.
    fn remove(&mut self, id: BlockId, block: &Block) {
        if !block.is_empty() {
            self.checksum = self.checksum.wrapping_sub(block.checksum(id));
            self.numbers -= block.len() as u64;
            self.bytes -= block.as_bytes().len() as u64;
        }
    }
}

/// Block IDs are consecutive integers, so one multiplication spreads them well. SipHash would cost more than the bit
/// test.
#[derive(Clone, Copy, Default)]
pub struct BlockHasher(u64);

impl Hasher for BlockHasher {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u64(u64::from(*byte));
        }
    }

    #[inline]
    fn write_u64(&mut self, value: u64) {
        self.0 = (self.0 ^ value).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.0 ^= self.0 >> 32;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use dnc_core::number::block::BlockBuilder;
    use dnc_core::number::generate::mix;
    use proptest::prelude::*;

    use super::*;

    fn block(lines: &[u16]) -> Block {
        let mut builder = BlockBuilder::default();
        for line in lines {
            builder.insert(*line).expect("the last four digits of a number");
        }
        builder.build()
    }

    fn number(value: u64) -> PhoneNumber {
        PhoneNumber::from_u64(value).expect("a number")
    }

    #[test]
    fn results_keep_input_order_across_chunks() {
        let resident =
            ResidentVersion::new((0..10).map(|index| (BlockId(1_201_555 + index), block(&[index as u16, 900]))));
        let queried: Vec<PhoneNumber> =
            (0..1_000u64).map(|index| number((1_201_550 + index % 20) * 10_000 + index / 20)).collect();
        // Sorted input has runs within the same block, whether or not that block exists. The unsorted input has none.
        let mut sorted = queried.clone();
        sorted.sort_unstable_by_key(|number| number.to_u64());
        for queried in [queried, sorted] {
            let present = resident.lookup(&queried);
            assert_eq!(present.len(), queried.len());
            for (index, number) in queried.iter().enumerate() {
                assert_eq!(present.get(index), resident.contains(*number), "{index}");
            }
            assert_eq!(present.ones().count(), 10);
        }
    }

    #[test]
    fn quotient_table_matches_blocks_before_and_after_changes() {
        let lines =
            |id: u64, count: u64| (0..count).map(|index| (mix(id << 8 | index) % 10_000) as u16).collect::<Vec<_>>();
        let before = ResidentVersion::new((1_201_200..1_201_700).map(|id| (BlockId(id), block(&lines(id, id % 90)))));
        let changes: Vec<_> = (1_201_000..1_201_300).map(|id| (BlockId(id), block(&lines(id + 1, id % 70)))).collect();
        let after = before.with_changes(changes.iter().map(|(id, block)| (id, block)));
        for resident in [before, after] {
            assert!(resident.quotient_table.is_some());
            let listed = resident
                .sorted_ids
                .iter()
                .flat_map(|id| resident.blocks[id].iter().map(|line| id.0 * 10_000 + u64::from(line)));
            let queried: Vec<PhoneNumber> = listed.flat_map(|listed| [listed, listed + 1]).map(number).collect();
            let present = resident.lookup(&queried);
            let mismatches =
                (0..queried.len()).filter(|index| present.get(*index) != resident.contains(queried[*index]));
            assert_eq!(mismatches.count(), 0);
            assert!(present.ones().count() as u64 >= resident.summary().numbers);
        }
    }

    #[test]
    fn with_changes_leaves_original_unchanged() {
        let before = ResidentVersion::new([
            (BlockId(1_201_555), block(&[100, 101])),
            (BlockId(1_201_556), block(&[7])),
            (BlockId(1_201_557), block(&[])),
        ]);
        let changes = [(BlockId(1_201_556), block(&[])), (BlockId(1_201_558), block(&[9]))];
        let after = before.with_changes(changes.iter().map(|(id, block)| (id, block)));
        let queried = [12_015_560_007, 12_015_560_008, 12_015_580_009, 12_015_550_101].map(number);
        assert_eq!(before.lookup(&queried).ones().collect::<Vec<_>>(), [0, 3]);
        assert_eq!(after.lookup(&queried).ones().collect::<Vec<_>>(), [2, 3]);
        assert_eq!(after.range(BlockId(1_201_556), BlockId(1_201_999)), [BlockId(1_201_558)]);
        assert_eq!(after.summary().numbers, 3);
        assert_ne!(after.summary(), before.summary());
        let same = ResidentVersion::new([(BlockId(1_201_558), block(&[9])), (BlockId(1_201_555), block(&[101, 100]))]);
        assert_eq!(same.summary(), after.summary());
    }

    type Model = BTreeMap<u64, BTreeSet<u16>>;

    fn blocks(model: &Model) -> Vec<(BlockId, Block)> {
        let lines = |lines: &BTreeSet<u16>| lines.iter().copied().collect::<Vec<u16>>();
        model.iter().map(|(id, block_lines)| (BlockId(*id), block(&lines(block_lines)))).collect()
    }

    fn model() -> impl Strategy<Value = Model> {
        proptest::collection::btree_map(0u64..30, proptest::collection::btree_set(0u16..10_000, 0..4), 0..20)
    }

    proptest! {
        #[test]
        fn incremental_build_equals_full_build(
            first in model(), changes in proptest::collection::vec(model(), 0..5),
        ) {
            let mut content = first;
            let mut incremental = ResidentVersion::new(blocks(&content));
            for changed in changes {
                incremental = incremental.with_changes(blocks(&changed).iter().map(|(id, block)| (id, block)));
                content.extend(changed);
                let expected = ResidentVersion::new(blocks(&content));
                prop_assert_eq!(incremental.totals, expected.totals);
                prop_assert_eq!(&incremental.sorted_ids, &expected.sorted_ids);
                prop_assert_eq!(&incremental.blocks, &expected.blocks);
            }
        }
    }
}
