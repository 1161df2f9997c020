//! Reads the history of called numbers from the shards. It is kept from feature level 5.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dnc_cluster::{SharedCluster, number_history};
use dnc_core::base::ids::{ShardId, TenantId, VersionId};
use dnc_core::base::release::LEVEL_5;
use dnc_core::number::PhoneNumber;
use dnc_core::shard::number_history::{HistoryPage, HistoryQuery, NumberHistory};
use dnc_meta_client::CatalogSnapshot;
use foldhash::HashMap;
use futures::{StreamExt, stream};
use tokio::time::Instant;

use super::ReportedCall;

const MAX_CONCURRENT_QUERIES: usize = 16;

/// The cluster's history of the numbers in a batch of calls.
pub struct CallHistory {
    pub tenant: TenantId,
    pub snapshot: Arc<CatalogSnapshot>,
    /// Omits the numbers whose shard did not respond.
    pub numbers: HashMap<PhoneNumber, NumberHistory>,
    /// Versions that a shard has deleted since the catalog was read.
    pub deleted: BTreeSet<VersionId>,
    /// The time when the shard queries finished.
    pub read_ms: u64,
}

impl CallHistory {
    /// Queries the shards. A router whose catalog is behind theirs waits for the newer one.
    pub async fn fetch(
        cluster: &SharedCluster,
        tenant: TenantId,
        calls: &[ReportedCall],
        deadline: Instant,
    ) -> CallHistory {
        loop {
            let (numbers, deleted) = Default::default();
            let mut history = CallHistory { tenant, snapshot: cluster.snapshot(), numbers, deleted, read_ms: 0 };
            let revision = history.query(cluster, calls, deadline).await;
            history.read_ms = dnc_clock::now_ms();
            if revision <= history.snapshot.catalog.revision {
                return history;
            }
            let remaining = deadline.saturating_duration_since(Instant::now());
            if remaining.is_zero() || cluster.wait_for(remaining, |catalog| catalog.revision >= revision).await.is_err()
            {
                return CallHistory { numbers: HashMap::default(), ..history };
            }
        }
    }

    /// Queries the shards, and returns the newest catalog revision that any of them knows.
    async fn query(&mut self, cluster: &SharedCluster, calls: &[ReportedCall], deadline: Instant) -> u64 {
        let (catalog, tenant) = (&self.snapshot.catalog, self.tenant);
        if catalog.level < LEVEL_5 {
            return 0;
        }
        let timeline = catalog.history.timeline(tenant);
        let epochs =
            calls.iter().flat_map(|call| [call.at_ms, call.end_ms()]).filter_map(|at_ms| timeline.epoch(at_ms));
        let versions = epochs.min().map(|oldest| catalog.versions_since(tenant, oldest)).unwrap_or_default();
        let mut by_shard: BTreeMap<ShardId, BTreeSet<PhoneNumber>> = BTreeMap::new();
        for call in calls {
            by_shard
                .entry(ShardId(call.number.block().shard(catalog.shard_map.shards())))
                .or_default()
                .insert(call.number);
        }
        let queries = by_shard.into_iter().map(|(shard, numbers)| {
            let query = HistoryQuery { tenant, numbers: numbers.into_iter().collect(), versions: versions.clone() };
            query_history(cluster, shard, query, deadline)
        });
        let (mut pages, mut revision) =
            (stream::iter(queries.collect::<Vec<_>>()).buffer_unordered(MAX_CONCURRENT_QUERIES), 0);
        while let Some((numbers, page)) = pages.next().await {
            self.numbers.extend(numbers.into_iter().zip(page.numbers));
            self.deleted.extend(page.deleted);
            revision = revision.max(page.revision);
        }
        revision
    }

    /// The tenant's company name; empty if it has none.
    pub fn company_name(&self) -> &str {
        self.snapshot.view.tenant(self.tenant).map_or("", |tenant| &tenant.options.company_name)
    }
}

/// Returns the query's numbers, and the history of as many of them as the shard returns before the deadline.
pub async fn query_history(
    cluster: &SharedCluster,
    shard: ShardId,
    query: HistoryQuery,
    deadline: Instant,
) -> (Vec<PhoneNumber>, HistoryPage) {
    let page = number_history::read(cluster, shard, &query, deadline).await;
    (query.numbers, page.unwrap_or_else(|(partial, _)| partial))
}
