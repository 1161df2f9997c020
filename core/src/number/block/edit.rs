//! Adds and removes lines (the last 4 digits of phone numbers) in a block of 10,000 numbers, to apply a file of list
//! changes. A *dense* block is a bitmap, and a *sparse* one is a sorted list.

use super::Block;
use super::set::{DENSE_BYTES, MIN_DENSE_LINES, count_bits};

/// A bit for each line, laid out as in a dense block.
type Bitmap = [u8; DENSE_BYTES];

// === impl Block ===

impl Block {
    /// Returns a copy with the lines of `add` and without those of `remove`. A line in both is removed.
    pub fn edited(&self, add: &Block, remove: &Block) -> Block {
        let mut bits = [0; DENSE_BYTES];
        for block in [self, add] {
            for (byte, lines) in bits.iter_mut().zip(block.bits()) {
                *byte |= lines;
            }
        }
        for (byte, lines) in bits.iter_mut().zip(remove.bits()) {
            *byte &= !lines;
        }
        Block::from_bits(&bits)
    }

    /// Converts a bitmap to a block, which is sparse if few bits are set. As in a dense block, there are no bits beyond
    /// the last line.
    pub(super) fn from_bits(bits: &Bitmap) -> Block {
        let count = count_bits(bits);
        if count >= MIN_DENSE_LINES {
            return Block::from_canonical(bits);
        }
        let mut lines = Vec::with_capacity(2 * count);
        // Scan 8 bytes at a time, because most are zero and can be skipped.
        for (start, bytes) in (0_u16..).step_by(64).zip(bits.chunks(8)) {
            let mut word = [0; 8];
            word[..bytes.len()].copy_from_slice(bytes);
            let mut rest = u64::from_le_bytes(word);
            while rest != 0 {
                // The cast is lossless: a bit index is below 64.
                let line = start + rest.trailing_zeros() as u16;
                lines.extend_from_slice(&line.to_le_bytes());
                rest &= rest - 1;
            }
        }
        Block::from_canonical(&lines)
    }

    fn bits(&self) -> Bitmap {
        let mut bits = [0; DENSE_BYTES];
        if self.is_dense() {
            bits.copy_from_slice(self.as_bytes());
            return bits;
        }
        for line in self.sparse_lines().iter().copied().map(u16::from_le_bytes) {
            bits[usize::from(line >> 3)] |= 1 << (line & 7);
        }
        bits
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::number::block::{BlockBuilder, LINES};

    fn block(lines: &BTreeSet<u16>) -> Block {
        let mut builder = BlockBuilder::new();
        for line in lines {
            builder.insert(*line).expect("a valid line");
        }
        builder.build()
    }

    /// Generates small sets, large sets, and sets near the dense threshold.
    fn lines() -> impl Strategy<Value = BTreeSet<u16>> {
        prop_oneof![
            proptest::collection::btree_set(0..LINES, 0..8),
            (0_u16..600, MIN_DENSE_LINES - 4..MIN_DENSE_LINES + 4, 1_usize..15)
                .prop_map(|(first, count, step)| (first..).step_by(step).take(count).collect()),
            (0..LINES, 0..LINES).prop_map(|(a, b)| (a.min(b)..a.max(b)).collect()),
        ]
    }

    proptest! {
        #[test]
        fn edit_matches_set_union_and_difference(
            initial in lines(), added in lines(), removed in lines(), overlap in any::<prop::sample::Index>(),
        ) {
            // Make sure that some of the removed lines are present.
            let removed: BTreeSet<u16> = removed.into_iter().chain(initial.iter().copied().take(overlap.index(700))).collect();
            let edited = block(&initial).edited(&block(&added), &block(&removed));
            let expected: BTreeSet<u16> = initial.union(&added).filter(|line| !removed.contains(line)).copied().collect();
            // The encoding is canonical, so it does not depend on how the set was built.
            prop_assert_eq!(&edited, &block(&expected));
            prop_assert_eq!(Block::from_bytes(edited.as_bytes()), Ok(edited.clone()));
            prop_assert_eq!(edited.iter().collect::<BTreeSet<_>>(), expected);
        }
    }

    #[test]
    fn edits_with_empty_and_full_blocks() {
        let all: BTreeSet<u16> = (0..LINES).collect();
        let empty = Block::default();
        assert_eq!(block(&all).edited(&empty, &empty), block(&all));
        assert_eq!(empty.edited(&block(&all), &empty), block(&all));
        assert!(block(&all).edited(&block(&all), &block(&all)).is_empty());
        assert_eq!(empty.edited(&empty, &block(&all)), empty);
    }
}
