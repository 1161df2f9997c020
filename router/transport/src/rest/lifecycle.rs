//! The steps around every REST handler: request ID, tracing span, cross-origin checks, admission, body buffering and
//! error formatting.
//!
//! They are a single function because each axum layer costs several allocations per request.
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{DefaultBodyLimit, MatchedPath, Request, State as StateExtractor};
use axum::http::{HeaderName, HeaderValue, Method, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use dnc_api::rest::{Interceptor, Problem, body, problem};
use dnc_api::{Call, telemetry};
use dnc_core::number::privacy::masked;
use dnc_meta_client::trace::{RemoteParent, TRACEPARENT};
use dnc_pipeline::{Api, AuthMode, PeerState, RequestHead, Ticket, bearer_credential};
use dnc_proto::endpoint::{self, Endpoint, NO_HANDLER, Weight};
use dnc_proto::{API_KEY, OMIT_KEY, REQUEST_ID_KEY, TENANT_KEY};
use futures::FutureExt;
use tracing::{Instrument, Span};

use super::browser;
use crate::admitted::{AdmittedBody, add_tenant_headers};
use crate::{State, heavy};

/// Serves a request that axum has routed.
pub async fn serve_routed(
    StateExtractor((state, interceptors)): StateExtractor<(State, Arc<[Interceptor]>)>,
    mut request: Request,
    next: Next,
) -> Response {
    let route = request.extensions().get::<MatchedPath>().cloned();
    let route = route.as_ref().map(MatchedPath::as_str);
    let endpoint = match route {
        Some(route) if request.method() != Method::OPTIONS => endpoint::find(request.method().as_str(), route),
        _ => Some(&NO_HANDLER),
    };
    let filters: Vec<_> = interceptors.iter().filter_map(|intercept| intercept(&mut request)).collect();
    let peer = request.extensions_mut().remove::<Arc<PeerState>>().unwrap_or_default();
    let handler = |request, ticket| run_handler(&state, endpoint.unwrap_or(&NO_HANDLER), request, ticket, next);
    let response = serve(&state, &peer, (route.unwrap_or_default(), endpoint), request, handler).await;
    filters.into_iter().fold(response, |response, filter| filter(response))
}

/// Admits a request through the pipeline, runs its handler, and adds the error body and common headers.
pub async fn serve<F: Future<Output = Response>>(
    state: &State,
    peer: &PeerState,
    (route, endpoint): (&str, Option<&Endpoint>),
    request: Request,
    handler: impl FnOnce(Request, Ticket) -> F,
) -> Response {
    let request_id =
        dnc_pipeline::request_id(header_bytes(&request, const { HeaderName::from_static(REQUEST_ID_KEY) }));
    let response = if browser::is_forbidden(&request, &state.settings) {
        Problem::origin_not_allowed().into_response()
    } else if endpoint.is_none() && state.settings.authentication != AuthMode::Off {
        ([(header::ALLOW, endpoint::methods(route))], Problem::method_not_allowed()).into_response()
    } else {
        let admission = state.pipeline.admit(RequestHead {
            api: Api::Rest,
            endpoint,
            peer,
            forwarded_for: crate::forwarded_for(request.headers()),
            credential: header_bytes(&request, const { HeaderName::from_static(API_KEY) })
                .or_else(|| header_bytes(&request, header::AUTHORIZATION).map(bearer_credential)),
            tenant: header_bytes(&request, const { HeaderName::from_static(TENANT_KEY) }),
            request_id: &request_id,
            timeout: None,
            omit: header_bytes(&request, const { HeaderName::from_static(OMIT_KEY) }),
        });
        match admission {
            Ok(ticket) => {
                let span = span(
                    state,
                    &request,
                    route,
                    &request_id,
                    endpoint.is_some_and(|endpoint| endpoint.weight == Weight::Check),
                );
                let mut response = handler(request, ticket.clone()).instrument(span).await;
                add_tenant_headers(&ticket, response.headers_mut());
                response
            }
            Err(error) => Problem::from_failure(&error).into_response(),
        }
    };
    let mut response = problem::render(response, &request_id);
    let status = response.status();
    if status.is_client_error() || status.is_server_error() {
        telemetry::count_error(Api::Rest, status.canonical_reason().unwrap_or("other"));
    }
    browser::add_headers(response.headers_mut(), &state.settings);
    if let Ok(request_id) = HeaderValue::try_from(request_id) {
        response.headers_mut().insert(const { HeaderName::from_static(REQUEST_ID_KEY) }, request_id);
    }
    response
}

fn header_bytes(request: &Request, name: HeaderName) -> Option<&[u8]> {
    request.headers().get(name).map(HeaderValue::as_bytes)
}

/// Creates the request's span. It has the route's pattern and never the path, which can contain a phone number. Checks
/// get one only at level `debug`, as in gRPC.
fn span(state: &State, request: &Request, route: &str, request_id: &str, is_check: bool) -> Span {
    let request_id = || masked(request_id, state.cluster.snapshot().catalog.log_key());
    let method = request.method().as_str();
    RemoteParent::from_header(header_bytes(request, const { HeaderName::from_static(TRACEPARENT) })).span(|| {
        match is_check {
            true => tracing::debug_span!("http", %method, route, request_id = &*request_id()),
            false => tracing::info_span!("http", %method, route, request_id = &*request_id()),
        }
    })
}

/// Reads the body and runs axum's handler. Aborts if the API key becomes invalid.
async fn run_handler(state: &State, endpoint: &Endpoint, request: Request, ticket: Ticket, next: Next) -> Response {
    if endpoint.takes_tenant
        && request.uri().query().is_some_and(|query| query.split('&').any(|pair| pair.starts_with("tenant=")))
    {
        return Problem::malformed("tenant is not a query parameter; send the header x-dnc-tenant").into_response();
    }
    let work = async {
        let (head, body) = request.into_parts();
        let mut request = match body::receive(body, endpoint, &ticket, &state.settings).await {
            Ok(body) => Request::from_parts(head, body),
            Err(problem) => return problem.into_response(),
        };
        request.extensions_mut().insert(Call { context: Arc::clone(state), ticket: ticket.clone(), timeout: None });
        DefaultBodyLimit::disable().apply(&mut request);
        next.run(request).await
    };
    let work = match endpoint.weight {
        Weight::Heavy => ticket
            .run_cpu_limited(heavy::run(work.map(Ok::<_, Infallible>)))
            .map(|Ok(response)| response.map(Body::new))
            .boxed(),
        _ => work.boxed(),
    };
    match ticket.run(work).await {
        Ok(response) if response.status().is_informational() => response,
        // Closing the connection is the only way to tell a client that a body is incomplete.
        Ok(response) => {
            response.map(|body| Body::new(AdmittedBody::new(body, ticket, |error| Err(axum::Error::new(error)))))
        }
        Err(error) => Problem::from_failure(&error).into_response(),
    }
}
