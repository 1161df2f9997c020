//! RPC handlers for cluster administration and findings (the issues that `dnc doctor` reports).
//!
//! The cluster status lists its problems separately, so its findings omit them. A principal without a tenant has
//! cluster-wide access.

use std::sync::Arc;

use dnc_api::{Call, Result};
use dnc_core::catalog::access::Principal;
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_proto::v1;

use crate::OperateApi;
use crate::findings::{self, FindingInputs};

impl OperateApi {
    pub(crate) async fn get_cluster_status(
        &self,
        call: &Call,
        _: v1::GetClusterStatusRequest,
    ) -> Result<v1::ClusterStatus> {
        let status = self.admin.status(call.is_ready()).await;
        let findings = self.findings(call, &status, /* with_problems */ false).await?.findings;
        Ok(v1::ClusterStatus { findings, ..status })
    }

    pub(crate) async fn list_findings(&self, call: &Call, _: v1::ListFindingsRequest) -> Result<v1::Findings> {
        let status = match call.principal()?.tenant {
            None => Arc::new(self.admin.status(call.is_ready()).await),
            Some(_) => self.admin.cached_status(call.is_ready()).await,
        };
        self.findings(call, &status, /* with_problems */ true).await
    }

    async fn findings(&self, call: &Call, status: &v1::ClusterStatus, with_problems: bool) -> Result<v1::Findings> {
        let principal = call.principal()?;
        // The status is polled often, and tenants see no backup findings, so only `dnc doctor` inspects the location.
        let is_inspected = with_problems && principal.tenant.is_none();
        let backup = async { if is_inspected { self.backups.refreshed_status().await } else { self.backups.status() } };
        let problems = if with_problems { &status.problems[..] } else { &[] };
        Ok(self.collect_findings(&call.cluster, &principal, (&status.members, problems), backup, call.is_ready()).await)
    }

    /// All findings, for this router's background tasks.
    pub(crate) async fn own_findings(&self, cluster: &dnc_cluster::SharedCluster) -> v1::Findings {
        let status = self.admin.status(/* is_router_ready */ true).await;
        let (principal, backup) = (Principal::admin("alerts"), async { self.backups.status() });
        self.collect_findings(
            cluster,
            &principal,
            (&status.members, &status.problems),
            backup,
            /* is_ready */ true,
        )
        .await
    }

    async fn collect_findings(
        &self,
        cluster: &dnc_cluster::SharedCluster,
        principal: &Principal,
        (members, problems): (&[v1::ClusterMember], &[v1::ClusterProblem]),
        backup: impl Future<Output = dnc_backup::BackupStatus>,
        is_ready: bool,
    ) -> v1::Findings {
        let is_cluster_wide = principal.tenant.is_none();
        // The audit log is not open until the router is ready, and that should not be reported as a finding.
        let audit =
            async { if is_cluster_wide && is_ready { self.audit.status(DEFAULT_TENANT_ID).await.ok() } else { None } };
        let gaps = async {
            let count = is_cluster_wide.then(|| self.audit.gap_counts(dnc_clock::now_ms() - dnc_clock::DAY_MS))?;
            tokio::time::timeout(std::time::Duration::from_secs(1), count).await.ok()?.ok()
        };
        let alerts = async { if is_cluster_wide { self.alerts.problems(cluster).await } else { Vec::new() } };
        let storage = async { Some(self.server.as_ref().filter(|_| is_cluster_wide)?.storage().await) };
        let (audit, audit_gaps, backup, webhooks, alert_problems, storage) =
            tokio::join!(audit, gaps, backup, self.webhooks.list_all(principal.tenant), alerts, storage);
        let catalog = &cluster.snapshot().catalog;
        let due_exemptions = &self.due_counts.get(catalog, principal.tenant).await;
        let lead_lists = &crate::lead_lists::read(&*self.activity, catalog, principal.tenant).await;
        let server = self.server.as_ref();
        let is_key_rejected = match server.filter(|_| is_cluster_wide && backup.log_problem.is_some()) {
            Some(dir) => dir.is_key_rejected().await,
            None => false,
        };
        let inputs = FindingInputs {
            catalog,
            problems,
            members,
            audit: audit.as_ref(),
            audit_gaps,
            backup: &backup,
            webhooks: &webhooks,
            due_exemptions,
            lead_lists,
            catalog_bytes: if is_cluster_wide { self.catalog_size.bytes(catalog).await } else { 0 },
            setup: findings::Setup {
                storage,
                is_key_rejected,
                started_ms: server.map(|dir| dir.runtime().started_ms),
                is_untrusted: server.is_some_and(|dir| dir.presents_own_certificate() && !dir.has_public_name()),
                public_name_removed_ms: server.map_or(0, |dir| dir.public_name_removed_ms()),
                renewal_failure: server.and_then(|dir| dir.renewal_failure()),
                is_link_open: server.is_some_and(|dir| dir.state().is_link_open(dnc_clock::now_ms())),
                alert_problems,
                are_alerts_off: self.alerts.are_off(catalog),
                reload_problem: self.tls.reload_error(),
                certificate_problem: self.tls.public_error(),
            },
            today: dnc_clock::today(),
            now_ms: dnc_clock::now_ms(),
        };
        let mut findings = findings::list(&inputs, principal);
        if is_cluster_wide {
            self.acknowledgments.apply_to(cluster, &mut findings.findings).await;
        }
        findings
    }

    pub(crate) async fn list_nodes(&self, _: &Call, _: v1::ListNodesRequest) -> Result<v1::ClusterNodes> {
        Ok(self.admin.nodes().await)
    }

    pub(crate) async fn list_shards(&self, _: &Call, _: v1::ListShardsRequest) -> Result<v1::ClusterShards> {
        Ok(self.admin.shards().await)
    }

    pub(crate) async fn get_plan_history(&self, _: &Call, _: v1::GetPlanHistoryRequest) -> Result<v1::PlanHistory> {
        Ok(self.admin.history().await)
    }

    pub(crate) async fn get_upgrade(&self, _: &Call, _: v1::GetUpgradeRequest) -> Result<v1::ClusterUpgrade> {
        Ok(self.admin.upgrade_status().await)
    }
}
