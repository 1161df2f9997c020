//! A synthetic National DNC list, with numbers distributed by population.
//!
//! An area code's weight is its state's population divided by the state's area code count, times a random factor from
//! 0.5 to 1.5. Of its exchanges (200 to 999, except N11 and the fictional 555), 7 in 8 are in use, a few nearly full
//! and many nearly empty. An area code and an exchange form a block of 10,000 lines, and the list's numbers are
//! apportioned to blocks by weight.
//!
//! A block with `n` numbers lists the first `n` lines of its own keyed permutation. So only a count per block is
//! stored, and no number appears twice.

use super::permutation::Permutation;
use super::random::{Random, mix};
use super::states::STATES;
use crate::number::PhoneNumber;

/// The maximum list size: about 4 times the national registry.
pub const MAX_NUMBERS: u64 = 1_000_000_000;

/// The number of lines (last 4 digits) per block.
const LINES: u64 = 10_000;
/// Every block keeps at least one unlisted line.
const MAX_PER_BLOCK: u64 = LINES - 1;
/// How many of every 8 exchanges are in use.
const EIGHTHS_IN_USE: u64 = 7;
/// The fixed-point shift. Weights are below 2^WEIGHT_BITS, so raising `factor` by 1 raises
/// `(factor * weight) >> WEIGHT_BITS` by at most 1.
const WEIGHT_BITS: u32 = 40;

/// Domains for `derive_key`, so that each kind of random choice is independent.
const AREA_DOMAIN: u64 = 1;
const BLOCK_DOMAIN: u64 = 2;
const LINES_DOMAIN: u64 = 3;
const REMAINDER_DOMAIN: u64 = 4;
const ORDER_DOMAIN: u64 = 5;

/// A synthetic list of distinct US numbers. It takes a few megabytes regardless of its length.
#[derive(Clone, Debug)]
pub struct NationalList {
    seed: u64,
    /// The non-empty blocks (area code and exchange), in ascending order.
    blocks: Vec<u32>,
    /// The list index of each block's first number, followed by the list's length.
    starts: Vec<u64>,
    /// The pseudorandom order of the whole list.
    order: Permutation,
}

/// The requested list size is out of range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a list must have 1 to {MAX_NUMBERS} numbers")]
pub struct ListSizeError;

// === impl NationalList ===

impl NationalList {
    /// Generates a list of `numbers` numbers. The same arguments produce the same list on every machine.
    pub fn new(seed: u64, numbers: u64) -> Result<Self, ListSizeError> {
        if !(1..=MAX_NUMBERS).contains(&numbers) {
            return Err(ListSizeError);
        }
        let weights = weights(seed);
        let counts = apportion(seed, numbers, &weights);
        let mut list = Self {
            seed,
            blocks: Vec::new(),
            starts: Vec::new(),
            order: Permutation::new(derive_key(seed, ORDER_DOMAIN, 0), numbers),
        };
        let mut start = 0;
        for ((block, _), count) in weights.iter().zip(counts).filter(|(_, count)| *count > 0) {
            list.blocks.push(*block);
            list.starts.push(start);
            start += count;
        }
        debug_assert_eq!(start, numbers);
        list.starts.push(start);
        Ok(list)
    }

    /// The length of the list.
    pub fn numbers(&self) -> u64 {
        self.starts.last().copied().unwrap_or(0)
    }

