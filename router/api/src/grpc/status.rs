//! Errors as gRPC statuses.

use dnc_core::failure::{Failure, Kind, millis};
use dnc_proto::status::with_failure;
use dnc_proto::{PUSHBACK_KEY, REQUEST_ID_KEY};
use tonic::metadata::{Ascii, AsciiMetadataValue, MetadataValue};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

use crate::Error;
use crate::telemetry::{self, Api};

/// Longest message of a status: it travels in a header, whose size callers limit.
const MAX_STATUS_CHARS: usize = 4_000;

/// A failure as a status, counted.
pub fn status(failure: &dyn Failure) -> Status {
    let code = match failure.kind() {
        Kind::Invalid => Code::InvalidArgument,
        Kind::Unauthenticated => Code::Unauthenticated,
        Kind::Forbidden => Code::PermissionDenied,
        Kind::NotFound => Code::NotFound,
        Kind::Precondition => Code::FailedPrecondition,
        Kind::Exists => Code::AlreadyExists,
        Kind::Aborted => Code::Aborted,
        Kind::Exhausted => Code::ResourceExhausted,
        Kind::Unavailable => Code::Unavailable,
        Kind::Internal => Code::Internal,
    };
    telemetry::error(Api::Grpc, code_name(code));
    let message: String = failure.to_string().chars().take(MAX_STATUS_CHARS).collect();
    let Some(wait) = failure.retry_after() else {
        return Status::new(code, message);
    };
    // For clients that try again by themselves, and for programs that read what came with an error.
    let mut status = Status::with_error_details(code, message, ErrorDetails::with_retry_info(Some(wait)));
    status.metadata_mut().insert(PUSHBACK_KEY, AsciiMetadataValue::from(millis(wait)));
    status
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

/// An error that names its request.
pub fn named_error(mut status: Status, request_id: &str) -> Status {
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
