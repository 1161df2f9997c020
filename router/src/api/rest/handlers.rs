//! The unary REST handlers, generated from the .proto files by `proto/codegen/rest.rs`, and the helpers that they call.

use axum::Json;
use axum::extract::{FromRequestParts, Path};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use dnc_core::failure::Invalid;
use dnc_proto::v1;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::openapi::{IdText, KeyHeader, NameText, PhoneText, TenantHeader};
use super::problem::{Problem, body_problem, parameter_problem};
use super::read::{Body, OptionalBody, Params, ticket};
use super::write_id::WriteId;
use crate::api::operations::Call;
use crate::api::state::State;

dnc_proto::rest_handlers!();

/// The values of a route's path parameters, in order.
struct PathValues(Vec<String>);

impl FromRequestParts<State> for PathValues {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &State) -> Result<Self, Problem> {
        Path::from_request_parts(parts, state).await.map(|Path(values)| Self(values)).map_err(|why| {
            let what = if why.body_text().contains("`phone`") { "number" } else { "name" };
            Problem::malformed(format!("the {what} in the path is not valid UTF-8"))
        })
    }
}

impl FromRequestParts<State> for Call {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(parts: &mut Parts, state: &State) -> Result<Self, Self::Rejection> {
        Ok(Self { state: state.clone(), ticket: ticket(parts).clone(), timeout: None })
    }
}

fn not_found(detail: &str, notes: &[String]) -> Problem {
    Problem::not_found(notes.iter().fold(detail.to_owned(), |detail, note| format!("{detail}; {note}")))
}

fn comma_separated(list: &str) -> Vec<String> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
}

/// Rejects an explicit 0, and returns 0 for an omitted parameter.
fn not_zero<T: Default + PartialEq>(name: &'static str, given: Option<T>, detail: &str) -> Result<T, Invalid> {
    if given == Some(T::default()) { Err(Invalid::new(name, detail)) } else { Ok(given.unwrap_or_default()) }
}
