//! The bloom filter in front of the live index and the records: it spares nearly every miss their look-up.
//!
//! It never says no for a number that has suppressions or exemptions. Numbers are put in together with their records
//! ([`Bloom::around`]); released ones stay in and cost a look-up. It grows in the background, as a rule before one miss in
//! 10,000 costs one after all, and while it does, both sizes take every new number.
//!
//! fastbloom reads and writes its bits with relaxed ordering. That is enough: a number leaves the overlay only after its bits are
//! set, and a check reads the overlay before the filter, so the overlay's synchronization orders the two.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arc_swap::{ArcSwap, ArcSwapOption, Guard};
use dnc_core::generate::mix;
use dnc_core::number::PhoneNumber;
use dnc_planted::Bug;
use fastbloom::AtomicBloomFilter;
use parking_lot::Mutex;

use super::prefetch;

/// With [`HASHES`], a full filter has one false positive in 15,000 (docs/adr/0032).
const BITS_PER_NUMBER: usize = 24;

/// Fewer than the 17 that minimize false positives: at most 25% of the bits are set, so most misses end at the first probe.
const HASHES: u32 = 7;

/// Capacity of the smallest filter, in numbers: 384 bytes, so that the filters of all shards stay close to the processor.
const MIN_CAPACITY: usize = 128;

/// A bloom filter that can grow while it is used.
pub struct Bloom {
    current: ArcSwap<Sized>,
    /// The next size, while it is being filled.
    growing: ArcSwapOption<Sized>,
    /// Held while one filter takes another's place; never on the path of a check or an insert.
    exchange: Mutex<()>,
}

struct Sized {
    filter: AtomicBloomFilter,
    capacity: usize,
    len: AtomicUsize,
}

/// The filter of one moment.
pub struct Current(Guard<Arc<Sized>>);

/// A larger filter that the caller fills with all numbers that have records.
pub struct Growth(Arc<Sized>);

/// How full a filter is.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Fill {
    /// Numbers put in (a number put in twice may count twice).
    pub numbers: u64,
    /// Numbers that fit.
    pub capacity: u64,
    /// Share of other numbers that it lets through, estimated.
    pub false_positives: f64,
    /// Its size.
    pub bytes: u64,
}

// === impl Bloom ===

impl Bloom {
    /// A filter that holds these numbers and has room for as many more.
    pub fn new(numbers: &[PhoneNumber]) -> Bloom {
        let bloom = Bloom::empty(numbers.len());
        if !dnc_planted::is(Bug::FilterNotFilled) {
            numbers.iter().for_each(|number| bloom.insert(*number));
        }
        bloom
    }

    fn empty(expected: usize) -> Bloom {
        Bloom {
            current: ArcSwap::from_pointee(Sized::new(expected)),
            growing: ArcSwapOption::empty(),
            exchange: Mutex::new(()),
        }
    }

    /// Whether the number may have entries; if not, it surely has none.
    #[cfg(test)]
    pub fn may_contain(&self, number: PhoneNumber) -> bool {
        self.current().may_contain(number)
    }

    /// The filter as it is now, for many numbers. What is put in later may be missing from it.
    pub fn current(&self) -> Current {
        Current(self.current.load())
    }

    /// Carries out a write after which these numbers have records.
    ///
    /// They are put in before it, so that whoever can see a record finds its number. And once more behind it: a larger
    /// filter that began to grow meanwhile is filled with what was there before the write, and took them from nobody.
    /// Until then they are in the overlay, which lets go of an entry after its write.
    pub fn around<T, E>(&self, numbers: &[PhoneNumber], write: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        let insert = || numbers.iter().for_each(|number| self.insert(*number));
        insert();
        let written = write()?;
        insert();
        Ok(written)
    }

    fn insert(&self, number: PhoneNumber) {
        // The next size is looked at first: if it has just become the current one, the insert below finds it there.
        let growing = self.growing.load();
        if let Some(next) = growing.as_ref().filter(|_| !dnc_planted::is(Bug::FilterMissesAdds)) {
            next.insert(number);
        }
        self.current.load().insert(number);
    }

    /// Begins to grow when the filter is three quarters full and is not growing already.
    pub fn grow(&self) -> Option<Growth> {
        let _held = self.exchange.lock();
        let current = self.current.load();
        let len = current.len.load(Ordering::Relaxed);
        if len * 4 < current.capacity * 3 || self.growing.load().is_some() {
            return None;
        }
        let next = Arc::new(Sized::new(len.max(current.capacity)));
        self.growing.store(Some(next.clone()));
        Some(Growth(next))
    }

    /// Ends growing: the larger filter, filled, takes over.
    pub fn grown(&self, growth: Growth) {
        let _held = self.exchange.lock();
        self.current.store(growth.0);
        self.growing.store(None);
    }

    /// Gives growing up, after an error; a later insert tries again.
    pub fn give_up(&self) {
        let _held = self.exchange.lock();
        self.growing.store(None);
    }

    /// How full it is.
    pub fn fill(&self) -> Fill {
        let current = self.current.load();
        let numbers = current.len.load(Ordering::Relaxed);
        Fill {
            numbers: numbers as u64,
            capacity: current.capacity as u64,
            false_positives: current.filter.expected_false_pos(numbers),
            bytes: current.filter.num_bits() as u64 / 8,
        }
    }
}

