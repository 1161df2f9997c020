//! A replica of one shard: its replicated state in RocksDB and in memory, and the lookups that it serves.
//!
//! [`machine`] consumes the Raft log, and [`apply`] executes its commands. [`lookup`] is the hot path. It reads the
//! overlay (log entries that are not applied yet), the live index (active opt-outs and exemptions) behind its Bloom
//! filter, and the in-memory lists. Quorum reads are correct only if the overlay is read before both the filter and the
//! index: see docs/contributing/adr/0002. [`query`] serves all other reads, and [`keys`] defines the storage layout. Nothing in this
//! module sends messages, knows about other replicas, or reads a clock except to enforce deadlines.

mod answer_codes;
mod apply;
mod bloom;
mod bundles;
mod changes;
mod entry_writer;
mod feed;
mod history;
mod imported;
mod jobs;
mod journal;
mod keys;
mod limits;
mod live_index;
mod loaded;
mod lookup;
mod machine;
mod overlay;
mod prefetch;
mod prune;
mod query;
mod quotients;
mod reassigned;
mod records;
mod requests;
mod resident;
mod search;
mod search_exemptions;
mod stage;
mod status;
mod tables;
mod versions;

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};

use arc_swap::ArcSwapOption;
use dnc_consensus::Keyspace;
use dnc_core::base::ids::{RegistryId, ShardId, VersionId};
use dnc_core::number::PhoneNumber;
use dnc_core::shard::command::Attribution;
use parking_lot::Mutex;
use tokio::sync::watch;

pub use self::bloom::FilterStats;
pub use self::limits::{MAX_ENTRIES_PER_NUMBER, MAX_TENANT_ENTRIES};
pub use self::live_index::Effect;
use self::loaded::LoadedState;
pub use self::lookup::{ExemptionHit, Hit, ListHits, LookupResult, PendingLookup, SuppressionHit};
use self::overlay::Overlay;
use self::requests::RecentRequests;
pub use self::resident::ResidentVersion;
pub use self::status::{IndexStats, ReplicaStats};
use self::versions::Versions;
pub use self::versions::WantedVersions;

