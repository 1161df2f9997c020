//! The change log: the writes that a cluster has acknowledged since its full backups, stored in the same location
//! (`docs/contributing/adr/0014`).
//!
//! ```text
//! changes-CLUSTER/head.json                 the latest checkpoint, and which router writes the log
//! changes-CLUSTER/TIME-HASH.changes         a segment: changed entries, and the catalog if it has changed
//! changes-CLUSTER/lists/REGISTRY-VERSION    a list version that is in no full backup
//! changes-CLUSTER/replaced-by/CLUSTER.json  a successor's mark, which stops this cluster
//! ```
//!
//! Replaying a change twice or out of order is harmless, so routers need no lock. Each shard numbers its changes in a
//! feed. The feed positions in the files determine which segments are needed and whether the log is complete
//! ([`coverage`]). The time in a name only suggests which segments to read first.

mod catalog_copy;
mod coverage;
mod lists;
mod marks;
mod removals;
mod replay;
#[cfg(test)]
pub mod testing;
mod writer;

use dnc_cluster::SharedCluster;
use dnc_core::base::ids::{RegistryId, ShardId};
use dnc_core::catalog::Catalog;
use dnc_core::shard::changes::EntryChange;
use dnc_core::shard::feed::Topic;
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_core::{codec, hex};
use futures::{StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use self::catalog_copy::CatalogCopy;
pub use self::catalog_copy::CatalogOverlay;
pub use self::marks::Mark;
pub use self::removals::RemovedOptOuts;
pub use self::replay::{LogCorruption, Replay, RestoreTarget, entry_key};
pub use self::writer::ChangeLogWriter;
use super::store::BackupStore;
use super::{Error, Manifest, SHARD_TIMEOUT};

/// The name of the file that stores the [`Head`].
const HEAD_FILE: &str = "head.json";
const DIRECTORY_PREFIX: &str = "changes-";
const SEGMENT_SUFFIX: &str = ".changes";
/// Large enough for a segment that contains the largest possible catalog.
const MAX_SEGMENT_BYTES: usize = dnc_core::catalog::allowance::MAX_CATALOG_MESSAGE_BYTES;
/// A segment whose name is this much older than a backup probably precedes it.
const NAME_TIME_MARGIN_MS: u64 = 600_000;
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
    /// The writer's `backup.place`, by which a restore recognizes a mirror. Release 0.3 writes neither this field nor
    /// those below.
    #[serde(default)]
    pub location: String,
    /// Whether the cluster has stopped serving because it was replaced.
    #[serde(default)]
    pub is_replaced: bool,
    /// The registries whose active list, as of the checkpoint's catalog, is not in the location yet.
    #[serde(default)]
    pub copying: Option<Vec<RegistryId>>,
    /// How much longer than usual the head may stand still while nothing changes, in milliseconds.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub idle_ms: u64,
}

/// Changes that a shard's feed discarded before they reached the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// The log is complete up to this time.
    pub after_ms: u64,
    /// When the gap was detected.
    #[serde(rename = "found_ms")]
    pub detected_ms: u64,
    /// The positions at which the log continues. `None` if release 0.3 wrote the head.
    #[serde(default)]
    pub resumed_at: Option<Vec<FeedPosition>>,
}

