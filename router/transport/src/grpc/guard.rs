//! Limits on a gRPC request body, enforced before any message is decoded: size, item counts, memory and idle time.
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use dnc_api::grpc::status_with_reason;
use dnc_core::base::failure::InvalidField;
use dnc_diagnostic::reason;
use dnc_pipeline::{Ticket, memory_cost};
use dnc_proto::endpoint::{Access, Endpoint, Weight};
use dnc_proto::shape::{self, ItemCount};
use dnc_shortcut::framing::{self, MessageError, PREFIX_LEN};
use hyper::body::{Body, Bytes, Frame, Incoming};
use tokio::time::{Instant, Sleep, sleep};
use tokio_util::bytes::BytesMut;
use tonic::Status;

use super::{MAX_REQUEST_BYTES, status, stream};

/// The message size limit for ordinary methods.
const MAX_ORDINARY_BYTES: usize = 4 << 20;
/// The message size limit for methods that need no API key.
const MAX_UNAUTHENTICATED_BYTES: usize = 64 << 10;
/// Applies to the client streams of authenticated methods.
const STREAM_IDLE_TIMEOUT: Duration = Duration::from_secs(3_600);
/// Applies to all other requests.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// A health probe takes no admission slot, so only this timeout limits how many probes can be stalled.
const PROBE_IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// A request body that yields only whole messages that are within their method's limits.
pub struct GuardedBody {
    body: Incoming,
    ticket: Ticket,
    endpoint: &'static Endpoint,
    /// Received, and not yielded yet.
    received: Bytes,
    idle_timer: Option<Pin<Box<Sleep>>>,
    is_waiting: bool,
}

impl GuardedBody {
    pub fn new(body: Incoming, ticket: Ticket, endpoint: &'static Endpoint) -> Self {
        Self { body, ticket, endpoint, received: Bytes::new(), idle_timer: None, is_waiting: false }
    }

    fn is_check_stream(&self) -> bool {
        self.endpoint.is_upload && self.endpoint.weight == Weight::Check
    }

    fn max_bytes(&self) -> usize {
        match self.endpoint {
            Endpoint { access: Access::Open, .. } => MAX_UNAUTHENTICATED_BYTES,
            _ if self.is_check_stream() => stream::MAX_MESSAGE_BYTES,
            Endpoint { is_upload: true, .. } | Endpoint { weight: Weight::Heavy | Weight::Check, .. } => {
                MAX_REQUEST_BYTES
            }
            _ => MAX_ORDINARY_BYTES,
        }
    }

    /// The total length of the valid messages at the start of the buffer. An error is returned only after the messages
    /// before it have been yielded.
    #[allow(clippy::result_large_err)] // tonic's own error type.
    fn valid_bytes(&self) -> Result<usize, Status> {
        let (mut end, max) = (0, self.max_bytes());
        loop {
            match self.check_message(&self.received[end..], max) {
                Ok(Some(length)) => end += PREFIX_LEN + length,
                Err(error) if end == 0 => return Err(error),
                Ok(None) | Err(_) => return Ok(end),
            }
        }
    }

    /// The length of the first message; `None` if it is incomplete.
    #[allow(clippy::result_large_err)] // tonic's own error type.
    fn check_message(&self, bytes: &[u8], max: usize) -> Result<Option<usize>, Status> {
        let mut items = ItemCount::default();
        let (length, is_complete) = match framing::first_message(bytes, max) {
            Ok(message) => {
                self.endpoint.request.count(message, &mut items).map_err(|error| match error {
                    shape::BadMessage::TooManyItems(field, max) => {
                        status(&InvalidField::new(field, format!("must have at most {max} items")))
                    }
                    shape::BadMessage::Malformed => status(&MessageError::Malformed),
                })?;
                (message.len(), true)
            }
            Err(MessageError::Missing) => (declared_length(bytes), false),
            Err(MessageError::TooLong(max)) if !self.is_check_stream() => {
                return Err(status_with_reason(
                    Status::out_of_range(format!("the message is larger than this method's limit of {max} bytes")),
                    reason!("body_too_large"),
                ));
            }
            Err(error) => return Err(status(&error)),
        };
        self.ticket.reserve_memory(memory_cost(length, items)).map_err(|error| status(&error))?;
        Ok(is_complete.then_some(length))
    }

    fn append(&mut self, chunk: Bytes) {
        let buffered = std::mem::take(&mut self.received);
        if buffered.is_empty() {
            self.received = chunk;
            return;
        }
        let mut combined = buffered.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&*shared));
        // By now, the declared length has been validated, and memory has been reserved for it.
        combined.reserve((PREFIX_LEN + declared_length(&combined)).saturating_sub(combined.len()));
        combined.extend_from_slice(&chunk);
        self.received = combined.freeze();
    }

    fn poll_idle(&mut self, context: &mut Context<'_>) -> Poll<Status> {
        let timeout = match self.endpoint {
            Endpoint { weight: Weight::Probe, .. } => PROBE_IDLE_TIMEOUT,
            Endpoint { is_upload: true, access: Access::Guarded(..), .. } => STREAM_IDLE_TIMEOUT,
            _ => IDLE_TIMEOUT,
        };
        let idle_timer = self.idle_timer.get_or_insert_with(|| Box::pin(sleep(timeout)));
        if !std::mem::replace(&mut self.is_waiting, true) {
            idle_timer.as_mut().reset(Instant::now() + timeout);
        }
        ready!(idle_timer.as_mut().poll(context));
        Poll::Ready(status_with_reason(
            Status::unavailable(format!("the client sent nothing for {} seconds; start a new call", timeout.as_secs())),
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
                return self.poll_idle(context).map(|error| Some(Err(error)));
            };
            self.is_waiting = false;
            match frame {
                // Client trailers are ignored.
                Some(Ok(frame)) => self.append(frame.into_data().unwrap_or_default()),
                Some(Err(error)) => return Poll::Ready(Some(Err(Status::from_error(error.into())))),
                None if self.received.is_empty() => return Poll::Ready(None),
                None => return Poll::Ready(Some(Err(status(&MessageError::Missing)))),
            }
        }
    }
}

/// The length in a message's prefix; 0 if the prefix is incomplete.
fn declared_length(bytes: &[u8]) -> usize {
    bytes.first_chunk::<PREFIX_LEN>().map_or(0, |&[_, a, b, c, d]| u32::from_be_bytes([a, b, c, d]) as usize)
}
