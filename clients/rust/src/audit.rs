//! Calls that read the audit log, report calls, and change what is kept.

use std::time::Duration;

use dnc_proto::v1;
use dnc_proto::v1::audit_service_client::AuditServiceClient;
use tonic::Streaming;
use tonic::transport::Channel;

use super::attempts::Policy;
use super::{CHANGES, CONNECT, Client, Error, MAX_ANSWER_BYTES, WRITES};

/// How long a router may read the whole archive.
const WHOLE: Duration = Duration::from_secs(3_630);

// === impl Client ===

impl Client {
    /// Whether an audit log is open, and the tenant's policy.
    pub async fn audit_status(&self) -> Result<v1::AuditStatus, Error> {
        let send = async |channel, request| audit(channel).get_audit_status(request).await;
        Ok(self.call(WRITES, v1::GetAuditStatusRequest {}, send).await?)
    }

    /// A page of records.
    pub async fn search_audit(&self, request: v1::SearchAuditRequest) -> Result<v1::SearchAuditResponse, Error> {
        let send = async |channel, request| audit(channel).search_audit(request).await;
        Ok(self.call(CHANGES, request, send).await?)
    }

    /// The proof of a record.
    pub async fn prove_record(&self, request: v1::ProveRecordRequest) -> Result<v1::ProveRecordResponse, Error> {
        let send = async |channel, request| audit(channel).prove_record(request).await;
        Ok(self.call(CHANGES, request, send).await?)
    }

    /// Records as a file. What came is whole only if the stream ends without an error. Not repeated when the router goes away.
    pub async fn export_audit(
        &self,
        request: v1::ExportAuditRequest,
    ) -> Result<Streaming<v1::ExportAuditResponse>, Error> {
        Ok(self.first_alive().await?.export_audit(self.named(request)).await?.into_inner())
    }

    /// Has a router verify its archive. Not repeated when it goes away.
    pub async fn verify_audit(&self) -> Result<v1::AuditVerification, Error> {
        let mut request = self.named(v1::VerifyAuditRequest {});
        request.set_timeout(WHOLE);
        Ok(self.first_alive().await?.verify_audit(request).await?.into_inner())
    }

    /// Erases the records of a number. Not repeated when the router goes away; to repeat it is safe.
    pub async fn erase_audit(&self, request: v1::EraseAuditRequest) -> Result<v1::EraseAuditResponse, Error> {
        let mut request = self.named(request);
        request.set_timeout(WHOLE);
        Ok(self.first_alive().await?.erase_audit(request).await?.into_inner())
    }

    /// Changes how the tenant's records are made and kept.
    pub async fn set_audit_policy(&self, request: v1::SetAuditPolicyRequest) -> Result<v1::AuditPolicy, Error> {
        let send = async |channel, request| audit(channel).set_audit_policy(request).await;
        Ok(self.call(CHANGES, request, send).await?)
    }

    /// Closes the audit log.
    pub async fn close_audit(&self) -> Result<v1::AuditStatus, Error> {
        let send = async |channel, request| audit(channel).close_audit(request).await;
        Ok(self.call(CHANGES, v1::CloseAuditRequest {}, send).await?)
    }

    /// Reports calls that were made. To repeat it counts no call twice.
    pub async fn report_calls(&self, request: v1::ReportCallsRequest) -> Result<v1::ReportCallsResponse, Error> {
        let send = async |channel, request| audit(channel).report_calls(request).await;
        Ok(self.call(WRITES, request, send).await?)
    }

    async fn first_alive(&self) -> Result<AuditServiceClient<Channel>, Error> {
        Ok(audit(self.routers.first_alive(CONNECT).await?))
    }
}

/// The policy for a report whose records may be read for so long.
pub(super) fn for_report(audit_time_s: u32) -> Policy {
    let more = Duration::from_secs(audit_time_s.max(3).into());
    Policy { attempt: WRITES.attempt + more, total: WRITES.total + more, ..WRITES }
}

fn audit(channel: Channel) -> AuditServiceClient<Channel> {
    AuditServiceClient::new(channel).max_decoding_message_size(MAX_ANSWER_BYTES)
}
