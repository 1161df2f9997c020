//! Reads bodies, parameters and paths; what cannot be read is a [`Problem`] that does not repeat it.

use axum::body::Bytes;
use axum::extract::rejection::PathRejection;
use axum::extract::{FromRequest, FromRequestParts, Path, Query, Request};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Uri, header};
use dnc_core::ids::TenantId;
use dnc_core::privacy::masked;
use serde::de::DeserializeOwned;
use serde_json::error::Category;

use super::problem::Problem;
use crate::Call;

/// Longest part of a body that is repeated in an error, in characters.
const MAX_DETAIL_CHARS: usize = 300;

/// A JSON body.
pub struct Body<T>(pub T);

/// A JSON body that may be left out, or be `null`, as the document says of it.
pub struct OptionalBody<T>(pub T);

/// Parameters after the question mark.
pub struct Params<T>(pub T);

/// The request's tenant.
pub struct Tenant(pub TenantId);

/// The phone number in the path, as written.
pub struct PhonePath(pub String);

/// A name, number or id in the path.
pub struct NamePath(pub String);

impl<S: Send + Sync, T: DeserializeOwned> FromRequest<S> for Body<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> Result<Self, Problem> {
        if !is_json(request.headers()) {
            return Err(Problem::wrong_media_type("application/json"));
        }
        let bytes = bytes(request).await?;
        serde_json::from_slice(&bytes).map(Self).map_err(|why| explain(&why))
    }
}

impl<S: Send + Sync, T: DeserializeOwned + Default> FromRequest<S> for OptionalBody<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> Result<Self, Problem> {
        let is_json = is_json(request.headers());
        let bytes = bytes(request).await?;
        if bytes.is_empty() {
            return Ok(Self(T::default()));
        }
        if !is_json {
            return Err(Problem::wrong_media_type("application/json"));
        }
        let read: Option<T> = serde_json::from_slice(&bytes).map_err(|why| explain(&why))?;
        Ok(Self(read.unwrap_or_default()))
    }
}

/// The body, which the frame has read.
async fn bytes(request: Request) -> Result<Bytes, Problem> {
    if request.headers().get(header::CONTENT_ENCODING).is_some_and(|coding| coding != "identity") {
        return Err(Problem::packed_body());
    }
    Bytes::from_request(request, &()).await.map_err(|_| Problem::malformed("failed to read the request body"))
}

impl<T: DeserializeOwned> Params<T> {
    /// The parameters of a URI.
    #[expect(clippy::result_large_err, reason = "a Problem is returned once per request")]
    pub fn parse(uri: &Uri) -> Result<Self, Problem> {
        let read = Query::try_from_uri(uri).map(|Query(params)| Self(params));
        read.map_err(|why| query_error(&why.body_text()))
    }
}

/// Explains serde's error without the request's own text, which could be a phone number.
fn query_error(error: &str) -> Problem {
    let is_names = |text: &&str| !text.bytes().any(|byte| byte.is_ascii_digit());
    // serde takes this name from the type, not from the request.
    if let Some((_, name)) = error.rsplit_once("missing field `").filter(|(_, name)| is_names(name)) {
        let name = name.trim_end_matches('`');
        return Problem::missing(name, format!("{name}: is required"));
    }
    match error
        .rsplit_once("`, expected ")
        .filter(|_| error.contains("unknown field"))
        .map(|(_, names)| names)
        .filter(is_names)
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
        let read: Result<Path<String>, PathRejection> = Path::from_request_parts(parts, state).await;
        read.map(|Path(phone)| Self(phone)).map_err(|_| Problem::malformed("the number in the path is not valid UTF-8"))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for NamePath {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let read: Result<Path<String>, PathRejection> = Path::from_request_parts(parts, state).await;
        read.map(|Path(name)| Self(name)).map_err(|_| Problem::malformed("the name in the path is not valid UTF-8"))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Tenant {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        call(parts).ticket.tenant().map(Self).map_err(|why| Problem::of(&why))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Call {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Self::Rejection> {
        Ok(call(parts).clone())
    }
}

pub(super) fn call(parts: &Parts) -> &Call {
    parts.extensions.get().expect("the server admits every request")
}

fn is_json(headers: &HeaderMap) -> bool {
    essence(headers).eq_ignore_ascii_case("application/json")
}

/// The media type of a body without its parameters; empty if it is not said.
pub fn essence(headers: &HeaderMap) -> &str {
    let given = headers.get(header::CONTENT_TYPE).and_then(|given| given.to_str().ok());
    given.unwrap_or_default().split(';').next().unwrap_or_default().trim()
}

/// A text that is not longer than it need be.
fn shortened(mut text: String) -> String {
    if let Some((at, _)) = text.char_indices().nth(MAX_DETAIL_CHARS) {
        text.truncate(at);
        text.push('…');
    }
    text
}

/// What is wrong with a body. serde's own words are kept only where they name fields and no values.
fn explain(why: &serde_json::Error) -> Problem {
    let (line, column) = (why.line(), why.column());
    match why.classify() {
        Category::Syntax | Category::Eof | Category::Io => {
            Problem::malformed(format!("invalid JSON at line {line} column {column}"))
        }
        Category::Data => {
            let text = why.to_string();
            if let Some((name, _)) = text.strip_prefix("missing field `").and_then(|rest| rest.split_once('`')) {
                return Problem::missing(name, text.clone());
            }
            let names_a_field = ["unknown field", "duplicate field"].iter().any(|start| text.starts_with(start));
            Problem::malformed(if names_a_field {
                // A field's name is the caller's text too.
                shortened(masked(&text, None).into_owned())
            } else {
                format!("a value has the wrong type at line {line} column {column}")
            })
        }
    }
}
