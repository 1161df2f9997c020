//! Reads and writes segments, the files of the phone number index. A segment tells which blocks (files of audit
//! records) may contain a number. It is only an optimization: if it is missing, a search reads those blocks instead.

use std::fmt;

use dnc_proof::index::SegmentKey;
use dnc_proof::merkle;
use jiff::civil::Date;

use super::Archive;
use super::name::tag;
use crate::Error;

/// The directory of the segments.
pub const INDEX_DIR: &str = "index";
/// The directory of the segments' keys within the key storage. `_index` cannot be a tenant name.
const INDEX_KEYS_DIR: &str = "_index";

/// A segment's file name, which describes the blocks that it was built from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SegmentName {
    /// The UTC day of the indexed blocks.
    pub day: Date,
    /// The log indexes of the first and last indexed block.
    pub first: u64,
    pub last: u64,
    /// The hash prefix of the last block's log entry. It differs in a log with a different history.
    pub last_tag: u64,
    /// The number of blocks indexed.
    pub blocks: u64,
    /// The number of records in those blocks that were already erased when the segment was built.
    pub erased: u64,
    /// The first 8 bytes of the file's SHA-256.
    pub checksum: u64,
}

impl SegmentName {
    fn parse(file: &str) -> Option<Self> {
        let (day, rest) = file.split_once('_')?;
        let parts: Vec<u64> = rest.split('_').map(|part| u64::from_str_radix(part, 16).ok()).collect::<Option<_>>()?;
        let [first, last, last_tag, blocks, erased, checksum] = parts.try_into().ok()?;
        Some(Self { day: day.parse().ok()?, first, last, last_tag, blocks, erased, checksum })
    }

    /// The path of the segment file within the archive.
    pub fn path(&self, tenant: &str) -> String {
        format!("{INDEX_DIR}/{tenant}/{self}")
    }

    fn key_path(&self, tenant: &str) -> String {
        format!("{INDEX_KEYS_DIR}/{tenant}/{self}")
    }
}

impl fmt::Display for SegmentName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { day, first, last, last_tag, blocks, erased, checksum } = self;
        write!(f, "{day}_{first:x}_{last:x}_{last_tag:016x}_{blocks:x}_{erased:x}_{checksum:016x}")
    }
}

/// Computes [`SegmentName::checksum`] for a segment file.
pub fn checksum(file: &[u8]) -> u64 {
    tag(&merkle::sha256(file))
}

impl Archive {
    pub async fn segments_with_keys(&self, tenant: &str) -> Result<Vec<SegmentName>, Error> {
        let files = self.keys.storage.subdir(INDEX_KEYS_DIR).list(tenant).await?;
        Ok(files.iter().filter_map(|file| SegmentName::parse(file)).collect())
    }

    pub async fn segments_with_files(&self, tenant: &str) -> Result<Vec<SegmentName>, Error> {
        Ok(self
            .storage
            .subdir(INDEX_DIR)
            .list(tenant)
            .await?
            .iter()
            .filter_map(|file| SegmentName::parse(file))
            .collect())
    }

    pub async fn write_segment(
        &self,
        tenant: &str,
        name: &SegmentName,
        file: Vec<u8>,
        key: &SegmentKey,
    ) -> Result<(), Error> {
        self.storage.write(&name.path(tenant), file).await?;
        self.keys.create(&name.key_path(tenant), &key.encode()).await.map(drop)
    }

    /// Deletes a segment, starting with its key.
    pub async fn delete_segment(&self, tenant: &str, name: &SegmentName) -> Result<(), Error> {
        self.keys.storage.delete(&name.key_path(tenant)).await?;
        self.storage.delete(&name.path(tenant)).await
    }

    /// Whether a segment's file or key exists but fails its checksum. Needs no decryption key.
    pub async fn is_segment_corrupt(&self, tenant: &str, name: &SegmentName) -> Result<bool, Error> {
        let file = self.storage.read(&name.path(tenant)).await?;
        let key_path = name.key_path(tenant);
        let key = self.keys.storage.read(&key_path).await?;
        let is_key_corrupt = key.is_some_and(|key| self.keys.parse_file(&key_path, &key).is_err());
        Ok(is_key_corrupt
            || tokio::task::spawn_blocking(move || file.map(|file| checksum(&file)))
                .await?
                .is_some_and(|sum| sum != name.checksum))
    }

    /// Returns the log indexes of the segment's blocks that definitely do not contain `number`, or `None` if the
    /// segment cannot be read.
    pub async fn blocks_without(&self, tenant: &str, name: &SegmentName, number: u64) -> Option<Vec<u64>> {
        let key = SegmentKey::decode(&self.keys.read(&name.key_path(tenant)).await.ok()??)?;
        key.blocks_without(number, self.storage.read_range(&name.path(tenant), key.page_range(number)).await.ok()??)
    }
}
