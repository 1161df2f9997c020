//! The `Gate` RPC, on the general server.

use dnc_api::Call;
use dnc_api::grpc::{Responses, decode, encode, status};
use dnc_pipeline::GateDecision;
use dnc_proto::v1;
use prost::bytes::Bytes;
use tonic::Status;

use super::check;

pub const PATH: &str = "/dnc.v1.GateService/Gate";

/// Whether a call may pass.
pub async fn gate(call: Call, request: Bytes) -> Result<Responses<Bytes>, Status> {
    let (GateDecision { passes, answer }, id) =
        check::gate(&call.ticket, decode(request)?).await.map_err(|why| status(&why))?;
    Ok(encode(v1::GateResponse { passes, check: Some(answer.into_message(id)) }))
}
