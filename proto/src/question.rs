//! What a router asks of a node, put together and taken apart: shard after shard, in flat fields.

use std::ops::Range;

use crate::internal::NodeCheckRequest;

/// Bytes of a number.
const BYTES: usize = 8;

/// What one shard is asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardQuestion {
    /// Which shard.
    pub shard: u32,
    /// Of its group, as the caller knows it.
    pub generation: u64,
    /// Which of the request's numbers are its own.
    pub numbers: Range<usize>,
}

/// Fields that do not fit together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a check request for {shards} shards and {numbers} numbers has inconsistent fields")]
pub struct BadQuestion {
    shards: usize,
    numbers: usize,
}

// === impl NodeCheckRequest ===

impl NodeCheckRequest {
    /// Most numbers that a node answers in one call, over all shards.
    pub const MAX_NUMBERS: usize = 10_000;

    /// Makes room for questions to so many shards, about so many numbers.
    pub fn reserve(&mut self, shards: usize, numbers: usize) {
        self.shards.reserve(shards);
        self.generations.reserve(shards);
        self.counts.reserve(shards);
        self.numbers.reserve(numbers * BYTES);
    }

    /// Asks one more shard about numbers, given by their E.164 digits.
    pub fn ask(&mut self, shard: u32, generation: u64, digits: impl ExactSizeIterator<Item = u64>) {
        self.shards.push(shard);
        self.generations.push(generation);
        self.counts.push(u32::try_from(digits.len()).expect("the numbers of a check are bounded"));
        // With the room made first, the processor writes several at once.
        let start = self.numbers.len();
        self.numbers.resize(start + digits.len() * BYTES, 0);
        let places = self.numbers[start..].as_chunks_mut::<BYTES>().0;
        places.iter_mut().zip(digits).for_each(|(place, digits)| *place = digits.to_le_bytes());
    }

    /// How many numbers it asks about, over all shards.
    pub fn count(&self) -> usize {
        self.numbers.len() / BYTES
    }

    /// What each shard is asked, if all fields fit together.
    pub fn questions(&self) -> Result<impl Iterator<Item = ShardQuestion> + '_, BadQuestion> {
        let numbers: u64 = self.counts.iter().map(|count| u64::from(*count)).sum();
        let shards = self.shards.len();
        let fit = numbers * BYTES as u64 == self.numbers.len() as u64
            && [self.counts.len(), self.generations.len()] == [shards; 2];
        if !fit {
            return Err(BadQuestion { shards, numbers: self.count() });
        }
        let mut end = 0;
        let each = self.shards.iter().zip(&self.generations).zip(&self.counts);
        Ok(each.map(move |((shard, generation), count)| {
            let start = end;
            end += *count as usize;
            ShardQuestion { shard: *shard, generation: *generation, numbers: start..end }
        }))
    }

    /// The digits of all numbers, in their order.
    pub fn digits(&self) -> impl ExactSizeIterator<Item = u64> + '_ {
        self.numbers.as_chunks::<BYTES>().0.iter().map(|bytes| u64::from_le_bytes(*bytes))
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    /// The numbers as their field would be if it were not bytes.
    #[derive(Clone, PartialEq, Message)]
    struct OneByOne {
        #[prost(fixed64, repeated, tag = "5")]
        numbers: Vec<u64>,
    }

    #[test]
    fn what_is_asked_of_several_shards_is_taken_apart_again() {
        let mut request = NodeCheckRequest::default();
        request.ask(7, 0, [12_015_550_100, 0].into_iter());
        request.ask(9, 2, [].into_iter());
        request.ask(8, 1, [u64::MAX].into_iter());
        assert_eq!(request.count(), 3);
        assert_eq!(request.digits().collect::<Vec<_>>(), [12_015_550_100, 0, u64::MAX]);
        let asked: Vec<_> = request.questions().expect("it fits").collect();
        let question = |shard, generation, numbers| ShardQuestion { shard, generation, numbers };
        assert_eq!(asked, [question(7, 0, 0..2), question(9, 2, 2..2), question(8, 1, 2..3)]);
    }

    #[test]
    fn numbers_are_on_the_wire_what_packed_integers_are() {
        let digits = [12_015_550_100, 0, u64::MAX];
        let mut request = NodeCheckRequest::default();
        request.ask(0, 0, digits.into_iter());
        let alone = NodeCheckRequest { numbers: request.numbers, ..NodeCheckRequest::default() };
        assert_eq!(alone.encode_to_vec(), OneByOne { numbers: digits.to_vec() }.encode_to_vec());
    }

    #[test]
    fn fields_that_do_not_fit_together_are_refused() {
        let mut whole = NodeCheckRequest::default();
        whole.ask(7, 0, [1, 2].into_iter());
        let half = NodeCheckRequest { numbers: vec![1; 12], ..whole.clone() };
        let more = NodeCheckRequest { counts: vec![u32::MAX], ..whole.clone() };
        let nameless = NodeCheckRequest { shards: vec![], ..whole.clone() };
        let no_generation = NodeCheckRequest { generations: vec![], ..whole.clone() };
        for bad in [half, more, nameless, no_generation] {
            assert!(bad.questions().is_err(), "{bad:?}");
        }
        assert!(whole.questions().is_ok());
    }
}
