//! Tracks which streams of a connection the fast path serves, and which are forwarded to the HTTP/2 server.

use std::collections::BTreeMap;

use tokio::sync::{Semaphore, SemaphorePermit};

use super::call::{Call, CallMetadata, Method};
use crate::framing::MessageError;

/// The most concurrent fast-path streams. The server allows the same number of its own.
const MAX_FAST_STREAMS: usize = 1_024;
/// The most partially received packed (bulk) checks. The fast path buffers them before admission control, whereas the
/// server admits a request first.
const MAX_PARTIAL_PACKED: usize = 8;

/// The total bytes that unauthenticated gRPC calls may buffer, across all connections. Further calls go to the general
/// server.
static BUFFER_BUDGET: Semaphore = Semaphore::const_new(128 << 20);
/// The most bytes of a call's metadata.
const MAX_METADATA_BYTES: usize = 16 << 10;

/// The open streams of a connection. A stream that is in neither map is closed or was never opened.
#[derive(Default)]
pub struct Streams {
    /// The highest stream ID that the client has opened.
    pub last_id: u32,
    /// The server's streams, each with the count of small frames that were forwarded since the server last wrote to it.
    pub forwarded: BTreeMap<u32, usize>,
    /// The fast-path streams, from their headers until their response is sent.
    pub fast: BTreeMap<u32, FastStream>,
    /// The calls that the handler is processing, including those that the client has canceled.
    pub in_flight: usize,
    /// The client's HPACK settings are supported only by the server, so all new streams are forwarded.
    pub forward_all: bool,
}

/// A stream that the fast path serves.
pub struct FastStream {
    /// The request so far; `None` once it is complete.
    partial: Option<PartialRequest>,
    /// The stream's flow-control window relative to the initial one: window updates minus bytes sent.
    pub window_delta: i64,
}

struct PartialRequest {
    method: Method,
    metadata: CallMetadata,
    /// `None` once the body has exceeded the size limit.
    body: Option<Vec<u8>>,
    _buffer: SemaphorePermit<'static>,
}

// === impl Streams ===

impl Streams {
    /// Whether the fast path can accept another call of this method.
    pub fn can_accept(&self, method: Method) -> bool {
        let is_partial_packed =
            |fast: &&FastStream| fast.partial.as_ref().is_some_and(|call| call.method == Method::Packed);
        self.fast.len().max(self.in_flight) < MAX_FAST_STREAMS
            && !self.forward_all
            && (method != Method::Packed || self.fast.values().filter(is_partial_packed).count() < MAX_PARTIAL_PACKED)
    }
}

// === impl FastStream ===

impl FastStream {
    /// Opens a stream after its headers. Returns `None` if no buffer is free for its message.
    pub fn new(method: Method, metadata: CallMetadata) -> Option<FastStream> {
        let buffer = BUFFER_BUDGET.try_acquire_many((method.max_message_bytes() + MAX_METADATA_BYTES) as u32).ok()?;
        Some(FastStream {
            partial: Some(PartialRequest { method, metadata, body: Some(Vec::new()), _buffer: buffer }),
            window_delta: 0,
        })
    }

    /// Whether the client has ended its side of the stream.
    pub fn has_ended(&self) -> bool {
        self.partial.is_none()
    }

    /// Adds request data. Returns the call once it is complete or too long.
    pub fn receive(&mut self, stream: u32, bytes: &[u8], is_last: bool) -> Option<Call> {
        let PartialRequest { method, metadata, body, .. } = self.partial.as_mut()?;
        let (method, max) = (*method, method.max_message_bytes());
        let request = match body {
            // The request was already rejected.
            None => None,
            Some(buffered) if buffered.len() + bytes.len() > max => {
                *body = None;
                Some(Err(MessageError::TooLong(max)))
            }
            // Many requests arrive in one frame, and are decoded without a copy.
            Some(buffered) if buffered.is_empty() && is_last => Some(method.decode_request(bytes)),
            Some(buffered) => {
                buffered.extend_from_slice(bytes);
                is_last.then(|| method.decode_request(buffered))
            }
        };
        let call = request.map(|request| Call { stream, method, metadata: std::mem::take(metadata), request });
        self.partial.take_if(|_| is_last);
        call
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::call::Request;

    #[test]
    fn call_completes_at_end_of_stream() {
        let request = Ok(Request::Check(dnc_proto::v1::CheckRequest::default()));
        let mut whole = FastStream::new(Method::Check, CallMetadata::default()).expect("a buffer");
        assert_eq!(whole.receive(1, &[0; 5], /* is_last */ true).map(|call| call.request), Some(request.clone()));
        assert!(whole.has_ended());
        let mut split = FastStream::new(Method::Check, CallMetadata::default()).expect("a buffer");
        assert!(split.receive(1, &[0; 3], /* is_last */ false).is_none());
        assert!(split.receive(1, &[0; 2], /* is_last */ false).is_none());
        assert!(!split.has_ended());
        assert_eq!(split.receive(1, &[], /* is_last */ true).map(|call| call.request), Some(request));
    }

    #[test]
    fn packed_limit_counts_only_partial_requests() {
        let mut streams = Streams::default();
        for stream in 0..MAX_PARTIAL_PACKED as u32 {
            assert!(streams.can_accept(Method::Packed));
            streams.fast.insert(stream, FastStream::new(Method::Packed, CallMetadata::default()).expect("a buffer"));
        }
        assert!(!streams.can_accept(Method::Packed) && streams.can_accept(Method::Check));
        streams.fast.get_mut(&0).expect("the stream is open").receive(0, &[], /* is_last */ true);
        assert!(streams.can_accept(Method::Packed));
    }

    #[test]
    fn oversized_call_is_rejected_once_and_not_buffered() {
        let max = Method::Check.max_message_bytes();
        let mut long = FastStream::new(Method::Check, CallMetadata::default()).expect("a buffer");
        let is_rejected = |call: Option<Call>| call.map(|call| call.request) == Some(Err(MessageError::TooLong(max)));
        assert!(long.receive(1, &vec![0; max], /* is_last */ false).is_none());
        assert!(is_rejected(long.receive(1, &[0; 1], /* is_last */ false)));
        assert!(long.receive(1, &[0; 9], /* is_last */ false).is_none());
        assert!(!long.has_ended());
        assert!(long.receive(1, &[0; 9], /* is_last */ true).is_none());
        assert!(long.has_ended());
    }
}
