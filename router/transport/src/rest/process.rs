//! The liveness, readiness and metrics endpoints.

use axum::Extension;
use axum::extract::State as StateExtractor;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use dnc_api::rest::Problem;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::MetricsRenderer;
use crate::State;

/// The routes `/healthz`, `/readyz` and `/metrics`.
pub fn routes(metrics: MetricsRenderer) -> OpenApiRouter<State> {
    OpenApiRouter::new()
        .routes(routes!(live))
        .routes(routes!(ready))
        .routes(routes!(read_metrics))
        .layer(Extension(metrics))
}

/// Liveness probe.
#[utoipa::path(
    get,
    path = "/healthz",
    operation_id = "live",
    tag = "process",
    responses((status = 200, description = "The process is running.", body = String, content_type = "text/plain"))
)]
async fn live() -> &'static str {
    "ok\n"
}

/// Readiness probe: whether this router can serve checks.
#[utoipa::path(
    get,
    path = "/readyz",
    operation_id = "ready",
    tag = "process",
    responses(
        (status = 200, description = "The router is ready.", body = String, content_type = "text/plain"),
        (status = 503, description = "The router is not ready."),
    )
)]
async fn ready(StateExtractor(state): StateExtractor<State>) -> Result<&'static str, Problem> {
    let snapshot = state.cluster.snapshot();
    match (snapshot.too_old, snapshot.fence) {
        (Some(too_old), _) => Err(Problem::release_too_old(too_old)),
        (None, Some(fence)) => Err(Problem::fenced(fence)),
        (None, None) if state.is_ready() => Ok("ready\n"),
        (None, None) => Err(Problem::not_ready()),
    }
}

/// Returns this process's metrics in the Prometheus text format.
#[utoipa::path(
    get,
    path = "/metrics",
    operation_id = "read_metrics",
    tag = "process",
    responses((status = 200, description = "The metrics.", body = String, content_type = "text/plain"))
)]
async fn read_metrics(Extension(metrics): Extension<MetricsRenderer>) -> Response {
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], metrics()).into_response()
}
