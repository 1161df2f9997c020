//! Detects a lost list: an active version that a shard lacks, because it was recovered from a replica that had missed the
//! import. No version can be based on it, so only one without a parent can replace it.

use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_core::base::ids::ShardId;
use dnc_core::base::release::LEVEL_6;
use dnc_core::registry::Registry;
use tokio::time::Instant;

const STATUS_TIMEOUT: Duration = Duration::from_secs(3);

/// Whether a recovered shard has replicas that respond, none of which has the registry's active version. That is briefly
/// true too while all of them are starting. Always false below feature level 6, which cannot replace the version.
pub async fn is_list_lost(cluster: &SharedCluster, registry: &Registry) -> bool {
    let catalog = &cluster.snapshot().catalog;
    let Some(active) = registry.active.filter(|_| catalog.level >= LEVEL_6 && !catalog.recoveries.past.is_empty())
    else {
        return false;
    };
    let statuses = cluster.version_status(registry.id, active, Instant::now() + STATUS_TIMEOUT).await;
    let lacks_version = |shard: ShardId| {
        let versions = statuses.iter().filter_map(|status| status.result.as_ref().ok()).flatten();
        versions.filter(|version| version.shard == shard.0).map(|version| version.ready).max() == Some(false)
    };
    catalog.recoveries.past.iter().flat_map(|recovery| &recovery.shards).any(|survivor| lacks_version(survivor.shard))
}
