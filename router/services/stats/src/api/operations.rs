//! Statistics, coverage and the state of the caches.

use dnc_api::{Call, Result};
use dnc_core::base::ids::TenantId;
use dnc_proto::v1;

use crate::{ReportScope, ReportsApi, coverage};

impl ReportsApi {
    pub(crate) async fn get_coverage(
        &self,
        call: &Call,
        tenant: TenantId,
        _: v1::GetCoverageRequest,
    ) -> Result<v1::TenantCoverage> {
        Ok(coverage(&call.cluster.snapshot().catalog, tenant, dnc_clock::today()))
    }

    pub(crate) async fn get_stats(&self, _: &Call, tenant: TenantId, request: v1::StatsRequest) -> Result<v1::Stats> {
        Ok(self.reports.stats(ReportScope::for_request(tenant, request.all_tenants)?).await?)
    }

    pub(crate) async fn get_usage(&self, _: &Call, request: v1::UsageRequest) -> Result<v1::Usage> {
        Ok(self.reports.usage(request).await?)
    }

    pub(crate) async fn get_filters(&self, _: &Call, _: v1::FiltersRequest) -> Result<v1::Filters> {
        Ok(self.reports.filters().await)
    }

    pub(crate) async fn warm_cache(&self, _: &Call, request: v1::WarmCacheRequest) -> Result<v1::WarmCacheReport> {
        Ok(self.reports.warm(request.shards).await?)
    }
}
