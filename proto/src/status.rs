//! What a status says beyond its code and message: details as gRPC's clients expect them, `google.rpc.Status` in
//! `grpc-status-details-bin`, and whether its call ever left.

use std::error::Error as _;

use prost::Message;
use tonic::{ConnectError, Status};

use crate::v1;

/// The type of the details, as `google.rpc.Status` names it.
const FAILURE_TYPE: &str = "type.googleapis.com/dnc.v1.ImportFailure";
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

/// The same status with the details of a failed import.
pub fn with_failure(status: &Status, failure: &v1::ImportFailure) -> Status {
    with_detail(status, FAILURE_TYPE, failure.encode_to_vec())
}

/// The details of a failed import, if the status has any.
pub fn failure_of(status: &Status) -> Option<v1::ImportFailure> {
    detail(status, FAILURE_TYPE)
}

/// The same status with a code and parameters.
pub fn with_reason(status: &Status, reason: dnc_diagnostic::Reason) -> Status {
    with_detail(status, DIAGNOSTIC_TYPE, reason.message("").encode_to_vec())
}

/// The code, parameters and message of a status. `None` for a transport error, and from a router of release 0.3 or earlier.
pub fn diagnostic_of(status: &Status) -> Option<v1::Diagnostic> {
    Some(v1::Diagnostic { message: status.message().into(), ..detail(status, DIAGNOSTIC_TYPE)? })
}

/// A released client may read only the first detail, so the new one goes where it was in 0.3: a failed import first, all else last.
fn with_detail(status: &Status, type_url: &str, value: Vec<u8>) -> Status {
    let mut details = RpcStatus::decode(status.details()).unwrap_or_default().details;
    let at = if type_url == FAILURE_TYPE { 0 } else { details.len() };
    details.insert(at, prost_types::Any { type_url: type_url.into(), value });
    let rich = RpcStatus { code: status.code() as i32, message: status.message().into(), details };
    Status::with_details_and_metadata(
        status.code(),
        status.message(),
        rich.encode_to_vec().into(),
        status.metadata().clone(),
    )
}

fn detail<T: Message + Default>(status: &Status, type_url: &str) -> Option<T> {
    let rich = RpcStatus::decode(status.details()).ok()?;
    T::decode(rich.details.into_iter().find(|any| any.type_url == type_url)?.value.as_slice()).ok()
}

/// Whether a call reached nobody, because no connection opened.
pub fn never_left(status: &Status) -> bool {
    std::iter::successors(status.source(), |&error| error.source()).any(|error| error.is::<ConnectError>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn details_come_back_out_of_a_status_and_others_are_none() {
        let plain = Status::failed_precondition("held");
        let failure = v1::ImportFailure { registry: "federal".into(), held_version: 7, ..Default::default() };
        let status = with_failure(&plain, &failure);
        assert_eq!((status.code(), status.message()), (plain.code(), "held"));
        assert_eq!(failure_of(&status), Some(failure));
        assert_eq!(failure_of(&plain), None);
    }
}
