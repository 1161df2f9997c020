//! Errors of REST: RFC 9457, `application/problem+json`.
//!
//! A handler returns a [`Problem`]; the server writes it out, because only there the id of the
//! request is known, and makes one of whatever else went wrong below it. So every error has this form.

mod code;
#[cfg(test)]
mod reference;

use std::collections::BTreeMap;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use dnc_core::failure::{Failure, Invalid, Kind, millis};
use dnc_core::release::TooOld;
use dnc_diagnostic::{Param, Reason, reason};
use dnc_proto::{RETRY_AFTER_MS, v1};
use serde::Serialize;
use utoipa::ToSchema;

use self::code::Code;
use super::ADVICE;
use crate::Error;

/// The media type of every error.
pub const MEDIA_TYPE: &str = "application/problem+json";

/// What rooms call the field that holds a phone number.
const PHONE_NUMBER: &str = "phone_number";

/// How long to wait before trying again, where nobody knows better.
const PATIENCE: Duration = Duration::from_secs(1);

/// An error (RFC 9457), with a machine-readable code and the request ID.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Problem {
    /// The problem type, as a URI: `urn:dnc:problem:` followed by the code.
    r#type: String,
    /// A human-readable summary of the problem type.
    title: &'static str,
    /// The HTTP status code.
    #[schema(value_type = u16, minimum = 400, maximum = 599)]
    #[serde(serialize_with = "number")]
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
    /// When it is worth trying again.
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
        let later = matches!(code, Code::TooMuch | Code::Unavailable | Code::NotReady);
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
            retry_after: later.then_some(PATIENCE),
            import: None,
        }
    }

    /// The problem that a failure is.
    pub fn of(failure: &dyn Failure) -> Self {
        let code = match failure.kind() {
            Kind::Invalid => Code::InvalidRequest,
            Kind::Unauthenticated => Code::NotAuthenticated,
            Kind::Forbidden => Code::NotAllowed,
            Kind::NotFound => Code::NotFound,
            Kind::Precondition => Code::NotPossible,
            Kind::Exists => Code::ExistsAlready,
            Kind::Aborted => Code::Overtaken,
            Kind::Exhausted => Code::TooMuch,
            Kind::Unavailable => Code::Unavailable,
            Kind::Internal => Code::Fault,
        };
        let mut problem = Self::new(code, failure.reason(), failure.to_string());
        problem.retry_after = failure.retry_after().or(problem.retry_after);
        problem
    }

    /// A parameter or header is wrong.
    pub fn field(pointer: impl Into<String>, why: &Invalid) -> Self {
        let mut problem = Self::of(why);
        problem.errors.push(Fault { pointer: pointer.into(), detail: why.detail.clone() });
        problem
    }

    /// The problem that a failure is; a field that is wrong lies in the body. Rooms name nested ones with a dot.
    pub fn in_body(failure: impl Failure) -> Self {
        Self::at(&failure, |field| format!("#/{}", field.replace('.', "/")))
    }

    /// The problem that a failure is; a field that is wrong is a parameter, or a number in the path.
    pub fn in_parameters(failure: impl Failure) -> Self {
        Self::at(&failure, |field| if field == PHONE_NUMBER { "phone".into() } else { field.into() })
    }

    fn at(failure: &dyn Failure, pointer: fn(&str) -> String) -> Self {
        match failure.invalid() {
            Some(why) if why.field == PHONE_NUMBER => Self::not_a_number(&pointer(why.field), &why.detail),
            Some(why) => Self::field(pointer(why.field), why),
            None => Self::of(failure),
        }
    }

    /// The same problem, with what is wrong where.
    pub fn with_faults<'a>(mut self, faults: impl IntoIterator<Item = (String, &'a Invalid)>) -> Self {
        let fault = |(pointer, why): (String, &Invalid)| Fault { pointer, detail: why.detail.clone() };
        self.errors.extend(faults.into_iter().map(fault));
        self
    }

    /// A text that should have been a number.
    pub fn not_a_number(pointer: &str, message: &str) -> Self {
        let mut problem = Self::new(Code::InvalidNumber, reason!("invalid_number"), message);
        problem.errors.push(Fault { pointer: pointer.into(), detail: message.into() });
        problem
    }

    /// The request cannot be read.
    pub fn malformed(detail: impl Into<String>) -> Self {
        Self::new(Code::MalformedRequest, reason!("malformed_request"), detail)
    }

    /// The request lacks a parameter or a field of its body.
    pub fn missing(field: &str, detail: impl Into<String>) -> Self {
        Self::new(Code::MalformedRequest, reason!("malformed_request", field), detail)
    }

    /// The body is not of the media type that is wanted.
    pub fn wrong_media_type(wanted: &str) -> Self {
        Self::new(Code::WrongMediaType, reason!("unsupported_media_type"), format!("the body must be {wanted}"))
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
    pub fn too_many_items(why: dnc_pipeline::TooLarge) -> Self {
        Self::new(Code::BodyTooLarge, reason!("too_many_items"), why.to_string())
    }

    /// Nothing of this name.
    pub fn not_found(detail: impl Into<String>) -> Self {
        Self::new(Code::NotFound, reason!("not_found"), detail)
    }

    /// A page of a site that nobody named wants to change something.
    pub fn foreign_page() -> Self {
        let why = "cross-origin writes and event subscriptions are not allowed unless the origin is listed in the \
            router setting `allowed_origins`";
        Self::new(Code::ForeignPage, reason!("origin_not_allowed"), why)
    }

    /// The gate says no.
    pub fn call_stopped(why: String) -> Self {
        Self::new(Code::CallStopped, reason!("call_blocked"), why)
    }

    /// Its word for programs.
    pub fn code(&self) -> &'static str {
        self.code.as_str()
    }

    /// The body is packed.
    pub fn packed_body() -> Self {
        Self::new(
            Code::WrongMediaType,
            reason!("unsupported_encoding"),
            "the body must be sent uncompressed, without a Content-Encoding",
        )
    }

    /// The path exists, but not for this method.
    pub fn method_not_allowed() -> Self {
        Self::new(
            Code::WrongMethod,
            reason!("method_not_allowed"),
            "this path does not support the method; see the Allow header",
        )
    }

    /// The key stands for another request.
    pub fn key_taken() -> Self {
        let why = "this Idempotency-Key was already used with a different body or parameters; use a new key for a new \
            request";
        Self::new(Code::KeyTaken, reason!("request_id_reused"), why)
    }

    /// It is not known what the key stands for.
    pub fn no_claim() -> Self {
        Self::new(
            Code::Unavailable,
            reason!("write_not_applied"),
            "the Idempotency-Key could not be reserved in time; nothing was changed, so it is safe to retry",
        )
    }

    /// The request was not complete in time, or not answered.
    pub fn too_slow() -> Self {
        Self::new(Code::TooSlow, reason!("timed_out"), "the request timed out")
    }

    /// This router cannot answer yet.
    pub fn not_ready() -> Self {
        Self::new(
            Code::NotReady,
            reason!("not_ready"),
            "this router has not loaded the catalog yet, or the shards are not placed yet",
        )
    }

    /// This router does not answer any more: the cluster has gone on without its release.
    pub fn too_old(why: TooOld) -> Self {
        Self::new(Code::NotReady, reason!("release_too_old"), why.to_string())
    }

    /// An answer that somebody below gave without a word, by its status.
    fn wordless(status: StatusCode) -> Self {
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
        Self::new(code, reason!("unspecified"), "the request could not be processed")
    }

    fn write(mut self, request_id: &str, headers: &mut HeaderMap) -> Body {
        request_id.clone_into(&mut self.request_id);
        // An empty body may have been measured already.
        headers.remove(header::CONTENT_LENGTH);
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
        if let Some(wait) = self.retry_after {
            let seconds = wait.as_secs() + u64::from(wait.subsec_nanos() > 0);
            headers.insert(header::RETRY_AFTER, seconds.into());
            headers.insert(HeaderName::from_static(RETRY_AFTER_MS), millis(wait).into());
        }
        if self.status == StatusCode::UNAUTHORIZED {
            // As RFC 9110 wants it, section 15.5.2.
            headers.entry(header::WWW_AUTHENTICATE).or_insert(HeaderValue::from_static("Bearer"));
        }
        Body::from(serde_json::to_vec(&self).expect("texts and numbers are JSON"))
    }
}

