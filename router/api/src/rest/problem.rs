//! REST errors as RFC 9457 problem details (`application/problem+json`).
//!
//! A handler returns a [`Problem`], and the server serializes it, because only the server knows the request ID. The
//! server also converts any other error response from an inner layer, so every error has this format.
//!
//! The variants of `Code` are named after released API values: `TooMuch` is a rate limit, `TooSlow` a timeout,
//! `NotPossible` a failed precondition, `Overtaken` a concurrent change, `ForeignPage` a cross-origin request, and
//! `Fault` an internal error.

mod code;
#[cfg(test)]
mod reference;

use std::collections::BTreeMap;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use dnc_core::base::failure::{Failure, FailureKind, InvalidField, ceil_millis};
use dnc_core::base::release::ReleaseTooOldError;
use dnc_diagnostic::{Param, Reason, reason};
use dnc_proto::{RETRY_AFTER_MS, v1};
use serde::Serialize;
use utoipa::ToSchema;

use self::code::Code;
use super::ADVICE;
use crate::Error;

/// The media type of every error.
pub const MEDIA_TYPE: &str = "application/problem+json";

/// The name that services use for a phone number field.
const PHONE_NUMBER_FIELD: &str = "phone_number";

/// The retry delay if the failure does not specify one.
const DEFAULT_RETRY_AFTER: Duration = Duration::from_secs(1);

/// An error (RFC 9457), with a machine-readable code and the request ID.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Problem {
    /// The problem type, as a URI: `urn:dnc:problem:` followed by the code.
    r#type: String,
    /// A human-readable summary of the problem type.
    title: &'static str,
    /// The HTTP status code.
    #[schema(value_type = u16, minimum = 400, maximum = 599)]
    #[serde(serialize_with = "serialize_status")]
    status: StatusCode,
    /// What is wrong with this request. Never contains a phone number.
    detail: String,
    code: Code,
    /// A stable name for the cause, such as `file_truncated`. It is more specific than `code`. Later releases may add reasons.
    #[schema(required = false)]
    reason: String,
    /// The values that belong to `reason`, by name.
    #[schema(required = false)]
    params: BTreeMap<String, Param>,
    /// `detail` without the advice that names REST parameters, for a user interface that has its own.
    #[schema(required = false)]
    message: String,
    /// The request ID, also returned in the `x-request-id` header.
    request_id: String,
    /// Errors in individual fields, parameters or headers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    errors: Vec<Fault>,
    /// Sent in the `Retry-After` header.
    #[serde(skip)]
    #[schema(ignore)]
    retry_after: Option<Duration>,
    /// Details of a failed import.
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = v1::ImportFailure)]
    import: Option<Box<v1::ImportFailure>>,
}

/// An error in one field, parameter or header.
#[derive(Clone, Debug, Serialize, ToSchema)]
struct Fault {
    /// A JSON Pointer into the body (RFC 6901, as a URI fragment), or the name of a parameter or header.
    pointer: String,
    /// What is wrong with the value.
    detail: String,
}

// === impl Problem ===

impl Problem {
    fn new(code: Code, reason: Reason, message: impl Into<String>) -> Self {
        let diagnostic = reason.message(message);
        let is_retryable = matches!(code, Code::TooMuch | Code::Unavailable | Code::NotReady);
        Self {
            r#type: format!("urn:dnc:problem:{}", code.as_str()),
            title: code.title(),
            status: code.status(),
            detail: ADVICE.render(&diagnostic),
            reason: diagnostic.code,
            params: diagnostic.params,
            message: diagnostic.message,
            code,
            request_id: String::new(),
            errors: Vec::new(),
            retry_after: is_retryable.then_some(DEFAULT_RETRY_AFTER),
            import: None,
        }
    }

