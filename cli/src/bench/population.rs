//! A population: a set of synthetic phone numbers, some of which are listed. It is a pure function of a seed, so any
//! process with the seed can tell whether a number is listed without the list files.
//!
//! The scheme must not change:
//! - The area codes are either explicit or the first N US area codes starting at 201.
//! - Each area code has 792 exchanges: 200 to 999, except those that end in 11. An area code and an exchange form a
//!   block of 10,000 line numbers. Blocks are indexed from 0, by area code and then by exchange.
//! - With `numbers` listed numbers in `B` blocks, each block has `numbers / B`, and the first `numbers % B` blocks have
//!   one more.
//! - A block's key is `mix(seed ^ mix(block + 1))`, where `block` is the area code and exchange (201200) and `mix` is
//!   the SplitMix64 finalizer. A permutation under that key (see `permutation`) maps ranks to line numbers. A block
//!   with `k` listed numbers lists ranks 0 to `k - 1`.

use anyhow::{Result, bail, ensure};

use dnc_core::number::area::Area;
use dnc_core::number::generate::{Permutation, Random, mix};
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_load::Query;

/// Line numbers (the last 4 digits) in each block.
pub const LINES_PER_BLOCK: u32 = 10_000;
const EXCHANGES_PER_AREA: u32 = 792;
/// Added to a 10-digit national number to prefix the country code 1.
const COUNTRY_CODE_OFFSET: u64 = 10_000_000_000;

/// A set of generated numbers, some of them listed.
#[derive(Clone, Debug)]
pub struct Population {
    seed: u64,
    areas: Vec<u16>,
    total_listed: u64,
}

/// Parses `--area-codes`: either a count (1 or 2 digits) or a comma-separated list of area codes.
pub fn parse_areas(text: &str) -> Result<Vec<u16>> {
    let parts: Vec<&str> = text.split(',').map(str::trim).collect();
    if let [count] = parts[..]
        && count.len() < 3
    {
        let count: usize = count.parse()?;
        return Ok(us_area_codes().take(count).collect());
    }
    let mut areas = Vec::new();
    for part in parts {
        let code: u16 = part.parse()?;
        ensure!(is_valid_area_code(code), "`{part}` is not an area code from 200 to 989");
        ensure!(!areas.contains(&code), "area code {part} is given twice");
        areas.push(code);
    }
    Ok(areas)
}

fn us_area_codes() -> impl Iterator<Item = u16> {
    let united_states: Jurisdiction = "US".parse().expect("US is a known jurisdiction");
    (201..=989).filter(move |&code| {
        is_valid_area_code(code) && Area::nanp(code).is_ok_and(|area| united_states.contains(area))
    })
}

fn is_valid_area_code(code: u16) -> bool {
    (200..=989).contains(&code) && code / 10 % 10 != 9
}

/// Returns the exchange at `index` within an area code.
fn exchange(index: u32) -> u32 {
    // 200 to 210, then runs of 99 that leave out 211, 311 and so on.
    if index < 11 { 200 + index } else { 212 + index - 11 + (index - 11) / 99 }
}

// === impl Population ===

impl Population {
    /// Spreads `numbers` listed numbers over `areas`. Fails unless at least 1 number is listed and every block keeps an
    /// unlisted one.
    pub fn new(seed: u64, areas: Vec<u16>, numbers: u64) -> Result<Self> {
        let population = Self { seed, areas, total_listed: numbers };
        let capacity = u64::from(population.block_count()) * u64::from(LINES_PER_BLOCK - 1);
        if population.areas.is_empty() || numbers == 0 || numbers > capacity {
            bail!(
                "{} area codes can hold 1 to {capacity} listed numbers, not {numbers}; change --area-codes or --numbers",
                population.areas.len()
            );
        }
        Ok(population)
    }

    /// The area codes, in the order given.
    pub fn areas(&self) -> &[u16] {
        &self.areas
    }

    /// How many numbers are listed.
    pub fn total_listed(&self) -> u64 {
        self.total_listed
    }

    /// Picks a listed number uniformly at random.
    pub fn random_listed(&self, rng: &mut Random) -> Query {
        let (per_block, larger_blocks) = self.distribution();
        let index = rng.below(self.total_listed);
        let in_larger_blocks = larger_blocks * (per_block + 1);
        let (block, rank) = match index.checked_sub(in_larger_blocks) {
            None => (index / (per_block + 1), index % (per_block + 1)),
            Some(rest) => (larger_blocks + rest / per_block, rest % per_block),
        };
        self.query_at(block as u32, rank as u32)
    }

    /// Picks a random unlisted number from a random block.
    pub fn random_unlisted(&self, rng: &mut Random) -> Query {
        let block = rng.below(u64::from(self.block_count())) as u32;
        let listed = u64::from(self.listed_count(block));
        let rank = listed + rng.below(u64::from(LINES_PER_BLOCK) - listed);
        self.query_at(block, rank as u32)
    }

