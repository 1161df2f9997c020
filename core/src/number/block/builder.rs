//! Builds blocks from unsorted phone numbers. A *line* is a number's last 4 digits, and a block is the set of lines
//! that share the other digits. A *dense* block is a bitmap, and a *sparse* one is a sorted list.

use std::collections::HashMap;
use std::mem;

use super::set::{DENSE_BYTES, MIN_DENSE_LINES};
use super::{Block, BlockError, BlockId, LINES};
use crate::number::PhoneNumber;

/// The default block limit of a [`BlockSetBuilder`]: twice the usable blocks of the North American Numbering Plan, or
/// 2.5 GB if all are dense.
pub const DEFAULT_BLOCK_LIMIT: usize = 2_000_000;

/// Collects the lines of one block, in any order and with duplicates allowed.
///
/// Starts as a list and switches to a bitmap when the list reaches the bitmap's size.
#[derive(Clone)]
pub struct BlockBuilder {
    lines: Lines,
}

#[derive(Clone)]
enum Lines {
    /// Fewer than [`MIN_DENSE_LINES`] lines in insertion order, possibly with duplicates.
    List(Vec<u16>),
    Bits(Box<[u8; DENSE_BYTES]>),
}

/// Groups the numbers of a whole list into blocks. A block limit bounds memory use.
pub struct BlockSetBuilder {
    /// Each block's index in `builders`.
    indexes: HashMap<BlockId, u32, foldhash::fast::RandomState>,
    builders: Vec<BlockBuilder>,
    /// Caches the block and index of the last number. Lists are mostly sorted, so the next number is usually in the
    /// same block.
    last: Option<(BlockId, usize)>,
    limit: usize,
}

/// The list spans more blocks than the builder's limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the numbers span more than {limit} blocks of 10,000")]
pub struct TooManyBlocksError {
    /// The maximum number of blocks.
    pub limit: usize,
}

// === impl BlockBuilder ===

impl BlockBuilder {
    pub fn new() -> Self {
        Self { lines: Lines::List(Vec::new()) }
    }

    /// Adds a line. Fails if it is 10,000 or more.
    pub fn insert(&mut self, line: u16) -> Result<(), BlockError> {
        if line >= LINES {
            return Err(BlockError::Line);
        }
        self.insert_line(line);
        Ok(())
    }

    /// Adds a number's line. The caller must ensure that the number belongs to this block.
    #[inline]
    pub fn insert_number(&mut self, number: PhoneNumber) {
        self.insert_line(number.line());
    }

    /// The set of the lines that were added.
    pub fn build(self) -> Block {
        let mut list = match self.lines {
            Lines::List(list) => list,
            // Duplicates may have triggered the switch to a bitmap, so the result can still be sparse.
            Lines::Bits(bits) => return Block::from_bits(&bits),
        };
        list.sort_unstable();
        list.dedup();
        let bytes: Vec<u8> = list.into_iter().flat_map(u16::to_le_bytes).collect();
        Block::from_canonical(&bytes)
    }

    /// `line` must be below 10,000.
    #[inline]
    fn insert_line(&mut self, line: u16) {
        match &mut self.lines {
            Lines::Bits(bits) => bits[usize::from(line >> 3)] |= 1 << (line & 7),
            Lines::List(list) => {
                list.push(line);
                if list.len() == MIN_DENSE_LINES {
                    let mut bits = Box::new([0; DENSE_BYTES]);
                    for line in mem::take(list) {
                        bits[usize::from(line >> 3)] |= 1 << (line & 7);
                    }
                    self.lines = Lines::Bits(bits);
                }
            }
        }
    }
}

impl Default for BlockBuilder {
    fn default() -> Self {
        Self::new()
    }
}

// === impl BlockSetBuilder ===

impl BlockSetBuilder {
    /// A builder for up to [`DEFAULT_BLOCK_LIMIT`] blocks.
    pub fn new() -> Self {
        Self::with_limit(DEFAULT_BLOCK_LIMIT)
    }

    /// A builder for up to `limit` blocks, capped at `u32::MAX`.
    pub fn with_limit(limit: usize) -> Self {
        let limit = limit.min(u32::MAX as usize);
        Self { indexes: HashMap::default(), builders: Vec::new(), last: None, limit }
    }

    /// Adds a number, ignoring duplicates. On error, the builder is unchanged.
    #[inline]
    pub fn insert(&mut self, number: PhoneNumber) -> Result<(), TooManyBlocksError> {
        let block = number.block();
        let index = match self.last {
            Some((last, index)) if last == block => index,
            _ => self.find_or_add_builder(block)?,
        };
        self.builders[index].insert_number(number);
        Ok(())
    }

    /// How many blocks have numbers so far.
    pub fn block_count(&self) -> usize {
        self.builders.len()
    }

    /// Returns the blocks in ascending ID order. Each has at least one number.
    pub fn into_sorted(mut self) -> Vec<(BlockId, Block)> {
        let mut indexes: Vec<(BlockId, u32)> = mem::take(&mut self.indexes).into_iter().collect();
        indexes.sort_unstable();
        // Free each builder as soon as its block is built, so that a national list is not in memory twice.
        indexes.into_iter().map(|(id, index)| (id, mem::take(&mut self.builders[index as usize]).build())).collect()
    }

    fn find_or_add_builder(&mut self, block: BlockId) -> Result<usize, TooManyBlocksError> {
        let index = match self.indexes.get(&block) {
            Some(&index) => index as usize,
            None => {
                let index = self.builders.len();
                if index >= self.limit {
                    return Err(TooManyBlocksError { limit: self.limit });
                }
                // The cast is lossless: `index` is below the limit, which is at most `u32::MAX`.
                self.indexes.insert(block, index as u32);
                self.builders.push(BlockBuilder::new());
                index
            }
        };
        self.last = Some((block, index));
        Ok(index)
    }
}

impl Default for BlockSetBuilder {
    fn default() -> Self {
        Self::new()
    }
}
