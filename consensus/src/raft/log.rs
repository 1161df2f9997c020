//! The keys, encoding and reading of Raft log entries in RocksDB. Callers decide when to write.

use rocksdb::WriteBatch;

use crate::encoding::codec;
use crate::error::StoreError;
use crate::raft::raft_types::Entry;
use crate::storage::db::{Db, Family};
use crate::types::GroupId;

/// The key of an entry: group and index.
pub(crate) fn key(group: GroupId, index: u64) -> [u8; 16] {
    let mut key = [0; 16];
    key[..8].copy_from_slice(&group.0.to_be_bytes());
    key[8..].copy_from_slice(&index.to_be_bytes());
    key
}

/// The exclusive upper bound of a group's log keys. No entry has index `u64::MAX`.
pub(crate) fn end_key(group: GroupId) -> [u8; 16] {
    key(group, u64::MAX)
}

/// Adds an entry to a batch, and returns its encoded size.
pub(crate) fn put(db: &Db, batch: &mut WriteBatch, group: GroupId, entry: &Entry) -> usize {
    let value = codec::encode(entry);
    batch.put_cf(db.family(Family::Log), key(group, entry.log_id.index), &value);
    value.len()
}

/// Up to this number of entries, point lookups are cheaper than an iterator, which has to seek in every file.
const MAX_POINT_LOOKUPS: u64 = 8;

/// Reads the existing entries in `[from, to)`. Stops after the entry that brings their total size to
/// `soft_limit_bytes`. A gap between entries is reported as corruption.
pub(crate) fn read(
    db: &Db,
    group: GroupId,
    from: u64,
    to: u64,
    soft_limit_bytes: usize,
) -> Result<Vec<Entry>, StoreError> {
    let mut entries: Vec<Entry> = Vec::new();
    if from >= to {
        return Ok(entries);
    }
    let mut bytes = 0;
    if to - from <= MAX_POINT_LOOKUPS {
        for index in from..to {
            let Some(value) = db.get(Family::Log, &key(group, index))? else { break };
            bytes += value.len();
            entries.push(decode(&value)?);
            if bytes >= soft_limit_bytes || index + 1 == to {
                return Ok(entries);
            }
        }
        // An entry is missing. Fall back to an iterator to find any entries after it.
        (entries, bytes) = (Vec::new(), 0);
    }
    let mut iter = db.range(Family::Log, &key(group, from), &key(group, to));
    iter.seek_to_first();
    while let Some(value) = iter.value() {
        let entry = decode(value)?;
        if let Some(before) = entries.last()
            && before.log_id.index + 1 != entry.log_id.index
        {
            let (before, after) = (before.log_id.index, entry.log_id.index);
            let message = format!("the log of group {group} has a gap between entries {before} and {after}");
            return Err(db.corruption_error(message));
        }
        bytes += value.len();
        entries.push(entry);
        if bytes >= soft_limit_bytes {
            return Ok(entries);
        }
        iter.next();
    }
    iter.status().map_err(|source| db.read_error(source))?;
    Ok(entries)
}

/// Returns the last entry in a group's log.
pub(crate) fn last(db: &Db, group: GroupId) -> Result<Option<Entry>, StoreError> {
    let mut iter = db.range(Family::Log, &key(group, 0), &end_key(group));
    iter.seek_to_last();
    let entry = iter.value().map(decode).transpose()?;
    iter.status().map_err(|source| db.read_error(source))?;
    Ok(entry)
}

fn decode(value: &[u8]) -> Result<Entry, StoreError> {
    codec::decode(value).map_err(|source| StoreError::Decode { what: "a log entry", source })
}
