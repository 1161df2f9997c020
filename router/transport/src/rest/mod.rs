//! The REST API: `/api/v1/dnc` for clients, `/api/v1/cluster` for operators, and the process's own endpoints
//! (`/metrics`, `/healthz`, `/readyz` and the console). [`openapi`] builds the API's description, and explains how to
//! add a handler to it.
//!
//! Every error, including an unknown path, is returned as `application/problem+json` (RFC 9457). Paths and bodies are
//! never logged, because they contain phone numbers. Start at [`router`].

mod browser;
mod bulk;
mod check;
mod direct;
mod docs_page;
mod gate;
mod idempotency;
mod lifecycle;
mod limits;
pub mod openapi;
mod process;
mod session;

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use axum::{Router, middleware};
use dnc_api::Service;
use dnc_api::rest::{Problem, Routes};
use dnc_pipeline::PeerState;
use tower::ServiceExt;
use tower_http::normalize_path::NormalizePath;
use utoipa_axum::router::OpenApiRouter;

use crate::State;

/// Renders the process's metrics in the Prometheus text format.
pub type MetricsRenderer = Arc<dyn Fn() -> String + Send + Sync>;

/// The REST service.
#[derive(Clone)]
pub struct App {
    state: State,
    routes: NormalizePath<Router>,
}

impl App {
    /// Serves a request from a client.
    pub async fn respond(&self, peer: &Arc<PeerState>, mut request: Request) -> Response {
        if let Some(route) = direct::Route::for_request(&request) {
            return route.serve(&self.state, peer, request).await;
        }
        request.extensions_mut().insert(Arc::clone(peer));
        let Ok(response) = Box::pin(self.routes.clone().oneshot(request)).await;
        response
    }
}

/// The routes of the server itself and of the services, before middleware. `standard` routes get the request timeout,
/// `idempotent` routes also get the `Idempotency-Key` check, and `long` routes get neither.
pub fn routes(state: &State, services: &[Arc<dyn Service>]) -> Routes {
    let mut routes = Routes::default();
    routes.standard.push(check::routes().with_state(state.clone()));
    routes.long.push(check::bodiless_routes().merge(gate::routes()).merge(session::routes()).with_state(state.clone()));
    services.iter().cloned().for_each(|service| service.rest(&mut routes));
    routes
}

/// The REST API of these services. `pages` are served as they are, without a key.
pub fn router(state: State, services: &[Arc<dyn Service>], metrics: MetricsRenderer, pages: Router) -> App {
    let Routes { standard, idempotent, long, interceptors } = routes(&state, services);
    let timeout_layer = middleware::from_fn_with_state(state.clone(), limits::enforce_timeout);
    let idempotency_layer = middleware::from_fn_with_state(state.clone(), idempotency::reject_reused_key);
    let routes = merge_all(standard)
        .merge(merge_all(idempotent).layer(idempotency_layer))
        .layer(timeout_layer)
        .merge(merge_all(long));
    let app = openapi::into_router(routes.merge(process::routes(metrics).with_state(state.clone())), &state.settings)
        .fallback(async || Problem::not_found("no endpoint has this path"))
        .method_not_allowed_fallback(async || Problem::method_not_allowed())
        .layer(middleware::from_fn_with_state((state.clone(), interceptors.into()), lifecycle::serve_routed));
    let app = browser::with_cors(app, &state.settings.allowed_origins);
    // Accept paths with or without a trailing slash.
    App { state, routes: NormalizePath::trim_trailing_slash(app.merge(pages)) }
}

fn merge_all(parts: Vec<OpenApiRouter>) -> OpenApiRouter {
    parts.into_iter().fold(OpenApiRouter::new(), OpenApiRouter::merge)
}
