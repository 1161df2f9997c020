//! The `Gate` RPC, on the general server.

use dnc_api::Call;
use dnc_api::grpc::{Responses, decode, encode, status};
use dnc_pipeline::GateDecision;
use dnc_proto::v1;
use prost::bytes::Bytes;
use tonic::Status;

use super::check;

pub const PATH: &str = "/dnc.v1.GateService/Gate";

/// Decides whether a phone call is allowed.
pub async fn gate(call: Call, request: Bytes) -> Result<Responses<Bytes>, Status> {
    let (GateDecision { allowed: passes, result }, id) =
        check::gate(&call.ticket, decode(request)?).await.map_err(|error| status(&error))?;
    Ok(encode(v1::GateResponse { passes, check: Some(result.into_message(id)) }))
}
