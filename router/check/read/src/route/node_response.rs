//! Validates a node's check response, and gives each shard read its part of the list bitmaps. No I/O.
//!
//! A shard's result is *plain* if it comes from an up-to-date leader that holds its lease and found no opt-outs or
//! exemptions. The list bitmaps are then the whole result.

use std::sync::Arc;
use std::vec;

use dnc_core::base::bits::{Bits, is_set, word};
use dnc_core::base::ids::RegistryId;
use dnc_proto::internal as wire;

use super::shard_read::ReplicaError;

/// A node's response, validated against the request.
#[derive(Debug)]
pub struct ParsedResponse {
    /// One bit per shard: whether its result is plain.
    pub plain: Bits,
    /// One result for each of the other shards.
    pub results: vec::IntoIter<wire::ShardAnswer>,
    /// The list membership of all numbers in the request.
    pub lists: Arc<ListBitmaps>,
}

/// For each registry, a bitmap of the requested numbers that it lists.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ListBitmaps(Vec<(RegistryId, Bits)>);

/// The part of [`ListBitmaps`] that belongs to one shard read.
#[derive(Clone, Debug)]
pub struct ListedSlice {
    lists: Arc<ListBitmaps>,
    /// The bit offset of the shard read's first number.
    offset: usize,
}

/// Which numbers of a shard read a registry lists.
#[derive(Clone, Copy)]
pub struct RegistryBitmap<'a> {
    bits: &'a [u8],
    offset: usize,
}

// === impl ParsedResponse ===

impl ParsedResponse {
    /// Validates the response to a request with these counts of shards and numbers. Plain results are valid only if the
    /// request allowed lease reads.
    pub fn parse(
        response: wire::NodeCheckResponse,
        allows_lease_reads: bool,
        shard_count: usize,
        number_count: usize,
    ) -> Result<ParsedResponse, ReplicaError> {
        let plain = Bits::from_bytes(response.plain, shard_count)
            .ok_or(ReplicaError::Malformed("the `plain` bitmap does not have one bit per shard"))?;
        if plain.ones().count() + response.answers.len() != shard_count {
            return Err(ReplicaError::Malformed("the number of results does not match the number of shards"));
        }
        if plain.any() && !allows_lease_reads {
            return Err(ReplicaError::Malformed("it has `plain` results, which were not requested"));
        }
        let lists = ListBitmaps::parse(response.listed, number_count)?;
        Ok(ParsedResponse { plain, results: response.answers.into_iter(), lists })
    }
}

// === impl ListBitmaps ===

impl ListBitmaps {
    /// Fails unless each bitmap has exactly `number_count` bits.
    pub fn parse(listed: Vec<wire::Listed>, number_count: usize) -> Result<Arc<ListBitmaps>, ReplicaError> {
        let bits = |bytes| {
            Bits::from_bytes(bytes, number_count)
                .ok_or(ReplicaError::Malformed("a list bitmap does not have one bit per number"))
        };
        let lists = listed.into_iter().map(|listed| Ok((RegistryId(listed.registry), bits(listed.numbers)?)));
        lists.collect::<Result<_, _>>().map(|lists| Arc::new(ListBitmaps(lists)))
    }

    /// Returns the part that starts at bit `offset`.
    pub fn slice_from(self: &Arc<ListBitmaps>, offset: usize) -> ListedSlice {
        ListedSlice { lists: Arc::clone(self), offset }
    }
}

// === impl ListedSlice ===

impl ListedSlice {
    /// The registries that list any requested number, each with its bitmap.
    pub fn bitmaps(&self) -> impl Iterator<Item = (RegistryId, RegistryBitmap<'_>)> {
        self.lists
            .0
            .iter()
            .map(|(registry, bits)| (*registry, RegistryBitmap { bits: bits.as_bytes(), offset: self.offset }))
    }
}

// === impl RegistryBitmap ===

impl RegistryBitmap<'_> {
    /// Whether the number at this index of the shard read is listed.
    #[inline]
    pub fn get(&self, index: usize) -> bool {
        is_set(self.bits, self.offset + index)
    }

    /// The bits of 64 numbers, starting at `index`. Bits past the end of the shard read are meaningless.
    #[inline]
    pub fn word(&self, index: usize) -> u64 {
        word(self.bits, self.offset + index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(plain: u8, results: usize) -> wire::NodeCheckResponse {
        let results = vec![wire::ShardAnswer::default(); results];
        wire::NodeCheckResponse { plain: vec![plain], answers: results, ..wire::NodeCheckResponse::default() }
    }

    #[test]
    fn requires_one_result_per_shard_and_leases_for_plain_ones() {
        assert!(ParsedResponse::parse(response(0b101, 1), true, 3, 9).is_ok());
        assert!(ParsedResponse::parse(response(0, 3), false, 3, 9).is_ok());
        for (plain, results, allows_lease_reads) in
            [(0b101, 0, true), (0b101, 2, true), (0b1000, 2, true), (0b101, 1, false)]
        {
            assert!(ParsedResponse::parse(response(plain, results), allows_lease_reads, 3, 9).is_err());
        }
    }
}
