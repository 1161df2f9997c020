//! Which numbers a sparse list holds, found by one look into memory.
//!
//! The way by blocks goes from a table to a block to its lines, and each step waits for memory. Here numbers are scattered over cells of
//! one cache line each: a compact hash table by quotients (J. G. Cleary, "Compact hash tables using bidirectional linear probing", IEEE
//! Transactions on Computers, 1984). Scattering loses nothing. The cell in which a number comes to lie says most of it, and the cell keeps
//! the rest: what is found is the number, and never one like it.

use dnc_core::bits::CHUNK;
use dnc_core::block::{Block, BlockId, LINES};
use dnc_core::number::PhoneNumber;
use wide::u8x16;

use super::prefetch;

/// The numbers of a list must lie less than 2^34 from each other: those of one country do, where all have the same length.
const DOMAIN_BITS: u32 = 34;
const DOMAIN: u64 = 1 << DOMAIN_BITS;
/// Numbers that a cell has room for.
const SLOTS: usize = 21;
/// Numbers that a cell has on average. One cell in 160 then has more than there is room for.
const FILL: usize = 12;
/// Some number of the cell found no room in it.
const OVERFULL: u8 = 1 << 7;
/// So many cells at least: 24 bits then tell all places of a cell apart, and from those just before it.
const MIN_CELLS: usize = (1 << (DOMAIN_BITS - 24)) + 1;
/// What is looked for in the cell behind the last, which holds nothing, where a number is too far away to be listed.
const NOTHING: Tag = [0; 3];

/// Some numbers, most of them in cells.
pub struct Quotients {
    /// The least number that there may be.
    base: u64,
    /// How many cells share the numbers. There is one more.
    sharing: usize,
    cells: Vec<Cell>,
}

/// What lies in one cell: of each number the tag. All first bytes lie together, and all second, and all third.
#[repr(align(64))]
struct Cell {
    tags: [[u8; SLOTS]; 3],
    /// How many slots are taken, or [`OVERFULL`].
    taken: u8,
}

/// The lowest 24 bits of a place, lowest byte first.
type Tag = [u8; 3];

/// Where a number is looked for. It tells the number, so it has no `Debug`.
#[derive(Clone, Copy)]
pub struct Probe {
    cell: u32,
    tag: Tag,
}

/// What is known of some numbers, a bit for each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Known {
    /// Those that are in the list.
    pub held: u64,
    /// Those that may be: their cells were full.
    pub unsure: u64,
}

// === impl Quotients ===

impl Quotients {
    /// Takes in all numbers of these blocks, ascending; so many there are. `None` if they are too few to be told apart, or too far from
    /// each other.
    pub fn new<'a, B>(numbers: u64, blocks: B) -> Option<Quotients>
    where
        B: DoubleEndedIterator<Item = (BlockId, &'a Block)> + Clone,
    {
        let cells = usize::try_from(numbers).ok()? / FILL;
        let (first, last) = (blocks.clone().next()?.0.0, blocks.clone().next_back()?.0.0);
        if cells < MIN_CELLS || last - first >= DOMAIN / u64::from(LINES) {
            return None;
        }
        let base = first.checked_mul(u64::from(LINES))?;
        let mut made =
            Quotients { base, sharing: cells, cells: (0..=cells).map(|cell| Cell::empty(cell, cells)).collect() };
        for (BlockId(id), block) in blocks {
            for line in block.iter() {
                let place = scatter((id - first) * u64::from(LINES) + u64::from(line));
                let cell = made.cell_of(place);
                made.cells[cell].put(place);
            }
        }
        Some(made)
    }

    /// Says where these numbers are looked for, and has it brought from memory without waiting for it.
    #[inline]
    pub fn seek(&self, numbers: &[PhoneNumber], probes: &mut Vec<Probe>) {
        probes.extend(numbers.iter().map(|number| {
            let near = number.to_u64().wrapping_sub(self.base);
            let place = scatter(near);
            let (cell, tag) = if near < DOMAIN { (self.cell_of(place), tag(place)) } else { (self.sharing, NOTHING) };
            prefetch::to_l1(&self.cells, cell);
            Probe { cell: cell as u32, tag }
        }));
    }

    /// Looks up to 64 numbers up.
    #[inline]
    pub fn look_up(&self, numbers: &[Probe]) -> Known {
        assert!(numbers.len() <= CHUNK, "a bit for each");
        let (mut held, mut full) = (0, 0);
        for (at, probe) in numbers.iter().enumerate() {
            let cell = &self.cells[probe.cell as usize];
            held |= u64::from(cell.has(probe.tag)) << at;
            full |= u64::from(cell.taken == OVERFULL) << at;
        }
        Known { held, unsure: full & !held }
    }

    /// Cells share the places out evenly, in order.
    #[inline]
    fn cell_of(&self, place: u64) -> usize {
        // A place is below 2^34, and of cells there are less than 2^30: a list that needed more would not be sparse.
        (place.wrapping_mul(self.sharing as u64) >> DOMAIN_BITS) as usize
    }
}

// === impl Cell ===

impl Cell {
    /// The cell at this position among so many. In each slot is the place just before the cell, so none of its own is found.
    fn empty(at: usize, cells: usize) -> Cell {
        let before = ((at as u64 * DOMAIN) / cells as u64).wrapping_sub(1);
        Cell { tags: tag(before).map(|byte| [byte; SLOTS]), taken: 0 }
    }

    fn put(&mut self, place: u64) {
        let slot = usize::from(self.taken);
        if slot < SLOTS {
            self.tags.iter_mut().zip(tag(place)).for_each(|(bytes, byte)| bytes[slot] = byte);
            self.taken += 1;
        } else {
            self.taken = OVERFULL;
        }
    }

