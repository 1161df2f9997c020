//! What surrounds every REST request: its id, its span, and the form of its errors.

use axum::extract::{MatchedPath, Request, State as Shared};
use axum::http::{HeaderName, HeaderValue};
use axum::middleware::Next;
use axum::response::Response;
use dnc_core::privacy::{log_key, masked};
use dnc_meta_client::trace::{Parent, TRACEPARENT};
use dnc_proto::REQUEST_ID_KEY;
use tracing::Instrument;

use super::problem;
use crate::api::state::State;
use crate::caller;
use crate::telemetry::{self, Api};

/// The id of the request being answered.
#[derive(Clone, Debug)]
pub struct RequestId(pub String);

/// Gives the request an id and a span, writes out what went wrong, and puts the id on the answer.
pub async fn frame(Shared(state): Shared<State>, mut request: Request, next: Next) -> Response {
    let id = caller::request_id(request.headers().get(REQUEST_ID_KEY).map(HeaderValue::as_bytes));
    request.extensions_mut().insert(RequestId(id.clone()));
    let shown = masked(&id, log_key(&state.cluster.known().catalog));
    // The route's pattern, never the path itself: it can hold a number.
    let route = request.extensions().get::<MatchedPath>().map_or("", MatchedPath::as_str);
    let parent = Parent::named(request.headers().get(TRACEPARENT).map(HeaderValue::as_bytes));
    let span = || tracing::info_span!("http", method = %request.method(), route, request_id = &*shown);
    let span = parent.within(span);
    let answered = next.run(request).instrument(span).await;
    let mut response = problem::complete(answered, &id);
    let status = response.status();
    if status.is_client_error() || status.is_server_error() {
        telemetry::error(Api::Rest, status.canonical_reason().unwrap_or("other"));
    }
    if let Ok(id) = HeaderValue::from_str(&id) {
        response.headers_mut().insert(HeaderName::from_static(REQUEST_ID_KEY), id);
    }
    response
}
