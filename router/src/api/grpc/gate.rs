//! `GateService`.

use dnc_proto::v1;
use dnc_proto::v1::gate_service_server::GateService;
use tonic::{Request, Response, Status};

use super::single::SingleCheck;
use super::{for_tenant, named, status, tenant};
use crate::api::gate;
use crate::api::state::State;
use crate::authentication::Session;
use crate::caller;

/// The gate over gRPC.
pub struct Service(pub State);

#[tonic::async_trait]
impl GateService for Service {
    async fn gate(&self, request: Request<v1::CheckRequest>) -> Result<Response<v1::GateResponse>, Status> {
        let (metadata, extensions, asked) = request.into_parts();
        let (tenant, request_id) = (tenant(&self.0, &metadata)?, caller::grpc_request_id(&metadata));
        let asked =
            SingleCheck::read(tenant, request_id, extensions.get::<Session>(), asked).map_err(|why| status(&why))?;
        let deadline = caller::deadline(&metadata, self.0.checks.deadline());
        let (passes, answer) = gate::pass(&self.0, &asked.caller, asked.number, deadline).await;
        Ok(named(
            v1::GateResponse { passes, check: Some(answer.into_message(asked.correlation_id)) },
            &asked.caller.request_id,
        ))
    }

    async fn get_rollout(&self, request: Request<v1::GetRolloutRequest>) -> Result<Response<v1::Rollout>, Status> {
        for_tenant(&self.0, request, |tenant, asked| self.0.rollouts.show(tenant, asked)).await
    }

    async fn set_rollout(
        &self,
        request: Request<v1::SetRolloutRequest>,
    ) -> Result<Response<v1::RegistryStage>, Status> {
        for_tenant(&self.0, request, |tenant, asked| self.0.rollouts.set(tenant, asked)).await
    }
}
