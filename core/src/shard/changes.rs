//! A shard's recent changes of opt-outs and exemptions, from which routers write the change log of a continuous backup.
//!
//! The shard's event feed ([`crate::shard::feed::Topic::Changes`]) only identifies the entries that changed, so it has no
//! personal details to erase. A query returns each entry with its current content.

use serde::{Deserialize, Serialize};

use crate::base::ids::{RegistryId, TenantId};
use crate::shard::record::Record;

/// The type of change to an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangeKind {
    /// The entry was added, granted or verified.
    Active,
    /// The entry was removed or revoked, or it expired.
    Ended,
    /// The entry's personal details were erased.
    Erased,
}

/// The fields that a group of changed entries share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeGroup {
    pub kind: ChangeKind,
    /// The tenant that owns the entries.
    pub tenant: TenantId,
    /// The registry of opt-outs; `None` for exemptions.
    pub registry: Option<RegistryId>,
}

/// One change, with the entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryChange {
    /// The time of the change, in Unix milliseconds.
    pub at_ms: u64,
    pub kind: ChangeKind,
    /// The entry's content. For [`ChangeKind::Active`], a later removal is omitted.
    pub record: Record,
}

/// Consecutive changes of one shard. A position is the number of changes that precede it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangePage {
    /// The position before the first change. It differs from the requested one if the feed does not have that position.
    pub from: u64,
    /// The changes, oldest first.
    pub changes: Vec<EntryChange>,
    /// Whether more changes follow.
    pub more: bool,
}
