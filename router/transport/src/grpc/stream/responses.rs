//! The response body of a `CheckStream` call.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use dnc_api::grpc::status_with_reason;
use dnc_diagnostic::reason;
use hyper::HeaderMap;
use hyper::body::{Body, Bytes, Frame};
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tonic::Status;

/// The encoded responses to requests that were evaluated together.
pub(super) struct Batch {
    pub responses: Bytes,
    /// The batch's share of the stream's window of in-flight numbers, held until it is sent.
    pub permits: OwnedSemaphorePermit,
}

/// Streams the batches to the client. Dropping it cancels the stream's checks.
pub(super) struct ResponseBody {
    batches: mpsc::Receiver<Result<Batch, Status>>,
    /// The permits of the batch that is being sent.
    sending: Option<OwnedSemaphorePermit>,
    is_finished: bool,
}

// === impl ResponseBody ===

impl ResponseBody {
    /// The channel yields batches and then the final status, as an `Err` even if it is OK.
    pub fn new(batches: mpsc::Receiver<Result<Batch, Status>>) -> Self {
        Self { batches, sending: None, is_finished: false }
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        // The connection buffers little, and polls only when it has capacity, so the previous batch counts as sent.
        self.sending = None;
        if self.is_finished {
            return Poll::Ready(None);
        }
        let status = match ready!(self.batches.poll_recv(context)) {
            Some(Ok(Batch { responses, permits })) => {
                self.sending = Some(permits);
                return Poll::Ready(Some(Ok(Frame::data(responses))));
            }
            Some(Err(status)) => status,
            // The client may be missing responses, so the status must not be OK.
            None => status_with_reason(Status::internal("the check stream ended unexpectedly"), reason!("internal")),
        };
        self.is_finished = true;
        let mut trailers = HeaderMap::new();
        status.add_header(&mut trailers).expect("the status message is percent-encoded");
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }
}
