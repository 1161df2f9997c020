//! Calls that make, show and revoke API keys.

use dnc_proto::v1;
use dnc_proto::v1::key_service_client::KeyServiceClient;
use tonic::transport::Channel;

use super::{CHANGES, Client, Error, MAX_ANSWER_BYTES, WRITES};

// === impl Client ===

impl Client {
    /// Makes an API key. If this fails one may have been made that nobody has: it is among [`Client::list_keys`].
    pub async fn create_key(&self, request: v1::CreateKeyRequest) -> Result<v1::CreatedKey, Error> {
        let send = async |channel, request| keys(channel).create_key(request).await;
        Ok(self.call(CHANGES, request, send).await?)
    }

    /// The API keys that this client's key may see.
    pub async fn list_keys(&self) -> Result<v1::ListKeysResponse, Error> {
        let send = async |channel, request| keys(channel).list_keys(request).await;
        Ok(self.call(WRITES, v1::ListKeysRequest {}, send).await?)
    }

    /// Makes a successor of an API key, which ends a little later.
    pub async fn rotate_key(&self, request: v1::RotateKeyRequest) -> Result<v1::CreatedKey, Error> {
        let send = async |channel, request| keys(channel).rotate_key(request).await;
        Ok(self.call(CHANGES, request, send).await?)
    }

    /// Ends an API key. To repeat it changes nothing.
    pub async fn revoke_key(&self, id: &str) -> Result<v1::ApiKey, Error> {
        let send = async |channel, request| keys(channel).revoke_key(request).await;
        Ok(self.call(CHANGES, v1::RevokeKeyRequest { id: id.into() }, send).await?)
    }
}

fn keys(channel: Channel) -> KeyServiceClient<Channel> {
    KeyServiceClient::new(channel).max_decoding_message_size(MAX_ANSWER_BYTES)
}
