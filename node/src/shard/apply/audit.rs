//! What the audit log asks of a shard: to keep records until they are archived, and to decide who archives next.

use dnc_consensus::Transition;
use dnc_core::codec;
use dnc_core::command::{ShardRefusal, ShardReply};
use dnc_core::ids::Position;
use dnc_core::journal::{JournalEntry, LogHead};

use super::Done;
use crate::shard::{journal, keys};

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

pub(super) fn set_head(head: &LogHead, tx: &mut Transition<'_>) -> Done {
    if !head.follows(&journal::head(tx.state())?) {
        return Err(ShardRefusal::Overtaken.into());
    }
    tx.put(&[keys::LOG_HEAD], &codec::encode(head));
    Ok(ShardReply::Done)
}