    /// Converts a service's failure.
    pub fn from_failure(failure: &dyn Failure) -> Self {
        let code = match failure.kind() {
            FailureKind::Invalid => Code::InvalidRequest,
            FailureKind::Unauthenticated => Code::NotAuthenticated,
            FailureKind::Forbidden => Code::NotAllowed,
            FailureKind::NotFound => Code::NotFound,
            FailureKind::Precondition => Code::NotPossible,
            FailureKind::Exists => Code::ExistsAlready,
            FailureKind::Aborted => Code::Overtaken,
            FailureKind::Exhausted => Code::TooMuch,
            FailureKind::Unavailable => Code::Unavailable,
            FailureKind::Internal => Code::Fault,
        };
        let mut problem = Self::new(code, failure.reason(), failure.to_string());
        problem.retry_after = failure.retry_after().or(problem.retry_after);
        problem
    }

    /// An invalid parameter or header.
    pub fn field(pointer: impl Into<String>, error: &InvalidField) -> Self {
        let mut problem = Self::from_failure(error);
        problem.errors.push(Fault { pointer: pointer.into(), detail: error.detail.clone() });
        problem
    }

    /// Converts a failure whose invalid field, if any, is in the body. Services name nested fields with dots.
    pub fn in_body(failure: impl Failure) -> Self {
        Self::with_pointer(&failure, |field| format!("#/{}", field.replace('.', "/")))
    }

    /// Converts a failure whose invalid field, if any, is a parameter or the phone number in the path.
    pub fn in_parameters(failure: impl Failure) -> Self {
        Self::with_pointer(&failure, |field| if field == PHONE_NUMBER_FIELD { "phone".into() } else { field.into() })
    }

    fn with_pointer(failure: &dyn Failure, pointer: fn(&str) -> String) -> Self {
        match failure.invalid_field() {
            Some(error) if error.field == PHONE_NUMBER_FIELD => {
                Self::invalid_number(&pointer(error.field), &error.detail)
            }
            Some(error) => Self::field(pointer(error.field), error),
            None => Self::from_failure(failure),
        }
    }

