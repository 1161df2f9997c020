//! A hash set that tests whether a sparse list contains a number with a single cache miss.
//!
//! A lookup by block goes from a table to a block to its content, and each step waits for memory. Here, numbers are
//! hashed into buckets of one cache line each, using quotienting (J. G. Cleary, "Compact hash tables using
//! bidirectional linear probing", IEEE Transactions on Computers, 1984). The hash is a bijection. The bucket index
//! implies its high bits and the bucket stores the rest, so there are no false positives.

use dnc_core::base::bits::CHUNK_LEN;
use dnc_core::number::PhoneNumber;
use dnc_core::number::block::{Block, BlockId, LINES};
use wide::u8x16;

use super::prefetch;

/// A list's numbers must be less than 2^34 apart. That holds within a country whose numbers all have the same length.
const DOMAIN_BITS: u32 = 34;
const DOMAIN: u64 = 1 << DOMAIN_BITS;
/// The capacity of a bucket.
const SLOTS: usize = 21;
/// Average numbers per bucket. At this load, 1 bucket in 160 overflows.
const AVERAGE_LOAD: usize = 12;
/// Marks a bucket in which at least one number did not fit.
const OVERFLOWED: u8 = 1 << 7;
/// With at least this many buckets, a 24-bit tag distinguishes all hashes of a bucket from each other and from those
/// just before it.
const MIN_BUCKETS: usize = (1 << (DOMAIN_BITS - 24)) + 1;
/// The tag used for an out-of-range number, which is probed in the empty sentinel bucket.
const OUT_OF_RANGE_TAG: Tag = [0; 3];

/// A compact set of numbers. It omits those that overflow their bucket.
pub struct QuotientTable {
    /// The lowest number that the table can contain.
    base: u64,
    /// The number of buckets, excluding the empty sentinel at the end.
    bucket_count: usize,
    buckets: Vec<Bucket>,
}

/// The tags of a bucket's numbers, stored as 3 arrays: all first bytes, all second bytes and all third bytes.
#[repr(align(64))]
struct Bucket {
    tags: [[u8; SLOTS]; 3],
    /// The number of used slots, or [`OVERFLOWED`].
    used: u8,
}

/// The low 24 bits of a hash, little-endian.
type Tag = [u8; 3];

/// The bucket and tag of a number. It reveals the phone number, so it does not implement `Debug`.
#[derive(Clone, Copy)]
pub struct Probe {
    bucket: u32,
    tag: Tag,
}

/// Lookup results, with one bit per number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProbeResults {
    /// The numbers that are in the list.
    pub present: u64,
    /// The numbers that were not found, but may be in the list because their bucket overflowed.
    pub uncertain: u64,
}

// === impl QuotientTable ===

