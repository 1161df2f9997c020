//! The one middleware around every REST request: id, span, browser rules, admission, and the form of errors.
//!
//! It is a single function because each layer of a router costs a request several allocations.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{DefaultBodyLimit, MatchedPath, Request, State as Shared};
use axum::http::{HeaderName, HeaderValue, Method, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use dnc_core::privacy::{log_key, masked};
use dnc_meta_client::trace::{Parent, TRACEPARENT};
use dnc_pipeline::{Api, Mode, Peer, RequestHead, bearer};
use dnc_proto::endpoint::{self, Access, Endpoint, Weight};
use dnc_proto::{API_KEY, REQUEST_ID_KEY, TENANT_KEY};
use futures::FutureExt;
use tracing::{Instrument, Span};

use super::problem::{self, Problem};
use super::{browser, socket};
use crate::api::admitted::{AdmittedBody, attach};
use crate::api::heavy;
use crate::api::state::State;
use crate::telemetry;

/// Stands in for a path without a route, which has nothing to protect, and for `OPTIONS`, which browsers send without a key.
const NO_HANDLER: Endpoint = Endpoint { method: "", path: "", access: Access::Open, weight: Weight::Light };

/// Serves one request.
pub async fn frame(Shared(state): Shared<State>, request: Request, next: Next) -> Response {
    let id = dnc_pipeline::request_id(request.headers().get(REQUEST_ID_KEY).map(HeaderValue::as_bytes));
    let route = request.extensions().get::<MatchedPath>().cloned();
    let route = route.as_ref().map(MatchedPath::as_str);
    let endpoint = match route {
        Some(route) if request.method() != Method::OPTIONS => endpoint::find(request.method().as_str(), route),
        _ => Some(&NO_HANDLER),
    };
    let (route, is_check) = (route.unwrap_or_default(), endpoint.is_some_and(|it| it.weight == Weight::Check));
    let span = span(&state, &request, route, &id, is_check);
    let response = if browser::is_forbidden(&request, &state.options) {
        Problem::foreign_page().into_response()
    } else if endpoint.is_none() && state.options.authentication != Mode::Off {
        ([(header::ALLOW, endpoint::methods(route))], Problem::method_not_allowed()).into_response()
    } else {
        respond(&state, endpoint, &id, request, next).instrument(span).await
    };
    let mut response = problem::complete(response, &id);
    let status = response.status();
    if status.is_client_error() || status.is_server_error() {
        telemetry::error(Api::Rest, status.canonical_reason().unwrap_or("other"));
    }
    browser::add_headers(response.headers_mut());
    if let Ok(id) = HeaderValue::try_from(id) {
        response.headers_mut().insert(const { HeaderName::from_static(REQUEST_ID_KEY) }, id);
    }
    response
}

/// The span has the route's pattern and never the path, which can contain a number. Checks get one only at level `debug`, as in gRPC.
fn span(state: &State, request: &Request, route: &str, id: &str, is_check: bool) -> Span {
    let id = || masked(id, log_key(&state.cluster.known().catalog));
    let method = request.method().as_str();
    Parent::named(request.headers().get(TRACEPARENT).map(HeaderValue::as_bytes)).within(|| match is_check {
        true => tracing::debug_span!("http", method = %method, route, request_id = &*id()),
        false => tracing::info_span!("http", method = %method, route, request_id = &*id()),
    })
}

/// Has the pipeline admit a request, and runs its handler.
async fn respond(state: &State, endpoint: Option<&Endpoint>, id: &str, mut request: Request, next: Next) -> Response {
    if request.uri().path() == socket::PATH {
        socket::headers_from_protocols(request.headers_mut());
    }
    let peer = request.extensions_mut().remove::<Arc<Peer>>().unwrap_or_default();
    let headers = request.headers();
    let text = |name: HeaderName| headers.get(name).map(HeaderValue::as_bytes);
    let admitted = state.pipeline.admit(RequestHead {
        api: Api::Rest,
        endpoint,
        peer: &peer,
        credential: text(const { HeaderName::from_static(API_KEY) })
            .or_else(|| text(header::AUTHORIZATION).map(bearer)),
        tenant: text(const { HeaderName::from_static(TENANT_KEY) }),
        request_id: id,
        timeout: None,
    });
    let ticket = match admitted {
        Ok(ticket) => ticket,
        Err(why) => return Problem::of(&why).into_response(),
    };
    attach(&ticket, &mut request);
    DefaultBodyLimit::max(state.options.max_body_bytes).apply(&mut request);
    let handler = match endpoint.is_some_and(|endpoint| endpoint.weight == Weight::Heavy) {
        true => run_heavy(request, next).boxed(),
        false => next.run(request).boxed(),
    };
    match ticket.run(handler).await {
        Ok(response) if response.status().is_informational() => response,
        // Closing the connection is the only way to tell a client that a body is incomplete.
        Ok(response) => {
            response.map(|body| Body::new(AdmittedBody::new(body, ticket, |why| Err(axum::Error::new(why)))))
        }
        Err(why) => Problem::of(&why).into_response(),
    }
}

async fn run_heavy(request: Request, next: Next) -> Response {
    let Ok(response) = heavy::answer(next.run(request).map(Ok::<_, Infallible>)).await;
    response.map(Body::new)
}
