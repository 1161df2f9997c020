//! `CheckStream`: checks a window of numbers concurrently, and responds in request order.
//!
//! Its speed comes from batching: the requests that arrive while others are being evaluated are evaluated as one batch,
//! and their responses are sent together. For that reason this module decodes and encodes the stream itself
//! ([`requests`], [`responses`]), instead of using the general server, which handles one message at a time.
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

mod evaluate;
mod requests;
mod responses;
#[cfg(test)]
mod tests;

use std::error::Error;
use std::sync::Arc;

use dnc_api::grpc::status_with_reason;
use dnc_diagnostic::reason;
use dnc_meta_client::trace::RemoteParent;
use dnc_pipeline::{Rejection, Ticket};
use futures::stream::FuturesOrdered;
use futures::{FutureExt, Stream, StreamExt};
use hyper::body::{self, Bytes};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Request, Response};
use tokio::sync::{Semaphore, mpsc};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::GRPC_CONTENT_TYPE;

use self::evaluate::{evaluate, split_by_call_details};
pub use self::requests::MAX_MESSAGE_BYTES;
use self::requests::Requests;
use self::responses::{Batch, ResponseBody};
use super::status;
use crate::State;
use crate::serve::STREAM_WINDOW_BYTES;

/// The maximum count of numbers in flight on one stream.
const STREAM_WINDOW: usize = 256;

/// The part of the request path that follows the service name.
pub const METHOD: &str = "/CheckStream";

/// The headers for the compression in use and for the supported compressions.
const ENCODING: &str = "grpc-encoding";
const ACCEPT_ENCODING: &str = "grpc-accept-encoding";
/// No compression.
const IDENTITY: &str = "identity";

/// Handles a `CheckStream` call.
pub fn serve<B>(state: &State, ticket: &Ticket, request: Request<B>, parent: RemoteParent) -> Response<Body>
where
    B: body::Body<Data = Bytes, Error: Into<Box<dyn Error + Send + Sync>>> + Send + Unpin + 'static,
{
    let (head, body) = request.into_parts();
    if head.headers.get(ENCODING).is_some_and(|encoding| encoding != IDENTITY) {
        let mut rejection = status_with_reason(
            Status::unimplemented("compressed messages are not supported"),
            reason!("unsupported_encoding"),
        )
        .into_http();
        rejection.headers_mut().insert(ACCEPT_ENCODING, HeaderValue::from_static(IDENTITY));
        return rejection;
    }
    if let Err(error) = ticket.tenant() {
        return status(&error).into_http();
    }
    let mut response =
        Response::new(Body::new(spawn_responder(ticket.clone(), state.stop.clone(), Requests::new(body), parent)));
    response.headers_mut().insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
    response
}

/// Spawns a task that responds to the requests in order, until the stream ends, the client disconnects or the router
/// stops.
fn spawn_responder(
    ticket: Ticket,
    stop: CancellationToken,
    requests: impl Stream<Item = Result<requests::Request, Status>> + Send + Unpin + 'static,
    parent: RemoteParent,
) -> ResponseBody {
    // Each batch holds at least 1 window permit, so there are at most `STREAM_WINDOW` batches. The extra slot is for
    // the final status.
    let (sender, batches) = mpsc::channel(STREAM_WINDOW + 1);
    tokio::spawn(parent.scope(async move {
        let close_watcher = sender.clone();
        tokio::select! {
            () = pump(ticket, stop, requests, sender) => {}
            () = close_watcher.closed() => {}
        }
    }));
    ResponseBody::new(batches)
}

async fn pump(
    ticket: Ticket,
    stop: CancellationToken,
    mut requests: impl Stream<Item = Result<requests::Request, Status>> + Send + Unpin,
    sender: mpsc::Sender<Result<Batch, Status>>,
) {
    // The window counts numbers that are being evaluated or not yet sent, which bounds the work done for a slow reader.
    // The count of batches is not limited: allowing only 1 or 2 at a time, to make them larger, is no faster.
    let window = Arc::new(Semaphore::new(STREAM_WINDOW));
    let mut pending = FuturesOrdered::new();
    let mut end: Option<Result<(), Status>> = None;
    loop {
        // Read this only once. If permits were released between 2 reads, both `select!` branches that depend on it
        // would be disabled.
        let has_capacity = window.available_permits() > 0;
        // While the stream is not read, the HTTP/2 server buffers what the client sends.
        if !has_capacity && end.is_none() {
            end = ticket.reserve_memory(STREAM_WINDOW_BYTES as usize).err().map(|error| Err(status(&error)));
        }
        tokio::select! {
            // Send finished responses before reading more requests.
            biased;
            Some(batch) = pending.next() => {
                let batch = Result::<Batch, Rejection>::map_err(batch, |error| status(&error));
                let is_rejected = batch.is_err();
                if sender.send(batch).await.is_err() || is_rejected {
                    return;
                }
            }
            first = requests.next(), if end.is_none() && has_capacity => {
                let mut batch = Vec::new();
                end = fill_batch(first, &mut requests, &mut batch, window.available_permits());
                // A batch is evaluated for a single brand, campaign and call profile.
                for batch in split_by_call_details(batch) {
                    let permits = u32::try_from(batch.len()).ok().and_then(|n| window.clone().try_acquire_many_owned(n).ok());
                    let permits = permits.expect("the batch fits the window, and only this task takes permits");
                    let evaluation = evaluate(&ticket, batch);
                    pending.push_back(evaluation.map(|responses| Ok(Batch { responses: responses?, permits })));
                }
            }
            _ = window.acquire(), if end.is_none() && !has_capacity => {}
            () = stop.cancelled(), if end.is_none() => {
                end = Some(Err(status_with_reason(Status::unavailable("this router is shutting down"), reason!("shutting_down"))));
            }
            else => break,
        }
    }
    let end = end.and_then(Result::err).unwrap_or_else(|| Status::ok(""));
    // The client may have disconnected.
    let _ = sender.send(Err(end)).await;
}

/// Adds `first` and any requests that are already available to `batch`, up to `capacity`. Returns the stream's result
/// if it has ended.
fn fill_batch(
    first: Option<Result<requests::Request, Status>>,
    requests: &mut (impl Stream<Item = Result<requests::Request, Status>> + Unpin),
    batch: &mut Vec<requests::Request>,
    capacity: usize,
) -> Option<Result<(), Status>> {
    let mut next = first;
    loop {
        match next {
            None => return Some(Ok(())),
            Some(Err(error)) => return Some(Err(error)),
            Some(Ok(request)) => batch.push(request),
        }
        if batch.len() == capacity {
            return None;
        }
        match requests.next().now_or_never() {
            Some(available) => next = available,
            None => return None,
        }
    }
}
