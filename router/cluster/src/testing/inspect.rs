//! Accessors for assertions: the requests that the fake cluster received, and the contents of its shards.

use std::time::Duration;

use dnc_core::base::ids::{ShardId, TenantId, VersionId};
use dnc_core::number::PhoneNumber;
use dnc_core::shard::command::ShardCommand;
use dnc_core::shard::counts::Counts;
use jiff::civil::Date;

use super::{FakeCluster, SHARDS};

/// The requests that the fake cluster received.
#[derive(Default)]
pub struct RequestLog {
    /// The numbers of each check.
    pub checks: Vec<Vec<PhoneNumber>>,
    /// The time limit of the last check.
    pub last_timeout: Option<Duration>,
    /// Each applied command, with its shard.
    pub written: Vec<(ShardId, ShardCommand)>,
    /// The number of queries received.
    pub queries: usize,
    /// The revisions of the barriers (minimum catalog revisions for checks) that reached all shards.
    pub barriers: Vec<u64>,
}

// === impl FakeCluster ===

impl FakeCluster {
    /// The numbers of each check received, in order.
    pub fn checks(&self) -> Vec<Vec<PhoneNumber>> {
        self.state.lock().requests.checks.clone()
    }

    /// The time limit of the last check.
    pub fn last_timeout(&self) -> Option<Duration> {
        self.state.lock().requests.last_timeout
    }

    /// Each applied command, with its shard.
    pub fn written(&self) -> Vec<(ShardId, ShardCommand)> {
        self.state.lock().requests.written.clone()
    }

    /// The number of queries received.
    pub fn query_count(&self) -> usize {
        self.state.lock().requests.queries
    }

    /// The revisions of the barriers that reached all shards.
    pub fn barriers(&self) -> Vec<u64> {
        self.state.lock().requests.barriers.clone()
    }

    /// The report counters written to all shards, once for each request ID.
    pub fn report_counts(&self) -> Vec<(TenantId, Date, Counts)> {
        self.state.lock().shards.report_counts.values().cloned().collect()
    }

    /// The list versions that were dropped, by shard.
    pub fn dropped_versions(&self) -> Vec<(ShardId, VersionId)> {
        self.state.lock().shards.dropped.clone()
    }

    /// The number of blocks (ranges of 10,000 phone numbers) in a list version, over all shards.
    pub fn block_count(&self, version: VersionId) -> usize {
        let state = self.state.lock();
        state.shards.versions.iter().filter(|((_, id), _)| *id == version).map(|(_, blocks)| blocks.len()).sum()
    }

    /// The numbers of the active version of a registry, over all shards.
    pub fn numbers(&self, registry: &str) -> Vec<PhoneNumber> {
        let state = self.state.lock();
        let registry = state.catalog.registry_named(registry).expect("a registry");
        let Some(active) = registry.active else {
            return Vec::new();
        };
        let mut numbers: Vec<PhoneNumber> = (0..SHARDS)
            .filter_map(|shard| state.shards.versions.get(&(ShardId(shard), active)))
            .flatten()
            .flat_map(|(id, block)| block.iter().filter_map(|last_digits| id.number(last_digits)))
            .collect();
        numbers.sort_unstable();
        numbers
    }
}
