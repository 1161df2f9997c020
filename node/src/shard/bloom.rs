//! A growable Bloom filter that lets nearly every miss skip the lookup in the index or the store.
//!
//! It has no false negatives for numbers with suppressions or exemptions. Numbers are inserted when their records are
//! written ([`Bloom::insert_around`]). Removed numbers stay in the filter and cost a lookup. The filter grows in the
//! background, normally before its false positive rate reaches 1 in 10,000. While it grows, new numbers go into both
//! the old and the new filter.
//!
//! fastbloom reads and writes its bits with relaxed ordering. That is enough: a number leaves the overlay of unapplied
//! log entries only after its bits are set, and a check reads the overlay before the filter, so the overlay's
//! synchronization orders the two.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arc_swap::{ArcSwap, ArcSwapOption, Guard};
use dnc_core::number::PhoneNumber;
use dnc_core::number::generate::mix;
use dnc_planted::Bug;
use fastbloom::AtomicBloomFilter;
use parking_lot::Mutex;

use super::prefetch;

/// With [`HASHES`], a full filter has one false positive in 15,000 (docs/contributing/adr/0032).
const BITS_PER_NUMBER: usize = 24;

/// Hashes per number. 17 would minimize false positives, but with 7 at most 25% of the bits are set, so most misses end
/// at the first probe.
const HASHES: u32 = 7;

/// Capacity of the smallest filter, in numbers. It takes 384 bytes, so the filters of all shards fit in the CPU cache.
const MIN_CAPACITY: usize = 128;

/// A Bloom filter that can grow while it is in use.
pub struct Bloom {
    current: ArcSwap<FixedFilter>,
    /// The larger replacement filter, while it is being filled.
    growing: ArcSwapOption<FixedFilter>,
    /// Held while filters are swapped. Checks and inserts never take it.
    swap_lock: Mutex<()>,
}

struct FixedFilter {
    filter: AtomicBloomFilter,
    capacity: usize,
    len: AtomicUsize,
    /// Whether it replaced a smaller filter.
    has_grown: bool,
}

/// A reference to the filter that was current when it was taken.
pub struct FilterGuard(Guard<Arc<FixedFilter>>);

/// A larger filter that the caller fills with all numbers that have records.
pub struct GrowingFilter(Arc<FixedFilter>);

/// The size and load of a Bloom filter.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct FilterStats {
    /// Numbers inserted. A number inserted twice may count twice.
    pub numbers: u64,
    /// How many numbers the filter is sized for.
    pub capacity: u64,
    pub false_positive_rate: f64,
    /// The size in bytes.
    pub bytes: u64,
}

// === impl Bloom ===

impl Bloom {
    /// Creates a filter that contains `numbers`, with capacity for twice as many. `dnc_planted` injects bugs in chaos
    /// test builds only.
    pub fn new(numbers: &[PhoneNumber]) -> Bloom {
        let bloom = Bloom::empty(numbers.len());
        if !dnc_planted::is_bug_enabled(Bug::FilterNotFilled) {
            numbers.iter().for_each(|number| bloom.insert(*number));
        }
        bloom
    }

    fn empty(expected: usize) -> Bloom {
        Bloom {
            current: ArcSwap::from_pointee(FixedFilter::new(expected)),
            growing: ArcSwapOption::empty(),
            swap_lock: Mutex::new(()),
        }
    }

    /// Returns false only if the number definitely has no entries.
    #[cfg(test)]
    pub fn may_contain(&self, number: PhoneNumber) -> bool {
        self.current().may_contain(number)
    }

    /// Returns the current filter, for a series of lookups. It may miss later inserts.
    pub fn current(&self) -> FilterGuard {
        FilterGuard(self.current.load())
    }

    /// Runs `write`, which creates records for `numbers`, and inserts the numbers both before and after it.
    ///
    /// The first insert ensures that any reader who can see a record also finds its number. The second covers a larger
    /// filter that started growing in between and was filled from the state before the write. Until then, the numbers
    /// are in the overlay, which drops an entry only after its write.
    pub fn insert_around<T, E>(&self, numbers: &[PhoneNumber], write: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        let insert = || numbers.iter().for_each(|number| self.insert(*number));
        insert();
        let result = write()?;
        insert();
        Ok(result)
    }

    fn insert(&self, number: PhoneNumber) {
        // Load the growing filter first. If it has just become the current one, the last insert below reaches it.
        let growing = self.growing.load();
        if let Some(next) = growing.as_ref().filter(|_| !dnc_planted::is_bug_enabled(Bug::FilterMissesAdds)) {
            next.insert(number);
        }
        self.current.load().insert(number);
    }

