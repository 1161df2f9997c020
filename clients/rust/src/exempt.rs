//! Bulk writes of exemptions: business relationships or written consent that override a number's listing.

use dnc_proto::v1;
use dnc_proto::v1::exemption_service_client::ExemptionServiceClient;
use tonic::transport::Channel;

use super::bulk_outcome::count_unresolved;
use super::{Client, Error, MAX_RESPONSE_BYTES, ensure_request_id, to_write_error};

// === impl Client ===

impl Client {
    /// Grants many exemptions, and returns a result per number. Generates `request_id` if it is empty.
    pub async fn bulk_grant_exemptions(
        &self,
        mut request: v1::BulkGrantExemptionsRequest,
    ) -> Result<v1::BulkExemptionsResponse, Error> {
        let request_id = ensure_request_id(&mut request.request_id);
        let send = async |channel, request| exemption_client(channel).bulk_grant_exemptions(request).await;
        let result = self.call_for_best(self.bulk_write_policy, request, send, unresolved_items).await;
        result.map_err(|error| to_write_error(error, request_id))
    }

    /// Revokes many exemptions. Generates `request_id` if it is empty.
    pub async fn bulk_revoke_exemptions(
        &self,
        mut request: v1::BulkRevokeExemptionsRequest,
    ) -> Result<v1::BulkExemptionsResponse, Error> {
        let request_id = ensure_request_id(&mut request.request_id);
        let send = async |channel, request| exemption_client(channel).bulk_revoke_exemptions(request).await;
        let result = self.call_for_best(self.bulk_write_policy, request, send, unresolved_items).await;
        result.map_err(|error| to_write_error(error, request_id))
    }
}

/// Counts the items that a retry may resolve.
fn unresolved_items(response: &v1::BulkExemptionsResponse) -> u32 {
    count_unresolved(response.results.iter().map(v1::ExemptionResult::outcome))
}

fn exemption_client(channel: Channel) -> ExemptionServiceClient<Channel> {
    ExemptionServiceClient::new(channel).max_decoding_message_size(MAX_RESPONSE_BYTES)
}
