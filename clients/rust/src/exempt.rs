//! Consents, and bulk writes of exemptions: business relationships or written consent that override a number's listing.

use dnc_proto::v1;
use dnc_proto::v1::exemption_service_client::ExemptionServiceClient;
use tonic::transport::Channel;

use super::bulk_outcome::count_unresolved;
use super::{Client, Error, MAX_RESPONSE_BYTES, ensure_request_id, to_write_error};

/// A person's consent to be called.
#[derive(Clone)]
pub struct Consent {
    /// The number that may be called.
    pub phone_number: String,
    /// Only a written consent allows automated marketing calls, or overrides a listing.
    pub is_written: bool,
    /// The day on which it was given, as YYYY-MM-DD.
    pub since: String,
    /// Where the signed form or the recording is stored.
    pub proof: String,
    /// The person or system that records it.
    pub granted_by: String,
    /// The only brand that it applies to, or empty for all.
    pub brand: String,
}

// === impl Client ===

impl Client {
    /// Records a consent, which needs `consent:write`. [`Client::grant_exemption`] takes more fields.
    pub async fn record_consent(&self, consent: Consent) -> Result<v1::Exemption, Error> {
        let Consent { phone_number, is_written, since, proof, granted_by, brand } = consent;
        let ground = if is_written { "consent" } else { "express_consent" }.into();
        let request =
            v1::GrantExemptionRequest { phone_number, ground, since, proof, granted_by, brand, ..Default::default() };
        self.grant_exemption(request).await
    }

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
