//! `ExemptionService`.

use dnc_optouts::suppress::{BulkAnswer, BulkItem};
use dnc_proto::v1;
use dnc_proto::v1::exemption_service_server::ExemptionService;
use tonic::{Request, Response, Status};
use tracing::Instrument;

use super::suppression::{outcome, refused};
use super::{named, status, tenant};
use crate::api::state::State;
use crate::caller::grpc_request_id;

/// Exemptions over gRPC.
pub struct Service(pub State);

#[tonic::async_trait]
impl ExemptionService for Service {
    async fn grant_exemption(
        &self,
        request: Request<v1::GrantExemptionRequest>,
    ) -> Result<Response<v1::Exemption>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let span = call_span!(self, "grant_exemption", &request_id);
        let granted = self.0.exemptions.grant(tenant, request.into_inner()).instrument(span).await;
        Ok(named(granted.map_err(|why| status(&why))?, &request_id))
    }

    async fn revoke_exemption(
        &self,
        request: Request<v1::RevokeExemptionRequest>,
    ) -> Result<Response<v1::RevokeExemptionResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let span = call_span!(self, "revoke_exemption", &request_id);
        let revoked = self.0.exemptions.revoke(tenant, request.into_inner()).instrument(span).await;
        let revoked = revoked.map_err(|why| status(&why))?;
        Ok(named(revoked.into(), &request_id))
    }

    async fn list_exemptions(
        &self,
        request: Request<v1::ListExemptionsRequest>,
    ) -> Result<Response<v1::ListExemptionsResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let listed = self.0.exemptions.list(tenant, &request.get_ref().phone_number).await;
        let (number, exemptions) = listed.map_err(|why| status(&why))?;
        let response = v1::ListExemptionsResponse { phone_number: number.to_string(), exemptions };
        Ok(named(response, &request_id))
    }

    async fn bulk_grant_exemptions(
        &self,
        request: Request<v1::BulkGrantExemptionsRequest>,
    ) -> Result<Response<v1::BulkExemptionsResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let span = call_span!(self, "bulk_grant_exemptions", &request_id);
        let done = self.0.exemptions.grant_bulk(tenant, request.into_inner()).instrument(span).await;
        Ok(named(bulk_response(done.map_err(|why| refused("items", &why))?), &request_id))
    }

    async fn bulk_revoke_exemptions(
        &self,
        request: Request<v1::BulkRevokeExemptionsRequest>,
    ) -> Result<Response<v1::BulkExemptionsResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let span = call_span!(self, "bulk_revoke_exemptions", &request_id);
        let done = self.0.exemptions.revoke_bulk(tenant, request.into_inner()).instrument(span).await;
        Ok(named(bulk_response(done.map_err(|why| refused("items", &why))?), &request_id))
    }

    async fn search_exemptions(
        &self,
        request: Request<v1::SearchExemptionsRequest>,
    ) -> Result<Response<v1::SearchExemptionsResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let span = call_span!(self, "search_exemptions", &request_id);
        let page = self.0.exemptions.search(tenant, request.get_ref()).instrument(span).await;
        Ok(named(page.map_err(|why| status(&why))?, &request_id))
    }
}

fn bulk_response(answer: BulkAnswer) -> v1::BulkExemptionsResponse {
    let result = |item: BulkItem| {
        let (outcome, error) = outcome(item.outcome);
        v1::ExemptionResult {
            outcome: outcome.into(),
            exemption_id: item.id.map_or_else(String::new, |id| id.to_string()),
            phone_number: item.number.map_or_else(String::new, |number| number.to_string()),
            error,
            kept: item.kept,
        }
    };
    let request_id = answer.request.to_string();
    v1::BulkExemptionsResponse { request_id, results: answer.items.into_iter().map(result).collect() }
}
