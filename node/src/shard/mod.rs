//! One shard's replica: what its log decides, kept in RocksDB and in memory, and the answers that
//! checks get from it.
//!
//! [`machine`] takes the log in, and [`apply`] does what its commands say. [`answer`] is the hot
//! path: it reads the overlay of what is in the log but not applied, the live index behind its bloom
//! filter, and the resident blocks. The order of these reads is what the read rule rests on; do not
//! change it without reading docs/adr/0002. [`query`] answers everything else. [`keys`] says how
//! it all is stored. Nothing here sends anything, reads a clock (but to bound its own work) or knows
//! other replicas.

mod answer;
mod apply;
mod bloom;
mod bundles;
mod changes;
mod draft;
mod feed;
mod journal;
mod keys;
mod limits;
mod live_index;
mod loaded;
mod machine;
mod overlay;
mod past;
mod prefetch;
mod prune;
mod query;
mod quotients;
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
use dnc_core::command::Attribution;
use dnc_core::ids::{RegistryId, ShardId, VersionId};
use dnc_core::number::PhoneNumber;
use parking_lot::Mutex;
use tokio::sync::watch;

pub use self::answer::{Begun, ExemptHit, Found, Listed, LiveHit};
pub use self::bloom::Fill;
pub use self::limits::{MAX_ENTRIES, MAX_STANDING};
use self::loaded::Loaded;
use self::overlay::Overlay;
use self::requests::Requests;
pub use self::resident::Resident;
pub use self::status::{Size, Warmed};
use self::versions::Versions;
pub use self::versions::Wanted;

/// Why a replica cannot answer.
#[derive(Debug, thiserror::Error)]
pub enum ShardError {
    /// It has not loaded its state yet.
    #[error("the replica is starting")]
    Starting,
    /// A number of another shard was asked for.
    #[error("a number belongs to another shard")]
    Foreign,
    /// Its log holds an entry, not applied yet, that this program cannot read: it may list a number.
    #[error("failed to decode log entry {0}")]
    Unreadable(u64),
    /// Its state could not be read.
    #[error("failed to read the replica's state")]
    Store(#[from] dnc_consensus::StoreError),
    /// Its state is not what this program writes.
    #[error("failed to decode the replica's state")]
    Decode(#[from] dnc_core::codec::CodecError),
    /// What people said of a stored entry is no such message.
    #[error("failed to decode the details of an entry")]
    Details(#[from] prost::DecodeError),
    /// A stored block is not a block.
    #[error("failed to decode a stored block")]
    Block(#[from] dnc_core::block::BlockError),
    /// What is stored of a version is not what was sealed.
    #[error("version {1} of registry {0} does not match its checksum")]
    Checksum(RegistryId, VersionId),
    /// A version that should be complete is not.
    #[error("version {1} of registry {0} is not complete on this replica")]
    NotSealed(RegistryId, VersionId),
    /// A stored key is not a key.
    #[error("stored key of {0} bytes is malformed")]
    Key(usize),
    /// Records and their counts do not agree.
    #[error("stored records do not match their indexes")]
    Index,
    /// A question names a place that its index does not have.
    #[error("the position is not valid for the requested index")]
    BadPlace,
    /// The answer to a question is larger than an answer may be.
    #[error("the response would exceed {0} bytes: request fewer results")]
    TooMuch(usize),
    /// Looking took too long.
    #[error("timed out after scanning {0} index entries")]
    TooLong(u64),
}

/// A replica of one shard.
pub struct Shard {
    /// Which shard.
    id: ShardId,
    /// How many shards there are: what belongs here depends on it.
    shards: u32,
    /// The replicated state and what is held of it in memory, once loaded.
    loaded: ArcSwapOption<Loaded>,
    /// What is in the log and not applied yet.
    overlay: Overlay,
    /// Versions of bulk registries: staged and resident.
    versions: Versions,
    /// Requests applied lately, oldest first.
    requests: Mutex<Requests>,
    /// Newest catalog revision that a barrier in the log names, applied or not.
    barrier: AtomicU64,
    /// What the filter was good for.
    filtered: Filtered,
    /// Who gives the command that is being applied, if it says so, and its rules. Commands come one at a time.
    attribution: Mutex<(Option<Attribution>, apply::Rules)>,
    /// Whether a command is being applied that can add to a feed.
    feeds_may_grow: AtomicBool,
    /// Told once such a command is applied.
    feeds_grown: watch::Sender<()>,
}

/// What became of the numbers that checks asked the bloom filter for.
#[derive(Default)]
struct Filtered {
    /// Surely without records.
    misses: AtomicU64,
    /// Let through.
    hits: AtomicU64,
    /// Let through, and without records all the same.
    false_hits: AtomicU64,
}

// === impl Shard ===

impl Shard {
    /// A replica with nothing loaded; the consensus host loads it before the group starts.
    pub fn new(id: ShardId, shards: u32) -> Arc<Shard> {
        Arc::new(Shard {
            id,
            shards,
            loaded: ArcSwapOption::empty(),
            overlay: Overlay::default(),
            versions: Versions::default(),
            requests: Mutex::new(Requests::default()),
            barrier: AtomicU64::new(0),
            filtered: Filtered::default(),
            attribution: Mutex::new((None, apply::Rules::Level0)),
            feeds_may_grow: AtomicBool::new(false),
            feeds_grown: watch::Sender::new(()),
        })
    }

    /// Which shard this is a replica of.
    pub fn id(&self) -> ShardId {
        self.id
    }

    /// Wakes when a feed may have grown.
    pub fn watch_feeds(&self) -> watch::Receiver<()> {
        self.feeds_grown.subscribe()
    }

    /// Whether a number belongs to this shard.
    pub fn owns(&self, number: PhoneNumber) -> bool {
        number.block().shard(self.shards) == self.id.0
    }

    /// What was loaded last: it stays readable for as long as it is held.
    fn loaded(&self) -> Result<Arc<Loaded>, ShardError> {
        self.loaded.load_full().ok_or(ShardError::Starting)
    }
}

/// Calls `each` for all keys with a prefix, until the end or the first error.
fn scan(
    state: &Keyspace,
    prefix: &[u8],
    mut each: impl FnMut(&[u8], &[u8]) -> Result<(), ShardError>,
) -> Result<(), ShardError> {
    scan_from(state, prefix, prefix, |key, value| each(key, value).map(ControlFlow::Continue))
}

/// The same for a whole table that is read once, and is not to fill the store's cache.
fn scan_uncached(
    state: &Keyspace,
    prefix: &[u8],
    mut each: impl FnMut(&[u8], &[u8]) -> Result<(), ShardError>,
) -> Result<(), ShardError> {
    caught(|each| state.scan_uncached(prefix, each), |key, value| each(key, value).map(ControlFlow::Continue))
}

/// Calls `each` for the keys with a prefix from `start` on, until it breaks, the end, or the first error.
fn scan_from(
    state: &Keyspace,
    prefix: &[u8],
    start: &[u8],
    each: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, ShardError>,
) -> Result<(), ShardError> {
    caught(|each| state.scan_from(prefix, start, each), each)
}

/// What a walk of the store calls with each key and its value.
type Each<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>;

/// Has the store walk with an `each` that can fail: its first error ends the walk.
fn caught(
    walk: impl FnOnce(Each<'_>) -> Result<(), dnc_consensus::StoreError>,
    mut each: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, ShardError>,
) -> Result<(), ShardError> {
    let mut outcome = Ok(());
    walk(&mut |key, value| {
        each(key, value).unwrap_or_else(|error| {
            outcome = Err(error);
            ControlFlow::Break(())
        })
    })?;
    outcome
}
