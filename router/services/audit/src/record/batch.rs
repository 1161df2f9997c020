//! The format in which a router writes audit records to a journal, a shard's queue of unarchived records.

use dnc_core::base::ids::TenantId;
use dnc_proof::entry::RecordKind;
use serde::{Deserialize, Serialize};

/// Consecutive records of one router. An empty batch is a heartbeat: it shows that the router is alive and has omitted
/// nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// The random ID of the run: the lifetime of one router process.
    pub run: u128,
    /// The router's name.
    pub router: String,
    /// The number of records in the run before this batch, including dropped ones.
    pub first: u64,
    /// `first` plus the records of this batch, including dropped ones.
    pub end: u64,
    /// Every record up to this time (Unix milliseconds) is in this batch or an earlier one.
    pub through_ms: u64,
    /// Whether this is the run's final batch.
    pub is_last: bool,
    /// The records of this batch that were dropped, if any.
    pub dropped: Option<DroppedRecords>,
    /// The records that were not dropped.
    pub parts: Vec<Part>,
}

/// Records that were dropped because the router's queue was full.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DroppedRecords {
    pub records: u64,
    /// The time of the first one, in Unix milliseconds.
    pub from_ms: u64,
    /// The time of the last one.
    pub until_ms: u64,
}

/// Records of one kind and one tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The tenant, or `None` for cluster-wide records.
    pub tenant: Option<TenantId>,
    /// Whether the records are checks, changes or calls.
    pub kind: RecordKind,
    /// The records, encoded.
    #[serde(with = "serde_bytes")]
    pub records: Vec<u8>,
}
