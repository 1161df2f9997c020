//! The storage format of release 0.1, which must always stay readable. **Never change these definitions.**
//!
//! That release encoded openraft's structs field by field with bincode, after a version byte of 1. These types preserve
//! the layout of those structs, regardless of later changes in openraft. They are only used for reading.

use std::collections::{BTreeMap, BTreeSet};

use bincode::config::{Configuration, Limit, LittleEndian, Varint, standard};
use bincode::error::DecodeError;
use serde::Deserialize;

/// The first byte of every value.
pub(crate) const VERSION: u8 = 1;

/// The maximum value size that release 0.1 accepted.
const MAX_BYTES: usize = 64 << 20;

const CONFIG: Configuration<LittleEndian, Varint, Limit<MAX_BYTES>> = standard().with_limit::<MAX_BYTES>();

/// A log ID. It is also the `purged` record and, wrapped in an `Option`, the `committed` record and the `floor` record
/// (the last log position of a discarded replica).
#[derive(Deserialize)]
pub(crate) struct LogId {
    pub(crate) term: u64,
    pub(crate) index: u64,
}

/// The `vote` record.
#[derive(Deserialize)]
pub(crate) struct Vote {
    pub(crate) term: u64,
    /// Never `None`.
    pub(crate) voted_for: Option<u64>,
    pub(crate) committed: bool,
}

/// The `applied` record: the number of the active copy of the state (`epoch`), and the last applied entry (`at`).
#[derive(Deserialize)]
pub(crate) struct Applied {
    pub(crate) epoch: u64,
    pub(crate) at: Option<LogId>,
}

/// The members of a group.
#[derive(Deserialize)]
pub(crate) struct Membership {
    pub(crate) configs: Vec<BTreeSet<u64>>,
    /// All members, including learners.
    pub(crate) nodes: BTreeMap<u64, Node>,
}

/// Per-member metadata, which was always empty.
#[derive(Deserialize)]
pub(crate) struct Node {}

/// The `membership` record.
#[derive(Deserialize)]
pub(crate) struct StoredMembership {
    pub(crate) log_id: Option<LogId>,
    pub(crate) membership: Membership,
}

#[derive(Deserialize)]
pub(crate) struct Entry<'a> {
    pub(crate) log_id: LogId,
    #[serde(borrow)]
    pub(crate) payload: Payload<'a>,
}

/// The payload of a log entry.
#[derive(Deserialize)]
pub(crate) enum Payload<'a> {
    Blank,
    Normal(&'a [u8]),
    Membership(Membership),
}

/// Decodes the bytes after the version byte, and returns the value and the number of bytes consumed. The `generation`
/// record is a plain `u64`.
pub(crate) fn decode<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<(T, usize), DecodeError> {
    bincode::serde::borrow_decode_from_slice(body, CONFIG)
}
