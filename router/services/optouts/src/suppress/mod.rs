//! Opt-outs: numbers into live registries, out of them, and found again.
//!
//! An answer here means that the write is on a majority of the number's shard: from then on no
//! check answers CLEAR against an addition. When it is not known whether a write was done, the
//! error says so and gives the request id; repeating the request with it cannot do it twice.
//! Everything here belongs to one tenant: it writes, sees and removes its own entries only, and a
//! registry of another tenant does not exist for it.
//!
//! Start at `add` for one number, at `bulk` for many. `entry` is what callers write, parsed;
//! `remove` says what a removal takes, `erase` what is left of a person. `search` and `export` read through `walk`, which puts the
//! shards' answers in order, `search` a `page` at a time; `import` takes an export in again.

mod add;
pub mod batch;
pub mod bulk;
pub(crate) mod commands;
mod cursor;
mod entry;
mod erase;
mod error;
mod export;
pub mod ids;
mod import;
pub mod limits;
pub mod page;
pub mod prefix;
mod records;
mod remove;
mod room;
mod scopes;
mod search;
mod target;
mod text;
mod verify;
mod walk;

use std::sync::Arc;
use std::time::Duration;

use dnc_core::ids::{RequestId, TenantId};

use dnc_cluster::SharedCluster;
use dnc_cluster::counting::CheckCounters;
use dnc_cluster::shares::{Account, Permit, Shares};

pub use self::batch::Outcome;
pub use self::bulk::{BulkAnswer, BulkItem};
pub use self::entry::{ends, number, request_id, scope, shown, shown_removal, shown_scope, shown_time, time};
pub(crate) use self::entry::{read as read_addition, requested};
pub use self::error::{Error, Fault};
pub use self::import::MAX_PIECE;
pub use self::records::Records;
pub use self::room::BulkRoom;
pub use self::text::{Format, Reader, read as read_entry};
// What callers ask, by the names that it has here.
pub use dnc_proto::v1::{
    AddSuppressionRequest as Addition, BulkAddSuppressionsRequest as Bulk,
    BulkRemoveSuppressionsRequest as BulkRemoval, EraseNumberRequest as Erasure,
    ImportSuppressionsResponse as Imported, RemoveSuppressionRequest as Removal, SearchSuppressionsRequest as Question,
    SearchSuppressionsResponse as Page, VerifySuppressionRequest as Verification,
};

/// The registry that is meant where none is named.
pub const DEFAULT_REGISTRY: &str = "internal";

/// How long to wait for a registry that another router may have made a moment ago.
const REGISTRY_WAIT: Duration = Duration::from_millis(300);

/// Exports and imports at a time.
const STREAMS_AT_ONCE: usize = 8;

/// Adds, removes and finds opt-outs.
#[derive(Clone)]
pub struct Suppressions {
    cluster: SharedCluster,
    /// Time for one request.
    limit: Duration,
    /// Places for exports and imports.
    streams: Arc<Shares>,
    room: BulkRoom,
    counting: CheckCounters,
}

// === impl Suppressions ===

impl Suppressions {
    /// Writes to this cluster; each request has this long.
    pub fn new(cluster: SharedCluster, limit: Duration) -> Self {
        let streams = Shares::new(STREAMS_AT_ONCE);
        Self { cluster, limit, streams, room: BulkRoom::default(), counting: CheckCounters::default() }
    }

    /// The same for a request that has so long.
    pub fn within(&self, limit: Duration) -> Self {
        Self { limit, ..self.clone() }
    }

    /// Counts what is added and removed for the reports. A request that is repeated counts again.
    pub fn counted_by(self, counting: CheckCounters) -> Self {
        Self { counting, ..self }
    }

    pub(crate) fn room(&self) -> &BulkRoom {
        &self.room
    }

    /// A place for an export or import.
    fn stream_slot(&self, tenant: TenantId) -> Result<Permit, Error> {
        self.streams
            .take(Account::Tenant(tenant), 1, &self.cluster.known().catalog)
            .map_err(|_| Error::Busy(STREAMS_AT_ONCE))
    }
}

fn outcome_of<T>(outcome: &Result<T, Error>) -> &'static str {
    match outcome {
        Ok(_) => "done",
        Err(Error::Unknown { .. } | Error::Unconfirmed) => "unknown",
        Err(Error::NotDone { .. } | Error::NotReady) => "unavailable",
        Err(_) => "refused",
    }
}

/// A new request's id.
fn new_request() -> RequestId {
    RequestId(uuid::Uuid::now_v7().as_u128())
}

#[cfg(test)]
mod bulk_tests;
#[cfg(test)]
mod list_tests;
#[cfg(test)]
mod tests;
