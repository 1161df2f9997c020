//! Paginated export of whole tables and list versions, for backups.

use std::borrow::Cow;
use std::ops::ControlFlow;

use dnc_consensus::{Keyspace, ReadView};
use dnc_core::base::ids::VersionId;
use dnc_core::codec::{self, StoredType};
use dnc_core::number::block::BlockId;
use dnc_core::optouts::suppression::Suppression;
use dnc_core::shard::counts::Counts;
use dnc_core::shard::query::{MAX_PAGE_SIZE, QueryResponse};
use dnc_core::shard::record::{Record, Table};
use serde::Serialize;

use super::keys::SuppressionKey;
use super::records::{EntryValue, RemovedSuppression, StoredExemption, decode_suppression};
use super::requests::AppliedRequest;
use super::versions::VersionMeta;
use super::{ResidentVersion, ShardError, Visitor, keys, try_scan};

/// A page ends once its records or blocks reach this size.
const MAX_PAGE_BYTES: usize = 1 << 20;

/// Returns the records of `table` that follow the key `after`.
pub fn page(state: &Keyspace, table: Table, after: Option<&[u8]>) -> Result<QueryResponse, ShardError> {
    let prefix = keys::table(table);
    let start = match after {
        None => prefix.to_vec(),
        Some(after) if after.starts_with(&prefix) => [after, &[0]].concat(),
        Some(_) => return Err(ShardError::InvalidPosition),
    };
    let (mut records, mut bytes) = (Vec::new(), 0);
    let (mut last, mut next) = (None, None);
    // An entry may refer to a record that it shares with others (its bundle), so read both from one snapshot.
    let view = state.read_view();
    let read = |visit: Visitor<'_>| view.scan_from(&prefix, &start, visit);
    try_scan(read, |key, value| {
        if records.len() >= MAX_PAGE_SIZE as usize || bytes >= MAX_PAGE_BYTES {
            next = last.take();
            return Ok(ControlFlow::Break(()));
        }
        let record = decode_record(&view, table, key, value)?;
        bytes += match &record {
            Record::Suppression { suppression, removal: None, .. } => suppression.size(),
            _ => value.len(),
        };
        last = Some(key.to_vec());
        records.push(record);
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(QueryResponse::Table { records, next })
}

/// Decodes a key-value pair of `table`.
pub fn decode_record(view: &ReadView<'_>, table: Table, key: &[u8], value: &[u8]) -> Result<Record, ShardError> {
    Ok(match table {
        Table::Active => {
            let (SuppressionKey { number, registry, .. }, suppression) =
                decode_suppression(key, value, |key| view.get(key))?;
            Record::Suppression { number, registry, suppression, removal: None }
        }
        Table::Removed => {
            let SuppressionKey { number, registry, .. } = SuppressionKey::parse_record_key(key)?;
            let (suppression, removal): RemovedSuppression = codec::decode_stored(value)?;
            Record::Suppression { number, registry, suppression, removal: Some(removal) }
        }
        Table::Exemptions => {
            let (exemption, removal): StoredExemption = codec::decode_stored(value)?;
            Record::Exemption { number: keys::parse_exemption(key)?, exemption, removal }
        }
        Table::Answers => {
            let (tenant, number) = keys::parse_answers(key)?;
            Record::Answers {
                tenant,
                number,
                answers: super::answer_codes::decode(|key| view.get(key), tenant, value)?,
            }
        }
        Table::Jobs => Record::Job(codec::decode(value)?),
        Table::Counts => {
            let (day, tenant) = keys::parse_counts(key)?;
            Record::Counts { tenant, day, counts: Box::new(codec::decode_stored(value)?) }
        }
    })
}

/// Re-encodes a value in the current format, so that it compares equal across replicas that wrote it with different
/// releases.
pub fn normalize_value<'v>(key: &[u8], value: &'v [u8]) -> Result<Cow<'v, [u8]>, ShardError> {
    fn reencode<T: StoredType + Serialize>(value: &[u8]) -> Result<Cow<'_, [u8]>, ShardError> {
        Ok(Cow::Owned(codec::encode(&codec::decode_stored::<T>(value)?)))
    }
    match key.first() {
        Some(&keys::ACTIVE) => reencode::<EntryValue>(value),
        Some(&keys::REMOVED) => reencode::<RemovedSuppression>(value),
        Some(&keys::EXEMPTION) => reencode::<StoredExemption>(value),
        Some(&(keys::ACTIVE_COUNT | keys::BARRIER)) => reencode::<u64>(value),
        Some(&keys::COUNTS) => reencode::<Counts>(value),
        Some(&keys::VERSION) => reencode::<VersionMeta>(value),
        Some(&keys::VERSION_FLOOR) => reencode::<VersionId>(value),
        Some(&keys::REQUEST) => reencode::<AppliedRequest>(value),
        Some(&keys::BUNDLE_SHARED) => reencode::<Suppression>(value),
        // Blocks and bundle member lists have their own encodings, and index keys have no values.
        _ => Ok(Cow::Borrowed(value)),
    }
}

/// Returns a page of a version's blocks (ranges of 10,000 numbers), starting at `from`.
pub fn blocks(version: &ResidentVersion, from: BlockId) -> QueryResponse {
    let (mut blocks, mut bytes, mut next) = (Vec::new(), 0, None);
    for id in version.range(from, BlockId(u64::MAX)) {
        let Some(block) = version.block(*id) else {
            continue;
        };
        if bytes >= MAX_PAGE_BYTES {
            next = Some(*id);
            break;
        }
        bytes += block.as_bytes().len();
        blocks.push((*id, block.clone()));
    }
    QueryResponse::Blocks { blocks, next }
}
