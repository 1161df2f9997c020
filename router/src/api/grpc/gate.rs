//! The `Gate` RPC, on the general server.

use dnc_pipeline::GateDecision;
use dnc_proto::v1;
use tonic::{Request, Response, Status};

use super::{admitted, check, status};
use crate::api::state::State;

/// Whether a call may pass.
pub async fn gate(_: &State, request: Request<v1::CheckRequest>) -> Result<Response<v1::GateResponse>, Status> {
    let (ticket, request) = admitted(request);
    let (GateDecision { passes, answer }, id) = check::gate(&ticket, request).await.map_err(|why| status(&why))?;
    Ok(Response::new(v1::GateResponse { passes, check: Some(answer.into_message(id)) }))
}
