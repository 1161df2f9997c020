//! The kinds of problems: for each its word, its HTTP status and its title.

use axum::http::StatusCode;
use serde::Serialize;
use utoipa::ToSchema;

/// The error code. Codes are stable, so clients can rely on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Code {
    /// The request cannot be parsed: invalid JSON, an unknown field, or a value of the wrong type.
    MalformedRequest,
    /// A field or parameter has an invalid value.
    InvalidRequest,
    /// A phone number is invalid.
    InvalidNumber,
    /// The API key or token is missing or invalid.
    NotAuthenticated,
    /// The API key lacks permission for this request.
    NotAllowed,
    /// The cross-origin request is not allowed.
    ForeignPage,
    /// The gate denied the call.
    CallStopped,
    /// The path or resource does not exist.
    NotFound,
    /// The path does not support this HTTP method.
    WrongMethod,
    /// The request timed out.
    TooSlow,
    /// The resource's current state does not allow this operation.
    NotPossible,
    /// A different resource with this name or ID already exists.
    ExistsAlready,
    /// A concurrent change interfered. Retry the whole operation.
    Overtaken,
    /// The `Idempotency-Key` was already used with a different request.
    KeyTaken,
    /// The body is larger than allowed.
    BodyTooLarge,
    /// The body has an unsupported media type.
    WrongMediaType,
    /// A rate or concurrency limit was exceeded. Retry later.
    TooMuch,
    /// Internal error.
    Fault,
    /// The service is temporarily unavailable, or the outcome is unknown. The same request can be retried.
    Unavailable,
    /// This router is not ready to serve requests.
    NotReady,
}

// === impl Code ===

impl Code {
    /// As it stands in the answer.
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

    /// The HTTP status that it is answered with.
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

    /// The same, for people.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_word_of_a_code_is_the_one_that_is_written() {
        for code in [
            Code::MalformedRequest,
            Code::NotAuthenticated,
            Code::NotAllowed,
            Code::NotPossible,
            Code::TooMuch,
            Code::Fault,
            Code::NotReady,
        ] {
            assert_eq!(serde_json::json!(code), code.as_str());
        }
    }
}