/// The changes between two checkpoints.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Segment {
    from: Vec<FeedPosition>,
    to: Checkpoint,
    catalog: Option<CatalogCopy>,
    /// Needs feature level 7. An earlier release would take it for a whole copy if it were in `catalog`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    partial_catalog: Option<CatalogCopy>,
    changes: Vec<EntryChange>,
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
pub fn content_revision(catalog: &Catalog) -> u64 {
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

/// Returns the number of changes of opt-outs and exemptions that the shards have, whether they are logged or not.
pub async fn count_changes(cluster: &SharedCluster) -> Result<u64, Error> {
    Ok(Checkpoint { positions: feed_ends(cluster).await?, ..Checkpoint::default() }.change_count())
}

fn digest(bytes: &[u8]) -> String {
    hex(&Sha256::digest(bytes)[..16])
}

/// Parses a segment's file name into its time (Unix milliseconds) and digest.
fn parse_segment_name(name: &str) -> Option<(u64, &str)> {
    let (time, digest) = name.strip_suffix(SEGMENT_SUFFIX)?.split_once('-')?;
    Some((time.parse().ok()?, digest))
}

/// Whether `positions` is at or past `other` in every shard.
fn is_at_or_past(positions: &[FeedPosition], other: &[FeedPosition]) -> bool {
    positions.len() == other.len() && positions.iter().zip(other).all(|(position, other)| position >= other)
}

/// The IDs of the clusters that have a change log in the location.
pub async fn logged_clusters(store: &BackupStore) -> Result<Vec<u128>, Error> {
    fn parse(name: &str) -> Option<u128> {
        u128::from_str_radix(name.strip_prefix(DIRECTORY_PREFIX)?, 16).ok()
    }
    Ok(store.directories(|name| parse(name).is_some()).await?.iter().filter_map(|name| parse(name)).collect())
}

impl Checkpoint {
    /// The number of changes of opt-outs and exemptions up to here.
    pub fn change_count(&self) -> u64 {
        self.positions.iter().fold(0, |sum, position| sum.saturating_add(position.after))
    }

    /// Orders checkpoints by how far they are in the log, without using their time.
    fn rank(&self) -> (u64, u64) {
        let generations = self.positions.iter().fold(0, |sum: u64, position| sum.saturating_add(position.generation));
        (generations, self.change_count())
    }
}

impl Head {
    /// How much longer than usual this head may stay as it is. A writer that has shut down is not idle.
    pub fn idle_pause(&self) -> std::time::Duration {
        std::time::Duration::from_millis(self.writer.map_or(0, |_| self.idle_ms.min(60_000)))
    }
}

impl Gap {
    /// Whether `backup` contains the missing changes.
    pub fn is_closed_by(&self, backup: &Manifest) -> bool {
        backup.feed_positions.as_ref().is_some_and(|positions| match &self.resumed_at {
            Some(resumed_at) => is_at_or_past(positions, resumed_at),
            None => backup.started_ms() >= self.detected_ms && !backup.is_future_dated(dnc_clock::now_ms()),
        })
    }
}

impl Head {
    /// The time up to which a restore would be complete.
    pub fn recovery_point_ms(&self) -> u64 {
        self.gap.as_ref().map_or(self.checkpoint.through_ms, |gap| gap.after_ms)
    }
}

impl ChangeLog {
    pub fn new(store: &BackupStore, cluster_id: &str) -> Self {
        let directory = format!("{DIRECTORY_PREFIX}{cluster_id}");
        Self { store: store.clone(), cluster_id: cluster_id.into(), directory }
    }

    pub fn of_cluster(store: &BackupStore, cluster: u128) -> Self {
        Self::new(store, &format!("{cluster:032x}"))
    }

    /// Reads the head. A corrupt head is treated as missing, because a restore needs only the segments, and the writer
    /// starts again from the newest full backup.
    pub async fn head(&self) -> Result<Option<Head>, Error> {
        match self.intact_head().await {
            Err(Error::Corrupt { .. }) => Ok(None),
            result => result,
        }
    }

    /// Reads the head, and fails with [`Error::Corrupt`] if it cannot be parsed.
    pub async fn intact_head(&self) -> Result<Option<Head>, Error> {
        let Some(bytes) = self.store.read_plaintext(&self.directory, HEAD_FILE).await? else { return Ok(None) };
        serde_json::from_slice(&bytes).map_err(|_| Error::corrupt(HEAD_FILE, "it is not a change log's head"))
    }

    /// Deletes the segments that precede `oldest`, the oldest retained backup, and the old ones that cannot be read.
    pub async fn prune(&self, oldest: &Manifest, now_ms: u64) -> Result<(), Error> {
        let Some(start) = &replay::start_checkpoint(oldest) else { return Ok(()) };
        let (_, earlier) = self.segments_around(start.through_ms.min(now_ms)).await?;
        let prune = |name: String| async move {
            let precedes = match self.read_segment(name.clone()).await {
                Ok(Segment { to, .. }) => {
                    to.catalog_revision <= start.catalog_revision && is_at_or_past(&start.positions, &to.positions)
                }
                Err(Error::Corrupt { .. } | Error::MissingKey(_)) => true,
                Err(error) => return Err(error),
            };
            if precedes { self.store.delete(&self.directory, &name).await } else { Ok(()) }
        };
        futures::stream::iter(earlier).map(prune).buffer_unordered(MAX_CONCURRENT_REQUESTS).try_collect().await
    }

    async fn write_head(&self, head: &Head) -> Result<(), Error> {
        let json = serde_json::to_vec(head).expect("the head should serialize to JSON");
        self.store.put_plaintext(&self.directory, HEAD_FILE, &json).await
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

    /// Splits the segments' names into those that are dated around or after `ms`, and those that are dated earlier.
    async fn segments_around(&self, ms: u64) -> Result<(Vec<String>, Vec<String>), Error> {
        let mut names = self.store.files(&self.directory).await?;
        names.retain(|name| parse_segment_name(name).is_some());
        let is_later = |(name_ms, _): (u64, &str)| name_ms.saturating_add(NAME_TIME_MARGIN_MS) >= ms;
        Ok(names.into_iter().partition(|name| parse_segment_name(name).is_some_and(is_later)))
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
