//! Requests about thousands of entries. One step of such a request takes milliseconds, and the runtime has no more threads than
//! cores: checks would wait behind it. So its thread first hands its other tasks over.

use std::pin::Pin;
use std::task::{Context, Poll};

use dnc_meta_client::{heavy_step, heavy_steps};
use hyper::Response;
use hyper::body::{Body, Frame, SizeHint};

/// The body of an answer: it is encoded only when it is sent.
pub struct HeavyBody<B>(B);

/// Has such a request answered.
pub async fn answer<B, E>(work: impl Future<Output = Result<Response<B>, E>>) -> Result<Response<HeavyBody<B>>, E> {
    Ok(heavy_steps(work).await?.map(HeavyBody))
}

// === impl HeavyBody ===

impl<B: Body + Unpin> Body for HeavyBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        heavy_step(|| Pin::new(&mut self.0).poll_frame(context))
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

    /// Keeps its thread until another task has run, and says whether one did.
    fn others_ran() -> bool {
        let (ran, heard) = mpsc::sync_channel(1);
        tokio::spawn(async move { ran.send(()) });
        heard.recv_timeout(Duration::from_secs(10)).is_ok()
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_go_on_while_a_heavy_request_is_worked_on_and_while_its_answer_is_encoded() {
        let request = answer(async {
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
        assert_eq!(sent.await.expect("no panic").expect("whole"), "true");
    }
}
