//! The set of listed numbers in one block, and its canonical encoding. A block spans 10,000 phone numbers, and a *line*
//! is a number's last 4 digits.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use xxhash_rust::xxh3::xxh3_64;

use super::{BlockId, LINES};

/// The size of a dense block: exactly one bit for each of its 10,000 lines.
pub(super) const DENSE_BYTES: usize = 1_250;
/// At 625 lines, both encodings take 1,250 bytes. The tie goes to dense, where a lookup is a single bit test.
pub(super) const MIN_DENSE_LINES: usize = 625;
/// The number of lines that [`sparse_contains`] scans linearly.
const SEARCH_WINDOW: usize = 32;

/// An immutable set of lines (0 to 9,999), stored in encoded form. Clones share the bytes.
///
/// There are two encodings, distinguished only by length:
/// - *sparse*, up to 624 lines: each line as a little-endian `u16`, strictly ascending; 0 to 1,248 bytes;
/// - *dense*, 625 lines or more: 1,250 bytes, line `n` at bit `n % 8` (LSB first) of byte `n / 8`.
///
/// The line count determines the encoding, so equal sets have equal bytes.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Block {
    bytes: Arc<[u8]>,
}

/// Counts of the lines that differ between two versions of a block.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockDiff {
    /// Lines only in the newer version.
    pub added: u32,
    /// Lines only in the older (parent) version.
    pub dropped: u32,
    /// Lines in both versions.
    pub unchanged: u32,
}

/// An invalid block encoding or line number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BlockError {
    /// The length is invalid for both the sparse and the dense encoding.
    #[error("a block cannot be {0} bytes long")]
    Length(usize),
    /// A line of 10,000 or more.
    #[error("a block has lines 0 to 9999")]
    Line,
    /// The lines of a sparse block are not strictly ascending.
    #[error("the lines of a sparse block are out of order or repeated")]
    Order,
    /// The encoding is dense, but a block with this few lines must be sparse.
    #[error("a dense block must have at least {MIN_DENSE_LINES} lines, but this one has {0}")]
    TooFewForDense(usize),
}

// === impl Block ===

impl Block {
    /// Decodes a block. Rejects any encoding that is not canonical.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, BlockError> {
        if bytes.len() == DENSE_BYTES {
            let lines = count_bits(bytes);
            if lines < MIN_DENSE_LINES {
                return Err(BlockError::TooFewForDense(lines));
            }
            return Ok(Self { bytes: bytes.into() });
        }
        let (lines, rest) = bytes.as_chunks::<2>();
        if !rest.is_empty() || lines.len() >= MIN_DENSE_LINES {
            return Err(BlockError::Length(bytes.len()));
        }
        let mut previous = None;
        for line in lines.iter().copied().map(u16::from_le_bytes) {
            if line >= LINES {
                return Err(BlockError::Line);
            }
            if previous >= Some(line) {
                return Err(BlockError::Order);
            }
            previous = Some(line);
        }
        Ok(Self { bytes: bytes.into() })
    }

    /// The builders call this with bytes that are canonical by construction.
    pub(super) fn from_canonical(bytes: &[u8]) -> Self {
        debug_assert!(Self::from_bytes(bytes).is_ok(), "builders write canonical blocks");
        Self { bytes: bytes.into() }
    }

    /// The encoded bytes.
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Whether the line is in the set. Always `false` for 10,000 or more.
    #[inline]
    pub fn contains(&self, line: u16) -> bool {
        if self.is_dense() {
            return self.bytes.get(usize::from(line >> 3)).is_some_and(|byte| byte >> (line & 7) & 1 == 1);
        }
        sparse_contains(self.sparse_lines(), line)
    }

    /// How many lines are in the set.
    pub fn len(&self) -> usize {
        if self.is_dense() { count_bits(&self.bytes) } else { self.bytes.len() / 2 }
    }

    /// Whether no line is in the set.
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Whether the block is stored as a bitmap instead of a list of lines.
    #[inline]
    pub fn is_dense(&self) -> bool {
        self.bytes.len() == DENSE_BYTES
    }

    /// The lines, ascending.
    pub fn iter(&self) -> impl Iterator<Item = u16> + '_ {
        let (sparse, dense): (&[[u8; 2]], &[u8]) =
            if self.is_dense() { (&[], &self.bytes) } else { (self.sparse_lines(), &[]) };
        let bits = (0_u16..)
            .zip(dense)
            .flat_map(|(index, byte)| (0..8).filter(move |bit| byte >> bit & 1 == 1).map(move |bit| index * 8 + bit));
        sparse.iter().copied().map(u16::from_le_bytes).chain(bits)
    }

    /// Counts the lines added, dropped and unchanged relative to `parent`.
    pub fn diff(&self, parent: &Self) -> BlockDiff {
        let unchanged = if self == parent { self.len() } else { self.count_common(parent) };
        // A block has at most 10,000 lines, so the counts fit.
        BlockDiff {
            added: (self.len() - unchanged) as u32,
            dropped: (parent.len() - unchanged) as u32,
            unchanged: unchanged as u32,
        }
    }

    /// The `xxh3_64` of the little-endian block ID followed by the block's bytes. This must never change.
    ///
    /// The checksum of a registry version is the wrapping sum over its non-empty blocks, so block order does not
    /// matter. Including the ID detects two blocks that have swapped contents.
    pub fn checksum(&self, id: BlockId) -> u64 {
        let mut buffer = [0; 8 + DENSE_BYTES];
        buffer[..8].copy_from_slice(&id.0.to_le_bytes());
        let len = 8 + self.bytes.len();
        buffer[8..len].copy_from_slice(&self.bytes);
        xxh3_64(&buffer[..len])
    }

    pub(super) fn sparse_lines(&self) -> &[[u8; 2]] {
        self.bytes.as_chunks::<2>().0
    }

    fn count_common(&self, other: &Self) -> usize {
        match (self.is_dense(), other.is_dense()) {
            (true, true) => {
                let (mine, my_rest) = self.bytes.as_chunks::<8>();
                let (theirs, their_rest) = other.bytes.as_chunks::<8>();
                let words = mine.iter().zip(theirs).map(|(a, b)| u64::from_le_bytes(*a) & u64::from_le_bytes(*b));
                let rest = my_rest.iter().zip(their_rest).map(|(a, b)| u64::from(a & b));
                words.chain(rest).map(|word| word.count_ones() as usize).sum()
            }
            (true, false) => other.iter().filter(|&line| self.contains(line)).count(),
            (false, true) => self.iter().filter(|&line| other.contains(line)).count(),
            (false, false) => {
                let mut theirs = other.iter().peekable();
                self.iter()
                    .filter(|&line| {
                        while theirs.next_if(|&other_line| other_line < line).is_some() {}
                        theirs.peek() == Some(&line)
                    })
                    .count()
            }
        }
    }
}

