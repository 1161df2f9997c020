//! `CheckStream`: answers in request order, with a window of numbers being checked at once.
//!
//! What makes it fast is that numbers that wait together are judged together: whatever has arrived
//! while others are being judged goes down as one batch, and comes back as one. So it is read and written
//! here ([`requests`], [`answers`]), and not message by message by the general server.

mod answers;
mod judge;
mod requests;
#[cfg(test)]
mod tests;

use std::error::Error;
use std::sync::Arc;

use dnc_api::grpc::coded;
use dnc_diagnostic::reason;
use dnc_meta_client::trace::Parent;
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

use self::answers::{Answers, Batch};
use self::judge::{by_call, judge};
pub use self::requests::MAX_REQUEST;
use self::requests::Requests;
use super::status;
use crate::State;
use crate::serve::STREAM_BYTES;

/// Numbers of one stream that are being checked at once.
const STREAM_WINDOW: usize = 256;

/// The method's name.
pub const METHOD: &str = "/CheckStream";

/// The header that says how messages are compressed, and the one that says how they may be.
const ENCODING: &str = "grpc-encoding";
const ACCEPT_ENCODING: &str = "grpc-accept-encoding";
/// Not at all.
const IDENTITY: &str = "identity";

/// Answers a call.
pub fn serve<B>(state: &State, ticket: &Ticket, request: Request<B>, parent: Parent) -> Response<Body>
where
    B: body::Body<Data = Bytes, Error: Into<Box<dyn Error + Send + Sync>>> + Send + Unpin + 'static,
{
    let (head, body) = request.into_parts();
    if head.headers.get(ENCODING).is_some_and(|encoding| encoding != IDENTITY) {
        let mut refused =
            coded(Status::unimplemented("compressed messages are not supported"), reason!("unsupported_encoding"))
                .into_http();
        refused.headers_mut().insert(ACCEPT_ENCODING, HeaderValue::from_static(IDENTITY));
        return refused;
    }
    if let Err(why) = ticket.tenant() {
        return status(&why).into_http();
    }
    let mut response =
        Response::new(Body::new(answers(ticket.clone(), state.stop.clone(), Requests::new(body), parent)));
    response.headers_mut().insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
    response
}

/// Answers the requests of a stream, in their order, until it ends, the caller leaves or the router stops.
fn answers(
    ticket: Ticket,
    stop: CancellationToken,
    requests: impl Stream<Item = Result<requests::Request, Status>> + Send + Unpin + 'static,
    parent: Parent,
) -> Answers {
    // Each batch holds room for one answer at least, so there are never more of them; and one place for how the stream ends.
    let (sender, batches) = mpsc::channel(STREAM_WINDOW + 1);
    tokio::spawn(parent.around(async move {
        let gone = sender.clone();
        tokio::select! {
            () = pump(ticket, stop, requests, sender) => {}
            () = gone.closed() => {}
        }
    }));
    Answers::new(batches)
}

async fn pump(
    ticket: Ticket,
    stop: CancellationToken,
    mut requests: impl Stream<Item = Result<requests::Request, Status>> + Send + Unpin,
    sender: mpsc::Sender<Result<Batch, Status>>,
) {
    // Of what is being judged and of what has not left yet: a caller that reads slowly is not worked for beyond it.
    // How many batches that makes is not limited: one or two at a time, so that they grow, are not faster.
    let window = Arc::new(Semaphore::new(STREAM_WINDOW));
    let mut pending = FuturesOrdered::new();
    let mut end: Option<Result<(), Status>> = None;
    loop {
        // Looked at once: the window may get room between two looks, and then nothing would be waited for.
        let has_room = window.available_permits() > 0;
        // While the stream is not read, the HTTP/2 server buffers what the client sends.
        if !has_room && end.is_none() {
            end = ticket.reserve_memory(STREAM_BYTES as usize).err().map(|why| Err(status(&why)));
        }
        tokio::select! {
            // Answers first: what is done leaves before more is taken in.
            biased;
            Some(batch) = pending.next() => {
                let batch = Result::<Batch, Rejection>::map_err(batch, |why| status(&why));
                let is_rejected = batch.is_err();
                if sender.send(batch).await.is_err() || is_rejected {
                    return;
                }
            }
            first = requests.next(), if end.is_none() && has_room => {
                let mut batch = Vec::new();
                end = gather(first, &mut requests, &mut batch, window.available_permits());
                // Numbers of one batch are judged for one call's brand and campaign.
                for batch in by_call(batch) {
                    let room = u32::try_from(batch.len()).ok().and_then(|n| window.clone().try_acquire_many_owned(n).ok());
                    let room = room.expect("no more is gathered than has room, and nobody else takes any");
                    let judged = judge(&ticket, batch);
                    pending.push_back(judged.map(|answers| Ok(Batch { answers: answers?, room })));
                }
            }
            _ = window.acquire(), if end.is_none() && !has_room => {}
            () = stop.cancelled(), if end.is_none() => {
                end = Some(Err(coded(Status::unavailable("this router is shutting down"), reason!("shutting_down"))));
            }
            else => break,
        }
    }
    let end = end.and_then(Result::err).unwrap_or_else(|| Status::ok(""));
    // The caller may have left; then nobody misses it.
    let _ = sender.send(Err(end)).await;
}

/// Takes a request and all that have arrived behind it, as many as fit; says if and how the stream ended.
fn gather(
    first: Option<Result<requests::Request, Status>>,
    requests: &mut (impl Stream<Item = Result<requests::Request, Status>> + Unpin),
    batch: &mut Vec<requests::Request>,
    room: usize,
) -> Option<Result<(), Status>> {
    let mut next = first;
    loop {
        match next {
            None => return Some(Ok(())),
            Some(Err(why)) => return Some(Err(why)),
            Some(Ok(request)) => batch.push(request),
        }
        if batch.len() == room {
            return None;
        }
        match requests.next().now_or_never() {
            Some(arrived) => next = arrived,
            None => return None,
        }
    }
}