    /// All numbers in ascending order.
    pub fn ascending(&self) -> impl Iterator<Item = PhoneNumber> + '_ {
        self.blocks.iter().zip(self.starts.windows(2)).flat_map(|(block, bounds)| {
            let lines = self.line_permutation(*block);
            let mut listed: Vec<u64> = (0..bounds[1] - bounds[0]).map(|rank| lines.permute(rank)).collect();
            listed.sort_unstable();
            listed.into_iter().map(|line| number(*block, line))
        })
    }

    /// All numbers in pseudorandom order.
    pub fn shuffled(&self) -> impl Iterator<Item = PhoneNumber> + '_ {
        (0..self.numbers()).map(|index| self.number(index))
    }

    /// Picks a listed number uniformly at random.
    pub fn hit(&self, rng: &mut Random) -> PhoneNumber {
        self.number(rng.below(self.numbers()))
    }

    /// Picks an unlisted number, with the same distribution over blocks as the listed ones.
    pub fn miss(&self, rng: &mut Random) -> PhoneNumber {
        let (index, _) = self.locate(rng.below(self.numbers()));
        let listed = self.starts[index + 1] - self.starts[index];
        let rank = listed + rng.below(LINES - listed);
        number(self.blocks[index], self.line_permutation(self.blocks[index]).permute(rank))
    }

    /// The number at `index` in the shuffled order.
    fn number(&self, index: u64) -> PhoneNumber {
        let (block, rank) = self.locate(self.order.permute(index));
        number(self.blocks[block], self.line_permutation(self.blocks[block]).permute(rank))
    }

    /// Maps a list index to an index into `blocks` and the rank within that block.
    fn locate(&self, list_index: u64) -> (usize, u64) {
        let index = self.starts.partition_point(|start| *start <= list_index) - 1;
        (index, list_index - self.starts[index])
    }

    fn line_permutation(&self, block: u32) -> Permutation {
        Permutation::new(derive_key(self.seed, LINES_DOMAIN, block.into()), LINES)
    }
}

fn derive_key(seed: u64, domain: u64, value: u64) -> u64 {
    mix(seed ^ mix(domain << 32 | value))
}

/// `block` must be a dialable area code and exchange.
fn number(block: u32, line: u64) -> PhoneNumber {
    PhoneNumber::from_national(u64::from(block) * LINES + line, 1).expect("ten digits")
}

/// The blocks in use, in ascending order, each with its weight.
fn weights(seed: u64) -> Vec<(u32, u64)> {
    let mut areas: Vec<(u16, u64)> = Vec::new();
    for state in &STATES {
        for area in state.areas {
            let factor = 512 + (derive_key(seed, AREA_DOMAIN, u64::from(*area)) >> 54);
            areas.push((*area, state.population * factor / state.areas.len() as u64));
        }
    }
    areas.sort_unstable();
    let exchanges =
        |area: u16| (200..1_000).filter(|ex| ex % 100 != 11 && *ex != 555).map(move |ex| u32::from(area) * 1_000 + ex);
    areas
        .into_iter()
        .flat_map(|(area, population)| exchanges(area).map(move |block| (block, population)))
        .filter_map(|(block, population)| {
            let hash = derive_key(seed, BLOCK_DOMAIN, block.into());
            // Squaring a uniform value makes most results small. `occupancy` is below 2^17, and `population` is below
            // 2^23.
            let occupancy = (hash >> 48).pow(2) >> 16;
            (hash & 7 < EIGHTHS_IN_USE).then_some((block, population * (occupancy + 1)))
        })
        .collect()
}