    /// Adds field errors, each with its pointer.
    pub fn with_field_errors<'a>(mut self, errors: impl IntoIterator<Item = (String, &'a InvalidField)>) -> Self {
        let to_fault = |(pointer, error): (String, &InvalidField)| Fault { pointer, detail: error.detail.clone() };
        self.errors.extend(errors.into_iter().map(to_fault));
        self
    }

    /// The value at `pointer` is not a valid phone number.
    pub fn invalid_number(pointer: &str, message: &str) -> Self {
        let mut problem = Self::new(Code::InvalidNumber, reason!("invalid_number"), message);
        problem.errors.push(Fault { pointer: pointer.into(), detail: message.into() });
        problem
    }

    /// The request cannot be parsed.
    pub fn malformed(detail: impl Into<String>) -> Self {
        Self::new(Code::MalformedRequest, reason!("malformed_request"), detail)
    }

    /// The request lacks a parameter or a field of its body.
    pub fn missing_field(field: &str, detail: impl Into<String>) -> Self {
        Self::new(Code::MalformedRequest, reason!("malformed_request", field), detail)
    }

    /// The body does not have the expected media type.
    pub fn wrong_media_type(expected: &str) -> Self {
        // Reference: The `Content-Type` of the request is not one that the endpoint accepts.
        Self::new(Code::WrongMediaType, reason!("unsupported_media_type"), format!("the body must be {expected}"))
    }

    /// The body is larger than allowed.
    pub fn too_large(max: usize) -> Self {
        Self::new(
            Code::BodyTooLarge,
            reason!("body_too_large", limit = max),
            format!("the body must not be larger than {max} bytes"),
        )
    }

    /// The body would need too much memory when parsed.
    pub fn too_many_items(error: dnc_pipeline::RequestTooLarge) -> Self {
        Self::new(Code::BodyTooLarge, reason!("too_many_items"), error.to_string())
    }

    /// The path or resource does not exist.
    pub fn not_found(detail: impl Into<String>) -> Self {
        // Reference: The path or resource does not exist.
        Self::new(Code::NotFound, reason!("not_found"), detail)
    }

    /// A web page whose origin is not allowed attempted a write or an event subscription.
    pub fn origin_not_allowed() -> Self {
        let message = "cross-origin writes and event subscriptions are not allowed unless the origin is listed in the \
            router setting `allowed_origins`";
        // Reference: The request came from a web page whose origin is not in the router's `allowed_origins`.
        Self::new(Code::ForeignPage, reason!("origin_not_allowed"), message)
    }

    /// The gate denied the phone call. Empty parameters are left out.
    pub fn call_blocked(message: String, params: &[(&str, String)]) -> Self {
        // Reference: The gate denied the call, for the `cause` in its parameters; do not dial the number.
        let mut reason = reason!("call_blocked");
        for (name, value) in params.iter().filter(|(_, value)| !value.is_empty()) {
            reason = reason.with(name, value);
        }
        Self::new(Code::CallStopped, reason, message)
    }

    /// The machine-readable error code.
    pub fn code(&self) -> &'static str {
        self.code.as_str()
    }

    /// The body has a `Content-Encoding`, which is not supported.
    pub fn compressed_body() -> Self {
        Self::new(
            Code::WrongMediaType,
            // Reference: The request is compressed; send it uncompressed.
            reason!("unsupported_encoding"),
            "the body must be sent uncompressed, without a Content-Encoding",
        )
    }

    /// The path exists, but not for this method.
    pub fn method_not_allowed() -> Self {
        Self::new(
            Code::WrongMethod,
            // Reference: The path does not support this HTTP method; see the `Allow` header.
            reason!("method_not_allowed"),
            "this path does not support the method; see the Allow header",
        )
    }

    /// The `Idempotency-Key` was already used for a different request.
    pub fn idempotency_key_reused() -> Self {
        let message = "this Idempotency-Key was already used with a different body or parameters; use a new key for a new \
            request";
        Self::new(Code::KeyTaken, reason!("request_id_reused"), message)
    }

    /// The `Idempotency-Key` could not be reserved, so it is unknown whether another request has used it.
    pub fn idempotency_key_unavailable() -> Self {
        Self::new(
            Code::Unavailable,
            reason!("write_not_applied"),
            "the Idempotency-Key could not be reserved in time; nothing was changed, so it is safe to retry",
        )
    }

    /// The request was not received or not completed in time.
    pub fn timed_out() -> Self {
        Self::new(Code::TooSlow, reason!("timed_out"), "the request timed out")
    }

    /// This router is still starting.
    pub fn not_ready() -> Self {
        Self::new(
            Code::NotReady,
            reason!("not_ready"),
            "this router has not loaded the catalog yet, or the shards are not placed yet",
        )
    }

    /// This router has stopped serving, because the cluster was upgraded beyond its release.
    pub fn release_too_old(error: ReleaseTooOldError) -> Self {
        Self::new(Code::NotReady, reason!("release_too_old"), error.to_string())
    }

    /// The readiness probe's response while the router must not serve.
    pub fn fenced(fence: dnc_core::catalog::Fence) -> Self {
        Self::new(Code::NotReady, dnc_diagnostic::Diagnose::reason(&fence), fence.to_string())
    }

    /// The problem for an error response from an inner layer that has only a status.
    fn from_status(status: StatusCode) -> Self {
        let code = match status {
            StatusCode::NOT_FOUND => Code::NotFound,
            StatusCode::METHOD_NOT_ALLOWED => Code::WrongMethod,
            StatusCode::REQUEST_TIMEOUT => Code::TooSlow,
            StatusCode::PAYLOAD_TOO_LARGE => Code::BodyTooLarge,
            StatusCode::UNSUPPORTED_MEDIA_TYPE => Code::WrongMediaType,
            StatusCode::TOO_MANY_REQUESTS => Code::TooMuch,
            _ if status.is_client_error() => Code::MalformedRequest,
            StatusCode::SERVICE_UNAVAILABLE => Code::Unavailable,
            _ => Code::Fault,
        };
        // Reference: The cause has no code, for example because a router of release 0.3 or earlier reported it; read
        // the message.
        Self::new(code, reason!("unspecified"), "the request could not be processed")
    }

    fn into_body(mut self, request_id: &str, headers: &mut HeaderMap) -> Body {
        request_id.clone_into(&mut self.request_id);
        // `Content-Length` may already have been set for the empty body.
        headers.remove(header::CONTENT_LENGTH);
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
        if let Some(wait) = self.retry_after {
            let seconds = wait.as_secs() + u64::from(wait.subsec_nanos() > 0);
            headers.insert(header::RETRY_AFTER, seconds.into());
            headers.insert(HeaderName::from_static(RETRY_AFTER_MS), ceil_millis(wait).into());
        }
        if self.status == StatusCode::UNAUTHORIZED {
            // Required by RFC 9110, section 15.5.2.
            headers.entry(header::WWW_AUTHENTICATE).or_insert(HeaderValue::from_static("Bearer"));
        }
        Body::from(serde_json::to_vec(&self).expect("strings and integers always serialize"))
    }
}