/// Whether the sorted `lines` contain `line`.
///
/// Lines are roughly uniform within a block, so this interpolates the expected index and scans a window around it (at
/// most 2 cache lines) without branching. It falls back to binary search only if `line` is outside the window's range.
/// A plain binary search would load 4 or 5 cache lines in sequence.
#[inline]
fn sparse_contains(lines: &[[u8; 2]], line: u16) -> bool {
    let value = |bytes: &[u8; 2]| u16::from_le_bytes(*bytes);
    let binary_search = |lines: &[[u8; 2]]| lines.binary_search_by_key(&line, value).is_ok();
    let expected = lines.len() * usize::from(line) / usize::from(LINES);
    let start = expected.saturating_sub(SEARCH_WINDOW / 2).min(lines.len().saturating_sub(SEARCH_WINDOW));
    let (before, rest) = lines.split_at(start);
    let Some((window, after)) = rest.split_first_chunk::<SEARCH_WINDOW>() else {
        return binary_search(lines);
    };
    if line < value(&window[0]) {
        binary_search(before)
    } else if line > value(&window[SEARCH_WINDOW - 1]) {
        binary_search(after)
    } else {
        window.iter().fold(false, |found, bytes| found | (value(bytes) == line))
    }
}

pub(super) fn count_bits(bytes: &[u8]) -> usize {
    let (words, rest) = bytes.as_chunks::<8>();
    let words = words.iter().map(|word| u64::from_le_bytes(*word).count_ones() as usize).sum::<usize>();
    words + rest.iter().map(|byte| byte.count_ones() as usize).sum::<usize>()
}

impl fmt::Debug for Block {
    /// Hides the lines, because they reveal phone numbers when combined with the block's ID.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Block({} lines)", self.len())
    }
}

impl Serialize for Block {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.bytes)
    }
}

impl<'de> Deserialize<'de> for Block {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;

        impl<'de> de::Visitor<'de> for Visitor {
            type Value = Block;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("the canonical bytes of a block")
            }

            fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Block, E> {
                Block::from_bytes(bytes).map_err(E::custom)
            }

            fn visit_seq<A: de::SeqAccess<'de>>(self, mut seq: A) -> Result<Block, A::Error> {
                let mut bytes = Vec::new();
                while let Some(byte) = seq.next_element()? {
                    if bytes.len() == DENSE_BYTES {
                        return Err(de::Error::custom(BlockError::Length(DENSE_BYTES + 1)));
                    }
                    bytes.push(byte);
                }
                self.visit_bytes(&bytes)
            }
        }

        deserializer.deserialize_bytes(Visitor)
    }
}
