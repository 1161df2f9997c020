//! Limits on a gRPC request body, enforced before any message is decoded: size, item counts, memory and idle time.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use dnc_api::grpc::coded;
use dnc_core::failure::Invalid;
use dnc_diagnostic::reason;
use dnc_pipeline::{Ticket, memory_cost};
use dnc_proto::endpoint::{Access, Endpoint, Weight};
use dnc_proto::shape::{self, ItemCount};
use dnc_shortcut::framing::{self, BadMessage, PREFIX};
use hyper::body::{Body, Bytes, Frame, Incoming};
use tokio::time::{Instant, Sleep, sleep};
use tokio_util::bytes::BytesMut;
use tonic::Status;

use super::{MAX_REQUEST_BYTES, status, stream};

/// The largest message of an ordinary method, and of one that needs no key.
const MAX_ORDINARY_BYTES: usize = 4 << 20;
const MAX_OPEN_BYTES: usize = 64 << 10;
/// How long a client may send nothing: in a stream of a guarded method, and otherwise.
const STREAM_IDLE: Duration = Duration::from_secs(3_600);
const IDLE: Duration = Duration::from_secs(30);
/// A probe takes no slot, so only this limits how many of them can stall.
const PROBE_IDLE: Duration = Duration::from_secs(1);

/// A request body that yields only whole messages that are within their method's limits.
pub struct GuardedBody {
    body: Incoming,
    ticket: Ticket,
    endpoint: &'static Endpoint,
    /// Received, and not yielded yet.
    received: Bytes,
    idle: Option<Pin<Box<Sleep>>>,
    is_waiting: bool,
}

impl GuardedBody {
    pub fn new(body: Incoming, ticket: Ticket, endpoint: &'static Endpoint) -> Self {
        Self { body, ticket, endpoint, received: Bytes::new(), idle: None, is_waiting: false }
    }

    fn is_check_stream(&self) -> bool {
        self.endpoint.is_upload && self.endpoint.weight == Weight::Check
    }

    fn max_bytes(&self) -> usize {
        match self.endpoint {
            Endpoint { access: Access::Open, .. } => MAX_OPEN_BYTES,
            _ if self.is_check_stream() => stream::MAX_REQUEST,
            Endpoint { is_upload: true, .. } | Endpoint { weight: Weight::Heavy | Weight::Check, .. } => {
                MAX_REQUEST_BYTES
            }
            _ => MAX_ORDINARY_BYTES,
        }
    }

    /// The length of the valid messages at the start of what was received. An error comes only after the messages before it.
    #[allow(clippy::result_large_err)] // tonic's own error type.
    fn valid_bytes(&self) -> Result<usize, Status> {
        let (mut end, max) = (0, self.max_bytes());
        loop {
            match self.check_message(&self.received[end..], max) {
                Ok(Some(length)) => end += PREFIX + length,
                Err(why) if end == 0 => return Err(why),
                Ok(None) | Err(_) => return Ok(end),
            }
        }
    }

    /// The length of the first message; `None` if it is incomplete.
    #[allow(clippy::result_large_err)] // tonic's own error type.
    fn check_message(&self, bytes: &[u8], max: usize) -> Result<Option<usize>, Status> {
        let mut items = ItemCount::default();
        let (length, is_whole) = match framing::first(bytes, max) {
            Ok(message) => {
                self.endpoint.request.count(message, &mut items).map_err(|why| match why {
                    shape::BadMessage::TooManyItems(field, max) => {
                        status(&Invalid::new(field, format!("must have at most {max} items")))
                    }
                    shape::BadMessage::Malformed => status(&BadMessage::Malformed),
                })?;
                (message.len(), true)
            }
            Err(BadMessage::Missing) => (declared_length(bytes), false),
            Err(BadMessage::TooLong(max)) if !self.is_check_stream() => {
                return Err(coded(
                    Status::out_of_range(format!("the message is larger than this method's limit of {max} bytes")),
                    reason!("body_too_large"),
                ));
            }
            Err(why) => return Err(status(&why)),
        };
        self.ticket.reserve_memory(memory_cost(length, items)).map_err(|why| status(&why))?;
        Ok(is_whole.then_some(length))
    }

    fn append(&mut self, more: Bytes) {
        let before = std::mem::take(&mut self.received);
        if before.is_empty() {
            self.received = more;
            return;
        }
        let mut both = before.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&*shared));
        // The declared length is validated and reserved by now.
        both.reserve((PREFIX + declared_length(&both)).saturating_sub(both.len()));
        both.extend_from_slice(&more);
        self.received = both.freeze();
    }

    fn poll_idle(&mut self, context: &mut Context<'_>) -> Poll<Status> {
        let limit = match self.endpoint {
            Endpoint { weight: Weight::Probe, .. } => PROBE_IDLE,
            Endpoint { is_upload: true, access: Access::Guarded(..), .. } => STREAM_IDLE,
            _ => IDLE,
        };
        let idle = self.idle.get_or_insert_with(|| Box::pin(sleep(limit)));
        if !std::mem::replace(&mut self.is_waiting, true) {
            idle.as_mut().reset(Instant::now() + limit);
        }
        ready!(idle.as_mut().poll(context));
        Poll::Ready(coded(
            Status::unavailable(format!("the client sent nothing for {} seconds; start a new call", limit.as_secs())),
            reason!("timed_out"),
        ))
    }
}

impl Body for GuardedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            let valid = self.valid_bytes()?;
            if valid > 0 {
                return Poll::Ready(Some(Ok(Frame::data(self.received.split_to(valid)))));
            }
            let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context) else {
                return self.poll_idle(context).map(|why| Some(Err(why)));
            };
            self.is_waiting = false;
            match frame {
                // A client's trailers mean nothing.
                Some(Ok(frame)) => self.append(frame.into_data().unwrap_or_default()),
                Some(Err(why)) => return Poll::Ready(Some(Err(Status::from_error(why.into())))),
                None if self.received.is_empty() => return Poll::Ready(None),
                None => return Poll::Ready(Some(Err(status(&BadMessage::Missing)))),
            }
        }
    }
}

/// The length in a message's prefix; 0 if the prefix is incomplete.
fn declared_length(bytes: &[u8]) -> usize {
    bytes.first_chunk::<PREFIX>().map_or(0, |&[_, a, b, c, d]| u32::from_be_bytes([a, b, c, d]) as usize)
}
