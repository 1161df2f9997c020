//! Builds and splits a router's check request to a node. The request stores its per-shard queries in flat parallel
//! fields.

use std::ops::Range;

use crate::internal::NodeCheckRequest;

const BYTES_PER_NUMBER: usize = 8;

/// The part of a check request that is for one shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardCheck {
    pub shard: u32,
    /// The shard's generation (how often it was recovered without a quorum), as the router knows it.
    pub generation: u64,
    /// The indexes of this shard's numbers in the request.
    pub numbers: Range<usize>,
}

/// The lengths of a request's parallel fields do not match.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a check request for {shards} shards and {numbers} numbers has inconsistent fields")]
pub struct MalformedCheckError {
    shards: usize,
    numbers: usize,
}

// === impl NodeCheckRequest ===

impl NodeCheckRequest {
    /// The maximum count of numbers in one request, across all shards.
    pub const MAX_NUMBERS: usize = 10_000;

    /// Reserves capacity for these counts of additional shards and numbers.
    pub fn reserve(&mut self, shards: usize, numbers: usize) {
        self.shards.reserve(shards);
        self.generations.reserve(shards);
        self.counts.reserve(shards);
        self.numbers.reserve(numbers * BYTES_PER_NUMBER);
    }

    /// Appends a query for one shard. Each number is given as its E.164 digits.
    pub fn push_shard(&mut self, shard: u32, generation: u64, digits: impl ExactSizeIterator<Item = u64>) {
        self.shards.push(shard);
        self.generations.push(generation);
        self.counts.push(u32::try_from(digits.len()).expect("the numbers of a check are bounded"));
        // Resizing first allows the copy to be vectorized.
        let start = self.numbers.len();
        self.numbers.resize(start + digits.len() * BYTES_PER_NUMBER, 0);
        let slots = self.numbers[start..].as_chunks_mut::<BYTES_PER_NUMBER>().0;
        slots.iter_mut().zip(digits).for_each(|(slot, digits)| *slot = digits.to_le_bytes());
    }

    /// The count of numbers across all shards.
    pub fn count(&self) -> usize {
        self.numbers.len() / BYTES_PER_NUMBER
    }

    /// Splits the request by shard. Fails if the lengths of its fields are inconsistent.
    pub fn shard_checks(&self) -> Result<impl Iterator<Item = ShardCheck> + '_, MalformedCheckError> {
        let numbers: u64 = self.counts.iter().map(|count| u64::from(*count)).sum();
        let shards = self.shards.len();
        let is_consistent = numbers * BYTES_PER_NUMBER as u64 == self.numbers.len() as u64
            && [self.counts.len(), self.generations.len()] == [shards; 2];
        if !is_consistent {
            return Err(MalformedCheckError { shards, numbers: self.count() });
        }
        let mut end = 0;
        let per_shard = self.shards.iter().zip(&self.generations).zip(&self.counts);
        Ok(per_shard.map(move |((shard, generation), count)| {
            let start = end;
            end += *count as usize;
            ShardCheck { shard: *shard, generation: *generation, numbers: start..end }
        }))
    }

    /// The E.164 digits of all numbers, in request order.
    pub fn digits(&self) -> impl ExactSizeIterator<Item = u64> + '_ {
        self.numbers.as_chunks::<BYTES_PER_NUMBER>().0.iter().map(|bytes| u64::from_le_bytes(*bytes))
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    /// The `numbers` field, declared as `repeated fixed64` instead of `bytes`.
    #[derive(Clone, PartialEq, Message)]
    struct RepeatedFixed64 {
        #[prost(fixed64, repeated, tag = "5")]
        numbers: Vec<u64>,
    }

    #[test]
    fn request_splits_back_into_its_shards() {
        let mut request = NodeCheckRequest::default();
        request.push_shard(7, 0, [12_015_550_100, 0].into_iter());
        request.push_shard(9, 2, [].into_iter());
        request.push_shard(8, 1, [u64::MAX].into_iter());
        assert_eq!(request.count(), 3);
        assert_eq!(request.digits().collect::<Vec<_>>(), [12_015_550_100, 0, u64::MAX]);
        let checks: Vec<_> = request.shard_checks().expect("the request should be consistent").collect();
        let check = |shard, generation, numbers| ShardCheck { shard, generation, numbers };
        assert_eq!(checks, [check(7, 0, 0..2), check(9, 2, 2..2), check(8, 1, 2..3)]);
    }

    #[test]
    fn numbers_encode_like_packed_fixed64() {
        let digits = [12_015_550_100, 0, u64::MAX];
        let mut request = NodeCheckRequest::default();
        request.push_shard(0, 0, digits.into_iter());
        let numbers_only = NodeCheckRequest { numbers: request.numbers, ..NodeCheckRequest::default() };
        assert_eq!(numbers_only.encode_to_vec(), RepeatedFixed64 { numbers: digits.to_vec() }.encode_to_vec());
    }

    #[test]
    fn inconsistent_fields_are_rejected() {
        let mut valid = NodeCheckRequest::default();
        valid.push_shard(7, 0, [1, 2].into_iter());
        let partial_number = NodeCheckRequest { numbers: vec![1; 12], ..valid.clone() };
        let excess_count = NodeCheckRequest { counts: vec![u32::MAX], ..valid.clone() };
        let no_shard = NodeCheckRequest { shards: vec![], ..valid.clone() };
        let no_generation = NodeCheckRequest { generations: vec![], ..valid.clone() };
        for malformed in [partial_number, excess_count, no_shard, no_generation] {
            assert!(malformed.shard_checks().is_err(), "{malformed:?}");
        }
        assert!(valid.shard_checks().is_ok());
    }
}