impl IntoResponse for Problem {
    /// Only attaches the problem to the response; [`render`] writes the body.
    fn into_response(self) -> Response {
        let mut response = self.status.into_response();
        response.extensions_mut().insert(self);
        response
    }
}

/// The problem of an operation whose request came from the path and the query.
pub fn parameter_problem(Error(mut details): Error) -> Problem {
    Problem { import: details.import.take().map(Box::new), ..Problem::in_parameters(*details) }
}

/// The problem of an operation whose request came from the body, except for the fields `in_path`.
pub fn body_problem(Error(mut details): Error, in_path: &[&str]) -> Problem {
    if details.invalid_field().is_some_and(|error| in_path.contains(&error.field)) {
        return parameter_problem(Error(details));
    }
    Problem { import: details.import.take().map(Box::new), ..Problem::in_body(*details) }
}

/// Writes the problem body of an error response. Other responses are returned unchanged.
pub fn render(mut response: Response, request_id: &str) -> Response {
    let status = response.status();
    if !status.is_client_error() && !status.is_server_error() {
        return response;
    }
    let problem = response.extensions_mut().remove::<Problem>().unwrap_or_else(|| Problem::from_status(status));
    let status = problem.status;
    let body = problem.into_body(request_id, response.headers_mut());
    *response.status_mut() = status;
    *response.body_mut() = body;
    response
}

fn serialize_status<S: serde::Serializer>(status: &StatusCode, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u16(status.as_u16())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bare_error_status_becomes_a_problem() {
        let bare = StatusCode::PAYLOAD_TOO_LARGE.into_response();
        let response = render(bare, "r");
        assert_eq!(response.status(), StatusCode::PAYLOAD_TOO_LARGE);
        assert_eq!(response.headers()[header::CONTENT_TYPE], MEDIA_TYPE);
        let unmapped = StatusCode::IM_A_TEAPOT.into_response();
        assert_eq!(render(unmapped, "r").status(), StatusCode::BAD_REQUEST);
    }

    #[derive(Debug, thiserror::Error)]
    #[error("busy")]
    struct Busy(Option<Duration>);

    impl dnc_diagnostic::Diagnose for Busy {
        fn reason(&self) -> Reason {
            reason!("busy")
        }
    }

    impl Failure for Busy {
        fn kind(&self) -> FailureKind {
            FailureKind::Exhausted
        }

        fn retry_after(&self) -> Option<Duration> {
            self.0
        }
    }

    #[test]
    fn transient_error_has_retry_delay_in_seconds_and_milliseconds() {
        let exact = |micros| Some(Duration::from_micros(micros));
        for (wait, seconds, ms) in [(None, "1", "1000"), (exact(1_500_000), "2", "1500"), (exact(30_001), "1", "31")] {
            let response = render(Problem::from_failure(&Busy(wait)).into_response(), "r");
            assert_eq!(response.status(), StatusCode::TOO_MANY_REQUESTS);
            assert_eq!(response.headers()[header::RETRY_AFTER], seconds);
            assert_eq!(response.headers()[RETRY_AFTER_MS], ms);
        }
        let permanent = Problem::malformed("x").into_response();
        assert!(!render(permanent, "r").headers().contains_key(header::RETRY_AFTER));
    }
}
