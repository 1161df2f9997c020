//! Runs CPU-heavy requests, which involve thousands of entries, without delaying checks.
//!
//! One poll of such a request takes milliseconds, and the runtime has only one thread per core, so checks would queue
//! behind it. The thread therefore hands its other tasks to another thread first.

use std::pin::Pin;
use std::task::{Context, Poll};

use dnc_meta_client::{run_blocking_bounded, run_blocking_future};
use hyper::Response;
use hyper::body::{Body, Frame, SizeHint};

/// A response body that is also polled as heavy work, because it is encoded only when it is sent.
pub struct HeavyBody<B>(B);

/// Runs the handler of a heavy request, and wraps its response body.
pub async fn run<B, E>(work: impl Future<Output = Result<Response<B>, E>>) -> Result<Response<HeavyBody<B>>, E> {
    Ok(run_blocking_future(work).await?.map(HeavyBody))
}

// === impl HeavyBody ===

impl<B: Body + Unpin> Body for HeavyBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        run_blocking_bounded(|| Pin::new(&mut self.0).poll_frame(context))
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.0.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::mpsc;
    use std::time::Duration;

    use axum::body::to_bytes;

    use super::*;

    /// Blocks the thread until another task has run. Returns `false` on timeout.
    fn others_ran() -> bool {
        let (sender, receiver) = mpsc::sync_channel(1);
        tokio::spawn(async move { sender.send(()) });
        receiver.recv_timeout(Duration::from_secs(10)).is_ok()
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_run_during_heavy_handler_and_encoding() {
        let request = run(async {
            assert!(others_ran());
            let encoded = futures::stream::once(async { Ok::<_, Infallible>(others_ran().to_string()) });
            Ok::<_, Infallible>(Response::new(axum::body::Body::from_stream(encoded)))
        });
        let sent = tokio::spawn(async {
            let Ok(response) = request.await;
            // Back on a thread that has other tasks.
            tokio::task::yield_now().await;
            to_bytes(axum::body::Body::new(response.into_body()), 16).await
        });
        assert_eq!(sent.await.expect("no panic").expect("a complete body"), "true");
    }
}
