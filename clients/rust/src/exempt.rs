//! Bulk writes of exemptions.

use dnc_proto::v1;
use dnc_proto::v1::exemption_service_client::ExemptionServiceClient;
use tonic::transport::Channel;

use super::known::open;
use super::{Client, Error, MAX_ANSWER_BYTES, name, unconfirmed};

// === impl Client ===

impl Client {
    /// Exempts many numbers. Makes the request id if there is none. Each result says what became of its number.
    pub async fn bulk_grant_exemptions(
        &self,
        mut request: v1::BulkGrantExemptionsRequest,
    ) -> Result<v1::BulkExemptionsResponse, Error> {
        let request_id = name(&mut request.request_id);
        let send = async |channel, request| exemptions(channel).bulk_grant_exemptions(request).await;
        let done = self.call_for_best(self.bulks, request, send, open_items).await;
        done.map_err(|failed| unconfirmed(failed, request_id))
    }

    /// Ends many exemptions. Makes the request id if there is none.
    pub async fn bulk_revoke_exemptions(
        &self,
        mut request: v1::BulkRevokeExemptionsRequest,
    ) -> Result<v1::BulkExemptionsResponse, Error> {
        let request_id = name(&mut request.request_id);
        let send = async |channel, request| exemptions(channel).bulk_revoke_exemptions(request).await;
        let done = self.call_for_best(self.bulks, request, send, open_items).await;
        done.map_err(|failed| unconfirmed(failed, request_id))
    }
}

/// Items of which another attempt may know more.
fn open_items(answer: &v1::BulkExemptionsResponse) -> u32 {
    open(answer.results.iter().map(v1::ExemptionResult::outcome))
}

fn exemptions(channel: Channel) -> ExemptionServiceClient<Channel> {
    ExemptionServiceClient::new(channel).max_decoding_message_size(MAX_ANSWER_BYTES)
}
