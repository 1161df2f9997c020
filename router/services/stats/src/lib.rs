//! Reports on check counts, list sizes and the nodes' Bloom filters.
//!
//! Routers count checks ([`CheckCounters`]) and the shards store the totals by day and tenant, so a report is the same
//! on all routers and survives their restarts. [`compliance`] covers a period, [`stats`] the current state, and
//! [`filters`] is for operators. A tenant sees its own checks and the lists that it subscribes to. Only the default
//! tenant may request data for all tenants.

mod activity;
mod api;
mod compliance;
mod coverage;
mod filters;
mod lists;
mod period;
mod stats;
#[cfg(test)]
mod tests;
mod usage;

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_cluster::counting::{CheckCounters, shard_of};
use dnc_cluster::{QueryError, SharedCluster, can_serve};
use dnc_core::base::failure::{Failure, InvalidField};
use dnc_core::base::ids::{ShardId, TenantId};
use dnc_core::catalog::Catalog;
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_core::shard::counts::Counts;
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use futures::{StreamExt, TryStreamExt};
use jiff::civil::Date;
use tokio::time::Instant;

pub use self::api::ReportsApi;
pub use self::coverage::coverage;
pub use self::filters::WARM_TIMEOUT;
pub use self::period::Period;

const MAX_CONCURRENT_QUERIES: usize = 16;

/// Builds reports from the shards' counters and the catalog.
#[derive(Clone)]
pub struct Reports {
    cluster: SharedCluster,
    counters: CheckCounters,
    /// The time limit for one report.
    timeout: Duration,
}

/// The tenants that a report covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportScope {
    Tenant(TenantId),
    /// All tenants combined.
    All,
}

/// An error while building a report.
#[derive(Debug, thiserror::Error, Failure)]
pub enum Error {
    /// A date or another field is invalid.
    #[error(transparent)]
    #[failure(transparent)]
    Invalid(#[from] InvalidField),
    #[error("only the default tenant can request data for all tenants")]
    #[failure(kind = Precondition, code = "default_tenant_required")]
    DefaultTenantRequired,
    #[error("this router has no cluster metadata yet")]
    #[failure(kind = Unavailable, code = "not_ready")]
    NotReady,
    /// A shard did not respond, and a total without it would be wrong.
    #[error("the report is incomplete: {0}")]
    #[failure(kind = Unavailable, code = "shard_unavailable")]
    Incomplete(#[from] QueryError),
    /// A shard's response does not match the type of the query.
    #[error("shard {0} returned an unexpected response")]
    #[failure(kind = Internal, code = "internal")]
    UnexpectedResponse(ShardId),
}

// === impl ReportScope ===

impl ReportScope {
    /// Returns the scope of a tenant's request. Only the default tenant may set `all_tenants`.
    pub fn for_request(tenant: TenantId, all_tenants: bool) -> Result<ReportScope, Error> {
        match all_tenants {
            false => Ok(ReportScope::Tenant(tenant)),
            true if tenant == DEFAULT_TENANT_ID => Ok(ReportScope::All),
            true => Err(Error::DefaultTenantRequired),
        }
    }

    fn tenant(self) -> Option<TenantId> {
        match self {
            ReportScope::Tenant(tenant) => Some(tenant),
            ReportScope::All => None,
        }
    }

    /// The value of a report's `tenant` field.
    fn name(self, catalog: &Catalog) -> String {
        match self {
            ReportScope::All => "all".into(),
            ReportScope::Tenant(id) => catalog.tenants.get(&id).map_or_else(String::new, |tenant| tenant.name.clone()),
        }
    }
}

// === impl Reports ===

impl Reports {
    /// Creates the service. Pending counts in `counters` are flushed before each report.
    pub fn new(cluster: SharedCluster, counters: CheckCounters, timeout: Duration) -> Self {
        Self { cluster, counters, timeout }
    }

    /// Returns the check counts of a period, by day.
    pub async fn counts(
        &self,
        scope: ReportScope,
        period: Period,
        deadline: Instant,
    ) -> Result<BTreeMap<Date, Counts>, Error> {
        let snapshot = self.cluster.snapshot();
        if !can_serve(&snapshot.catalog) {
            return Err(Error::NotReady);
        }
        // Flush first, so that clients see the checks that they just sent to this router. Counts that cannot be written
        // now appear in a later report.
        self.counters.flush(&self.cluster, Instant::now() + (self.timeout / 2)).await;
        let shards = snapshot.catalog.shard_map.shards();
        let mut targets: Vec<ShardId> = period.days().map(|day| shard_of(day, shards)).collect();
        targets.sort_unstable();
        targets.dedup();
        let query = ShardQuery::Counts { tenant: scope.tenant(), first: period.first(), last: period.last() };
        let mut days: BTreeMap<Date, Counts> = BTreeMap::new();
        let mut responses = self.query_shards(targets, &query, deadline);
        while let Some((shard, response)) = responses.try_next().await? {
            let QueryResponse::Counts(rows) = response else {
                return Err(Error::UnexpectedResponse(shard));
            };
            // Each day's counts belong to one shard. Ignore any that another shard returns.
            for (_, day, counts) in rows.iter().filter(|(_, day, _)| shard_of(*day, shards) == shard) {
                days.entry(*day).or_default().add(counts);
            }
        }
        Ok(days)
    }

    /// Counts the active opt-outs across all shards.
    async fn active_opt_outs(&self, scope: ReportScope, deadline: Instant) -> Result<u64, Error> {
        let shards = (0..self.cluster.snapshot().catalog.shard_map.shards()).map(ShardId).collect();
        let in_scope = |tenant| scope == ReportScope::All || scope == ReportScope::Tenant(tenant);
        let mut total = 0;
        let mut responses = self.query_shards(shards, &ShardQuery::ActiveCounts, deadline);
        while let Some((shard, response)) = responses.try_next().await? {
            let QueryResponse::ActiveCounts(registries) = response else {
                return Err(Error::UnexpectedResponse(shard));
            };
            total +=
                registries.iter().filter(|(_, tenant, _)| in_scope(*tenant)).map(|(_, _, count)| count).sum::<u64>();
        }
        Ok(total)
    }

    fn query_shards<'a>(
        &'a self,
        shards: Vec<ShardId>,
        query: &'a ShardQuery,
        deadline: Instant,
    ) -> impl futures::Stream<Item = Result<(ShardId, QueryResponse), Error>> + Send + Unpin + 'a {
        let send = move |shard| async move {
            self.cluster.query(shard, query, deadline).await.map(|response| (shard, response)).map_err(Error::from)
        };
        Box::pin(futures::stream::iter(shards).map(send).buffer_unordered(MAX_CONCURRENT_QUERIES))
    }

    /// The deadline of a report that starts now.
    pub fn deadline(&self) -> Instant {
        Instant::now() + self.timeout
    }
}

/// Returns `part / whole`, or `None` if `whole` is 0.
fn ratio(part: u64, whole: u64) -> Option<f64> {
    // Counts are far below 2^53, so the conversions are exact.
    (whole > 0).then(|| part as f64 / whole as f64)
}

/// Mean time of a request in milliseconds.
fn mean_ms(counts: &Counts) -> Option<f64> {
    ratio(counts.micros, counts.requests).map(|micros| micros / 1_000.0)
}
