//! The figures of a dashboard.

use dnc_admin::report::coverage;
use dnc_core::ids::TenantId;
use dnc_proto::v1;

use super::{Call, Result};

impl Call {
    pub async fn get_coverage(&self, tenant: TenantId, _: v1::GetCoverageRequest) -> Result<v1::TenantCoverage> {
        Ok(coverage(&self.cluster.known().catalog, tenant, dnc_clock::today()))
    }

    pub async fn get_activity(&self, tenant: TenantId, _: v1::GetActivityRequest) -> Result<v1::Activity> {
        Ok(self.reports.activity(tenant).await?)
    }

    pub async fn get_backup_status(&self, _: v1::GetBackupStatusRequest) -> Result<v1::BackupStatus> {
        let status = self.backups.status();
        Ok(v1::BackupStatus {
            location: self.options.backup.place.clone(),
            recovery_point: status.recovery_point_ms.map(dnc_clock::time).unwrap_or_default(),
            problems: [status.log_problem, status.backup_problem].into_iter().flatten().collect(),
        })
    }
}
