//! The REST form of the API, under `/api/v1/dnc`, that of the operators under `/api/v1/cluster`, and the process's own pages: `/metrics`,
//! `/healthz`, `/readyz`, the console. [`openapi`] describes the API, and says how a handler gets into the
//! description.
//!
//! Whatever goes wrong, a path that does not exist
//! included, is answered as `application/problem+json` (RFC 9457). Nothing here logs a path or a
//! body: they hold phone numbers. Start at [`router`].

mod body;
mod browser;
mod bulk;
mod check;
mod claim;
mod direct;
mod frame;
mod limits;
mod openapi;
mod process;
mod session;

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use axum::{Router, middleware};
use dnc_api::Service;
use dnc_api::rest::{Problem, Routes};
use dnc_pipeline::Peer;
use tower::ServiceExt;
use tower_http::normalize_path::NormalizePath;
use utoipa_axum::router::OpenApiRouter;

use crate::State;

/// Writes the process's metrics in Prometheus' text form.
pub type Metrics = Arc<dyn Fn() -> String + Send + Sync>;

/// The REST service.
#[derive(Clone)]
pub struct App {
    state: State,
    routes: NormalizePath<Router>,
}

impl App {
    /// Serves a request from a client.
    pub async fn respond(&self, peer: &Arc<Peer>, mut request: Request) -> Response {
        if let Some(route) = direct::Route::of(&request) {
            return route.serve(&self.state, peer, request).await;
        }
        request.extensions_mut().insert(Arc::clone(peer));
        let Ok(response) = Box::pin(self.routes.clone().oneshot(request)).await;
        response
    }
}

/// The routes of the server itself and of the services, before middleware.
pub fn routes(state: &State, services: &[Arc<dyn Service>]) -> Routes {
    let mut routes = Routes::default();
    routes.brief.push(check::routes().with_state(state.clone()));
    routes.long.push(check::bodiless_routes().merge(session::routes()).with_state(state.clone()));
    services.iter().cloned().for_each(|service| service.rest(&mut routes));
    routes
}

/// The REST API of these services. `pages` are served as they are, without a key.
pub fn router(state: State, services: &[Arc<dyn Service>], metrics: Metrics, pages: Router) -> App {
    let Routes { brief, keyed, long, interceptors } = routes(&state, services);
    let timely = middleware::from_fn_with_state(state.clone(), limits::timely);
    let covered = middleware::from_fn_with_state(state.clone(), claim::covered);
    let routes = merged(brief).merge(merged(keyed).layer(covered)).layer(timely).merge(merged(long));
    let app = openapi::split(routes.merge(process::routes(metrics).with_state(state.clone())), &state.settings)
        .fallback(async || Problem::not_found("no endpoint has this path"))
        .method_not_allowed_fallback(async || Problem::method_not_allowed())
        .layer(middleware::from_fn_with_state((state.clone(), interceptors.into()), frame::routed));
    let app = browser::with_cors(app, &state.settings.allowed_origins);
    // People and programs put a slash behind a path, or leave it out.
    App { state, routes: NormalizePath::trim_trailing_slash(app.merge(pages)) }
}

fn merged(parts: Vec<OpenApiRouter>) -> OpenApiRouter {
    parts.into_iter().fold(OpenApiRouter::new(), OpenApiRouter::merge)
}
