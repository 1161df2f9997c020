//! Extractors for bodies, query parameters and paths. Invalid input results in a [`Problem`] that does not echo its
//! values.
//!
//! A [`Call`] is the per-request state. Its ticket is the admission permit, with the client's identity and tenant.

use axum::body::Bytes;
use axum::extract::rejection::PathRejection;
use axum::extract::{FromRequest, FromRequestParts, Path, Query, Request};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Uri, header};
use dnc_core::base::ids::TenantId;
use dnc_core::number::privacy::masked;
use serde::de::DeserializeOwned;
use serde_json::error::Category;

use super::problem::Problem;
use crate::Call;

/// The length limit of an error message that quotes part of a body.
const MAX_DETAIL_CHARS: usize = 300;

pub struct Body<T>(pub T);

/// A JSON body that may be omitted or `null`, as the OpenAPI document specifies.
pub struct OptionalBody<T>(pub T);

/// The URL's query string, deserialized into `T`.
pub struct Params<T>(pub T);

/// The tenant that admission resolved for the request.
pub struct Tenant(pub TenantId);

/// The phone number in the path, as written.
pub struct PhonePath(pub String);

/// A name, integer or ID in the path.
pub struct NamePath(pub String);

impl<S: Send + Sync, T: DeserializeOwned> FromRequest<S> for Body<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> Result<Self, Problem> {
        if !is_json(request.headers()) {
            return Err(Problem::wrong_media_type("application/json"));
        }
        let bytes = body_bytes(request).await?;
        serde_json::from_slice(&bytes).map(Self).map_err(|error| json_error(&error))
    }
}

impl<S: Send + Sync, T: DeserializeOwned + Default> FromRequest<S> for OptionalBody<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> Result<Self, Problem> {
        let is_json = is_json(request.headers());
        let bytes = body_bytes(request).await?;
        if bytes.is_empty() {
            return Ok(Self(T::default()));
        }
        if !is_json {
            return Err(Problem::wrong_media_type("application/json"));
        }
        let parsed: Option<T> = serde_json::from_slice(&bytes).map_err(|error| json_error(&error))?;
        Ok(Self(parsed.unwrap_or_default()))
    }
}

/// Returns the body, which the server's middleware has already buffered.
async fn body_bytes(request: Request) -> Result<Bytes, Problem> {
    if request.headers().get(header::CONTENT_ENCODING).is_some_and(|coding| coding != "identity") {
        return Err(Problem::compressed_body());
    }
    Bytes::from_request(request, &()).await.map_err(|_| Problem::malformed("failed to read the request body"))
}

impl<T: DeserializeOwned> Params<T> {
    /// The parameters of a URI.
    #[expect(clippy::result_large_err, reason = "a Problem is returned once per request")]
    pub fn parse(uri: &Uri) -> Result<Self, Problem> {
        let parsed = Query::try_from_uri(uri).map(|Query(params)| Self(params));
        parsed.map_err(|error| query_error(&error.body_text()))
    }
}

/// Explains serde's error without the request's own text, which could be a phone number.
fn query_error(error: &str) -> Problem {
    let has_no_digits = |text: &&str| !text.bytes().any(|byte| byte.is_ascii_digit());
    // serde takes this name from the type, not from the request.
    if let Some((_, name)) = error.rsplit_once("missing field `").filter(|(_, name)| has_no_digits(name)) {
        let name = name.trim_end_matches('`');
        return Problem::missing_field(name, format!("{name}: is required"));
    }
    match error
        .rsplit_once("`, expected ")
        .filter(|_| error.contains("unknown field"))
        .map(|(_, names)| names)
        .filter(has_no_digits)
    {
        Some(names) => Problem::malformed(format!("unknown query parameter; expected {names}")),
        None => Problem::malformed("a query parameter is missing, unknown, repeated or of the wrong type"),
    }
}

impl<S: Send + Sync, T: DeserializeOwned> FromRequestParts<S> for Params<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        Self::parse(&parts.uri)
    }
}

impl<S: Send + Sync> FromRequestParts<S> for PhonePath {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let parsed: Result<Path<String>, PathRejection> = Path::from_request_parts(parts, state).await;
        parsed
            .map(|Path(phone)| Self(phone))
            .map_err(|_| Problem::malformed("the number in the path is not valid UTF-8"))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for NamePath {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let parsed: Result<Path<String>, PathRejection> = Path::from_request_parts(parts, state).await;
        parsed.map(|Path(name)| Self(name)).map_err(|_| Problem::malformed("the name in the path is not valid UTF-8"))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Tenant {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        call(parts).ticket.tenant().map(Self).map_err(|error| Problem::from_failure(&error))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Call {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Self::Rejection> {
        Ok(call(parts).clone())
    }
}

pub(super) fn call(parts: &Parts) -> &Call {
    parts.extensions.get().expect("admission should attach a Call before any handler runs")
}

fn is_json(headers: &HeaderMap) -> bool {
    media_type(headers).eq_ignore_ascii_case("application/json")
}

/// The body's media type without its parameters, or an empty string if there is no `Content-Type`.
pub fn media_type(headers: &HeaderMap) -> &str {
    let value = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    value.unwrap_or_default().split(';').next().unwrap_or_default().trim()
}

fn truncate_detail(mut text: String) -> String {
    if let Some((offset, _)) = text.char_indices().nth(MAX_DETAIL_CHARS) {
        text.truncate(offset);
        text.push('…');
    }
    text
}

/// Converts a JSON error. serde's message is used only if it contains field names and no values.
fn json_error(error: &serde_json::Error) -> Problem {
    let (line, column) = (error.line(), error.column());
    match error.classify() {
        Category::Syntax | Category::Eof | Category::Io => {
            Problem::malformed(format!("invalid JSON at line {line} column {column}"))
        }
        Category::Data => {
            let text = error.to_string();
            if let Some((name, _)) = text.strip_prefix("missing field `").and_then(|rest| rest.split_once('`')) {
                return Problem::missing_field(name, text.clone());
            }
            let names_a_field = ["unknown field", "duplicate field"].iter().any(|start| text.starts_with(start));
            Problem::malformed(if names_a_field {
                // A field name is also client input, and could be a phone number.
                truncate_detail(masked(&text, None).into_owned())
            } else {
                format!("a value has the wrong type at line {line} column {column}")
            })
        }
    }
}
