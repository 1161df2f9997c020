//! The `Gate` RPC.

use dnc_proto::v1;
use tonic::{Request, Response, Status};

use super::single::SingleCheck;
use super::{named, status, tenant};
use crate::api::gate;
use crate::api::state::State;
use crate::authentication::Session;
use crate::caller;

/// Whether a call may pass.
pub async fn gate(state: &State, request: Request<v1::CheckRequest>) -> Result<Response<v1::GateResponse>, Status> {
    let (metadata, extensions, asked) = request.into_parts();
    let (tenant, request_id) = (tenant(state, &metadata)?, caller::grpc_request_id(&metadata));
    let asked =
        SingleCheck::read(tenant, request_id, extensions.get::<Session>(), asked).map_err(|why| status(&why))?;
    let deadline = caller::deadline(&metadata, state.checks.deadline());
    let (passes, answer) = gate::pass(state, &asked.caller, asked.number, deadline).await;
    Ok(named(
        v1::GateResponse { passes, check: Some(answer.into_message(asked.correlation_id)) },
        &asked.caller.request_id,
    ))
}
