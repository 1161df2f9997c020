//! A segment of the audit log's phone number index. It covers a set of blocks (files of audit records), and reports
//! which of them may contain a number.
//!
//! A number's hash selects a page, which stores a 20-bit fingerprint of the number next to the block's position in the
//! segment. Each page is encrypted separately with the segment's secret, so a lookup reads one page, and the file can
//! no longer be read once its [`SegmentKey`] is destroyed.

use std::ops::Range;

use ring::aead::{Aad, Nonce};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::block::cipher;

const POSITION_BITS: u32 = 12;
/// The maximum number of blocks in a segment.
pub const MAX_BLOCKS: usize = 1 << POSITION_BITS;
/// The average number of entries per page. At this size, 1 lookup in 512 has a false positive.
const PAGE_ENTRIES: u64 = 2_048;
const AAD: &[u8] = b"dncidx1\n";

/// The secret and the layout needed to read a segment file.
#[derive(Clone, Serialize, Deserialize)]
pub struct SegmentKey {
    #[serde(with = "serde_bytes")]
    secret: [u8; 32],
    /// The end offset of each page in the file.
    ends: Vec<u32>,
    /// The log index of each block, ascending.
    blocks: Vec<u64>,
}

/// Builds a segment from the phone numbers in each block.
pub struct SegmentBuilder {
    key: SegmentKey,
    pages: Vec<Vec<u32>>,
}

impl SegmentBuilder {
    /// Creates a builder sized for about `records` records. `secret` must be random and must not be used for anything
    /// else.
    pub fn new(records: u64, secret: [u8; 32]) -> Self {
        let pages = vec![Vec::new(); records.div_ceil(PAGE_ENTRIES).max(1) as usize];
        Self { key: SegmentKey { secret, ends: vec![0; pages.len()], blocks: Vec::new() }, pages }
    }

    /// Adds a block, in ascending order of log index. Panics beyond [`MAX_BLOCKS`].
    pub fn add(&mut self, block: u64, numbers: impl Iterator<Item = u64>) {
        assert!(self.key.blocks.len() < MAX_BLOCKS, "a segment has at most {MAX_BLOCKS} blocks");
        let position = self.key.blocks.len() as u32;
        self.key.blocks.push(block);
        for number in numbers {
            let (page, fingerprint) = self.key.locate(number);
            self.pages[page].push(fingerprint << POSITION_BITS | position);
        }
    }

    /// Returns the segment file and its key.
    pub fn finish(self) -> (Vec<u8>, SegmentKey) {
        let Self { mut key, pages } = self;
        let (cipher, mut file) = (cipher(&key.secret), Vec::new());
        for (page_index, mut page) in pages.into_iter().enumerate() {
            // Lookups need no order. Only a number that is checked very often makes a page this large.
            if page.len() as u64 > PAGE_ENTRIES * 5 / 4 {
                page.sort_unstable();
                page.dedup();
            }
            let mut bytes: Vec<u8> = page.into_iter().flat_map(u32::to_be_bytes).collect();
            cipher.seal_in_place_append_tag(nonce(page_index), Aad::from(AAD), &mut bytes).expect("a page is small");
            file.extend(bytes);
            key.ends[page_index] = u32::try_from(file.len()).expect("a segment has a few million records");
        }
        (file, key)
    }
}

impl SegmentKey {
    /// Serializes the key for storage. The caller encrypts the result with another key.
    pub fn encode(&self) -> Vec<u8> {
        rmp_serde::to_vec_named(self).expect("writing to a Vec cannot fail")
    }

    /// Parses the output of [`Self::encode`]. Returns `None` if it is malformed.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        rmp_serde::from_slice(bytes).ok().filter(|key: &Self| !key.ends.is_empty() && key.ends.is_sorted())
    }

    /// The log indexes of the segment's blocks, ascending.
    pub fn blocks(&self) -> &[u64] {
        &self.blocks
    }

    /// Returns the byte range of the file that a lookup of `number` needs.
    pub fn page_range(&self, number: u64) -> Range<u64> {
        let (page_index, _) = self.locate(number);
        page_index.checked_sub(1).map_or(0, |previous| self.ends[previous].into())..self.ends[page_index].into()
    }

    /// The blocks that certainly lack a number, given the bytes of its page. `None` if the page was modified.
    pub fn blocks_without(&self, number: u64, mut page: Vec<u8>) -> Option<Vec<u64>> {
        let (page_index, fingerprint) = self.locate(number);
        let entries = cipher(&self.secret).open_in_place(nonce(page_index), Aad::from(AAD), &mut page).ok()?;
        let mut lacks = vec![true; self.blocks.len()];
        for entry in entries.as_chunks().0.iter().map(|bytes| u32::from_be_bytes(*bytes)) {
            if entry >> POSITION_BITS == fingerprint {
                *lacks.get_mut(entry as usize % MAX_BLOCKS)? = false;
            }
        }
        Some(self.blocks.iter().zip(lacks).filter_map(|(block, lacks)| lacks.then_some(*block)).collect())
    }

    /// The page and the fingerprint of a number.
    fn locate(&self, number: u64) -> (usize, u32) {
        let hash = xxh3_64_with_seed(&number.to_be_bytes(), u64::from_be_bytes(self.secret.as_chunks().0[0]));
        ((((hash >> 32) * self.ends.len() as u64) >> 32) as usize, hash as u32 >> POSITION_BITS)
    }
}

fn nonce(page: usize) -> Nonce {
    let mut nonce = [0; 12];
    nonce[4..].copy_from_slice(&(page as u64).to_be_bytes());
    Nonce::assume_unique_for_key(nonce)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_that_is_checked_repeatedly_does_not_enlarge_its_page() {
        let mut builder = SegmentBuilder::new(20_000, [7; 32]);
        builder.add(0, std::iter::repeat_n(5, 20_000));
        let page = builder.finish().1.page_range(5);
        assert!(page.end - page.start < 100, "{page:?}");
    }

    #[test]
    fn lookup_has_no_false_negatives_and_few_false_positives() {
        let mut builder = SegmentBuilder::new(20_000, [7; 32]);
        (0..20).for_each(|block| builder.add(100 + block, block * 1_000..(block + 1) * 1_000));
        let (file, key) = builder.finish();
        let key = SegmentKey::decode(&key.encode()).expect("valid key");
        let page = |number| file[key.page_range(number).start as usize..key.page_range(number).end as usize].to_vec();
        let mut false_positives = 0;
        for number in (0..20_000).step_by(20) {
            let excluded = key.blocks_without(number, page(number)).expect("intact");
            assert!(!excluded.contains(&(100 + number / 1_000)));
            false_positives += 19 - excluded.len();
        }
        assert!(false_positives < 10, "{false_positives} in 1,000 lookups");
        let mut tampered = page(5);
        tampered[0] ^= 1;
        assert_eq!(key.blocks_without(5, tampered), None);
    }
}
