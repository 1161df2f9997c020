//! Exemptions.

use dnc_proto::v1;
use dnc_proto::v1::exemption_service_client::ExemptionServiceClient;
use tonic::transport::Channel;

use super::known::open;
use super::{Client, Error, MAX_ANSWER_BYTES, WRITES, name, unconfirmed};

// === impl Client ===

impl Client {
    /// Exempts a number. Makes the request id if there is none.
    pub async fn grant_exemption(&self, mut request: v1::GrantExemptionRequest) -> Result<v1::Exemption, Error> {
        let request_id = name(&mut request.request_id);
        let send = async |channel, request| exemptions(channel).grant_exemption(request).await;
        self.call(WRITES, request, send).await.map_err(|failed| unconfirmed(failed, request_id))
    }

    /// Ends exemptions of a number. Makes the request id if there is none.
    pub async fn revoke_exemption(
        &self,
        mut request: v1::RevokeExemptionRequest,
    ) -> Result<v1::RevokeExemptionResponse, Error> {
        let request_id = name(&mut request.request_id);
        let send = async |channel, request| exemptions(channel).revoke_exemption(request).await;
        self.call(WRITES, request, send).await.map_err(|failed| unconfirmed(failed, request_id))
    }

    /// All exemptions of a number, ended ones included.
    pub async fn list_exemptions(
        &self,
        request: v1::ListExemptionsRequest,
    ) -> Result<v1::ListExemptionsResponse, Error> {
        let send = async |channel, request| exemptions(channel).list_exemptions(request).await;
        Ok(self.call(WRITES, request, send).await?)
    }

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

    /// Finds exemptions, a page at a time.
    pub async fn search_exemptions(
        &self,
        request: v1::SearchExemptionsRequest,
    ) -> Result<v1::SearchExemptionsResponse, Error> {
        let send = async |channel, request| exemptions(channel).search_exemptions(request).await;
        Ok(self.call(WRITES, request, send).await?)
    }
}

/// Items of which another attempt may know more.
fn open_items(answer: &v1::BulkExemptionsResponse) -> u32 {
    open(answer.results.iter().map(v1::ExemptionResult::outcome))
}

fn exemptions(channel: Channel) -> ExemptionServiceClient<Channel> {
    ExemptionServiceClient::new(channel).max_decoding_message_size(MAX_ANSWER_BYTES)
}
