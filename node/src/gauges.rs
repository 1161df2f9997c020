//! What this node holds and how its replicas stand, as gauges for `/metrics`.

use std::time::Duration;

use dnc_core::ids::NodeId;
use dnc_meta_client::CatalogCache;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use crate::Hosting;
use crate::response::has_view;

/// How often the gauges are set.
const EVERY: Duration = Duration::from_secs(2);
/// Gauges of this node that are set where their values are known.
const ELSEWHERE: [&str; 2] = ["dnc_node_disk_ill", "dnc_node_scrubbed_at_seconds"];

/// Sets the gauges for as long as the node runs. They name the node: one process can hold several.
pub async fn keep(node: NodeId, hosting: Hosting, cache: CatalogCache, stop: CancellationToken) {
    let mut ticks = interval(EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            _ = ticks.tick() => set(node, &hosting, &cache),
        }
    }
}

/// Takes back what was said of a node that is no more: the process may go on as another one, and nobody is to count both.
/// A gauge that is no number is not shown.
pub fn forget(node: NodeId) {
    let told = told(&Hosting::default(), &CatalogCache::new());
    for name in told.iter().map(|(name, _)| *name).chain(ELSEWHERE) {
        gauge(node, name, f64::NAN);
    }
}

fn set(node: NodeId, hosting: &Hosting, cache: &CatalogCache) {
    for (name, value) in told(hosting, cache) {
        gauge(node, name, value);
    }
}

fn gauge(node: NodeId, name: &'static str, value: f64) {
    metrics::gauge!(name, "node" => node.to_string()).set(value);
}

/// All gauges with their values.
fn told(hosting: &Hosting, cache: &CatalogCache) -> [(&'static str, f64); 15] {
    let replicas = hosting.all();
    let sizes: Vec<_> = replicas.iter().map(|replica| replica.shard.size()).collect();
    let sum = |of: fn(&crate::shard::Size) -> u64| sizes.iter().map(of).sum::<u64>() as f64;
    let leading = replicas.iter().filter(|replica| replica.group.is_leader()).count();
    let leaderless = replicas.iter().filter(|replica| replica.group.leader().is_none()).count();
    let known = cache.get();
    let resident = replicas.iter().filter(|replica| has_view(&replica.shard, &known.catalog)).count();
    [
        ("dnc_catalog_revision", known.catalog.revision as f64),
        ("dnc_node_replicas", replicas.len() as f64),
        ("dnc_node_replicas_leading", leading as f64),
        ("dnc_node_replicas_without_leader", leaderless as f64),
        ("dnc_node_replicas_resident", resident as f64),
        ("dnc_node_replicas_failed", hosting.failed().len() as f64),
        ("dnc_node_suppressions", sum(|size| size.suppressions)),
        ("dnc_node_exemptions", sum(|size| size.exemptions)),
        ("dnc_node_resident_bytes", sum(|size| size.resident_bytes)),
        ("dnc_node_resident_numbers", sum(|size| size.resident_numbers)),
        ("dnc_node_filter_numbers", sum(|size| size.filter.numbers)),
        ("dnc_node_filter_capacity", sum(|size| size.filter.capacity)),
        // Of all replicas together; they start from nothing when a replica starts again.
        ("dnc_node_filter_misses", sum(|size| size.filter_misses)),
        ("dnc_node_filter_hits", sum(|size| size.filter_hits)),
        ("dnc_node_filter_false_hits", sum(|size| size.filter_false_hits)),
    ]
}