    /// All slots are compared, whichever are taken: that needs no branch, and a branch would have to wait for memory.
    #[inline]
    fn has(&self, tag: Tag) -> bool {
        let [a, b, c] = tag.map(u8x16::splat);
        // Sixteen at a time; those in the middle twice.
        let equal = |first: usize| {
            let lanes = |bytes: &[u8; SLOTS]| u8x16::from_array(*bytes[first..].first_chunk().expect("as many follow"));
            let [first, second, third] = &self.tags;
            lanes(first).simd_eq(a) & lanes(second).simd_eq(b) & lanes(third).simd_eq(c)
        };
        (equal(0) | equal(SLOTS - 16)).any()
    }
}

#[inline]
fn tag(place: u64) -> Tag {
    let [a, b, c, ..] = place.to_le_bytes();
    [a, b, c]
}

/// Spreads numbers below 2^34 evenly over the same range, no two to one place: multiplying by an odd number and shifting a value into itself
/// can both be undone.
#[inline]
fn scatter(near: u64) -> u64 {
    let near = near.wrapping_mul(0x9e37_79b9_7f4a_7c15) % DOMAIN;
    (near ^ near >> (DOMAIN_BITS / 2)).wrapping_mul(0xd6e8_feb8_6659_fd93) % DOMAIN
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use dnc_core::block::BlockBuilder;
    use dnc_core::generate::Random;
    use proptest::prelude::*;

    use super::*;

    /// So many numbers of these blocks, and the quotients of these.
    fn made(seed: u64, first: u64, blocks: u64, numbers: usize) -> (BTreeSet<u64>, Option<Quotients>) {
        let mut random = Random::new(seed);
        let mut listed = BTreeSet::from([first * 10_000]);
        while listed.len() < numbers {
            listed.insert(first * 10_000 + random.below(blocks * 10_000));
        }
        let all: Vec<u64> = listed.iter().copied().collect();
        let blocks: Vec<(BlockId, Block)> = all
            .chunk_by(|a, b| a / 10_000 == b / 10_000)
            .map(|numbers| {
                let mut builder = BlockBuilder::new();
                numbers.iter().for_each(|number| builder.insert((number % 10_000) as u16).expect("a line"));
                (BlockId(numbers[0] / 10_000), builder.build())
            })
            .collect();
        let quotients = Quotients::new(all.len() as u64, blocks.iter().map(|(id, block)| (*id, block)));
        (listed, quotients)
    }

    /// What [`scatter`] was given.
    fn gather(place: u64) -> u64 {
        // Each step doubles the bits of the inverse that are right (Newton's method).
        let inverse = |odd: u64| (0..5).fold(odd, |x, _| x.wrapping_mul(2u64.wrapping_sub(odd.wrapping_mul(x))));
        let near = place.wrapping_mul(inverse(0xd6e8_feb8_6659_fd93)) % DOMAIN;
        (near ^ near >> (DOMAIN_BITS / 2)).wrapping_mul(inverse(0x9e37_79b9_7f4a_7c15)) % DOMAIN
    }

    proptest! {
        #[test]
        fn no_two_numbers_are_scattered_to_one_place(near in 0..DOMAIN) {
            prop_assert_eq!(gather(scatter(near)), near);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]
        #[test]
        fn a_listed_number_is_held_or_its_cell_is_full_and_no_other_is_held(
            seed in any::<u64>(), first in prop_oneof![Just(1_201_200u64), Just(44_207_946), Just(49_301_234_567)],
            blocks in 100..700_000u64, numbers in MIN_CELLS * FILL..30_000,
        ) {
            let (listed, quotients) = made(seed, first, blocks, numbers);
            let (quotients, base) = (quotients.expect("enough, and near each other"), first * 10_000);
            // The numbers next to a listed one, those of which a cell would keep the same, and those that are too far away.
            let like = |number: u64| {
                let place = scatter(number - base);
                let same = (1..5).map(move |turn| base + gather((place + (turn << 24)) % DOMAIN));
                same.chain([number, number + 1, number + DOMAIN, number - DOMAIN.min(number)])
            };
            let asked: Vec<PhoneNumber> =
                listed.iter().flat_map(|number| like(*number)).filter_map(|number| PhoneNumber::from_u64(number).ok()).collect();
            let mut left = 0;
            for chunk in asked.chunks(CHUNK) {
                let mut probes = Vec::new();
                quotients.seek(chunk, &mut probes);
                let Known { held, unsure } = quotients.look_up(&probes);
                prop_assert_eq!(held & unsure, 0);
                left += unsure.count_ones() as usize;
                for (at, number) in chunk.iter().enumerate() {
                    let (held, unsure) = (held >> at & 1 == 1, unsure >> at & 1 == 1);
                    let is_listed = listed.contains(&number.to_u64());
                    prop_assert!(held <= is_listed && is_listed <= (held || unsure));
                    // What is too far away is never left to the blocks.
                    prop_assert!(!unsure || number.to_u64().wrapping_sub(base) < DOMAIN);
                }
            }
            // It is of use: few are left to the blocks.
            prop_assert!(left < asked.len() / 20);
        }
    }

    #[test]
    fn few_numbers_and_such_as_are_far_from_each_other_have_none() {
        assert!(made(1, 1_201_200, 1_000, MIN_CELLS * FILL - 1).1.is_none());
        assert!(made(1, 1_201_200, 1_000, MIN_CELLS * FILL).1.is_some());
        assert!(made(1, 1_201_200, 2_000_000, MIN_CELLS * FILL).1.is_none());
    }
}
