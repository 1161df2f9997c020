//! The change log: the writes that a cluster has acknowledged since its full backups, stored in the same location
//! (`docs/adr/0014`).
//!
//! ```text
//! changes-CLUSTER/head.json                 the latest checkpoint, and which router writes the log
//! changes-CLUSTER/TIME-HASH.changes         a segment: changed entries, and the catalog if it has changed
//! changes-CLUSTER/lists/REGISTRY-VERSION    a list version that is in no full backup
//! ```
//!
//! Replaying a change twice or out of order is harmless, so routers need no lock. Each shard numbers its changes in a
//! feed. The feed positions in the files determine whether the log is complete ([`coverage`]); file names and clocks
//! never do.

mod coverage;
mod lists;
mod replay;
mod writer;

use dnc_cluster::SharedCluster;
use dnc_core::catalog::Catalog;
use dnc_core::changes::EntryChange;
use dnc_core::feed::Topic;
use dnc_core::ids::ShardId;
use dnc_core::query::{QueryResponse, ShardQuery};
use dnc_core::{codec, hex};
use futures::{StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tokio::time::Instant;

pub use self::replay::{Erasures, LogCorruption, Replay, RestoreTarget, entry_key};
pub use self::writer::ChangeLogWriter;
use super::catalog::CatalogBackup;
use super::store::BackupStore;
use super::{Error, SHARD_TIMEOUT};

/// The name of the file that stores the [`Head`].
pub const HEAD_FILE: &str = "head.json";
const SEGMENT_SUFFIX: &str = ".changes";
/// Large enough for a segment that contains the largest possible catalog.
const MAX_SEGMENT_BYTES: usize = 300 << 20;
/// Segments up to this much older than a backup are still read with it, to allow for clock skew.
const CLOCK_SKEW_MARGIN_MS: u64 = 600_000;
/// Applies to requests to shards and to the backup location.
const MAX_CONCURRENT_REQUESTS: usize = 16;

/// A position in a shard's feed of changes: `after` changes precede it. Recovering the shard without a quorum starts a
/// new `generation`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FeedPosition {
    pub generation: u64,
    pub after: u64,
}

/// A cluster state that includes every change acknowledged before `through_ms`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// Milliseconds since the Unix epoch.
    pub through_ms: u64,
    /// See [`content_revision`].
    pub catalog_revision: u64,
    /// The feed position of each shard, indexed by shard ID.
    pub positions: Vec<FeedPosition>,
}

/// The log's latest checkpoint and current writer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    pub checkpoint: Checkpoint,
    /// The writing router's lease ID and the time it took over, in Unix milliseconds. `None` if the writer has shut
    /// down.
    pub writer: Option<(u64, u64)>,
    /// Set until there is a full backup from after the gap.
    pub gap: Option<Gap>,
}

/// Changes that a shard's feed discarded before they reached the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// The log is complete up to this time.
    pub after_ms: u64,
    /// When the gap was detected.
    #[serde(rename = "found_ms")]
    pub detected_ms: u64,
}

/// The changes between two checkpoints.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Segment {
    from: Vec<FeedPosition>,
    to: Checkpoint,
    catalog: Option<CatalogCopy>,
    changes: Vec<EntryChange>,
}

/// The catalog at the revision of its segment.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct CatalogCopy {
    /// The earliest and latest possible times of the catalog changes since the previous copy.
    #[serde(rename = "changed_ms")]
    changed_between_ms: (u64, u64),
    #[serde(rename = "kept")]
    data: CatalogBackup,
}

/// One cluster's change log in a backup location.
#[derive(Clone)]
pub struct ChangeLog {
    store: BackupStore,
    cluster_id: String,
    directory: String,
}

/// Returns the revision of the last catalog change that affects restorable data: either the view (tenants, active lists
/// and rules) or the API keys.
fn content_revision(catalog: &Catalog) -> u64 {
    catalog.view_revision.max(catalog.keys.revision)
}

