//! What a router puts into a journal.

use dnc_core::ids::TenantId;
use dnc_proof::entry::Kind;
use serde::{Deserialize, Serialize};

/// Records of one router. One without any says that the router lives, and has left nothing out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// Names the router's time from one start to the next.
    pub run: u128,
    /// The router.
    pub router: String,
    /// Records of the run before these, dropped ones included.
    pub first: u64,
    /// The same with these.
    pub end: u64,
    /// All records up to this time are in it, or in earlier ones; milliseconds since 1970.
    pub through_ms: u64,
    /// Whether the run ends with it.
    pub is_last: bool,
    /// Those of its records that there was no room for.
    pub dropped: Option<Dropped>,
    /// The others.
    pub parts: Vec<Part>,
}

/// Records that there was no room for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dropped {
    /// How many.
    pub records: u64,
    /// When the first was made, milliseconds since 1970.
    pub from_ms: u64,
    /// When the last was.
    pub until_ms: u64,
}

/// Records of one kind and one tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The tenant; none for the whole cluster.
    pub tenant: Option<TenantId>,
    /// The kind.
    pub kind: Kind,
    /// The records, encoded.
    #[serde(with = "serde_bytes")]
    pub records: Vec<u8>,
}