/// Apportions `numbers` to blocks by weight, up to `MAX_PER_BLOCK` each. Scales all weights by one factor, rounds down,
/// and distributes the remainder one number at a time.
fn apportion(seed: u64, numbers: u64, weights: &[(u32, u64)]) -> Vec<u64> {
    let scale = |factor: u64, weight: u64| {
        let share = (u128::from(factor) * u128::from(weight)) >> WEIGHT_BITS;
        u64::try_from(share).map_or(MAX_PER_BLOCK, |share| share.min(MAX_PER_BLOCK))
    };
    let total = |factor: u64| weights.iter().map(|(_, weight)| scale(factor, *weight)).sum::<u64>();
    // Binary search for the largest factor whose total does not exceed `numbers`.
    let (mut low, mut high) = (0, 1 << 60);
    while high - low > 1 {
        let middle = low + (high - low) / 2;
        if total(middle) <= numbers { low = middle } else { high = middle }
    }
    let mut counts: Vec<u64> = weights.iter().map(|(_, weight)| scale(low, *weight)).collect();
    let mut remainder = numbers - counts.iter().sum::<u64>();
    let order = Permutation::new(derive_key(seed, REMAINDER_DOMAIN, 0), weights.len() as u64);
    // One pass is enough: the next higher factor would add at most 1 to each block.
    for index in (0..weights.len() as u64).map(|rank| order.permute(rank) as usize) {
        if remainder > 0 && counts[index] < MAX_PER_BLOCK {
            counts[index] += 1;
            remainder -= 1;
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, HashSet};

    use super::*;

    #[test]
    fn list_has_requested_size_without_duplicates() {
        for numbers in [1, 2, 999, 300_000] {
            let list = NationalList::new(7, numbers).expect("in range");
            let ascending: Vec<PhoneNumber> = list.ascending().collect();
            assert_eq!((list.numbers(), ascending.len() as u64), (numbers, numbers));
            assert!(ascending.is_sorted_by(|a, b| a < b));
            let shuffled: HashSet<PhoneNumber> = list.shuffled().collect();
            assert_eq!(shuffled, ascending.into_iter().collect());
        }
    }

    #[test]
    fn largest_lists_are_apportioned_exactly() {
        for numbers in [258_500_000, MAX_NUMBERS] {
            let list = NationalList::new(1, numbers).expect("in range");
            assert_eq!(list.numbers(), numbers);
            assert!(list.starts.windows(2).all(|bounds| (1..=MAX_PER_BLOCK).contains(&(bounds[1] - bounds[0]))));
            // The first, middle and last numbers of the shuffled order exist and are dialable.
            for index in [0, numbers / 2, numbers - 1] {
                PhoneNumber::parse(&list.number(index).to_string()).expect("a number");
            }
        }
        assert_eq!(NationalList::new(1, 0).err(), Some(ListSizeError));
        assert_eq!(NationalList::new(1, MAX_NUMBERS + 1).err(), Some(ListSizeError));
    }

    #[test]
    fn numbers_are_dialable_and_avoid_555() {
        let list = NationalList::new(3, 200_000).expect("in range");
        for number in list.ascending() {
            assert_eq!(PhoneNumber::parse(&number.to_string()), Ok(number));
            assert_ne!(number.block().0 % 1_000, 555);
        }
    }

    #[test]
    fn seed_determines_list() {
        let generate = |seed| NationalList::new(seed, 1_000).expect("in range").shuffled().collect::<Vec<_>>();
        assert_eq!(generate(1), generate(1));
        assert_ne!(generate(1), generate(2));
    }

    #[test]
    fn hits_are_on_the_list_and_misses_are_not() {
        for numbers in [5, 100_000] {
            let list = NationalList::new(7, numbers).expect("in range");
            let listed: HashSet<PhoneNumber> = list.ascending().collect();
            let mut rng = Random::new(1);
            for _ in 0..2_000 {
                assert!(listed.contains(&list.hit(&mut rng)));
                assert!(!listed.contains(&list.miss(&mut rng)));
            }
        }
    }

    #[test]
    fn distribution_follows_population() {
        let list = NationalList::new(1, 2_000_000).expect("in range");
        let mut by_area: BTreeMap<u64, u64> = BTreeMap::new();
        list.ascending().for_each(|number| *by_area.entry(number.block().0 / 1_000 - 1_000).or_default() += 1);
        assert_eq!(by_area.len(), STATES.iter().map(|state| state.areas.len()).sum::<usize>());
        let population: u64 = STATES.iter().map(|state| state.population).sum();
        for state in &STATES {
            let numbers: u64 = state.areas.iter().map(|area| by_area[&u64::from(*area)]).sum();
            let expected = 2_000_000 * state.population / population;
            assert!((expected / 3..expected * 2).contains(&numbers), "got {numbers}, expected about {expected}");
        }
    }

    #[test]
    fn output_is_stable() {
        let list = NationalList::new(1, 1_000_000).expect("in range");
        let first: Vec<u64> = list.shuffled().take(3).map(PhoneNumber::to_u64).collect();
        let lowest: Vec<u64> = list.ascending().take(3).map(PhoneNumber::to_u64).collect();
        assert_eq!(first, [18_644_795_882, 17_198_226_259, 19_044_343_621]);
        assert_eq!(lowest, [12_012_007_193, 12_012_008_886, 12_012_009_725]);
    }
}