/// An error from reading a replica.
#[derive(Debug, thiserror::Error)]
pub enum ShardError {
    /// The replica has not loaded its state yet.
    #[error("the replica is starting")]
    Starting,
    #[error("a number belongs to another shard")]
    WrongShard,
    /// The unapplied log entry at this index cannot be decoded. It could contain an opt-out.
    #[error("failed to decode log entry {0}")]
    UnreadableEntry(u64),
    #[error("failed to read the replica's state")]
    Store(#[from] dnc_consensus::StoreError),
    /// A stored value cannot be decoded.
    #[error("failed to decode the replica's state")]
    Decode(#[from] dnc_core::codec::CodecError),
    /// The details of a stored entry are not a valid protobuf message.
    #[error("failed to decode the details of an entry")]
    Details(#[from] prost::DecodeError),
    #[error("failed to decode a stored block")]
    Block(#[from] dnc_core::number::block::BlockError),
    /// A stored list version does not match the checksum recorded when it was sealed (completed).
    #[error("version {1} of registry {0} does not match its checksum")]
    ChecksumMismatch(RegistryId, VersionId),
    #[error("version {1} of registry {0} is not complete on this replica")]
    NotSealed(RegistryId, VersionId),
    #[error("stored key of {0} bytes is malformed")]
    MalformedKey(usize),
    #[error("stored records do not match their indexes")]
    Inconsistent,
    #[error("the position is not valid for the requested index")]
    InvalidPosition,
    #[error("the response would exceed {0} bytes: request fewer results")]
    ResponseTooLarge(usize),
    /// One number has more retained events than fit in a response.
    #[error("the response would exceed {0} events")]
    TooManyEvents(u64),
    /// The scan reached its deadline after this many index entries.
    #[error("timed out after scanning {0} index entries")]
    ScanTimeout(u64),
}

/// A replica of one shard.
pub struct Shard {
    id: ShardId,
    /// The cluster's shard count, which determines the numbers that this shard owns.
    shard_count: u32,
    /// The replicated state and its in-memory indexes, once loaded.
    loaded: ArcSwapOption<LoadedState>,
    /// The effects of log entries that are not applied yet.
    overlay: Overlay,
    /// Staged and in-memory versions of imported lists.
    versions: Versions,
    /// Recently applied requests, for detecting retries.
    requests: Mutex<RecentRequests>,
    recent_undos: Mutex<apply::RecentUndos>,
    /// The minimum catalog revision for checks: the highest one in any `Barrier` command in the log, whether applied or
    /// not.
    barrier_revision: AtomicU64,
    filter_counters: FilterCounters,
    /// The issuer, if known, and the rules of the command being applied. Commands are applied one at a time.
    attribution: Mutex<(Option<Attribution>, apply::ApplyRules)>,
    /// Whether the command being applied can append to an event feed.
    feeds_may_grow: AtomicBool,
    /// Notified after such a command has been applied.
    feeds_grown: watch::Sender<()>,
}

/// Counts the outcomes of Bloom filter lookups made by checks.
#[derive(Default)]
struct FilterCounters {
    /// Numbers that the filter ruled out.
    misses: AtomicU64,
    /// Numbers that passed the filter.
    hits: AtomicU64,
    /// Numbers that passed the filter but had no records (false positives).
    false_hits: AtomicU64,
}

// === impl Shard ===

impl Shard {
    /// Creates an unloaded replica. The consensus host loads it before the group starts.
    pub fn new(id: ShardId, shard_count: u32) -> Arc<Shard> {
        Arc::new(Shard {
            id,
            shard_count,
            loaded: ArcSwapOption::empty(),
            overlay: Overlay::default(),
            versions: Versions::default(),
            requests: Mutex::new(RecentRequests::default()),
            recent_undos: Mutex::default(),
            barrier_revision: AtomicU64::new(0),
            filter_counters: FilterCounters::default(),
            attribution: Mutex::new((None, apply::ApplyRules::Level0)),
            feeds_may_grow: AtomicBool::new(false),
            feeds_grown: watch::Sender::new(()),
        })
    }

    /// The shard that this replica belongs to.
    pub fn id(&self) -> ShardId {
        self.id
    }

    /// Returns a receiver that is notified when an event feed may have grown.
    pub fn watch_feeds(&self) -> watch::Receiver<()> {
        self.feeds_grown.subscribe()
    }

    /// Whether a number belongs to this shard.
    pub fn owns(&self, number: PhoneNumber) -> bool {
        number.block().shard(self.shard_count) == self.id.0
    }

    /// The most recently loaded state, which stays readable while the `Arc` is held.
    fn loaded_state(&self) -> Result<Arc<LoadedState>, ShardError> {
        self.loaded.load_full().ok_or(ShardError::Starting)
    }
}

/// Calls `visit` for every key with `prefix`, stopping at the first error.
fn scan(
    state: &Keyspace,
    prefix: &[u8],
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), ShardError>,
) -> Result<(), ShardError> {
    scan_from(state, prefix, prefix, |key, value| visit(key, value).map(ControlFlow::Continue))
}

/// Like [`scan`], but bypasses the store's cache. Use it to read a whole table once.
fn scan_uncached(
    state: &Keyspace,
    prefix: &[u8],
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), ShardError>,
) -> Result<(), ShardError> {
    try_scan(|visit| state.scan_uncached(prefix, visit), |key, value| visit(key, value).map(ControlFlow::Continue))
}

/// Calls `visit` for the keys with `prefix`, starting at `start`, until it breaks or fails.
fn scan_from(
    state: &Keyspace,
    prefix: &[u8],
    start: &[u8],
    visit: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, ShardError>,
) -> Result<(), ShardError> {
    try_scan(|visit| state.scan_from(prefix, start, visit), visit)
}

/// Like [`scan_from`], but bypasses the store's cache. Checks read lists from memory, so their blocks would only fill it.
fn scan_from_uncached(
    state: &Keyspace,
    prefix: &[u8],
    start: &[u8],
    visit: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, ShardError>,
) -> Result<(), ShardError> {
    try_scan(|visit| state.read_view().scan_from(prefix, start, visit), visit)
}

/// The callback of a store scan, which receives each key and value.
type Visitor<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>;

/// Runs a store scan with a fallible callback. The first error stops the scan and is returned.
fn try_scan(
    run_scan: impl FnOnce(Visitor<'_>) -> Result<(), dnc_consensus::StoreError>,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, ShardError>,
) -> Result<(), ShardError> {
    let mut result = Ok(());
    run_scan(&mut |key, value| {
        visit(key, value).unwrap_or_else(|error| {
            result = Err(error);
            ControlFlow::Break(())
        })
    })?;
    result
}
