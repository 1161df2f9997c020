//! The REST error codes, each with its serialized name, HTTP status and title.
//!
//! The variant names are released API values, so they cannot change. [`Code::title`] has the standard term for each.

use axum::http::StatusCode;
use serde::Serialize;
use utoipa::ToSchema;

/// The error code. Codes are stable, so clients can rely on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[cfg_attr(test, derive(serde::Deserialize))]
#[serde(rename_all = "kebab-case")]
pub enum Code {
    /// The request cannot be parsed: invalid JSON, an unknown field, or a value of the wrong type.
    MalformedRequest,
    /// A field or parameter has an invalid value. `errors` says which.
    InvalidRequest,
    /// The phone number is not valid.
    InvalidNumber,
    /// The API key or token is missing, unknown or expired.
    NotAuthenticated,
    /// The API key or token lacks the permission, or the tenant is suspended.
    NotAllowed,
    /// A web page of another origin sent the request. See the `allowed_origins` setting.
    ForeignPage,
    /// The gate blocked the call. Do not place it.
    CallStopped,
    /// The path, or something that the request names, does not exist.
    NotFound,
    /// The path does not support this HTTP method.
    WrongMethod,
    /// The request was not received or not completed in time.
    TooSlow,
    /// The current state does not allow the operation, for example when a list fails a safety check.
    NotPossible,
    /// Something else with this name or ID already exists.
    ExistsAlready,
    /// A concurrent change came first. Read the current state and try again.
    Overtaken,
    /// The `Idempotency-Key` was already used for a different request.
    KeyTaken,
    /// The body exceeds the size limit.
    BodyTooLarge,
    /// The `Content-Type` is not supported.
    WrongMediaType,
    /// A rate or concurrency limit was reached. Retry after the delay in `Retry-After`.
    TooMuch,
    /// An internal error. Look up `request_id` in the router's log.
    Fault,
    /// The operation could not be completed now, and a write may or may not have been applied. Retry the same request.
    Unavailable,
    /// This router is not ready. Retry, preferably on another router.
    NotReady,
}

// === impl Code ===

impl Code {
    /// The name that appears in the response's `code` field.
    pub fn as_str(self) -> &'static str {
        match self {
            Code::MalformedRequest => "malformed-request",
            Code::InvalidRequest => "invalid-request",
            Code::InvalidNumber => "invalid-number",
            Code::NotAuthenticated => "not-authenticated",
            Code::NotAllowed => "not-allowed",
            Code::ForeignPage => "foreign-page",
            Code::CallStopped => "call-stopped",
            Code::NotFound => "not-found",
            Code::WrongMethod => "wrong-method",
            Code::TooSlow => "too-slow",
            Code::NotPossible => "not-possible",
            Code::ExistsAlready => "exists-already",
            Code::Overtaken => "overtaken",
            Code::KeyTaken => "key-taken",
            Code::BodyTooLarge => "body-too-large",
            Code::WrongMediaType => "wrong-media-type",
            Code::TooMuch => "too-much",
            Code::Fault => "fault",
            Code::Unavailable => "unavailable",
            Code::NotReady => "not-ready",
        }
    }

    /// The HTTP status of the response.
    pub fn status(self) -> StatusCode {
        match self {
            Code::MalformedRequest | Code::InvalidRequest | Code::InvalidNumber => StatusCode::BAD_REQUEST,
            Code::NotAuthenticated => StatusCode::UNAUTHORIZED,
            Code::NotAllowed => StatusCode::FORBIDDEN,
            Code::ForeignPage | Code::CallStopped => StatusCode::FORBIDDEN,
            Code::NotFound => StatusCode::NOT_FOUND,
            Code::WrongMethod => StatusCode::METHOD_NOT_ALLOWED,
            Code::TooSlow => StatusCode::REQUEST_TIMEOUT,
            Code::NotPossible | Code::ExistsAlready | Code::Overtaken => StatusCode::CONFLICT,
            Code::KeyTaken => StatusCode::UNPROCESSABLE_ENTITY,
            Code::BodyTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Code::WrongMediaType => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Code::TooMuch => StatusCode::TOO_MANY_REQUESTS,
            Code::Fault => StatusCode::INTERNAL_SERVER_ERROR,
            Code::Unavailable | Code::NotReady => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    /// The human-readable title.
    pub fn title(self) -> &'static str {
        match self {
            Code::MalformedRequest => "Malformed request",
            Code::InvalidRequest => "Invalid request",
            Code::InvalidNumber => "Invalid phone number",
            Code::NotAuthenticated => "Not authenticated",
            Code::NotAllowed => "Permission denied",
            Code::ForeignPage => "Cross-origin request denied",
            Code::CallStopped => "Call blocked",
            Code::NotFound => "Not found",
            Code::WrongMethod => "Method not allowed",
            Code::TooSlow => "Request timeout",
            Code::NotPossible => "Conflict",
            Code::ExistsAlready => "Already exists",
            Code::Overtaken => "Concurrent change",
            Code::KeyTaken => "Idempotency key already used",
            Code::BodyTooLarge => "Body too large",
            Code::WrongMediaType => "Unsupported media type",
            Code::TooMuch => "Too many requests",
            Code::Fault => "Internal error",
            Code::Unavailable => "Service unavailable",
            Code::NotReady => "Not ready",
        }
    }
}
