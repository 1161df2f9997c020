//! The files of the index by number. The index only saves reading: without a segment, its blocks are read instead.

use std::fmt;

use dnc_proof::index::SegmentKey;
use dnc_proof::merkle;
use jiff::civil::Date;

use super::Archive;
use super::name::tag;
use crate::Error;

/// The directory of the segments, and that of their keys among the other keys. No tenant has the second name.
pub const INDEX: &str = "index";
const INDEX_KEYS: &str = "_index";

/// Names a segment, and says what it was built from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SegmentName {
    /// The day of its blocks.
    pub day: Date,
    /// The log indexes of its first and last block.
    pub first: u64,
    pub last: u64,
    /// The tag of the last block, which differs in a log with another history.
    pub last_tag: u64,
    /// The count of its blocks.
    pub blocks: u64,
    /// The count of records in them that had been erased.
    pub erased: u64,
    /// The start of the file's SHA-256.
    pub checksum: u64,
}

impl SegmentName {
    fn parse(file: &str) -> Option<Self> {
        let (day, rest) = file.split_once('_')?;
        let parts: Vec<u64> = rest.split('_').map(|part| u64::from_str_radix(part, 16).ok()).collect::<Option<_>>()?;
        let [first, last, last_tag, blocks, erased, checksum] = parts.try_into().ok()?;
        Some(Self { day: day.parse().ok()?, first, last, last_tag, blocks, erased, checksum })
    }

    /// Where its file is.
    pub fn path(&self, tenant: &str) -> String {
        format!("{INDEX}/{tenant}/{self}")
    }

    fn key_path(&self, tenant: &str) -> String {
        format!("{INDEX_KEYS}/{tenant}/{self}")
    }
}

impl fmt::Display for SegmentName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { day, first, last, last_tag, blocks, erased, checksum } = self;
        write!(f, "{day}_{first:x}_{last:x}_{last_tag:016x}_{blocks:x}_{erased:x}_{checksum:016x}")
    }
}

/// The checksum in the name of a segment with this file.
pub fn checksum(file: &[u8]) -> u64 {
    tag(&merkle::sha256(file))
}

impl Archive {
    /// The tenant's segments that have a key.
    pub async fn segment_keys(&self, tenant: &str) -> Result<Vec<SegmentName>, Error> {
        let files = self.keys.place.within(INDEX_KEYS).list(tenant).await?;
        Ok(files.iter().filter_map(|file| SegmentName::parse(file)).collect())
    }

    /// The tenant's segments that have a file.
    pub async fn segment_files(&self, tenant: &str) -> Result<Vec<SegmentName>, Error> {
        Ok(self.place.within(INDEX).list(tenant).await?.iter().filter_map(|file| SegmentName::parse(file)).collect())
    }

    pub async fn write_segment(
        &self,
        tenant: &str,
        name: &SegmentName,
        file: Vec<u8>,
        key: &SegmentKey,
    ) -> Result<(), Error> {
        self.place.write(&name.path(tenant), file).await?;
        self.keys.create(&name.key_path(tenant), &key.encode()).await.map(drop)
    }

    /// Deletes a segment, starting with its key.
    pub async fn delete_segment(&self, tenant: &str, name: &SegmentName) -> Result<(), Error> {
        self.keys.place.delete(&name.key_path(tenant)).await?;
        self.place.delete(&name.path(tenant)).await
    }

    /// Whether a segment's file or key is there but was modified. It takes no key.
    pub async fn is_segment_damaged(&self, tenant: &str, name: &SegmentName) -> Result<bool, Error> {
        let file = self.place.read(&name.path(tenant)).await?;
        let key_path = name.key_path(tenant);
        let key = self.keys.place.read(&key_path).await?;
        let is_key_damaged = key.is_some_and(|key| self.keys.sealed(&key_path, &key).is_err());
        Ok(is_key_damaged
            || tokio::task::spawn_blocking(move || file.map(|file| checksum(&file)))
                .await?
                .is_some_and(|sum| sum != name.checksum))
    }

    /// The blocks of a segment that certainly lack a number; `None` if the segment cannot be read.
    pub async fn blocks_without(&self, tenant: &str, name: &SegmentName, number: u64) -> Option<Vec<u64>> {
        let key = SegmentKey::decode(&self.keys.read(&name.key_path(tenant)).await.ok()??)?;
        key.blocks_without(number, self.place.read_range(&name.path(tenant), key.page(number)).await.ok()??)
    }
}
