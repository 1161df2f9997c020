//! A node's response, and each shard read's part of it: its answer, and what lists hold of its numbers. Pure.

use std::sync::Arc;
use std::vec;

use dnc_core::bits::{Bits, is_set, word};
use dnc_core::ids::RegistryId;
use dnc_proto::internal as wire;

use super::shard_read::BadAnswer;

/// A response, in which everything is there that must be.
#[derive(Debug)]
pub struct ParsedResponse {
    /// Which of the shards have a plain answer.
    pub plain: Bits,
    /// Those of the others, one for each.
    pub answers: vec::IntoIter<wire::ShardAnswer>,
    /// What lists hold of all numbers.
    pub lists: Arc<Lists>,
}

/// What the lists of a node hold of all numbers of one call.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Lists(Vec<(RegistryId, Bits)>);

/// The part of [`Lists`] that is about the numbers of one shard read.
#[derive(Clone, Debug)]
pub struct ListedSlice {
    lists: Arc<Lists>,
    /// The place of the first of them.
    first: usize,
}

/// Which numbers of a shard read a registry lists.
#[derive(Clone, Copy)]
pub struct Held<'a> {
    bits: &'a [u8],
    first: usize,
}

// === impl ParsedResponse ===

impl ParsedResponse {
    /// Reads the response to a call about so many shards and numbers. Where `leases` do not suffice there is no plain answer.
    pub fn read(
        response: wire::NodeCheckResponse,
        leases: bool,
        shards: usize,
        numbers: usize,
    ) -> Result<ParsedResponse, BadAnswer> {
        let plain = Bits::from_bytes(response.plain, shards)
            .ok_or(BadAnswer::Malformed("the `plain` bitmap does not have one bit per shard"))?;
        if plain.ones().count() + response.answers.len() != shards {
            return Err(BadAnswer::Malformed("the number of results does not match the number of shards"));
        }
        if plain.any() && !leases {
            return Err(BadAnswer::Malformed("it has `plain` results, which were not requested"));
        }
        let lists = Lists::read(response.listed, numbers)?;
        Ok(ParsedResponse { plain, answers: response.answers.into_iter(), lists })
    }
}

// === impl Lists ===

impl Lists {
    /// Reads what a node says of so many numbers.
    pub fn read(listed: Vec<wire::Listed>, numbers: usize) -> Result<Arc<Lists>, BadAnswer> {
        let bits = |bytes| {
            Bits::from_bytes(bytes, numbers)
                .ok_or(BadAnswer::Malformed("a list bitmap does not have one bit per number"))
        };
        let lists = listed.into_iter().map(|listed| Ok((RegistryId(listed.registry), bits(listed.numbers)?)));
        lists.collect::<Result<_, _>>().map(|lists| Arc::new(Lists(lists)))
    }

    /// The part about the numbers from this place on.
    pub fn from(self: &Arc<Lists>, first: usize) -> ListedSlice {
        ListedSlice { lists: Arc::clone(self), first }
    }
}

// === impl ListedSlice ===

impl ListedSlice {
    /// The registries that list anything, each with the numbers that it lists.
    pub fn held(&self) -> impl Iterator<Item = (RegistryId, Held<'_>)> {
        self.lists.0.iter().map(|(registry, bits)| (*registry, Held { bits: bits.as_bytes(), first: self.first }))
    }
}

// === impl Held ===

impl Held<'_> {
    /// Whether the number at this place in the shard read is listed.
    #[inline]
    pub fn get(&self, at: usize) -> bool {
        is_set(self.bits, self.first + at)
    }

    /// The same of 64 numbers from this place on, a bit for each. Beyond the last of the shard read they mean nothing.
    #[inline]
    pub fn word(&self, at: usize) -> u64 {
        word(self.bits, self.first + at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(plain: u8, answers: usize) -> wire::NodeCheckResponse {
        let answers = vec![wire::ShardAnswer::default(); answers];
        wire::NodeCheckResponse { plain: vec![plain], answers, ..wire::NodeCheckResponse::default() }
    }

    #[test]
    fn each_shard_has_an_answer_and_a_plain_one_only_where_leases_suffice() {
        assert!(ParsedResponse::read(response(0b101, 1), true, 3, 9).is_ok());
        assert!(ParsedResponse::read(response(0, 3), false, 3, 9).is_ok());
        for (plain, answers, leases) in [(0b101, 0, true), (0b101, 2, true), (0b1000, 2, true), (0b101, 1, false)] {
            assert!(ParsedResponse::read(response(plain, answers), leases, 3, 9).is_err());
        }
    }
}
