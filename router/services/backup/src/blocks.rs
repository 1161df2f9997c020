//! The backup file format of a list version: a sequence of blocks, each covering 10,000 consecutive phone numbers.
//!
//! A block is stored as its ID (8 bytes, big-endian), its content length (2 bytes, big-endian) and its canonical
//! content. Blocks appear in the order of the shards they were read from, which readers must not rely on.

use dnc_core::number::block::{Block, BlockId};

/// The block ID and the content length.
const HEADER_BYTES: usize = 8 + 2;

/// An invalid or truncated block, with its byte offset in the file.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid block at byte {0}")]
pub struct InvalidBlockError(u64);

/// Decodes blocks incrementally from chunks of a file.
#[derive(Default)]
pub struct BlockDecoder {
    buffer: Vec<u8>,
    position: usize,
    /// The file offset at which `buffer` starts.
    buffer_offset: u64,
}

/// Appends the encoded block to `bytes`.
pub fn encode(id: BlockId, block: &Block, bytes: &mut Vec<u8>) {
    let content = block.as_bytes();
    bytes.extend_from_slice(&id.0.to_be_bytes());
    bytes.extend_from_slice(&u16::try_from(content.len()).expect("a block has 1,250 bytes at most").to_be_bytes());
    bytes.extend_from_slice(content);
}

// === impl BlockDecoder ===

impl BlockDecoder {
    /// Buffers the next chunk of the file.
    pub fn push(&mut self, chunk: &[u8]) {
        self.buffer.drain(..self.position);
        self.buffer_offset += self.position as u64;
        self.position = 0;
        self.buffer.extend_from_slice(chunk);
    }

    /// Returns the next block, or `None` if more input is needed.
    pub fn next_block(&mut self) -> Result<Option<(BlockId, Block)>, InvalidBlockError> {
        let error = InvalidBlockError(self.buffer_offset + self.position as u64);
        let rest = &self.buffer[self.position..];
        let Some((id, rest)) = rest.split_first_chunk::<8>() else {
            return Ok(None);
        };
        let Some((length, rest)) = rest.split_first_chunk::<2>() else {
            return Ok(None);
        };
        let length = usize::from(u16::from_be_bytes(*length));
        let Some(content) = rest.get(..length) else {
            return Ok(None);
        };
        match Block::from_bytes(content) {
            Ok(block) if !block.is_empty() => {
                let id = BlockId(u64::from_be_bytes(*id));
                self.position += HEADER_BYTES + length;
                Ok(Some((id, block)))
            }
            _ => Err(error),
        }
    }

    /// Fails if undecoded bytes remain. Call this at the end of the file.
    pub fn finish(&self) -> Result<(), InvalidBlockError> {
        if self.position == self.buffer.len() {
            Ok(())
        } else {
            Err(InvalidBlockError(self.buffer_offset + self.position as u64))
        }
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::number::block::BlockBuilder;
    use proptest::prelude::*;

    use super::*;

    fn block(suffixes: &[u16]) -> Block {
        let mut builder = BlockBuilder::new();
        for suffix in suffixes {
            builder.insert(*suffix).expect("suffix should be below 10,000");
        }
        builder.build()
    }

    proptest! {
        #[test]
        fn blocks_round_trip_with_any_chunk_size(
            written in proptest::collection::vec((any::<u64>(), proptest::collection::vec(0u16..10_000, 1..900)), 0..6),
            chunk_size in 1usize..4_000,
        ) {
            let written: Vec<_> = written.into_iter().map(|(id, suffixes)| (BlockId(id), block(&suffixes))).collect();
            let mut bytes = Vec::new();
            written.iter().for_each(|(id, block)| encode(*id, block, &mut bytes));
            let (mut decoder, mut read) = (BlockDecoder::default(), Vec::new());
            for chunk in bytes.chunks(chunk_size) {
                decoder.push(chunk);
                while let Some(next) = decoder.next_block().expect("blocks") {
                    read.push(next);
                }
            }
            prop_assert_eq!(decoder.finish(), Ok(()));
            prop_assert_eq!(read, written);
        }
    }

    #[test]
    fn truncated_or_empty_block_is_rejected() {
        let mut bytes = Vec::new();
        encode(BlockId(1_201_555), &block(&[1, 2]), &mut bytes);
        let mut decoder = BlockDecoder::default();
        decoder.push(&bytes[..bytes.len() - 1]);
        assert_eq!(decoder.next_block(), Ok(None));
        assert_eq!(decoder.finish(), Err(InvalidBlockError(0)));
        let mut decoder = BlockDecoder::default();
        decoder.push(&[0; HEADER_BYTES]);
        assert_eq!(decoder.next_block(), Err(InvalidBlockError(0)));
    }
}
