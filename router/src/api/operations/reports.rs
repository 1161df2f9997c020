//! Reports and statistics.

use dnc_admin::report::{Period, ReportScope};
use dnc_audit::{Audit, Export};
use dnc_core::ids::TenantId;
use dnc_proto::v1;

use super::{Call, Result};

impl Call {
    pub async fn get_compliance(
        &self,
        tenant: TenantId,
        request: v1::ComplianceRequest,
    ) -> Result<v1::ComplianceReport> {
        let period = Period::parse(&request.start_date, &request.end_date)?;
        let scope = ReportScope::asked(tenant, request.all_tenants)?;
        let limit = Audit::report_time(request.audit_time_s)?;
        let mut report = self.reports.compliance(scope, period).await?;
        if scope != ReportScope::All {
            let known = self.cluster.known();
            report.company_name =
                known.view.tenant(tenant).map(|it| it.options.company_name.clone()).unwrap_or_default();
            report.audit = self.audit.report(tenant, &report, limit).await;
        }
        Ok(report)
    }

    pub async fn list_violations(
        &self,
        tenant: TenantId,
        request: v1::ListViolationsRequest,
    ) -> Result<v1::ListViolationsResponse> {
        let period = Period::parse(&request.start_date, &request.end_date)?;
        Ok(self.audit.violations(tenant, period.first()..=period.last(), request).await?)
    }

    pub async fn violations_file(&self, tenant: TenantId, request: v1::ExportViolationsRequest) -> Result<Export> {
        let period = Period::parse(&request.start_date, &request.end_date)?;
        Ok(self
            .audit
            .export_violations(
                tenant,
                period.first()..=period.last(),
                dnc_audit::Selection::of(request.undetermined, request.policy_warnings)?,
            )
            .await?)
    }

    pub async fn get_stats(&self, tenant: TenantId, request: v1::StatsRequest) -> Result<v1::Stats> {
        Ok(self.reports.stats(ReportScope::asked(tenant, request.all_tenants)?).await?)
    }

    pub async fn get_filters(&self, _: v1::FiltersRequest) -> Result<v1::Filters> {
        Ok(self.reports.filters().await)
    }

    pub async fn warm_cache(&self, request: v1::WarmCacheRequest) -> Result<v1::WarmCacheReport> {
        Ok(self.reports.warm(request.shards).await?)
    }

    pub async fn get_events_info(&self, _: v1::GetEventsInfoRequest) -> Result<v1::EventsInfo> {
        Ok(self.events.info(&self.principal()?))
    }
}
