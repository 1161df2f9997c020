//! Reads and writes the standard gRPC error details (`google.rpc.Status` in `grpc-status-details-bin`), and detects
//! requests that were never sent.

use std::error::Error as _;

use prost::Message;
use tonic::{ConnectError, Status};

use crate::v1;

/// Type URLs of the entries in `google.rpc.Status.details`.
const IMPORT_FAILURE_TYPE: &str = "type.googleapis.com/dnc.v1.ImportFailure";
const DIAGNOSTIC_TYPE: &str = "type.googleapis.com/dnc.v1.Diagnostic";

/// `google.rpc.Status`.
#[derive(Clone, PartialEq, Message)]
struct RpcStatus {
    #[prost(int32, tag = "1")]
    code: i32,
    #[prost(string, tag = "2")]
    message: String,
    #[prost(message, repeated, tag = "3")]
    details: Vec<prost_types::Any>,
}

/// Returns a copy of `status` with the details of a failed import.
pub fn with_failure(status: &Status, failure: &v1::ImportFailure) -> Status {
    with_detail(status, IMPORT_FAILURE_TYPE, failure.encode_to_vec())
}

/// The details of a failed import, if the status has any.
pub fn failure_of(status: &Status) -> Option<v1::ImportFailure> {
    detail(status, IMPORT_FAILURE_TYPE)
}

/// Returns a copy of `status` with a diagnostic code and its parameters.
pub fn with_reason(status: &Status, reason: dnc_diagnostic::Reason) -> Status {
    with_detail(status, DIAGNOSTIC_TYPE, reason.message("").encode_to_vec())
}

/// The code, parameters and message of a status. `None` for a transport error, and from a router of release 0.3 or
/// earlier.
pub fn diagnostic_of(status: &Status) -> Option<v1::Diagnostic> {
    Some(v1::Diagnostic { message: status.message().into(), ..detail(status, DIAGNOSTIC_TYPE)? })
}

/// Adds a detail. A released client may read only the first one, so an import failure goes first, as in 0.3, and others
/// go last.
fn with_detail(status: &Status, type_url: &str, value: Vec<u8>) -> Status {
    let mut details = RpcStatus::decode(status.details()).unwrap_or_default().details;
    let index = if type_url == IMPORT_FAILURE_TYPE { 0 } else { details.len() };
    details.insert(index, prost_types::Any { type_url: type_url.into(), value });
    let rpc_status = RpcStatus { code: status.code() as i32, message: status.message().into(), details };
    Status::with_details_and_metadata(
        status.code(),
        status.message(),
        rpc_status.encode_to_vec().into(),
        status.metadata().clone(),
    )
}

fn detail<T: Message + Default>(status: &Status, type_url: &str) -> Option<T> {
    let rpc_status = RpcStatus::decode(status.details()).ok()?;
    T::decode(rpc_status.details.into_iter().find(|any| any.type_url == type_url)?.value.as_slice()).ok()
}

/// Whether the request was never sent, because the connection could not be established.
pub fn never_left(status: &Status) -> bool {
    std::iter::successors(status.source(), |&error| error.source()).any(|error| error.is::<ConnectError>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn import_failure_round_trips_through_status() {
        let plain = Status::failed_precondition("held");
        let failure = v1::ImportFailure { registry: "federal".into(), held_version: 7, ..Default::default() };
        let status = with_failure(&plain, &failure);
        assert_eq!((status.code(), status.message()), (plain.code(), "held"));
        assert_eq!(failure_of(&status), Some(failure));
        assert_eq!(failure_of(&plain), None);
    }
}
