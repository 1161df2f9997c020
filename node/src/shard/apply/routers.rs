//! Applies commands that store data for routers: audit records awaiting archival (the journal), violation events, and
//! shared values.

use dnc_consensus::ApplyTransaction;
use dnc_core::base::ids::Position;
use dnc_core::codec;
use dnc_core::shard::command::{ShardRejection, ShardReply};
use dnc_core::shard::feed::{FeedEntry, Topic};
use dnc_core::shard::journal::JournalEntry;
use dnc_core::shard::shared_value::{SharedValue, SharedValueName};

use super::ApplyResult;
use crate::shard::records::read_or_default;
use crate::shard::{feed, journal, keys};

/// A retried batch is stored twice. The archiver detects duplicates by their sequence numbers.
pub(super) fn append_audit_batch(batch: Vec<u8>, max_bytes: u64, tx: &mut ApplyTransaction<'_>) -> ApplyResult {
    if journal::bytes(tx.state())? >= max_bytes {
        return Err(ShardRejection::JournalFull.into());
    }
    journal::append(tx, &JournalEntry::Batch(batch))?;
    Ok(ShardReply::Done)
}

pub(super) fn trim_journal(through: Position, tx: &mut ApplyTransaction<'_>) -> ApplyResult {
    journal::trim(tx, through)?;
    Ok(ShardReply::Done)
}

pub(super) fn set_shared_value(
    name: SharedValueName,
    shared_value: &SharedValue,
    tx: &mut ApplyTransaction<'_>,
) -> ApplyResult {
    if !shared_value.can_replace(&read_or_default(tx.state(), &keys::shared_value(name))?) {
        return Err(ShardRejection::ConcurrentChange.into());
    }
    tx.put(&keys::shared_value(name), &codec::encode(shared_value));
    Ok(ShardReply::Done)
}

pub(super) fn publish_violations(entry: &FeedEntry, shard_count: u32, tx: &mut ApplyTransaction<'_>) -> ApplyResult {
    feed::append(tx, Topic::Violations, entry, Topic::Violations.capacity_bytes(shard_count))?;
    Ok(ShardReply::Done)
}
