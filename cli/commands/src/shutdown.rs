//! Graceful shutdown on a signal, with a timeout.

use std::future::Future;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

/// How long a process may take to stop after a shutdown is requested.
pub const GRACE_PERIOD: Duration = Duration::from_secs(10);

/// The exit code after a second signal. Shells report the same code for a program killed by Ctrl-C.
const EXIT_INTERRUPTED: i32 = 130;

/// Returns a token that SIGTERM and SIGINT cancel. A second signal exits the process immediately.
pub fn on_signals() -> Result<CancellationToken> {
    let mut terminate = signal(SignalKind::terminate()).context("failed to listen for SIGTERM")?;
    let mut interrupt = signal(SignalKind::interrupt()).context("failed to listen for SIGINT")?;
    let stop = CancellationToken::new();
    let token = stop.clone();
    tokio::spawn(async move {
        let name = next_signal(&mut terminate, &mut interrupt).await;
        info!(signal = name, limit_s = GRACE_PERIOD.as_secs(), "stopping");
        token.cancel();
        let name = next_signal(&mut terminate, &mut interrupt).await;
        warn!(signal = name, "second signal received, exiting immediately");
        exit_immediately();
    });
    Ok(stop)
}

/// Runs `work` to completion. Once `stop` is canceled, it must finish within [`GRACE_PERIOD`].
pub async fn with_grace_period<T>(stop: &CancellationToken, work: impl Future<Output = Result<T>>) -> Result<T> {
    timeout_after_stop(GRACE_PERIOD, stop, work).await
}

async fn timeout_after_stop<T>(
    timeout: Duration,
    stop: &CancellationToken,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    tokio::pin!(work);
    tokio::select! {
        result = &mut work => return result,
        () = stop.cancelled() => {}
    }
    match tokio::time::timeout(timeout, work).await {
        Ok(result) => result,
        Err(_) => Err(anyhow!("graceful shutdown timed out after {timeout:?}")),
    }
}

async fn next_signal(terminate: &mut Signal, interrupt: &mut Signal) -> &'static str {
    tokio::select! {
        _ = terminate.recv() => "SIGTERM",
        _ = interrupt.recv() => "SIGINT",
    }
}

/// Exits without a graceful shutdown. The operator has signaled twice, and no acknowledged write depends on a clean
/// exit.
#[allow(clippy::disallowed_methods)]
fn exit_immediately() -> ! {
    std::process::exit(EXIT_INTERRUPTED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn stuck_work_is_aborted_after_the_timeout() {
        let stop = CancellationToken::new();
        stop.cancel();
        let result: Result<()> = timeout_after_stop(Duration::from_millis(1), &stop, std::future::pending()).await;
        assert!(result.is_err());
    }

    #[tokio::test]
    async fn completed_work_returns_its_result() {
        let stop = CancellationToken::new();
        assert_eq!(with_grace_period(&stop, async { Ok(7) }).await.unwrap(), 7);
    }
}
