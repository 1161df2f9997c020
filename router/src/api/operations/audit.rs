//! The audit log.

use dnc_audit::Reader;
use dnc_core::ids::TenantId;
use dnc_proto::v1;

use super::{Call, Result};

impl Call {
    pub async fn get_audit_status(&self, tenant: TenantId, _: v1::GetAuditStatusRequest) -> Result<v1::AuditStatus> {
        Ok(self.audit.status(tenant).await?)
    }

    pub async fn search_audit(
        &self,
        tenant: TenantId,
        request: v1::SearchAuditRequest,
    ) -> Result<v1::SearchAuditResponse> {
        Ok(self.audit.search(Reader::of(tenant, &self.principal()?), request).await?)
    }

    pub async fn prove_record(
        &self,
        tenant: TenantId,
        request: v1::ProveRecordRequest,
    ) -> Result<v1::ProveRecordResponse> {
        Ok(self.audit.prove(Reader::of(tenant, &self.principal()?), request).await?)
    }

    pub async fn get_evidence(&self, tenant: TenantId, request: v1::EvidenceRequest) -> Result<v1::NumberEvidence> {
        Ok(self.audit.evidence(tenant, request).await?)
    }

    pub async fn index_audit(&self, _: v1::IndexAuditRequest) -> Result<v1::AuditIndex> {
        Ok(self.audit.index().await?)
    }

    pub async fn verify_audit(&self, _: v1::VerifyAuditRequest) -> Result<v1::AuditVerification> {
        Ok(self.audit.verify().await?)
    }

    pub async fn erase_audit(
        &self,
        tenant: TenantId,
        request: v1::EraseAuditRequest,
    ) -> Result<v1::EraseAuditResponse> {
        Ok(self.audit.erase(tenant, request).await?)
    }

    pub async fn close_audit(&self, tenant: TenantId, _: v1::CloseAuditRequest) -> Result<v1::AuditStatus> {
        Ok(self.audit.close(tenant).await?)
    }

    pub async fn report_calls(
        &self,
        tenant: TenantId,
        request: v1::ReportCallsRequest,
    ) -> Result<v1::ReportCallsResponse> {
        Ok(self.audit.report_calls(tenant, request, self.options.write_deadline()).await?)
    }
}
