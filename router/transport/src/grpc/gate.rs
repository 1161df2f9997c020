//! The `Gate` RPC, for requests that do not take the HTTP/2 fast path. The response field `passes` means that the phone
//! call is allowed.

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
    let (GateDecision { allowed, result }, correlation_id) =
        check::gate(&call.ticket, decode(request)?).await.map_err(|error| status(&error))?;
    Ok(encode(v1::GateResponse { passes: allowed, check: Some(result.into_message(correlation_id)) }))
}