impl IntoResponse for Problem {
    /// Only marks the response: [`complete`] writes it.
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
    if details.invalid().is_some_and(|why| in_path.contains(&why.field)) {
        return parameter_problem(Error(details));
    }
    Problem { import: details.import.take().map(Box::new), ..Problem::in_body(*details) }
}

/// Writes out the problem of an answer that is an error. Other answers stay as they are.
pub fn complete(mut response: Response, request_id: &str) -> Response {
    let status = response.status();
    if !status.is_client_error() && !status.is_server_error() {
        return response;
    }
    let problem = response.extensions_mut().remove::<Problem>().unwrap_or_else(|| Problem::wordless(status));
    let status = problem.status;
    let body = problem.write(request_id, response.headers_mut());
    *response.status_mut() = status;
    *response.body_mut() = body;
    response
}

fn number<S: serde::Serializer>(status: &StatusCode, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_u16(status.as_u16())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_refused_without_a_word_is_a_problem_too() {
        let bare = StatusCode::PAYLOAD_TOO_LARGE.into_response();
        let response = complete(bare, "r");
        assert_eq!(response.status(), StatusCode::PAYLOAD_TOO_LARGE);
        assert_eq!(response.headers()[header::CONTENT_TYPE], MEDIA_TYPE);
        let odd = StatusCode::IM_A_TEAPOT.into_response();
        assert_eq!(complete(odd, "r").status(), StatusCode::BAD_REQUEST);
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
        fn kind(&self) -> Kind {
            Kind::Exhausted
        }

        fn retry_after(&self) -> Option<Duration> {
            self.0
        }
    }

    #[test]
    fn what_passes_says_when_to_try_again_in_whole_seconds_and_exactly() {
        let exact = |micros| Some(Duration::from_micros(micros));
        for (wait, said, ms) in [(None, "1", "1000"), (exact(1_500_000), "2", "1500"), (exact(30_001), "1", "31")] {
            let response = complete(Problem::of(&Busy(wait)).into_response(), "r");
            assert_eq!(response.status(), StatusCode::TOO_MANY_REQUESTS);
            assert_eq!(response.headers()[header::RETRY_AFTER], said);
            assert_eq!(response.headers()[RETRY_AFTER_MS], ms);
        }
        let never = Problem::malformed("x").into_response();
        assert!(!complete(never, "r").headers().contains_key(header::RETRY_AFTER));
    }
}
