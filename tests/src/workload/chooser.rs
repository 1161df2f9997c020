//! Chooses the numbers that a workload client checks, and the suppressions (opt-outs) that it adds or removes.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use dnc_core::number::PhoneNumber;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};

use crate::history::WriteOutcome;
use crate::numbers::TestNumbers;

/// How many recently suppressed numbers are remembered. Checks favor them.
const MAX_RECENT: usize = 64;

/// On average, 1 in this many checks is a bulk check.
const BULK_ONE_IN: u32 = 8;

/// The numbers most recently suppressed by any client, which are the most likely to wrongly return CLEAR.
#[derive(Debug, Default)]
pub struct RecentSuppressions {
    numbers: Mutex<VecDeque<PhoneNumber>>,
}

/// Chooses the numbers that one client checks.
pub struct CheckChooser {
    numbers: Arc<TestNumbers>,
    recent: Arc<RecentSuppressions>,
    bulk_size: usize,
    rng: StdRng,
}

/// A write for a client to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Write {
    /// Adds a suppression that is never removed.
    SuppressPermanently(PhoneNumber),
    /// Adds a suppression that may be removed later.
    Suppress(PhoneNumber),
    /// Removes all suppressions of this number.
    Remove(PhoneNumber),
}

/// Chooses one client's writes, and tracks the state of its numbers.
///
/// Half of the numbers are suppressed once and permanently, so none of those suppressions may be lost. For the other
/// half, suppressions are added and removed alternately. A number whose removal has an unknown outcome is never written
/// again, because its state stays uncertain.
pub struct WriteChooser {
    permanent: Vec<PhoneNumber>,
    unsuppressed: Vec<PhoneNumber>,
    suppressed: Vec<PhoneNumber>,
    rng: StdRng,
}

// === impl RecentSuppressions ===

impl RecentSuppressions {
    /// Records a newly suppressed number, evicting the oldest if full.
    pub fn push(&self, number: PhoneNumber) {
        let mut numbers = self.numbers.lock().expect("the lock is not poisoned");
        if numbers.len() == MAX_RECENT {
            numbers.pop_front();
        }
        numbers.push_back(number);
    }

    fn choose(&self, rng: &mut StdRng) -> Option<PhoneNumber> {
        let numbers = self.numbers.lock().expect("the lock is not poisoned");
        let index = rng.random_range(0..numbers.len().max(1));
        numbers.get(index).copied()
    }
}

// === impl CheckChooser ===

impl CheckChooser {
    /// The same seed gives the same choices, except for recently suppressed numbers.
    pub fn new(
        numbers: Arc<TestNumbers>,
        recent: Arc<RecentSuppressions>,
        bulk_size: usize,
        seed: u64,
    ) -> CheckChooser {
        CheckChooser { numbers, recent, bulk_size, rng: StdRng::seed_from_u64(seed) }
    }

    /// Returns one number for a single check, or several for a bulk check.
    pub fn next(&mut self) -> Vec<PhoneNumber> {
        let count = if self.rng.random_ratio(1, BULK_ONE_IN) { self.bulk_size.max(2) } else { 1 };
        (0..count).map(|_| self.choose_number()).collect()
    }

    fn choose_number(&mut self) -> PhoneNumber {
        let rng = &mut self.rng;
        if rng.random_ratio(2, 5)
            && let Some(number) = self.recent.choose(rng)
        {
            return number;
        }
        let numbers = &self.numbers;
        let pool = match rng.random_range(0..8) {
            0..4 => numbers.writable.choose(rng).expect("there is a client"),
            4 | 5 => &numbers.listed,
            6 => &numbers.clear,
            _ => &numbers.uncovered,
        };
        *pool.choose(rng).expect("no pool is empty")
    }
}

// === impl WriteChooser ===

impl WriteChooser {
    /// Creates a chooser that writes only to `numbers`.
    pub fn new(mut numbers: Vec<PhoneNumber>, seed: u64) -> WriteChooser {
        let permanent = numbers.split_off(numbers.len() / 2);
        WriteChooser { permanent, unsuppressed: numbers, suppressed: Vec::new(), rng: StdRng::seed_from_u64(!seed) }
    }

    /// Returns the next write, or `None` if all numbers are used up.
    pub fn next(&mut self) -> Option<Write> {
        // Use the permanent numbers sparingly, so that they last for 15 minutes of faults at the default load.
        if self.rng.random_ratio(1, 20)
            && let Some(number) = take_random(&mut self.permanent, &mut self.rng)
        {
            return Some(Write::SuppressPermanently(number));
        }
        let prefer_removal = self.rng.random_ratio(1, 2);
        if prefer_removal && let Some(number) = take_random(&mut self.suppressed, &mut self.rng) {
            return Some(Write::Remove(number));
        }
        if let Some(number) = take_random(&mut self.unsuppressed, &mut self.rng) {
            return Some(Write::Suppress(number));
        }
        if let Some(number) = take_random(&mut self.suppressed, &mut self.rng) {
            return Some(Write::Remove(number));
        }
        take_random(&mut self.permanent, &mut self.rng).map(Write::SuppressPermanently)
    }

    /// Updates the number's state with the outcome of the last write.
    pub fn record_outcome(&mut self, write: Write, outcome: WriteOutcome) {
        match (write, outcome) {
            (Write::SuppressPermanently(_), _) => {}
            // A suppression that may have taken effect is later removed like one that did.
            (Write::Suppress(number), WriteOutcome::Acknowledged | WriteOutcome::Unknown) => {
                self.suppressed.push(number)
            }
            (Write::Remove(number), WriteOutcome::Rejected) => self.suppressed.push(number),
            (Write::Suppress(number), WriteOutcome::Rejected) => self.unsuppressed.push(number),
            (Write::Remove(number), WriteOutcome::Acknowledged) => self.unsuppressed.push(number),
            (Write::Remove(_), WriteOutcome::Unknown) => {}
        }
    }
}

fn take_random(pool: &mut Vec<PhoneNumber>, rng: &mut StdRng) -> Option<PhoneNumber> {
    if pool.is_empty() {
        return None;
    }
    let index = rng.random_range(0..pool.len());
    Some(pool.swap_remove(index))
}
