//! Gauges for `/metrics` that report the size and status of this node's replicas.

use std::time::Duration;

use dnc_consensus::{Store, StoreStats};
use dnc_core::base::ids::NodeId;
use dnc_meta_client::CatalogCache;
use dnc_retry::Periodic;
use tokio_util::sync::CancellationToken;

use crate::Hosting;
use crate::response::has_active_versions;

const UPDATE_INTERVAL: Duration = Duration::from_secs(2);
/// Node gauges that other modules set.
const EXTERNAL_GAUGES: [&str; 2] = ["dnc_node_disk_ill", "dnc_node_scrubbed_at_seconds"];

/// Updates the gauges until the node stops. They are labeled with the node ID, because one process can run several
/// nodes.
pub async fn update_loop(node: NodeId, store: Store, hosting: Hosting, cache: CatalogCache, stop: CancellationToken) {
    let round = || async { update(node, store.stats(), &hosting, &cache) };
    Periodic::every(UPDATE_INTERVAL).starting_now().until(&stop).run(round).await;
}

/// Removes the gauges of a stopped node by setting them to NaN, which is not exported. The process may continue under a
/// new node ID and must not be counted twice.
pub fn clear(node: NodeId) {
    let gauges = collect(StoreStats::default(), &Hosting::default(), &CatalogCache::new());
    for name in gauges.iter().map(|(name, _)| *name).chain(EXTERNAL_GAUGES) {
        set_gauge(node, name, f64::NAN);
    }
}

fn update(node: NodeId, store: StoreStats, hosting: &Hosting, cache: &CatalogCache) {
    for (name, value) in collect(store, hosting, cache) {
        set_gauge(node, name, value);
    }
}

fn set_gauge(node: NodeId, name: &'static str, value: f64) {
    metrics::gauge!(name, "node" => node.to_string()).set(value);
}

/// Returns the name and current value of each gauge. "Resident" refers to lists in memory, and "filter" to the Bloom
/// filter of numbers with opt-outs or exemptions.
fn collect(store: StoreStats, hosting: &Hosting, cache: &CatalogCache) -> [(&'static str, f64); 17] {
    let replicas = hosting.all();
    let all_stats: Vec<_> = replicas.iter().map(|replica| replica.shard.stats()).collect();
    let sum = |field: fn(&crate::shard::ReplicaStats) -> u64| all_stats.iter().map(field).sum::<u64>() as f64;
    let leading = replicas.iter().filter(|replica| replica.group.is_leader()).count();
    let leaderless = replicas.iter().filter(|replica| replica.group.leader().is_none()).count();
    let snapshot = cache.get();
    let resident = replicas.iter().filter(|replica| has_active_versions(&replica.shard, &snapshot.catalog)).count();
    [
        ("dnc_catalog_revision", snapshot.catalog.revision as f64),
        ("dnc_node_replicas", replicas.len() as f64),
        ("dnc_node_replicas_leading", leading as f64),
        ("dnc_node_replicas_without_leader", leaderless as f64),
        ("dnc_node_replicas_resident", resident as f64),
        ("dnc_node_replicas_failed", hosting.failed_shards().len() as f64),
        ("dnc_node_suppressions", sum(|stats| stats.suppressions)),
        ("dnc_node_exemptions", sum(|stats| stats.exemptions)),
        ("dnc_node_resident_bytes", sum(|stats| stats.resident_bytes)),
        ("dnc_node_resident_numbers", sum(|stats| stats.resident_numbers)),
        ("dnc_node_memtable_bytes", store.memtable_bytes as f64),
        ("dnc_node_block_cache_bytes", store.block_cache_bytes as f64),
        ("dnc_node_filter_numbers", sum(|stats| stats.filter.numbers)),
        ("dnc_node_filter_capacity", sum(|stats| stats.filter.capacity)),
        // Summed over all replicas. A replica's counts reset when it restarts.
        ("dnc_node_filter_misses", sum(|stats| stats.filter_misses)),
        ("dnc_node_filter_hits", sum(|stats| stats.filter_hits)),
        ("dnc_node_filter_false_hits", sum(|stats| stats.filter_false_hits)),
    ]
}
