//! Errors as gRPC statuses.

use std::collections::HashMap;

use dnc_core::base::failure::{Failure, FailureKind, ceil_millis};
use dnc_diagnostic::Reason;
use dnc_proto::status::{with_failure, with_reason};
use dnc_proto::{PUSHBACK_KEY, REQUEST_ID_KEY};
use tonic::metadata::{Ascii, AsciiMetadataValue, MetadataValue};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

use crate::Error;
use crate::telemetry::{self, Api};

/// Clients limit trailers to about 8 KiB, and a status has its message twice: once in the details.
const MAX_MESSAGE_BYTES: usize = 2_000;
/// A longer parameter is left out, for the same reason.
const MAX_PARAM_BYTES: usize = 300;

/// Converts a failure to a status, and counts it in the error metric.
pub fn status(failure: &dyn Failure) -> Status {
    let code = match failure.kind() {
        FailureKind::Invalid => Code::InvalidArgument,
        FailureKind::Unauthenticated => Code::Unauthenticated,
        FailureKind::Forbidden => Code::PermissionDenied,
        FailureKind::NotFound => Code::NotFound,
        FailureKind::Precondition => Code::FailedPrecondition,
        FailureKind::Exists => Code::AlreadyExists,
        FailureKind::Aborted => Code::Aborted,
        FailureKind::Exhausted => Code::ResourceExhausted,
        FailureKind::Unavailable => Code::Unavailable,
        FailureKind::Internal => Code::Internal,
    };
    telemetry::count_error(Api::Grpc, code_name(code));
    let (mut message, mut reason) = (failure.to_string(), failure.reason());
    if message.len() > MAX_MESSAGE_BYTES {
        // A warning can follow a long list of rows, so the end is kept too.
        let (head, tail) = (MAX_MESSAGE_BYTES * 3 / 4, message.len() - MAX_MESSAGE_BYTES / 4);
        message.replace_range(message.floor_char_boundary(head)..message.ceil_char_boundary(tail), " ... ");
    }
    reason.params.retain(|_, value| prost::Message::encoded_len(value) <= MAX_PARAM_BYTES);
    let mut details = error_info(&reason);
    let mut metadata = tonic::metadata::MetadataMap::new();
    if let Some(wait) = failure.retry_after() {
        details.set_retry_info(Some(wait));
        // gRPC's built-in retries read the delay only from this header.
        metadata.insert(PUSHBACK_KEY, AsciiMetadataValue::from(ceil_millis(wait)));
    }
    with_reason(&Status::with_error_details_and_metadata(code, message, details, metadata), reason)
}

/// Adds a reason to a transport-level status, and keeps the code that gRPC prescribes for it.
pub fn status_with_reason(status: Status, reason: Reason) -> Status {
    with_reason(&Status::with_error_details(status.code(), status.message(), error_info(&reason)), reason)
}

fn error_info(reason: &Reason) -> ErrorDetails {
    ErrorDetails::with_error_info(&reason.code, "dnc", HashMap::new())
}

fn code_name(code: Code) -> &'static str {
    match code {
        Code::InvalidArgument => "invalid_argument",
        Code::Unauthenticated => "unauthenticated",
        Code::PermissionDenied => "permission_denied",
        Code::NotFound => "not_found",
        Code::FailedPrecondition => "failed_precondition",
        Code::AlreadyExists => "already_exists",
        Code::Aborted => "aborted",
        Code::ResourceExhausted => "resource_exhausted",
        Code::Unavailable => "unavailable",
        _ => "internal",
    }
}

/// Adds the request ID to a status's metadata.
pub fn status_with_request_id(mut status: Status, request_id: &str) -> Status {
    if let Ok(id) = MetadataValue::<Ascii>::try_from(request_id) {
        status.metadata_mut().insert(REQUEST_ID_KEY, id);
    }
    status
}

impl From<Error> for Status {
    fn from(Error(details): Error) -> Self {
        let plain = status(&*details);
        match &details.import {
            Some(failure) => with_failure(&plain, failure),
            None => plain,
        }
    }
}
