//! What routers have a shard keep for them: records until they are archived, violations, and cells.

use dnc_consensus::Transition;
use dnc_core::cell::{Cell, CellName};
use dnc_core::codec;
use dnc_core::command::{ShardRefusal, ShardReply};
use dnc_core::feed::{FeedEntry, Topic};
use dnc_core::ids::Position;
use dnc_core::journal::JournalEntry;

use super::Done;
use crate::shard::records::read_or_default;
use crate::shard::{feed, journal, keys};

/// A batch that comes again is kept again: whoever archives knows it by its numbers.
pub(super) fn record(batch: Vec<u8>, room: u64, tx: &mut Transition<'_>) -> Done {
    if journal::bytes(tx.state())? >= room {
        return Err(ShardRefusal::JournalFull.into());
    }
    journal::append(tx, &JournalEntry::Batch(batch))?;
    Ok(ShardReply::Done)
}

pub(super) fn trim(through: Position, tx: &mut Transition<'_>) -> Done {
    journal::trim(tx, through)?;
    Ok(ShardReply::Done)
}

pub(super) fn set_cell(name: CellName, cell: &Cell, tx: &mut Transition<'_>) -> Done {
    if !cell.follows(&read_or_default(tx.state(), &keys::cell(name))?) {
        return Err(ShardRefusal::Overtaken.into());
    }
    tx.put(&keys::cell(name), &codec::encode(cell));
    Ok(ShardReply::Done)
}

pub(super) fn publish(entry: &FeedEntry, shards: u32, tx: &mut Transition<'_>) -> Done {
    feed::append(tx, Topic::Violations, entry, Topic::Violations.room(shards))?;
    Ok(ShardReply::Done)
}
