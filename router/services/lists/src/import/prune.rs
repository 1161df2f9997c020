//! Deletes blocks (the stored pieces of a list) that no retained list version needs, and removes discarded versions
//! from the catalog. ADR 0009 explains why any router can safely run, repeat or interrupt this.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dnc_core::base::ids::{RegistryId, ShardId, VersionId};
use dnc_core::catalog::{CatalogRejection, Change, Decision};
use dnc_core::number::block::BlockId;
use dnc_core::registry::{Registry, VersionState};
use dnc_core::shard::command::{MAX_SWEEP, ShardCommand, ShardRejection, ShardReply};
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use uuid::Uuid;

use dnc_cluster::{SharedCluster, WriteError};

/// The time between rounds without an activation on this router, before jitter.
const PRUNE_INTERVAL: Duration = Duration::from_secs(300);
const MAX_JITTER_MS: u64 = 300_000;
const PAGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after each page, so that pruning does not starve requests of disk bandwidth.
const PAGE_DELAY: Duration = Duration::from_millis(50);
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of pruning one registry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PruneStats {
    /// The blocks deleted across all shards.
    pub blocks: u64,
    /// The versions that the catalog could remove.
    pub versions: usize,
}

/// Why pruning did not finish. The next round picks up the remainder.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A write to a shard failed.
    #[error(transparent)]
    Write(#[from] WriteError),
    #[error("shard {0} rejected the request: {1}")]
    ShardRejected(ShardId, ShardRejection),
    /// The meta group rejected the removal of the versions.
    #[error("{0}")]
    CatalogRejected(CatalogRejection),
    #[error("the meta group did not respond")]
    MetaUnavailable,
    /// A response had the wrong type, or paging did not advance.
    #[error("unexpected response")]
    Unexpected,
}

/// The versions of one registry to keep and to prune.
#[derive(Clone, Debug, PartialEq, Eq)]
struct PrunePlan {
    /// Versions whose content is retained: all that are not discarded.
    keep: Vec<VersionId>,
    /// Discarded versions, and versions that were removed from the catalog while a shard still had their blocks.
    obsolete: BTreeSet<VersionId>,
}

/// Prunes after each activation on this router, and periodically to finish the work of other routers.
pub async fn run(cluster: SharedCluster, wake: Arc<Notify>, stop: CancellationToken) {
    let rounds = async {
        loop {
            let _ = tokio::time::timeout(next_interval(), wake.notified()).await;
            let registries: Vec<RegistryId> = cluster.snapshot().catalog.registries.keys().copied().collect();
            for registry in registries {
                match prune(&cluster, registry).await {
                    Ok(PruneStats { blocks: 0, versions: 0 }) => {}
                    Ok(stats) => {
                        info!(%registry, blocks = stats.blocks, versions = stats.versions, "pruned old versions")
                    }
                    Err(error) => warn!(%registry, %error, "failed to prune old versions"),
                }
            }
        }
    };
    tokio::select! {
        () = rounds => {}
        () = stop.cancelled() => {}
    }
}

/// Prunes one registry, page by page, if there is anything to prune.
pub async fn prune(cluster: &SharedCluster, id: RegistryId) -> Result<PruneStats, Error> {
    let snapshot = cluster.snapshot();
    let Some(PrunePlan { keep, obsolete }) = snapshot.catalog.registries.get(&id).and_then(PrunePlan::for_registry)
    else {
        return Ok(PruneStats::default());
    };
    let mut stats = PruneStats::default();
    let mut still_stored = BTreeSet::new();
    // Shards skip versions newer than the newest kept one, because they may have been started since. So if no version
    // is kept, the shards can delete nothing, and no version depends on their blocks.
    let shards = if keep.is_empty() { 0 } else { snapshot.catalog.shard_map.shards() };
    for shard in (0..shards).map(ShardId) {
        let mut from = Some(BlockId(0));
        while let Some(first) = from {
            let command = ShardCommand::Prune { registry: id, keep: keep.clone(), from: first, limit: MAX_SWEEP };
            match cluster.write(shard, &command, Instant::now() + PAGE_TIMEOUT).await? {
                ShardReply::Pruned { next: Some(next), .. } if next <= first => return Err(Error::Unexpected),
                ShardReply::Pruned { deleted, next, still_stored: page_versions } => {
                    stats.blocks += deleted;
                    still_stored.extend(page_versions.into_iter().filter(|version| obsolete.contains(version)));
                    from = next;
                }
                ShardReply::Rejected(rejection) => return Err(Error::ShardRejected(shard, rejection)),
                _ => return Err(Error::Unexpected),
            }
            tokio::time::sleep(PAGE_DELAY).await;
        }
    }
    stats.versions = obsolete.len();
    let change = Change::RemoveDiscarded { registry: id, versions: obsolete, still_stored };
    match cluster.propose(&change, PROPOSE_TIMEOUT).await {
        Ok(Decision::Done { .. }) => Ok(stats),
        Ok(Decision::Rejected(rejection)) => Err(Error::CatalogRejected(rejection)),
        Ok(_) => Err(Error::Unexpected),
        Err(_) => Err(Error::MetaUnavailable),
    }
}

/// Adds jitter so that routers do not all prune at the same time.
fn next_interval() -> Duration {
    let jitter_ms =
        u64::try_from(Uuid::new_v4().as_u128() % u128::from(MAX_JITTER_MS)).expect("less than MAX_JITTER_MS");
    PRUNE_INTERVAL + Duration::from_millis(jitter_ms)
}

// === impl PrunePlan ===

impl PrunePlan {
    /// Returns `None` if the registry has no discarded version.
    fn for_registry(registry: &Registry) -> Option<Self> {
        let is_discarded = |state: &VersionState| *state == VersionState::Discarded;
        if !registry.versions.values().any(|version| is_discarded(&version.state)) {
            return None;
        }
        let (obsolete, retained): (Vec<_>, Vec<_>) =
            registry.versions.values().partition(|version| is_discarded(&version.state));
        // Keep more than the retention setting requires: an operator can activate any complete version until it is
        // discarded.
        let mut keep = registry.retained_versions();
        keep.extend(retained.iter().map(|version| version.id));
        let ancestors = retained.iter().flat_map(|version| version.ancestry.iter().copied());
        let removed = ancestors.filter(|id| !registry.versions.contains_key(id));
        let obsolete: BTreeSet<VersionId> = obsolete.iter().map(|version| version.id).chain(removed).collect();
        Some(PrunePlan { keep: keep.into_iter().collect(), obsolete })
    }
}
