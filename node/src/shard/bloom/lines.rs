//! A bloom filter of fixed size in which all bits of a number lie in one line of the processor's cache: looking for a
//! number waits for memory once, however large the filter is. That costs a quarter more bits than if they lay anywhere.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use dnc_core::number::PhoneNumber;

use crate::shard::prefetch;

/// Words in a line. A number has one bit in each.
const WORDS: usize = 8;
/// Those that are looked at for every number.
const FIRST_WORDS: usize = 3;
/// Numbers for which one line is made: 24 bits for each, so that one of 11,000 other numbers gets through.
const NUMBERS_IN_LINE: usize = 21;

/// The filter.
pub struct Lines(Box<[Line]>);

#[derive(Default)]
#[repr(align(64))]
struct Line([AtomicU64; WORDS]);

/// Where a number has its bits: the high bits of its hash say in which line, and six for each word which bit of it.
#[derive(Clone, Copy)]
struct Place(u64);

// === impl Lines ===

impl Lines {
    /// An empty filter for so many numbers.
    pub fn new(capacity: usize) -> Lines {
        Lines((0..capacity.div_ceil(NUMBERS_IN_LINE).max(1)).map(|_| Line::default()).collect())
    }

    /// Puts a number in. Whether it seemed to be there before.
    pub fn insert(&self, number: PhoneNumber) -> bool {
        // Each number is put in twice, and a look is cheaper than eight atomic writes.
        if self.contains(number) {
            return true;
        }
        let place = Place::of(number);
        let line = &self.0[place.line(self.0.len())].0;
        let set = |word: usize| line[word].fetch_or(1 << place.bit(word), Ordering::Release) >> place.bit(word);
        (0..WORDS).map(set).fold(1, |all, one| all & one) == 1
    }

    /// Has the line of a number brought from memory, without waiting for it.
    #[inline]
    pub fn fetch(&self, number: PhoneNumber) {
        prefetch::to_l2(&self.0, Place::of(number).line(self.0.len()));
    }

    /// Whether a number may have been put in; if not, it was not.
    #[inline]
    pub fn contains(&self, number: PhoneNumber) -> bool {
        let place = Place::of(number);
        let line = &self.0[place.line(self.0.len())];
        // Three words rule out 49 of 50 other numbers, so that the processor seldom guesses this branch wrong.
        line.has(place, 0..FIRST_WORDS) && line.has_rest(place)
    }

    /// The share of other numbers that gets through once so many are in.
    pub fn false_positives(&self, numbers: usize) -> f64 {
        let mean = numbers as f64 / self.0.len() as f64;
        // How many numbers a line has follows Poisson's distribution.
        let most = (4.0 * mean) as u32 + 40;
        let (mut share, mut free, mut through) = ((-mean).exp(), 1.0, 0.0);
        for in_line in 1..=most {
            share *= mean / f64::from(in_line);
            free *= 63.0 / 64.0;
            through += share * (1.0_f64 - free).powi(WORDS as i32);
        }
        through
    }

    /// Its size.
    pub fn bytes(&self) -> usize {
        std::mem::size_of_val(&*self.0)
    }
}

// === impl Line ===

impl Line {
    /// Whether the bits in these words are all set; without a branch.
    #[inline]
    fn has(&self, place: Place, words: Range<usize>) -> bool {
        words.fold(1, |all, word| all & self.0[word].load(Ordering::Acquire) >> place.bit(word)) == 1
    }

    /// Apart from the loop of a check, which then is short enough for the processor to have many numbers under way.
    #[cold]
    fn has_rest(&self, place: Place) -> bool {
        self.has(place, FIRST_WORDS..WORDS)
    }
}

// === impl Place ===

impl Place {
    /// By the finaliser of SplitMix64 (Steele, Lea and Flood 2014): fixed, well mixed, and cheap.
    #[inline]
    fn of(number: PhoneNumber) -> Place {
        let mut z = number.to_u64().wrapping_add(0x9e37_79b9_7f4a_7c15);
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        Place(z ^ (z >> 31))
    }

    /// Which of so many lines.
    #[inline]
    fn line(self, lines: usize) -> usize {
        ((u128::from(self.0) * lines as u128) >> 64) as usize
    }

    #[inline]
    fn bit(self, word: usize) -> u64 {
        (self.0 >> (6 * word)) & 63
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_is_what_gets_through() {
        let number = |i: u64| PhoneNumber::from_u64(12_010_000_000 + i).expect("a number");
        for (numbers, capacity) in [(20_000, 20_000), (40_000, 20_000)] {
            let filter = Lines::new(capacity);
            for i in 0..numbers {
                filter.insert(number(i));
            }
            assert!((0..numbers).all(|i| filter.contains(number(i))));
            let through = (1_000_000..3_000_000).filter(|i| filter.contains(number(*i))).count() as f64 / 2e6;
            let estimate = filter.false_positives(numbers as usize);
            assert!((0.8..1.25).contains(&(through / estimate)), "{through} of {estimate}");
        }
    }
}
