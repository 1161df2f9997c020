//! The REST form of the API, under `/api/v1/dnc`, that of the operators under `/api/v1/cluster`, and the process's own pages: `/metrics`,
//! `/healthz`, `/readyz`, the [`console`]. [`openapi`] describes the API, and says how a handler gets into the
//! description.
//!
//! Reads JSON, calls the rooms above, writes JSON. Whatever goes wrong, a path that does not exist
//! included, is answered as `application/problem+json` (RFC 9457). Nothing here logs a path or a
//! body: they hold phone numbers. Start at [`router`].

mod audit;
mod backups;
mod batches;
mod body;
mod browser;
mod bulk;
mod check;
mod claim;
mod cluster;
mod console;
mod direct;
mod events;
mod frame;
mod handlers;
mod import;
mod limits;
mod openapi;
mod problem;
mod process;
mod read;
mod registries;
mod registry_body;
mod report;
mod scrub;
mod session;
mod socket;
mod suppression_lists;
mod sync;
#[cfg(test)]
mod tests;
mod uploads;
mod versions;
mod webhooks;
mod write_id;

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::middleware;
use axum::response::Response;
use dnc_pipeline::Peer;
use tower::ServiceExt;
use tower_http::normalize_path::NormalizePath;
use utoipa_axum::router::OpenApiRouter;

use self::problem::Problem;
use super::state::State;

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

    /// Serves a request from a new client.
    #[cfg(test)]
    pub async fn oneshot(self, request: Request) -> Result<Response, std::convert::Infallible> {
        Ok(self.respond(&Arc::default(), request).await)
    }
}

/// All paths.
pub fn router(state: State, metrics: Metrics) -> App {
    let options = Arc::clone(&state.options);
    let timely = middleware::from_fn_with_state(state.clone(), limits::timely);
    let covered = middleware::from_fn_with_state(state.clone(), claim::covered);
    let routes = merged(brief()).merge(merged(keyed()).layer(covered)).layer(timely).merge(merged(long()));
    let app = openapi::split(
        routes.merge(check::bodiless_routes()).merge(process::routes(metrics)).with_state(state.clone()),
        &options,
    )
    .fallback(async || Problem::not_found("no endpoint has this path"))
    .method_not_allowed_fallback(async || Problem::method_not_allowed())
    .layer(middleware::from_fn_with_state(state.clone(), frame::routed));
    let app = browser::with_cors(app, &options.allowed_origins);
    let console = if options.console { console::routes() } else { Router::new() };
    // People and programs put a slash behind a path, or leave it out.
    App { state, routes: NormalizePath::trim_trailing_slash(app.merge(console)) }
}

/// What is answered at once, within the time that any request has.
fn brief() -> Vec<OpenApiRouter<State>> {
    vec![
        handlers::brief(),
        check::routes(),
        registries::routes(),
        cluster::routes(),
        audit::routes(),
        webhooks::routes(),
    ]
}

/// The same, with writes that take an `Idempotency-Key`.
fn keyed() -> Vec<OpenApiRouter<State>> {
    vec![handlers::keyed(), batches::routes(), cluster::keyed_routes()]
}

/// What sends or receives for long, and limits its own time.
fn long() -> Vec<OpenApiRouter<State>> {
    vec![
        handlers::long(),
        suppression_lists::long_routes(),
        import::routes(),
        scrub::routes(),
        uploads::routes(),
        versions::routes(),
        sync::routes(),
        backups::routes(),
        report::long_routes(),
        audit::long_routes(),
        events::routes(),
        socket::routes(),
        session::routes(),
    ]
}

fn merged(parts: Vec<OpenApiRouter<State>>) -> OpenApiRouter<State> {
    parts.into_iter().fold(OpenApiRouter::new(), OpenApiRouter::merge)
}
