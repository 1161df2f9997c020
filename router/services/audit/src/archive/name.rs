//! What blocks and records are called.

use std::fmt;
use std::str::FromStr;

use dnc_core::failure::Invalid;
use dnc_proof::entry::Shelf;
use dnc_proof::merkle::Hash;
use jiff::civil::Date;

/// The folder of all blocks.
pub const BLOCKS: &str = "blocks";

/// Names a block: `<tenant>/<day>/<index>-<tag>.<kind>`.
///
/// Blocks are written before their entries are decided. The tag is the beginning of the entry's hash, so those of a router that came
/// second are known for what they are.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BlockName {
    /// The place of its entry in the log.
    pub index: u64,
    tag: u64,
    /// Where it lies.
    pub shelf: Shelf,
}

/// Names a record: the index of its block, and its place there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct RecordId(pub u64, pub usize);

/// The folder of a tenant's day, among blocks and among keys.
pub fn day_folder(tenant: &str, day: Date) -> String {
    format!("{tenant}/{day}")
}

// === impl BlockName ===

impl BlockName {
    /// Of the block whose entry has this place and this hash.
    pub fn new(shelf: Shelf, index: u64, leaf: &Hash) -> BlockName {
        BlockName::tagged(shelf, index, tag(leaf))
    }

    /// The same, from the [`tag`] of the hash.
    pub fn tagged(shelf: Shelf, index: u64, tag: u64) -> BlockName {
        BlockName { index, tag, shelf }
    }

    /// Of a file in the folder of a day, if it is a block.
    pub fn parse(tenant: &str, day: Date, file: &str) -> Option<BlockName> {
        let (index, rest) = file.split_once('-')?;
        let (tag, kind) = rest.split_once('.')?;
        let shelf = Shelf { tenant: tenant.into(), day, kind: kind.parse().ok()? };
        Some(BlockName { index: index.parse().ok()?, tag: u64::from_str_radix(tag, 16).ok()?, shelf })
    }

    /// Whether this is the hash of its entry.
    pub fn is_of(&self, leaf: &Hash) -> bool {
        self.tag == tag(leaf)
    }

    /// Where its file is.
    pub fn path(&self) -> String {
        format!("{BLOCKS}/{self}")
    }

    /// Where a generation of its key is, among the keys.
    pub fn key_path(&self, generation: u32) -> String {
        format!("{self}.{generation}")
    }
}

impl fmt::Display for BlockName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Shelf { tenant, day, kind } = &self.shelf;
        write!(f, "{}/{:012}-{:016x}.{}", day_folder(tenant, *day), self.index, self.tag, kind.as_str())
    }
}

/// The start of an entry's hash.
pub fn tag(leaf: &Hash) -> u64 {
    u64::from_be_bytes(leaf.as_chunks().0[0])
}

// === impl RecordId ===

impl fmt::Display for RecordId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.0, self.1)
    }
}

impl FromStr for RecordId {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<RecordId, Invalid> {
        let read =
            || text.split_once(':').and_then(|(index, row)| Some(RecordId(index.parse().ok()?, row.parse().ok()?)));
        let id = read().filter(|_| !text.contains('+'));
        id.ok_or_else(|| Invalid::new("id", "must be a record ID, such as 12:5"))
    }
}
