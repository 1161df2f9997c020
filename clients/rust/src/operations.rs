//! Client methods generated from `option (operation)` in the .proto files, and handwritten methods for streaming
//! exports and for RPCs that set `client: {custom: true}`.

use std::time::Duration;

use dnc_proto::v1;
use dnc_proto::v1::audit_service_client::AuditServiceClient;
use dnc_proto::v1::cluster_service_client::ClusterServiceClient;
use dnc_proto::v1::explain_request::What;
use dnc_proto::v1::lead_list_service_client::LeadListServiceClient;
use dnc_proto::v1::report_service_client::ReportServiceClient;
use dnc_proto::v1::rule_service_client::RuleServiceClient;
use dnc_proto::v1::scrub_service_client::ScrubServiceClient;
use tonic::Streaming;
use tonic::transport::Channel;

use super::attempts::Policy;
use super::{CONNECT_TIMEOUT, Client, Error, MAX_RESPONSE_BYTES, ensure_request_id, retry, to_write_error};

dnc_proto::client_methods!();

impl Client {
    /// Returns the compliance report for a period. The timeouts grow by `audit_time_s`, and by at least 3 seconds.
    pub async fn compliance(&self, request: v1::ComplianceRequest) -> Result<v1::ComplianceReport, Error> {
        let (standard, extra) = (retry::STANDARD, Duration::from_secs(request.audit_time_s.max(3).into()));
        let policy = Policy {
            attempt_timeout: standard.attempt_timeout + extra,
            total_timeout: standard.total_timeout + extra,
            ..standard
        };
        let send = async |channel, request| {
            ReportServiceClient::new(channel)
                .max_decoding_message_size(MAX_RESPONSE_BYTES)
                .get_compliance(request)
                .await
        };
        Ok(self.call(policy, request, send).await?)
    }

    /// Explains the state of `subject` (a shard, a node or a number's shard), and suggests next steps.
    pub async fn explain(&self, subject: What) -> Result<v1::Explanation, Error> {
        let send = async |channel, request| ClusterServiceClient::new(channel).explain(request).await;
        Ok(self.call(retry::STANDARD, v1::ExplainRequest { what: Some(subject) }, send).await?)
    }

    /// Removes a rule. If a retry does not find the rule, an earlier attempt may have removed it.
    pub async fn remove_rule(&self, id: &str) -> Result<v1::RemoveRuleResponse, Error> {
        let send = async |channel, request| RuleServiceClient::new(channel).remove_rule(request).await;
        let result = self.call(retry::CHANGE, v1::RemoveRuleRequest { id: id.into() }, send).await;
        result.map_err(|error| to_write_error(error, id.into()))
    }

    /// Exports the violations of a period as CSV, which is complete only if the stream ends without an error. The RPC
    /// is not retried.
    pub async fn export_violations(
        &self,
        request: v1::ExportViolationsRequest,
    ) -> Result<Streaming<v1::ExportAuditResponse>, Error> {
        let router = ReportServiceClient::new(self.routers.first_responding(CONNECT_TIMEOUT).await?);
        Ok(self.unwrap_response(
            router.max_decoding_message_size(MAX_RESPONSE_BYTES).export_violations(self.new_request(request)).await?,
        ))
    }

    /// Downloads a scrub's stored zip, which is complete only if the stream ends without an error.
    pub async fn download_scrub_results(&self, id: &str) -> Result<Streaming<v1::DownloadScrubResultsResponse>, Error> {
        let router = ScrubServiceClient::new(self.routers.first_responding(CONNECT_TIMEOUT).await?);
        let request = self.new_request(v1::DownloadScrubResultsRequest { id: id.into() });
        Ok(self.unwrap_response(
            router.max_decoding_message_size(MAX_RESPONSE_BYTES).download_scrub_results(request).await?,
        ))
    }

    /// Marks a scrub that ran on this machine as in use. `parts` together are its clean numbers. The RPC is not retried.
    pub async fn use_local_scrub(&self, id: &str, parts: Vec<v1::CleanNumbers>) -> Result<v1::LeadList, Error> {
        let mut router = LeadListServiceClient::new(self.routers.first_ready(CONNECT_TIMEOUT).await?);
        let message = |numbers| v1::UseLocalScrubRequest { id: id.into(), numbers: Some(numbers) };
        let request = self.new_request(tokio_stream::iter(Vec::from_iter(parts.into_iter().map(message))));
        Ok(self.unwrap_response(router.use_local_scrub(request).await?))
    }

    /// Downloads numbers of the lead lists in use. The file is complete only if the stream ends without an error.
    pub async fn download_leads(
        &self,
        request: v1::DownloadLeadsRequest,
    ) -> Result<Streaming<v1::DownloadLeadsResponse>, Error> {
        let mut router = LeadListServiceClient::new(self.routers.first_responding(CONNECT_TIMEOUT).await?);
        Ok(self.unwrap_response(router.download_leads(self.new_request(request)).await?))
    }

    /// Exports audit records as a file, which is complete only if the stream ends without an error. The RPC is not
    /// retried.
    pub async fn export_audit(
        &self,
        request: v1::ExportAuditRequest,
    ) -> Result<Streaming<v1::ExportAuditResponse>, Error> {
        let router = AuditServiceClient::new(self.routers.first_responding(CONNECT_TIMEOUT).await?);
        Ok(self.unwrap_response(
            router.max_decoding_message_size(MAX_RESPONSE_BYTES).export_audit(self.new_request(request)).await?,
        ))
    }
}
