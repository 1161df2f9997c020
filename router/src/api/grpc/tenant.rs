//! `TenantService`.

use dnc_admin::tenants::{Error, Found};
use dnc_proto::v1;
use dnc_proto::v1::tenant_service_server::TenantService;
use tonic::{Request, Response, Status};
use tracing::Instrument;

use super::{named, status};
use crate::api::catalog;
use crate::api::state::State;
use crate::caller::grpc_request_id;

/// Tenants over gRPC.
pub struct Service(pub State);

#[tonic::async_trait]
impl TenantService for Service {
    async fn create_tenant(&self, request: Request<v1::CreateTenantRequest>) -> Result<Response<v1::Tenant>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let span = call_span!(self, "create_tenant", &request_id);
        told(self.0.tenants.create(request.into_inner()).instrument(span).await, &request_id)
    }

    async fn get_tenant(&self, request: Request<v1::GetTenantRequest>) -> Result<Response<v1::Tenant>, Status> {
        let request_id = grpc_request_id(request.metadata());
        told(self.0.tenants.get(&request.into_inner().name).await, &request_id)
    }

    async fn list_tenants(
        &self,
        request: Request<v1::ListTenantsRequest>,
    ) -> Result<Response<v1::ListTenantsResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        Ok(named(catalog::tenants(&self.0.tenants.list().catalog), &request_id))
    }

    async fn update_tenant(&self, request: Request<v1::UpdateTenantRequest>) -> Result<Response<v1::Tenant>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let span = call_span!(self, "update_tenant", &request_id);
        told(self.0.tenants.update(request.into_inner()).instrument(span).await, &request_id)
    }
}

#[allow(clippy::result_large_err)] // tonic's own error type.
fn told(found: Result<Found, Error>, request_id: &str) -> Result<Response<v1::Tenant>, Status> {
    let found = found.map_err(|why| status(&why))?;
    Ok(named(catalog::tenant(&found.known.catalog, found.tenant()), request_id))
}
