//! The answers of a stream, on their way out.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use dnc_api::grpc::coded;
use dnc_diagnostic::reason;
use hyper::HeaderMap;
use hyper::body::{Body, Bytes, Frame};
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tonic::Status;

/// Answers that were judged together, as they are sent.
pub(super) struct Batch {
    pub answers: Bytes,
    /// Their room in the window, until they have left.
    pub room: OwnedSemaphorePermit,
}

/// The body that holds them. Dropping it ends the checking.
pub(super) struct Answers {
    batches: mpsc::Receiver<Result<Batch, Status>>,
    /// Room of the batch that is leaving.
    leaving: Option<OwnedSemaphorePermit>,
    is_over: bool,
}

// === impl Answers ===

impl Answers {
    /// Those that come out here, and the status behind them.
    pub fn new(batches: mpsc::Receiver<Result<Batch, Status>>) -> Self {
        Self { batches, leaving: None, is_over: false }
    }
}

impl Body for Answers {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        // The connection asks for more once it has room for it, and keeps little of what it took.
        self.leaving = None;
        if self.is_over {
            return Poll::Ready(None);
        }
        let end = match ready!(self.batches.poll_recv(context)) {
            Some(Ok(Batch { answers, room })) => {
                self.leaving = Some(room);
                return Poll::Ready(Some(Ok(Frame::data(answers))));
            }
            Some(Err(end)) => end,
            // Whoever has no answer to a number must not take this for a good end.
            None => coded(Status::internal("the check stream ended unexpectedly"), reason!("internal")),
        };
        self.is_over = true;
        let mut trailers = HeaderMap::new();
        end.add_header(&mut trailers).expect("its text is encoded");
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }
}
