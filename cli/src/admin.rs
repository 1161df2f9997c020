//! Plaintext HTTP endpoints for metrics and health checks, used by meta voters, nodes, and routers with
//! `metrics_listen`. Routers also serve the same three paths on their REST port.

use std::net::TcpListener;
use std::time::Duration;

use anyhow::{Context, Result};
use axum::Router;
use axum::http::{StatusCode, header};
use axum::routing::get;
use axum::serve::Listener;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::recorder::MetricsRenderer;

/// How long a connection may be idle, or take to send a request's headers.
const HEADER_TIMEOUT: Duration = Duration::from_secs(90);
const MAX_BUFFER_BYTES: usize = 16 << 10;

/// Serves `/metrics`, `/healthz` (liveness) and `/readyz` (readiness) until `stop` is canceled. If `limitation` returns
/// a message, such as that the disk is full, `/readyz` includes it.
pub async fn serve(
    listener: TcpListener,
    metrics: MetricsRenderer,
    ready: watch::Receiver<bool>,
    limitation: impl Fn() -> Option<String> + Clone + Send + Sync + 'static,
    stop: CancellationToken,
) -> Result<()> {
    let mut listener = tokio::net::TcpListener::from_std(listener).context("failed to set up the HTTP listener")?;
    let routes = Router::new()
        .route(
            "/metrics",
            get(move || async move { ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], metrics()) }),
        )
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(move || async move { readiness(*ready.borrow(), limitation()) }));
    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT).max_buf_size(MAX_BUFFER_BYTES);
    let mut connections = JoinSet::new();
    // Connections are not counted: stalled ones would then fail the probes, and get a healthy process restarted.
    while let Some((socket, _)) = stop.run_until_cancelled(Listener::accept(&mut listener)).await {
        while connections.try_join_next().is_some() {}
        connections.spawn(server.serve_connection(TokioIo::new(socket), TowerToHyperService::new(routes.clone())));
    }
    Ok(())
}

fn readiness(ready: bool, limitation: Option<String>) -> (StatusCode, String) {
    let (status, state) = if ready { (StatusCode::OK, "ready") } else { (StatusCode::SERVICE_UNAVAILABLE, "starting") };
    let suffix = limitation.map(|limitation| format!(", but {limitation}")).unwrap_or_default();
    (status, format!("{state}{suffix}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readiness_reports_limitation() {
        assert_eq!(readiness(true, None), (StatusCode::OK, "ready\n".into()));
        let full = readiness(true, Some("it accepts no writes: its disk is full".into()));
        assert_eq!(full, (StatusCode::OK, "ready, but it accepts no writes: its disk is full\n".into()));
        assert_eq!(readiness(false, None).0, StatusCode::SERVICE_UNAVAILABLE);
    }
}
