//! Blocks: exact sets over the 10,000 phone numbers that differ only in their last 4 digits (the *line* number).
//!
//! This module defines the set ([`Block`]), how it is built ([`BlockBuilder`], [`BlockSetBuilder`]) and changed
//! ([`Block::edited`]), and which shard stores it ([`BlockId::shard`]). The encoding is canonical: replicas with the
//! same numbers have the same bytes, so sets can be compared by checksum. The module is independent of registries,
//! versions and storage.
//!
//! Start with [`Block`] in `set.rs`, then `builder.rs`.

mod builder;
mod edit;
mod id;
mod set;

pub use builder::{BlockBuilder, BlockSetBuilder, DEFAULT_BLOCK_LIMIT, TooManyBlocksError};
pub use id::BlockId;
pub use set::{Block, BlockDiff, BlockError};

/// The capacity of a block. Line numbers are 0 to 9,999.
pub const LINES: u16 = 10_000;