    /// Starts a new filter if this one is at least 75% full and is not already growing. Also replaces one that is under
    /// 12.5% full: it had grown because of numbers that are gone, such as those with expired attempts.
    pub fn start_growth(&self) -> Option<GrowingFilter> {
        let _guard = self.swap_lock.lock();
        let current = self.current.load();
        let len = current.len.load(Ordering::Relaxed);
        let expected = match current.capacity {
            _ if self.growing.load().is_some() => return None,
            capacity if len * 4 >= capacity * 3 => len.max(capacity),
            capacity if len * 8 < capacity && current.has_grown => len,
            _ => return None,
        };
        let next = Arc::new(FixedFilter { has_grown: expected >= current.capacity, ..FixedFilter::new(expected) });
        self.growing.store(Some(next.clone()));
        Some(GrowingFilter(next))
    }

    /// Replaces the current filter with the larger one, which must have been filled.
    pub fn finish_growth(&self, growth: GrowingFilter) {
        let _guard = self.swap_lock.lock();
        self.current.store(growth.0);
        self.growing.store(None);
    }

    /// Abandons growth after an error. A later insert tries again.
    pub fn abort_growth(&self) {
        let _guard = self.swap_lock.lock();
        self.growing.store(None);
    }

    /// Returns the current filter's size and load.
    pub fn stats(&self) -> FilterStats {
        let current = self.current.load();
        let numbers = current.len.load(Ordering::Relaxed);
        FilterStats {
            numbers: numbers as u64,
            capacity: current.capacity as u64,
            false_positive_rate: current.filter.expected_false_pos(numbers),
            bytes: current.filter.num_bits() as u64 / 8,
        }
    }
}

// === impl FilterGuard ===

impl FilterGuard {
    /// Whether no number has entries. A number is counted before its record is written, so a reader that must see the
    /// record never finds the filter empty.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.len.load(Ordering::Relaxed) == 0
    }

    /// Prefetches the word that a lookup of this number reads first.
    #[inline]
    pub fn prefetch(&self, number: PhoneNumber) {
        prefetch::to_l2(self.0.filter.as_slice(), self.0.first_word(number));
    }

    /// Returns false only if the number had no entries when this guard was taken.
    #[inline]
    pub fn may_contain(&self, number: PhoneNumber) -> bool {
        self.0.filter.contains_hash(hash(number))
    }
}

// === impl GrowingFilter ===

impl GrowingFilter {
    /// Inserts a number into the larger filter.
    pub fn insert(&self, number: PhoneNumber) {
        self.0.insert(number);
    }
}

// === impl FixedFilter ===

impl FixedFilter {
    fn new(expected: usize) -> FixedFilter {
        let capacity = expected.saturating_mul(2).max(MIN_CAPACITY);
        let filter = AtomicBloomFilter::with_num_bits(capacity * BITS_PER_NUMBER).hashes(HASHES);
        FixedFilter { filter, capacity, len: AtomicUsize::new(0), has_grown: false }
    }

