//! What is asked: numbers drawn before anything is measured, half of them listed, and what is true of each.

use std::collections::HashSet;

use anyhow::Result;
use dnc_core::generate::{NationalList, Random};
use dnc_core::number::PhoneNumber;
use dnc_load::Query;

/// How many are drawn: asked in turn, and too many for a processor's caches to hold what answers them.
const DRAWN: usize = 1 << 20;

/// Numbers in the order in which they are asked.
pub struct Drawn {
    all: Vec<Query>,
    next: usize,
}

// === impl Drawn ===

impl Drawn {
    /// Draws from a list and from what is beside it.
    pub fn new(list: &NationalList, seed: u64) -> Self {
        let mut random = Random::for_worker(seed, 1);
        let draw = |_| {
            let listed = random.chance(0.5);
            let number = if listed { list.hit(&mut random) } else { list.miss(&mut random) };
            Query { digits: number.to_u64(), listed }
        };
        Self { all: (0..DRAWN).map(draw).collect(), next: 0 }
    }

    /// These.
    pub fn of(all: Vec<Query>) -> Self {
        Self { all, next: 0 }
    }

    /// So many numbers from all over the country, of which none is asked.
    pub fn others(&self, count: usize, seed: u64) -> Result<Vec<PhoneNumber>> {
        let asked: HashSet<u64> = self.all.iter().map(|asked| asked.digits).collect();
        let list = NationalList::new(seed, (count + asked.len()) as u64)?;
        Ok(list.shuffled().filter(|number| !asked.contains(&number.to_u64())).take(count).collect())
    }

    /// The next number.
    pub fn one(&mut self) -> Query {
        self.many(1)[0]
    }

    /// The next number that is not listed.
    pub fn clear(&mut self) -> Query {
        std::iter::repeat_with(|| self.one()).find(|query| !query.listed).expect("the iterator is endless")
    }

    /// The next few numbers.
    pub fn many(&mut self, count: usize) -> &[Query] {
        if self.next + count > self.all.len() {
            self.next = 0;
        }
        self.next += count;
        &self.all[self.next - count..self.next]
    }
}
