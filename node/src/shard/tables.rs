//! Whole tables and versions, a page at a time: for backups. A page begins where the one before ended, and is bounded.

use std::borrow::Cow;
use std::ops::ControlFlow;

use dnc_consensus::{Keyspace, ReadView};
use dnc_core::block::BlockId;
use dnc_core::codec::{self, Stored};
use dnc_core::counts::Counts;
use dnc_core::ids::VersionId;
use dnc_core::query::{MAX_PAGE, ShardAnswer};
use dnc_core::record::{Record, Table};
use dnc_core::suppression::Suppression;
use serde::Serialize;

use super::keys::EntryName;
use super::records::{EntryValue, Kept, Trace, entry};
use super::requests::Answered;
use super::versions::Mark;
use super::{Each, Resident, ShardError, caught, keys};

/// Bytes of records, or of blocks, after which a page ends.
const MAX_BYTES: usize = 1 << 20;

/// The entries of a table behind the one that this key names.
pub fn page(state: &Keyspace, table: Table, after: Option<&[u8]>) -> Result<ShardAnswer, ShardError> {
    let prefix = keys::table(table);
    let start = match after {
        None => prefix.to_vec(),
        Some(after) if after.starts_with(&prefix) => [after, &[0]].concat(),
        Some(_) => return Err(ShardError::BadPlace),
    };
    let (mut records, mut bytes) = (Vec::new(), 0);
    let (mut last, mut next) = (None, None);
    // An entry and its bundle are read as they are at one moment.
    let view = state.read_view();
    let read = |each: Each<'_>| view.scan_from(&prefix, &start, each);
    caught(read, |key, value| {
        if records.len() >= MAX_PAGE as usize || bytes >= MAX_BYTES {
            next = last.take();
            return Ok(ControlFlow::Break(()));
        }
        let record = record(&view, table, key, value)?;
        bytes += match &record {
            Record::Suppression { suppression, removal: None, .. } => suppression.size(),
            _ => value.len(),
        };
        last = Some(key.to_vec());
        records.push(record);
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(ShardAnswer::Table { records, next })
}

/// The entry that a key and value of a table mean.
pub fn record(view: &ReadView<'_>, table: Table, key: &[u8], value: &[u8]) -> Result<Record, ShardError> {
    Ok(match table {
        Table::Standing => {
            let (EntryName { number, registry, .. }, suppression) = entry(key, value, |key| view.get(key))?;
            Record::Suppression { number, registry, suppression, removal: None }
        }
        Table::Removed => {
            let EntryName { number, registry, .. } = EntryName::parse_whole(key)?;
            let (suppression, removal): Trace = codec::open(value)?;
            Record::Suppression { number, registry, suppression, removal: Some(removal) }
        }
        Table::Exemptions => {
            let (exemption, removal): Kept = codec::open(value)?;
            Record::Exemption { number: keys::parse_exemption(key)?, exemption, removal }
        }
        Table::Counts => {
            let (day, tenant) = keys::parse_counts(key)?;
            Record::Counts { tenant, day, counts: Box::new(codec::open(value)?) }
        }
    })
}

/// A value as this release would write it: replicas that applied an entry in different releases hold the same.
pub fn as_written_today<'v>(key: &[u8], value: &'v [u8]) -> Result<Cow<'v, [u8]>, ShardError> {
    fn again<T: Stored + Serialize>(value: &[u8]) -> Result<Cow<'_, [u8]>, ShardError> {
        Ok(Cow::Owned(codec::encode(&codec::open::<T>(value)?)))
    }
    match key.first() {
        Some(&keys::ENTRY) => again::<EntryValue>(value),
        Some(&keys::TRACE) => again::<Trace>(value),
        Some(&keys::EXEMPTION) => again::<Kept>(value),
        Some(&(keys::LIVE | keys::BARRIER)) => again::<u64>(value),
        Some(&keys::COUNTS) => again::<Counts>(value),
        Some(&keys::VERSION) => again::<Mark>(value),
        Some(&keys::FLOOR) => again::<VersionId>(value),
        Some(&keys::REQUEST) => again::<Answered>(value),
        Some(&keys::COMMON) => again::<Suppression>(value),
        // Blocks and the members of bundles have encodings of their own, and indexes no values.
        _ => Ok(Cow::Borrowed(value)),
    }
}

/// The blocks of a version from this one on.
pub fn blocks(version: &Resident, from: BlockId) -> ShardAnswer {
    let (mut blocks, mut bytes, mut next) = (Vec::new(), 0, None);
    for id in version.range(from, BlockId(u64::MAX)) {
        let Some(block) = version.block(*id) else {
            continue;
        };
        if bytes >= MAX_BYTES {
            next = Some(*id);
            break;
        }
        bytes += block.as_bytes().len();
        blocks.push((*id, block.clone()));
    }
    ShardAnswer::Blocks { blocks, next }
}