/// Returns the current end position of each shard's change feed.
pub async fn feed_ends(cluster: &SharedCluster) -> Result<Vec<FeedPosition>, Error> {
    let snapshot = cluster.snapshot();
    let end = |shard: ShardId| {
        // If the shard is recovered meanwhile, its new generation is read from the start.
        let generation = snapshot.catalog.generation(shard);
        async move {
            let query = ShardQuery::Feed { topic: Topic::Changes, after: None, wait_ms: 0 };
            match cluster.query(shard, &query, Instant::now() + SHARD_TIMEOUT).await? {
                QueryResponse::Feed(page) => Ok(FeedPosition { generation, after: page.end }),
                _ => Err(Error::Unexpected),
            }
        }
    };
    futures::stream::iter((0..snapshot.catalog.shard_map.shards()).map(ShardId))
        .map(end)
        .buffered(MAX_CONCURRENT_REQUESTS)
        .try_collect()
        .await
}

fn digest(bytes: &[u8]) -> String {
    hex(&Sha256::digest(bytes)[..16])
}

/// Parses a segment's file name into its time (Unix milliseconds) and digest.
fn parse_segment_name(name: &str) -> Option<(u64, &str)> {
    let (time, digest) = name.strip_suffix(SEGMENT_SUFFIX)?.split_once('-')?;
    Some((time.parse().ok()?, digest))
}

impl Head {
    /// The time up to which a restore would be complete.
    pub fn recovery_point_ms(&self) -> u64 {
        self.gap.map_or(self.checkpoint.through_ms, |gap| gap.after_ms)
    }
}

impl ChangeLog {
    pub fn new(store: &BackupStore, cluster_id: &str) -> Self {
        Self { store: store.clone(), cluster_id: cluster_id.into(), directory: format!("changes-{cluster_id}") }
    }

    /// Reads the head. A corrupt head is treated as missing, because apart from its time it only repeats what the
    /// segments contain.
    pub async fn head(&self) -> Result<Option<Head>, Error> {
        Ok(self
            .store
            .read_plaintext(&self.directory, HEAD_FILE)
            .await?
            .and_then(|bytes| serde_json::from_slice(&bytes).ok()))
    }

    /// Deletes the segments that the oldest retained backup does not need.
    pub async fn prune(&self, oldest_backup_ms: u64) -> Result<(), Error> {
        let mut names = self.store.files(&self.directory).await?;
        names.retain(|name| {
            parse_segment_name(name).is_some_and(|(ms, _)| ms + CLOCK_SKEW_MARGIN_MS < oldest_backup_ms)
        });
        let delete = |name: String| async move { self.store.delete(&self.directory, &name).await };
        futures::stream::iter(names).map(delete).buffer_unordered(MAX_CONCURRENT_REQUESTS).try_collect().await
    }

    async fn write_head(&self, head: &Head) -> Result<(), Error> {
        self.store
            .put(&self.directory, HEAD_FILE, &serde_json::to_vec(head).expect("the head should serialize to JSON"))
            .await
    }

    /// Writes a segment and returns its encoded size in bytes.
    async fn write_segment(&self, segment: Segment, now_ms: u64) -> Result<usize, Error> {
        let encoding = tokio::task::spawn_blocking(move || {
            let bytes = codec::encode(&segment);
            (format!("{now_ms:013}-{}{SEGMENT_SUFFIX}", digest(&bytes)), bytes)
        });
        let (name, bytes) = encoding.await.map_err(|_| Error::ShuttingDown)?;
        self.store.put(&self.directory, &name, &bytes).await?;
        Ok(bytes.len())
    }

    /// Returns the names of the segments that may contain changes after `since_ms`, oldest first.
    async fn segments_since(&self, since_ms: u64) -> Result<Vec<String>, Error> {
        let mut names = self.store.files(&self.directory).await?;
        names.retain(|name| parse_segment_name(name).is_some_and(|(ms, _)| ms + CLOCK_SKEW_MARGIN_MS >= since_ms));
        Ok(names)
    }

    async fn read_segment(&self, name: String) -> Result<Segment, Error> {
        let bytes =
            self.store.read_without_manifest(&self.directory, &name).await?.read_to_end(MAX_SEGMENT_BYTES).await?;
        let decoding = tokio::task::spawn_blocking(move || {
            if parse_segment_name(&name).is_none_or(|(_, expected)| expected != digest(&bytes)) {
                return Err(Error::corrupt(&name, "its SHA-256 does not match its name"));
            }
            codec::decode(&bytes).map_err(|error| Error::corrupt(&name, error.to_string()))
        });
        decoding.await.map_err(|_| Error::ShuttingDown)?
    }
}