// === impl Current ===

impl Current {
    /// Whether no number has entries. Numbers are counted before their record is written, so whoever must see one sees that there are some.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.len.load(Ordering::Relaxed) == 0
    }

    /// Prefetches the word that a lookup of this number reads first.
    #[inline]
    pub fn fetch(&self, number: PhoneNumber) {
        prefetch::to_l2(self.0.filter.as_slice(), self.0.first_word(number));
    }

    /// Whether the number may have entries; if not, it had none at that moment.
    #[inline]
    pub fn may_contain(&self, number: PhoneNumber) -> bool {
        self.0.filter.contains_hash(hash(number))
    }
}

// === impl Growth ===

impl Growth {
    /// Puts a number in.
    pub fn insert(&self, number: PhoneNumber) {
        self.0.insert(number);
    }
}

// === impl Sized ===

impl Sized {
    fn new(expected: usize) -> Sized {
        let capacity = expected.saturating_mul(2).max(MIN_CAPACITY);
        let filter = AtomicBloomFilter::with_num_bits(capacity * BITS_PER_NUMBER).hashes(HASHES);
        Sized { filter, capacity, len: AtomicUsize::new(0) }
    }

    fn insert(&self, number: PhoneNumber) {
        let hash = hash(number);
        // Every number is inserted twice, and a lookup is cheaper than the atomic writes.
        if !self.filter.contains_hash(hash) && !self.filter.insert_hash(hash) {
            self.len.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// The index of the word that fastbloom probes first. It is only a prefetch hint: a wrong index costs time, never a result.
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
    fn no_number_that_was_put_in_is_ever_missed_also_while_growing() {
        let bloom = Bloom::empty(0);
        assert!(bloom.current().is_empty());
        let mut growth = None;
        let mut grew = 0;
        for i in 0..100_000 {
            bloom.insert(number(i));
            if growth.is_none() {
                growth = bloom.grow().map(|g| (g, i));
            }
            // The filler is behind: it finishes 1,000 inserts later.
            if growth.as_ref().is_some_and(|(_, since)| i > since + 1_000) {
                let (g, since) = growth.take().expect("checked");
                (0..=since).for_each(|i| g.insert(number(i)));
                bloom.grown(g);
                grew += 1;
            }
            assert!(!bloom.current().is_empty() && bloom.may_contain(number(i)));
        }
        assert!(grew >= 2, "grew {grew} times");
        assert!((0..100_000).all(|i| bloom.may_contain(number(i))));
    }

    #[test]
    fn at_capacity_the_error_rate_is_as_promised() {
        let bloom = Bloom::empty(50_000);
        (0..100_000).for_each(|i| bloom.insert(number(i)));
        let wrong = (1_000_000..2_000_000).filter(|i| bloom.may_contain(number(*i))).count();
        // One in 10,000 of a million is 100; chance stays well below twice that.
        assert!(wrong < 200, "{wrong} of a million");
        let fill = bloom.fill();
        assert_eq!(fill.capacity, 100_000);
        assert!(fill.numbers > 99_900 && fill.numbers <= 100_000, "{fill:?}");
        assert!((0.00005..0.0002).contains(&fill.false_positives), "{fill:?}");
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
            let sized = Sized::new(10_000);
            sized.insert(number(i));
            assert_ne!(sized.filter.as_slice()[sized.first_word(number(i))].load(Ordering::Relaxed), 0);
        }
    }

    /// Grows a filter step by step, as the background does: it begins, reads what is written, and takes over.
    #[derive(Default)]
    struct Filler(Option<(Growth, bool)>);

    impl Filler {
        fn step(&mut self, bloom: &Bloom, written: &[PhoneNumber]) {
            self.0 = match self.0.take() {
                None => bloom.grow().map(|growth| (growth, false)),
                Some((growth, false)) => {
                    written.iter().for_each(|number| growth.insert(*number));
                    Some((growth, true))
                }
                Some((growth, true)) => {
                    bloom.grown(growth);
                    None
                }
            };
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 32, ..ProptestConfig::default() })]

        #[test]
        fn a_written_number_is_found_however_the_filter_grows_beside_its_write(
            writes in proptest::collection::vec((1u64..600, 0usize..9, 0usize..4), 1..12),
        ) {
            let (bloom, mut filler) = (Bloom::new(&[]), Filler::default());
            let mut written: Vec<PhoneNumber> = Vec::new();
            for (count, before, after) in writes {
                let from = written.len() as u64;
                let new: Vec<PhoneNumber> = (from..from + count).map(number).collect();
                let done: Result<(), Infallible> = bloom.around(&new, || {
                    (0..before).for_each(|_| filler.step(&bloom, &written));
                    written.extend(&new);
                    (0..after).for_each(|_| filler.step(&bloom, &written));
                    Ok(())
                });
                prop_assert!(done.is_ok());
                for _ in 0..4 {
                    let filter = bloom.current();
                    prop_assert_eq!(written.iter().find(|number| !filter.may_contain(**number)), None);
                    filler.step(&bloom, &written);
                }
            }
        }
    }
}
