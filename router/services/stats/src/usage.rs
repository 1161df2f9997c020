//! What each tenant uses, for a platform's billing.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_cluster::can_serve;
use dnc_cluster::counting::shard_of;
use dnc_core::base::ids::ShardId;
use dnc_core::catalog::allowance::Resource;
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_proto::v1;
use futures::TryStreamExt;
use tokio::time::Instant;

use crate::{Error, Period, Reports};

const TIMEOUT: Duration = Duration::from_secs(60);

impl Reports {
    pub async fn usage(&self, request: v1::UsageRequest) -> Result<v1::Usage, Error> {
        let (snapshot, deadline) = (self.cluster.snapshot(), Instant::now() + TIMEOUT);
        let (catalog, shards) = (&snapshot.catalog, snapshot.catalog.shard_map.shards());
        if !can_serve(catalog) {
            return Err(Error::NotReady);
        }
        let or_else =
            |text: String, default: jiff::civil::Date| if text.is_empty() { default.to_string() } else { text };
        let end_date = or_else(request.end_date, dnc_clock::today());
        let start_date = or_else(request.start_date, end_date.parse().unwrap_or(dnc_clock::today()).first_of_month());
        let period = Period::parse(&start_date, &end_date)?;
        let [keys, users] =
            [Resource::Keys, Resource::Users].map(|resource| catalog.usage(resource, dnc_clock::now_ms()));
        let mut tenants = BTreeMap::from_iter(catalog.tenants.values().map(|tenant| {
            let [keys, users] =
                [&keys, &users].map(|usage| usage.get(&Some(tenant.id)).map_or(0, |count| *count as u32));
            let (webhooks, layouts) = (tenant.webhooks.len() as u32, tenant.layouts.len() as u32);
            let (name, closed) = (tenant.name.clone(), tenant.options.is_closed);
            (tenant.id, v1::TenantUsage { tenant: name, keys, users, webhooks, layouts, closed, ..Default::default() })
        }));
        self.counters.flush(&self.cluster, self.deadline()).await;
        // One day of all tenants is a large response already.
        for day in period.days() {
            let (shard, query) = (shard_of(day, shards), ShardQuery::Counts { tenant: None, first: day, last: day });
            let QueryResponse::Counts(rows) = self.cluster.query(shard, &query, deadline).await? else {
                return Err(Error::UnexpectedResponse(shard));
            };
            for (tenant, _, counts) in rows {
                let Some(usage) = tenants.get_mut(&tenant) else { continue };
                usage.checks += counts.checks;
                usage.clear += counts.clear;
                usage.listed += counts.listed;
                usage.unknown += counts.unknown.values().sum::<u64>();
                usage.opt_outs_added += counts.suppressions_added;
            }
        }
        let mut responses = self.query_shards((0..shards).map(ShardId).collect(), &ShardQuery::ActiveCounts, deadline);
        while let Some((shard, response)) = responses.try_next().await? {
            let QueryResponse::ActiveCounts(rows) = response else { return Err(Error::UnexpectedResponse(shard)) };
            for (_, tenant, count) in rows {
                tenants.entry(tenant).and_modify(|usage| usage.active_opt_outs += count);
            }
        }
        Ok(v1::Usage { start_date, end_date, tenants: tenants.into_values().collect() })
    }
}
