//! The compliance report: what was counted, and what the audit log shows.

use dnc_admin::report::{Error, Period, ReportScope};
use dnc_audit::Audit;
use dnc_core::ids::TenantId;
use dnc_proto::v1;

use super::state::State;

/// The report for a tenant.
pub async fn report(
    state: &State,
    tenant: TenantId,
    asked: &v1::ComplianceRequest,
) -> Result<v1::ComplianceReport, Error> {
    let period = Period::parse(&asked.start_date, &asked.end_date)?;
    let (whose, limit) = (ReportScope::asked(tenant, asked.all_tenants)?, Audit::report_time(asked.audit_time_s)?);
    let mut report = state.reports.compliance(whose, period).await?;
    if whose != ReportScope::All {
        report.audit = state.audit.report(tenant, &report, limit).await;
    }
    Ok(report)
}