    /// The listed 10-digit numbers of one area code, ascending.
    pub fn listed_in(&self, area_index: usize) -> impl Iterator<Item = u64> + '_ {
        let first = area_index as u32 * EXCHANGES_PER_AREA;
        (first..first + EXCHANGES_PER_AREA).flat_map(|block| {
            let permutation = self.permutation(block);
            let mut lines: Vec<u64> =
                (0..u64::from(self.listed_count(block))).map(|rank| permutation.permute(rank)).collect();
            lines.sort_unstable();
            let base = self.prefix(block) * u64::from(LINES_PER_BLOCK);
            lines.into_iter().map(move |line| base + line)
        })
    }

    fn query_at(&self, block: u32, rank: u32) -> Query {
        let line = self.permutation(block).permute(u64::from(rank));
        let national = self.prefix(block) * u64::from(LINES_PER_BLOCK) + line;
        Query { digits: COUNTRY_CODE_OFFSET + national, listed: rank < self.listed_count(block) }
    }

    fn permutation(&self, block: u32) -> Permutation {
        Permutation::new(mix(self.seed ^ mix(self.prefix(block) + 1)), u64::from(LINES_PER_BLOCK))
    }

    /// Returns the block's area code and exchange as 6 digits.
    fn prefix(&self, block: u32) -> u64 {
        u64::from(self.areas[(block / EXCHANGES_PER_AREA) as usize]) * 1_000
            + u64::from(exchange(block % EXCHANGES_PER_AREA))
    }

    fn block_count(&self) -> u32 {
        // At most 711 area codes.
        self.areas.len() as u32 * EXCHANGES_PER_AREA
    }

    fn listed_count(&self, block: u32) -> u32 {
        let (per_block, larger_blocks) = self.distribution();
        (per_block + u64::from(u64::from(block) < larger_blocks)) as u32
    }

    /// Returns the base count of listed numbers per block, and how many blocks have one more.
    fn distribution(&self) -> (u64, u64) {
        let blocks = u64::from(self.block_count());
        (self.total_listed / blocks, self.total_listed % blocks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exchanges_skip_n11_codes() {
        let expected: Vec<u32> = (200..1_000).filter(|exchange| exchange % 100 != 11).collect();
        assert_eq!((0..EXCHANGES_PER_AREA).map(exchange).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn lists_exactly_the_requested_count() {
        for numbers in [1, 791, 792, 100_001] {
            let population = Population::new(7, vec![201, 305], numbers).unwrap();
            let listed: Vec<u64> = (0..2).flat_map(|index| population.listed_in(index)).collect();
            assert!(listed.is_sorted_by(|a, b| a < b));
            assert_eq!(listed.len() as u64, numbers);
        }
    }

    #[test]
    fn hits_are_in_the_lists_and_misses_are_not() {
        for numbers in [5, 50_000, 1_584 * 9_999] {
            let population = Population::new(7, vec![201, 305], numbers).unwrap();
            let listed: Vec<u64> = (0..2).flat_map(|index| population.listed_in(index)).collect();
            assert!(listed.is_sorted_by(|a, b| a < b));
            let mut rng = Random::new(1);
            for _ in 0..1_000 {
                let hit = population.random_listed(&mut rng);
                assert!(hit.listed && listed.binary_search(&(hit.digits - COUNTRY_CODE_OFFSET)).is_ok());
                let miss = population.random_unlisted(&mut rng);
                assert!(!miss.listed && listed.binary_search(&(miss.digits - COUNTRY_CODE_OFFSET)).is_err());
            }
        }
    }

    #[test]
    fn listed_numbers_are_sorted_and_valid() {
        let population = Population::new(3, parse_areas("2").unwrap(), 30_000).unwrap();
        let listed: Vec<u64> = population.listed_in(1).collect();
        assert!(listed.is_sorted());
        for national in listed {
            dnc_core::number::PhoneNumber::parse(&national.to_string()).unwrap();
        }
    }

    #[test]
    fn the_scheme_does_not_change() {
        let population = Population::new(1, vec![201], 1_000_000).unwrap();
        let first: Vec<u64> = population.listed_in(0).take(4).collect();
        let mut rng = Random::new(1);
        let drawn = [population.random_listed(&mut rng).digits, population.random_unlisted(&mut rng).digits];
        assert_eq!(first, [2_012_000_000, 2_012_000_004, 2_012_000_005, 2_012_000_016]);
        assert_eq!(drawn, [12_016_531_358, 12_017_961_664]);
    }

    #[test]
    fn areas_parse_as_count_or_list() {
        assert_eq!(parse_areas("3").unwrap(), [201, 202, 203]);
        assert_eq!(parse_areas("305, 212").unwrap(), [305, 212]);
        assert_eq!(parse_areas("201").unwrap(), [201]);
        for bad in ["0x", "199", "291", "201,201", ""] {
            assert!(parse_areas(bad).is_err(), "{bad}");
        }
        assert!(Population::new(1, parse_areas("1").unwrap(), 792 * 9_999 + 1).is_err());
    }
}