    fn insert(&self, number: PhoneNumber) {
        let hash = hash(number);
        // Every number is inserted twice, and a lookup is cheaper than the atomic writes.
        if !self.filter.contains_hash(hash) && !self.filter.insert_hash(hash) {
            self.len.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// The index of the word that fastbloom probes first. It is only a prefetch hint: a wrong index slows a lookup but
    /// cannot change its result.
    #[inline]
    fn first_word(&self, number: PhoneNumber) -> usize {
        ((u128::from(hash(number)) * self.filter.as_slice().len() as u128) >> 64) as usize
    }
}

/// A number is one `u64`, so an integer mixer replaces fastbloom's default SipHash.
#[inline]
fn hash(number: PhoneNumber) -> u64 {
    mix(number.to_u64())
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use proptest::prelude::*;

    use super::*;

    fn number(i: u64) -> PhoneNumber {
        PhoneNumber::from_u64(12_010_000_000 + i).expect("a number")
    }

    #[test]
    fn no_false_negatives_while_growing() {
        let bloom = Bloom::empty(0);
        assert!(bloom.current().is_empty());
        let mut growth = None;
        let mut growth_count = 0;
        for i in 0..100_000 {
            bloom.insert(number(i));
            if growth.is_none() {
                growth = bloom.start_growth().map(|filter| (filter, i));
            }
            // Simulate a slow background fill that finishes 1,000 inserts later.
            if growth.as_ref().is_some_and(|(_, start_index)| i > start_index + 1_000) {
                let (filter, start_index) = growth.take().expect("growth is in progress");
                (0..=start_index).for_each(|i| filter.insert(number(i)));
                bloom.finish_growth(filter);
                growth_count += 1;
            }
            assert!(!bloom.current().is_empty() && bloom.may_contain(number(i)));
        }
        assert!(growth_count >= 2, "grew {growth_count} times");
        assert!((0..100_000).all(|i| bloom.may_contain(number(i))));
    }

    #[test]
    fn false_positive_rate_at_capacity_meets_target() {
        let bloom = Bloom::empty(50_000);
        (0..100_000).for_each(|i| bloom.insert(number(i)));
        let false_positives = (1_000_000..2_000_000).filter(|i| bloom.may_contain(number(*i))).count();
        // A rate of 1 in 10,000 gives 100 per million. Random variation stays well below twice that.
        assert!(false_positives < 200, "{false_positives} of a million");
        let stats = bloom.stats();
        assert_eq!(stats.capacity, 100_000);
        assert!(stats.numbers > 99_900 && stats.numbers <= 100_000, "{stats:?}");
        assert!((0.00005..0.0002).contains(&stats.false_positive_rate), "{stats:?}");
    }

    #[test]
    fn concurrent_inserts_into_the_same_words_lose_no_number() {
        const THREADS: u64 = 4;
        for round in 0..200 {
            // The smallest filter has 48 words, so the threads contend for all of them.
            let (bloom, start) = (Bloom::empty(0), std::sync::Barrier::new(THREADS as usize));
            let numbers = |thread: u64| (0..32).map(move |i| number((round * THREADS + thread) * 32 + i));
            std::thread::scope(|scope| {
                for thread in 0..THREADS {
                    let (bloom, start) = (&bloom, &start);
                    scope.spawn(move || {
                        start.wait();
                        for number in numbers(thread) {
                            bloom.insert(number);
                            assert!(bloom.may_contain(number));
                        }
                    });
                }
            });
            assert!((0..THREADS).flat_map(numbers).all(|number| bloom.may_contain(number)));
        }
    }

    #[test]
    fn the_prefetched_word_holds_a_bit_of_the_number() {
        for i in 0..100 {
            let fixed = FixedFilter::new(10_000);
            fixed.insert(number(i));
            assert_ne!(fixed.filter.as_slice()[fixed.first_word(number(i))].load(Ordering::Relaxed), 0);
        }
    }

    /// Simulates background growth in 3 steps: start, fill from the written numbers, and swap. The flag is true once
    /// the filter is filled.
    #[test]
    fn a_filter_whose_numbers_expire_stays_small() {
        let bloom = Bloom::new(&[]);
        for i in 0..100_000 {
            bloom.insert(number(i));
            while let Some(growth) = bloom.start_growth() {
                (i.saturating_sub(500)..=i).for_each(|live| growth.insert(number(live)));
                bloom.finish_growth(growth);
            }
            assert!(bloom.stats().capacity <= 8 * 501, "{i}");
        }
    }

    #[derive(Default)]
    struct Filler(Option<(GrowingFilter, bool)>);

    impl Filler {
        fn step(&mut self, bloom: &Bloom, written: &[PhoneNumber]) {
            self.0 = match self.0.take() {
                None => bloom.start_growth().map(|growth| (growth, false)),
                Some((growth, false)) => {
                    written.iter().for_each(|number| growth.insert(*number));
                    Some((growth, true))
                }
                Some((growth, true)) => {
                    bloom.finish_growth(growth);
                    None
                }
            };
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 32, ..ProptestConfig::default() })]

        #[test]
        fn written_number_is_found_under_concurrent_growth(
            writes in proptest::collection::vec((1u64..600, 0usize..9, 0usize..4), 1..12),
        ) {
            let (bloom, mut filler) = (Bloom::new(&[]), Filler::default());
            let mut written: Vec<PhoneNumber> = Vec::new();
            for (count, before, after) in writes {
                let from = written.len() as u64;
                let new: Vec<PhoneNumber> = (from..from + count).map(number).collect();
                let result: Result<(), Infallible> = bloom.insert_around(&new, || {
                    (0..before).for_each(|_| filler.step(&bloom, &written));
                    written.extend(&new);
                    (0..after).for_each(|_| filler.step(&bloom, &written));
                    Ok(())
                });
                prop_assert!(result.is_ok());
                for _ in 0..4 {
                    let filter = bloom.current();
                    prop_assert_eq!(written.iter().find(|number| !filter.may_contain(**number)), None);
                    filler.step(&bloom, &written);
                }
            }
        }
    }
}
