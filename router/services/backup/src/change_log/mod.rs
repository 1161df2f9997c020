//! The change log: what a cluster has acknowledged since its full backups, next to them (`docs/adr/0014`).
//!
//! ```text
//! changes-CLUSTER/head.json                 how far the log reaches, and which router writes it
//! changes-CLUSTER/TIME-HASH.changes         a segment: changed entries, and the catalog if it has changed
//! changes-CLUSTER/lists/REGISTRY-VERSION    a list version that no full backup has
//! ```
//!
//! Replaying a change twice or out of order is harmless, so routers need no lock. Whether the log is complete follows from the feed
//! positions in its files ([`coverage`]), never from their names or from clocks.

mod coverage;
mod lists;
mod replay;
mod writer;

use dnc_cluster::SharedCluster;
use dnc_core::catalog::Catalog;
use dnc_core::changes::EntryChange;
use dnc_core::feed::Topic;
use dnc_core::ids::ShardId;
use dnc_core::query::{ShardAnswer, ShardQuery};
use dnc_core::{codec, hex};
use futures::{StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tokio::time::Instant;

pub use self::replay::{Damage, Erasures, Replay, Target, entry_key};
pub use self::writer::Writer;
use super::catalog::Kept;
use super::store::Store;
use super::{ASK, Error};

/// The name of the head.
pub const HEAD: &str = "head.json";
const SEGMENT_SUFFIX: &str = ".changes";
/// The largest segment, in bytes: it may contain the largest catalog.
const MAX_SEGMENT: usize = 300 << 20;
/// Segments that are this much older than a backup are still read with it, in case clocks differ.
const MARGIN_MS: u64 = 600_000;
/// Concurrent requests to shards or to the backup location.
const AT_ONCE: usize = 16;

/// A position in a shard's feed of changes. A recovery without a quorum starts a new generation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FeedPosition {
    pub generation: u64,
    pub after: u64,
}

/// A state of the cluster, which includes every change that was acknowledged before a time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// That time, in milliseconds since 1970.
    pub through_ms: u64,
    /// See [`content_revision`].
    pub catalog_revision: u64,
    /// By shard.
    pub positions: Vec<FeedPosition>,
}

/// The end of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    pub checkpoint: Checkpoint,
    /// The router that writes, and since when; `None` if it has stopped.
    pub writer: Option<(u64, u64)>,
    /// Set until there is a full backup from after the gap.
    pub gap: Option<Gap>,
}

/// Changes that a feed dropped before they were written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// The log is complete up to this time.
    pub after_ms: u64,
    /// When it was found.
    pub found_ms: u64,
}

/// The changes between two states.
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
    /// It differs from the previous copy by changes between these times.
    changed_ms: (u64, u64),
    kept: Kept,
}

/// One cluster's change log in a backup location.
#[derive(Clone)]
pub struct ChangeLog {
    store: Store,
    cluster_id: String,
    directory: String,
}

/// The revision of the last change that a restore brings back.
fn content_revision(catalog: &Catalog) -> u64 {
    catalog.view_revision.max(catalog.keys.revision)
}

/// Where the feeds of all shards end now.
pub async fn feed_ends(cluster: &SharedCluster) -> Result<Vec<FeedPosition>, Error> {
    let known = cluster.known();
    let end = |shard: ShardId| {
        // If the shard is recovered meanwhile, its new generation is read from the start.
        let generation = known.catalog.generation(shard);
        async move {
            let query = ShardQuery::Feed { topic: Topic::Changes, after: None, wait_ms: 0 };
            match cluster.query(shard, &query, Instant::now() + ASK).await? {
                ShardAnswer::Feed(page) => Ok(FeedPosition { generation, after: page.end }),
                _ => Err(Error::Unexpected),
            }
        }
    };
    futures::stream::iter((0..known.catalog.shard_map.shards()).map(ShardId))
        .map(end)
        .buffered(AT_ONCE)
        .try_collect()
        .await
}

fn digest(bytes: &[u8]) -> String {
    hex(&Sha256::digest(bytes)[..16])
}

/// The time and the digest in a segment's name.
fn parse_name(name: &str) -> Option<(u64, &str)> {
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
    pub fn new(store: &Store, cluster_id: &str) -> Self {
        Self { store: store.clone(), cluster_id: cluster_id.into(), directory: format!("changes-{cluster_id}") }
    }

    /// The head. One that is corrupt counts as missing: it only repeats what the segments say, and the time.
    pub async fn head(&self) -> Result<Option<Head>, Error> {
        Ok(self.store.plain(&self.directory, HEAD).await?.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
    }

    /// Deletes the segments that a backup from this time does not need.
    pub async fn prune(&self, oldest_backup_ms: u64) -> Result<(), Error> {
        let mut names = self.store.files(&self.directory).await?;
        names.retain(|name| parse_name(name).is_some_and(|(ms, _)| ms + MARGIN_MS < oldest_backup_ms));
        let delete = |name: String| async move { self.store.delete(&self.directory, &name).await };
        futures::stream::iter(names).map(delete).buffer_unordered(AT_ONCE).try_collect().await
    }

    async fn write_head(&self, head: &Head) -> Result<(), Error> {
        self.store.put(&self.directory, HEAD, &serde_json::to_vec(head).expect("numbers are JSON")).await
    }

    /// Returns its size.
    async fn write_segment(&self, segment: Segment, now_ms: u64) -> Result<usize, Error> {
        let encoding = tokio::task::spawn_blocking(move || {
            let bytes = codec::encode(&segment);
            (format!("{now_ms:013}-{}{SEGMENT_SUFFIX}", digest(&bytes)), bytes)
        });
        let (name, bytes) = encoding.await.map_err(|_| Error::Stopping)?;
        self.store.put(&self.directory, &name, &bytes).await?;
        Ok(bytes.len())
    }

    /// The names of the segments that may have changes from after a time, oldest first.
    async fn segments_since(&self, since_ms: u64) -> Result<Vec<String>, Error> {
        let mut names = self.store.files(&self.directory).await?;
        names.retain(|name| parse_name(name).is_some_and(|(ms, _)| ms + MARGIN_MS >= since_ms));
        Ok(names)
    }

    async fn read_segment(&self, name: String) -> Result<Segment, Error> {
        let bytes = self.store.read_unlisted(&self.directory, &name).await?.all(MAX_SEGMENT).await?;
        let decoding = tokio::task::spawn_blocking(move || {
            if parse_name(&name).is_none_or(|(_, expected)| expected != digest(&bytes)) {
                return Err(Error::damaged(&name, "its SHA-256 does not match its name"));
            }
            codec::decode(&bytes).map_err(|why| Error::damaged(&name, why.to_string()))
        });
        decoding.await.map_err(|_| Error::Stopping)?
    }
}