impl QuotientTable {
    /// Builds a table from `blocks`, which must be in ascending order and contain `count` numbers in total. A block
    /// covers 10,000 numbers, and stores the last four digits (the *line*) of each listed one. Returns `None` if there
    /// are too few numbers for tags to be unique, or if they are too far apart.
    pub fn new<'a, B>(count: u64, blocks: B) -> Option<QuotientTable>
    where
        B: DoubleEndedIterator<Item = (BlockId, &'a Block)> + Clone,
    {
        let bucket_count = usize::try_from(count).ok()? / AVERAGE_LOAD;
        let (first, last) = (blocks.clone().next()?.0.0, blocks.clone().next_back()?.0.0);
        if bucket_count < MIN_BUCKETS || last - first >= DOMAIN / u64::from(LINES) {
            return None;
        }
        let base = first.checked_mul(u64::from(LINES))?;
        let mut table = QuotientTable {
            base,
            bucket_count,
            buckets: (0..=bucket_count).map(|bucket| Bucket::empty(bucket, bucket_count)).collect(),
        };
        let mut hashes = Vec::new();
        for (BlockId(id), block) in blocks {
            hashes.extend(block.iter().map(|line| scatter((id - first) * u64::from(LINES) + u64::from(line))));
            if hashes.len() >= CHUNK_LEN {
                table.insert_all(&mut hashes);
            }
        }
        table.insert_all(&mut hashes);
        Some(table)
    }

    /// Moves `hashes` into the table. Their buckets are prefetched first, so that the cache misses overlap.
    fn insert_all(&mut self, hashes: &mut Vec<u64>) {
        hashes.iter().for_each(|hash| prefetch::to_l1(&self.buckets, self.bucket_index(*hash)));
        for hash in hashes.drain(..) {
            let bucket = self.bucket_index(hash);
            self.buckets[bucket].insert(hash);
        }
    }

    /// Appends a probe for each number and prefetches its bucket.
    #[inline]
    pub fn prefetch(&self, numbers: &[PhoneNumber], probes: &mut Vec<Probe>) {
        probes.extend(numbers.iter().map(|number| {
            let offset = number.to_u64().wrapping_sub(self.base);
            let hash = scatter(offset);
            let (bucket, tag) = if offset < DOMAIN {
                (self.bucket_index(hash), tag(hash))
            } else {
                (self.bucket_count, OUT_OF_RANGE_TAG)
            };
            prefetch::to_l1(&self.buckets, bucket);
            Probe { bucket: bucket as u32, tag }
        }));
    }

    /// Looks up at most 64 probes.
    #[inline]
    pub fn look_up(&self, probes: &[Probe]) -> ProbeResults {
        assert!(probes.len() <= CHUNK_LEN, "at most 64 probes fit in the result");
        let (mut present, mut overflowed) = (0, 0);
        for (index, probe) in probes.iter().enumerate() {
            let bucket = &self.buckets[probe.bucket as usize];
            present |= u64::from(bucket.contains(probe.tag)) << index;
            overflowed |= u64::from(bucket.used == OVERFLOWED) << index;
        }
        ProbeResults { present, uncertain: overflowed & !present }
    }

    /// Each bucket covers an equal, contiguous range of hashes.
    #[inline]
    fn bucket_index(&self, hash: u64) -> usize {
        // No overflow: a hash is below 2^34, and a sparse list has fewer than 2^30 buckets.
        (hash.wrapping_mul(self.bucket_count as u64) >> DOMAIN_BITS) as usize
    }
}

// === impl Bucket ===

impl Bucket {
    /// Creates bucket `index` of `buckets`. Unused slots have the tag of the hash just before the bucket's range, which
    /// matches no probe.
    fn empty(index: usize, buckets: usize) -> Bucket {
        let before = ((index as u64 * DOMAIN) / buckets as u64).wrapping_sub(1);
        Bucket { tags: tag(before).map(|byte| [byte; SLOTS]), used: 0 }
    }

    fn insert(&mut self, hash: u64) {
        let slot = usize::from(self.used);
        if slot < SLOTS {
            self.tags.iter_mut().zip(tag(hash)).for_each(|(bytes, byte)| bytes[slot] = byte);
            self.used += 1;
        } else {
            self.used = OVERFLOWED;
        }
    }

