//! The nodes' Bloom filter statistics, and cache warming.

use std::time::Duration;

use dnc_cluster::NodeReplicas;
use dnc_core::base::failure::InvalidField;
use dnc_proto::{internal as wire, v1};
use tokio::time::Instant;

use super::lists::saturating_u32;
use super::{Reports, ratio};

/// The time limit for the nodes to warm their caches.
pub const WARM_TIMEOUT: Duration = Duration::from_secs(60);

// === impl Reports ===

impl Reports {
    /// Returns the Bloom filter statistics, by node and shard.
    pub async fn filters(&self) -> v1::Filters {
        let nodes = self.cluster.replicas(self.deadline()).await;
        v1::Filters { total: Some(total_filter_stats(&nodes)), nodes: nodes.into_iter().map(node_filters).collect() }
    }

    /// Makes the nodes load the data that checks use into memory. An empty `shards` selects all shards.
    pub async fn warm(&self, shards: Vec<u32>) -> Result<v1::WarmCacheReport, InvalidField> {
        let shard_count = self.cluster.snapshot().catalog.shard_map.shards();
        if shards.iter().any(|shard| *shard >= shard_count) {
            return Err(InvalidField::new("shards", format!("the cluster has {shard_count} shards, numbered from 0")));
        }
        let mut report = v1::WarmCacheReport::default();
        for reply in self.cluster.warm(shards, Instant::now() + WARM_TIMEOUT).await {
            let mut node = v1::NodeWarmed { node: reply.node, ..v1::NodeWarmed::default() };
            match reply.result {
                Ok(shards) => {
                    node.shards = saturating_u32(shards.len());
                    for shard in shards {
                        node.suppressions += shard.suppressions;
                        node.exemptions += shard.exemptions;
                        node.resident_blocks += shard.resident_blocks;
                        node.resident_numbers += shard.resident_numbers;
                        node.bytes += shard.bytes;
                    }
                }
                Err(error) => {
                    node.error = error;
                    report.failed_nodes += 1;
                }
            }
            report.suppressions += node.suppressions;
            report.exemptions += node.exemptions;
            report.bytes += node.bytes;
            report.nodes.push(node);
        }
        Ok(report)
    }
}

/// Sums the hits and misses of all filters since the nodes started.
pub fn total_filter_stats(nodes: &[NodeReplicas]) -> v1::FilterStats {
    let mut total = v1::FilterStats::default();
    for replica in nodes.iter().filter_map(|node| node.result.as_ref().ok()).flat_map(|response| &response.replicas) {
        total.misses += replica.filter_misses;
        total.hits += replica.filter_hits;
        total.false_hits += replica.filter_false_hits;
    }
    total.hit_rate = ratio(total.hits, total.hits + total.misses);
    total.false_positive_rate = ratio(total.false_hits, total.false_hits + total.misses);
    total
}

fn node_filters(reply: NodeReplicas) -> v1::NodeFilters {
    match reply.result {
        Ok(response) => v1::NodeFilters {
            node: reply.node,
            error: String::new(),
            shards: response.replicas.iter().map(shard_filter).collect(),
        },
        Err(error) => v1::NodeFilters { node: reply.node, error, shards: Vec::new() },
    }
}

fn shard_filter(replica: &wire::Replica) -> v1::ShardFilter {
    v1::ShardFilter {
        shard: replica.shard,
        numbers: replica.filter_numbers,
        capacity: replica.filter_capacity,
        estimated_false_positive_rate: replica.filter_false_positives,
        bytes: replica.filter_bytes,
        misses: replica.filter_misses,
        hits: replica.filter_hits,
        false_hits: replica.filter_false_hits,
    }
}
