//! Metrics and health over HTTP, in the clear: for voters, nodes, and routers with `metrics_listen`. Routers serve the same three paths at
//! their REST port too.

use std::net::TcpListener;

use anyhow::{Context, Result};
use axum::Router;
use axum::http::{StatusCode, header};
use axum::routing::get;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::recorder::Metrics;

/// Serves `/metrics`, `/healthz` (the process runs) and `/readyz` (it can do its work, and in words what it cannot) until
/// stopped.
pub async fn serve(
    listener: TcpListener,
    metrics: Metrics,
    ready: watch::Receiver<bool>,
    cannot: impl Fn() -> Option<String> + Clone + Send + Sync + 'static,
    stop: CancellationToken,
) -> Result<()> {
    let listener = tokio::net::TcpListener::from_std(listener).context("failed to set up the HTTP listener")?;
    let paths = Router::new()
        .route(
            "/metrics",
            get(move || async move { ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], metrics()) }),
        )
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(move || async move { readiness(*ready.borrow(), cannot()) }));
    axum::serve(listener, paths).with_graceful_shutdown(stop.cancelled_owned()).await.context("failed to serve HTTP")
}

fn readiness(ready: bool, cannot: Option<String>) -> (StatusCode, String) {
    let (status, word) = if ready { (StatusCode::OK, "ready") } else { (StatusCode::SERVICE_UNAVAILABLE, "starting") };
    let but = cannot.map(|cannot| format!(", but {cannot}")).unwrap_or_default();
    (status, format!("{word}{but}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_is_ready_says_what_it_cannot_do() {
        assert_eq!(readiness(true, None), (StatusCode::OK, "ready\n".into()));
        let full = readiness(true, Some("it accepts no writes: its disk is full".into()));
        assert_eq!(full, (StatusCode::OK, "ready, but it accepts no writes: its disk is full\n".into()));
        assert_eq!(readiness(false, None).0, StatusCode::SERVICE_UNAVAILABLE);
    }
}
