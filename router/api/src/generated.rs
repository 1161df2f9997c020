//! Re-exports and helpers for the code that `dnc_proto::handlers!` generates.

pub use std::sync::Arc;

pub use axum::Json;
pub use axum::body::Body as HttpBody;
pub use axum::extract::State;
use axum::extract::{FromRequestParts, Path};
use axum::http::request::Parts;
pub use axum::http::{HeaderMap, StatusCode};
pub use axum::response::{IntoResponse, Response};
pub use dnc_core::base::failure::InvalidField;
pub use dnc_core::base::ids::TenantId;
pub use dnc_proto::v1;
pub use tracing::Instrument;
pub use utoipa_axum::router::OpenApiRouter;
pub use utoipa_axum::routes;

pub use crate::rest::*;
pub use crate::{Call, upload};

/// The values of a route's path parameters, in order.
pub struct PathValues(pub Vec<String>);

impl<S: Send + Sync> FromRequestParts<S> for PathValues {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        Path::from_request_parts(parts, state).await.map(|Path(values)| Self(values)).map_err(|error| {
            let label = if error.body_text().contains("`phone`") { "number" } else { "name" };
            Problem::malformed(format!("the {label} in the path is not valid UTF-8"))
        })
    }
}

/// The 404 of an operation that found nothing to change.
pub fn not_found(detail: &str, notes: &[String]) -> Problem {
    Problem::not_found(notes.iter().fold(detail.to_owned(), |detail, note| format!("{detail}; {note}")))
}

/// The items of a list parameter.
pub fn comma_separated(list: &str) -> Vec<String> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
}

/// Rejects an explicit 0, and returns 0 for an omitted parameter.
pub fn not_zero<T: Default + PartialEq>(name: &'static str, value: Option<T>, detail: &str) -> Result<T, InvalidField> {
    if value == Some(T::default()) { Err(InvalidField::new(name, detail)) } else { Ok(value.unwrap_or_default()) }
}