    /// Compares all slots, used or not, to avoid a branch that would wait for memory.
    #[inline]
    fn contains(&self, tag: Tag) -> bool {
        let [a, b, c] = tag.map(u8x16::splat);
        // Two overlapping 16-lane comparisons cover all slots.
        let equal = |first: usize| {
            let lanes =
                |bytes: &[u8; SLOTS]| u8x16::from_array(*bytes[first..].first_chunk().expect("16 bytes remain"));
            let [first, second, third] = &self.tags;
            lanes(first).simd_eq(a) & lanes(second).simd_eq(b) & lanes(third).simd_eq(c)
        };
        (equal(0) | equal(SLOTS - 16)).any()
    }
}

#[inline]
fn tag(hash: u64) -> Tag {
    let [a, b, c, ..] = hash.to_le_bytes();
    [a, b, c]
}

/// A bijective hash on values below 2^34. Multiplying by an odd number and an xor-shift are both invertible.
#[inline]
fn scatter(offset: u64) -> u64 {
    let offset = offset.wrapping_mul(0x9e37_79b9_7f4a_7c15) % DOMAIN;
    (offset ^ offset >> (DOMAIN_BITS / 2)).wrapping_mul(0xd6e8_feb8_6659_fd93) % DOMAIN
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use dnc_core::number::block::BlockBuilder;
    use dnc_core::number::generate::Random;
    use proptest::prelude::*;

    use super::*;

    /// Generates `numbers` random numbers in `blocks` blocks starting at `first`, and builds their table.
    fn random_table(seed: u64, first: u64, blocks: u64, numbers: usize) -> (BTreeSet<u64>, Option<QuotientTable>) {
        let mut rng = Random::new(seed);
        let mut listed = BTreeSet::from([first * 10_000]);
        while listed.len() < numbers {
            listed.insert(first * 10_000 + rng.below(blocks * 10_000));
        }
        let all: Vec<u64> = listed.iter().copied().collect();
        let blocks: Vec<(BlockId, Block)> = all
            .chunk_by(|a, b| a / 10_000 == b / 10_000)
            .map(|numbers| {
                let mut builder = BlockBuilder::new();
                numbers.iter().for_each(|number| {
                    builder.insert((number % 10_000) as u16).expect("the last four digits of a number")
                });
                (BlockId(numbers[0] / 10_000), builder.build())
            })
            .collect();
        let table = QuotientTable::new(all.len() as u64, blocks.iter().map(|(id, block)| (*id, block)));
        (listed, table)
    }

    /// The inverse of [`scatter`].
    fn unscatter(hash: u64) -> u64 {
        // Each step of Newton's method doubles the number of correct bits in the inverse.
        let inverse = |odd: u64| (0..5).fold(odd, |x, _| x.wrapping_mul(2u64.wrapping_sub(odd.wrapping_mul(x))));
        let offset = hash.wrapping_mul(inverse(0xd6e8_feb8_6659_fd93)) % DOMAIN;
        (offset ^ offset >> (DOMAIN_BITS / 2)).wrapping_mul(inverse(0x9e37_79b9_7f4a_7c15)) % DOMAIN
    }

    proptest! {
        #[test]
        fn scatter_is_invertible(offset in 0..DOMAIN) {
            prop_assert_eq!(unscatter(scatter(offset)), offset);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]
        #[test]
        fn lookup_is_exact_unless_bucket_overflowed(
            seed in any::<u64>(), first in prop_oneof![Just(1_201_200u64), Just(44_207_946), Just(49_301_234_567)],
            blocks in 100..700_000u64, numbers in MIN_BUCKETS * AVERAGE_LOAD..30_000,
        ) {
            let (listed, table) = random_table(seed, first, blocks, numbers);
            let (table, base) = (table.expect("enough numbers within range"), first * 10_000);
            // Probe each listed number, its neighbor, numbers with the same tag, and out-of-range numbers.
            let similar = |number: u64| {
                let hash = scatter(number - base);
                let same_tag = (1..5).map(move |step| base + unscatter((hash + (step << 24)) % DOMAIN));
                same_tag.chain([number, number + 1, number + DOMAIN, number - DOMAIN.min(number)])
            };
            let queried: Vec<PhoneNumber> =
                listed.iter().flat_map(|number| similar(*number)).filter_map(|number| PhoneNumber::from_u64(number).ok()).collect();
            let mut fallbacks = 0;
            for chunk in queried.chunks(CHUNK_LEN) {
                let mut probes = Vec::new();
                table.prefetch(chunk, &mut probes);
                let ProbeResults { present, uncertain } = table.look_up(&probes);
                prop_assert_eq!(present & uncertain, 0);
                fallbacks += uncertain.count_ones() as usize;
                for (index, number) in chunk.iter().enumerate() {
                    let (present, uncertain) = (present >> index & 1 == 1, uncertain >> index & 1 == 1);
                    let is_listed = listed.contains(&number.to_u64());
                    prop_assert!(present <= is_listed && is_listed <= (present || uncertain));
                    // An out-of-range number never needs the fallback to blocks.
                    prop_assert!(!uncertain || number.to_u64().wrapping_sub(base) < DOMAIN);
                }
            }
            // Fewer than 5% of lookups need the fallback to blocks.
            prop_assert!(fallbacks < queried.len() / 20);
        }
    }

    #[test]
    fn no_table_for_too_few_or_distant_numbers() {
        assert!(random_table(1, 1_201_200, 1_000, MIN_BUCKETS * AVERAGE_LOAD - 1).1.is_none());
        assert!(random_table(1, 1_201_200, 1_000, MIN_BUCKETS * AVERAGE_LOAD).1.is_some());
        assert!(random_table(1, 1_201_200, 2_000_000, MIN_BUCKETS * AVERAGE_LOAD).1.is_none());
    }
}
