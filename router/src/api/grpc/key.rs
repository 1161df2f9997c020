//! `KeyService`.

use dnc_proto::v1;
use dnc_proto::v1::key_service_server::KeyService;
use tonic::{Request, Response, Status};
use tracing::Instrument;

use super::{named, status, tenant};
use crate::api::catalog;
use crate::api::state::State;
use crate::authentication::Session;
use crate::caller::grpc_request_id;

/// API keys over gRPC.
pub struct Service(pub State);

#[tonic::async_trait]
impl KeyService for Service {
    async fn create_key(&self, request: Request<v1::CreateKeyRequest>) -> Result<Response<v1::CreatedKey>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let by = self.principal(&request)?;
        let tenant = tenant(&self.0, request.metadata())?;
        let span = call_span!(self, "create_key", &request_id);
        let made = self.0.keys.create(&by, tenant, request.into_inner()).instrument(span).await;
        Ok(named(catalog::created_key(&made.map_err(|why| status(&why))?), &request_id))
    }

    async fn list_keys(&self, request: Request<v1::ListKeysRequest>) -> Result<Response<v1::ListKeysResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let (known, keys) = self.0.keys.list(&self.principal(&request)?);
        Ok(named(catalog::keys(&known.catalog, &keys), &request_id))
    }

    async fn rotate_key(&self, request: Request<v1::RotateKeyRequest>) -> Result<Response<v1::CreatedKey>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let by = self.principal(&request)?;
        let span = call_span!(self, "rotate_key", &request_id);
        let made = self.0.keys.rotate(&by, request.into_inner()).instrument(span).await;
        Ok(named(catalog::created_key(&made.map_err(|why| status(&why))?), &request_id))
    }

    async fn revoke_key(&self, request: Request<v1::RevokeKeyRequest>) -> Result<Response<v1::ApiKey>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let by = self.principal(&request)?;
        let span = call_span!(self, "revoke_key", &request_id);
        let revoked = self.0.keys.revoke(&by, &request.into_inner().id).instrument(span).await;
        let (known, key) = revoked.map_err(|why| status(&why))?;
        Ok(named(catalog::key(&known.catalog, &key), &request_id))
    }
}

impl Service {
    #[allow(clippy::result_large_err)] // tonic's own error type.
    fn principal<T>(&self, request: &Request<T>) -> Result<dnc_core::access::Principal, Status> {
        let session = request.extensions().get::<Session>();
        self.0.authentication.principal(session).map_err(|why| status(&why))
    }
}
