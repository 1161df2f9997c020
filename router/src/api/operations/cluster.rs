//! Cluster administration and backups.

use std::sync::Arc;

use dnc_admin::findings::{self, Facts};
use dnc_core::tenant::DEFAULT_TENANT_ID;
use dnc_proto::v1;

use super::{Call, Result};

impl Call {
    pub async fn get_cluster_status(&self, _: v1::GetClusterStatusRequest) -> Result<v1::ClusterStatus> {
        let status = self.operators.status(self.is_ready()).await;
        let findings = self.findings(&status, false).await?.findings;
        Ok(v1::ClusterStatus { findings, ..status })
    }

    pub async fn list_findings(&self, _: v1::ListFindingsRequest) -> Result<v1::Findings> {
        let status = match self.principal()?.tenant {
            None => Arc::new(self.operators.status(self.is_ready()).await),
            Some(_) => self.operators.recent_status(self.is_ready()).await,
        };
        self.findings(&status, true).await
    }

    async fn findings(&self, status: &v1::ClusterStatus, with_problems: bool) -> Result<v1::Findings> {
        let by = self.principal()?;
        let audit = async {
            // Until then the log is not open, which is no fault.
            if by.tenant.is_none() && self.is_ready() { self.audit.status(DEFAULT_TENANT_ID).await.ok() } else { None }
        };
        let (audit, webhooks) = tokio::join!(audit, self.webhooks.list_all());
        let facts = Facts {
            catalog: &self.cluster.known().catalog,
            problems: if with_problems { &status.problems } else { &[] },
            members: &status.members,
            audit: audit.as_ref(),
            backup: &self.backups.status(),
            webhooks: &webhooks,
            today: dnc_clock::today(),
            now_ms: dnc_clock::now_ms(),
        };
        Ok(findings::list(&facts, &by))
    }

    pub async fn confirm_clock(&self, request: v1::ConfirmClockRequest) -> Result<v1::ConfirmedClock> {
        Ok(self.operators.confirm_clock(request).await?)
    }

    pub async fn list_nodes(&self, _: v1::ListNodesRequest) -> Result<v1::ClusterNodes> {
        Ok(self.operators.nodes().await)
    }

    pub async fn list_shards(&self, _: v1::ListShardsRequest) -> Result<v1::ClusterShards> {
        Ok(self.operators.shards().await)
    }

    pub async fn preview_plan(&self, request: v1::PreviewPlanRequest) -> Result<v1::PlanPreview> {
        Ok(self.operators.preview(request).await?)
    }

    pub async fn apply_plan(&self, request: v1::ApplyPlanRequest) -> Result<v1::PlanStarted> {
        Ok(self.operators.apply(request).await?)
    }

    pub async fn drain_node(&self, request: v1::DrainNodeRequest) -> Result<v1::PlanStarted> {
        Ok(self.operators.drain(request).await?)
    }

    pub async fn recommission_node(&self, request: v1::RecommissionNodeRequest) -> Result<v1::ClusterNode> {
        Ok(self.operators.recommission(request).await?)
    }

    pub async fn replace_node(&self, request: v1::ReplaceNodeRequest) -> Result<v1::PlanStarted> {
        Ok(self.operators.replace(request).await?)
    }

    pub async fn retire_node(&self, request: v1::RetireNodeRequest) -> Result<v1::NodeRetired> {
        Ok(self.operators.retire(request).await?)
    }

    pub async fn replace_voter(&self, request: v1::ReplaceVoterRequest) -> Result<v1::VoterReplaced> {
        Ok(self.operators.replace_voter(request).await?)
    }

    pub async fn add_voter(&self, request: v1::AddVoterRequest) -> Result<v1::VoterAdded> {
        Ok(self.operators.add_voter(request).await?)
    }

    pub async fn remove_voter(&self, request: v1::RemoveVoterRequest) -> Result<v1::VoterRemoved> {
        Ok(self.operators.remove_voter(request).await?)
    }

    pub async fn cancel_plan(&self, request: v1::CancelPlanRequest) -> Result<v1::PlanProgress> {
        Ok(self.operators.cancel(request).await?)
    }

    pub async fn get_plan_history(&self, _: v1::GetPlanHistoryRequest) -> Result<v1::PlanHistory> {
        Ok(self.operators.history().await)
    }

    pub async fn preview_recovery(&self, _: v1::PreviewRecoveryRequest) -> Result<v1::RecoveryPreview> {
        Ok(self.operators.preview_recovery().await?)
    }

    pub async fn recover_shards(&self, request: v1::RecoverShardsRequest) -> Result<v1::Recovery> {
        Ok(self.operators.recover(request).await?)
    }

    pub async fn explain(&self, request: v1::ExplainRequest) -> Result<v1::Explanation> {
        Ok(self.operators.explain(request).await?)
    }

    pub async fn get_upgrade(&self, _: v1::GetUpgradeRequest) -> Result<v1::ClusterUpgrade> {
        Ok(self.operators.upgrade().await)
    }

    pub async fn hold_level(&self, request: v1::HoldLevelRequest) -> Result<v1::ClusterUpgrade> {
        Ok(self.operators.hold_level(request).await?)
    }

    /// The backup service, if the client may use this location.
    pub fn backups_at(&self, place: &str) -> Result<dnc_admin::backup::Backups> {
        self.backups.authorize(&self.principal()?, place)?;
        Ok(self.backups.clone())
    }

    pub async fn list_backups(&self, request: v1::ListBackupsRequest) -> Result<v1::BackupList> {
        Ok(self.backups_at(&request.place)?.list(&request.place).await?)
    }

    pub async fn start_fresh(&self, _: v1::StartFreshRequest) -> Result<v1::StartedFresh> {
        if !self.has_looked() {
            return Err(dnc_admin::backup::Error::NotReady.into());
        }
        Ok(self.backups.start_fresh().await?)
    }

    pub async fn confirm_restore(&self, _: v1::ConfirmRestoreRequest) -> Result<v1::RestoreConfirmed> {
        Ok(self.backups.confirm().await?)
    }
}
