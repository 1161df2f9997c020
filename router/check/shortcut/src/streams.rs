//! Which streams of a connection are whose.

use std::collections::BTreeMap;

use tokio::sync::{Semaphore, SemaphorePermit};

use super::call::{Call, CallMetadata, Method};
use crate::framing::BadMessage;

/// Streams that are answered here at a time. The server has as many of its own.
const MAX_OURS: usize = 1_024;
/// Packed bulks of which something is still to come, at a time. What a caller has sent of them is held before anybody knows whether the
/// router has a place for them; the server asks for that first.
const MAX_ARRIVING_BULKS: usize = 8;

/// The bytes that calls may buffer on all connections before they are authenticated. Further calls go to the general server.
static BUFFERS: Semaphore = Semaphore::const_new(128 << 20);
/// The most bytes of a call's metadata.
const METADATA_BYTES: usize = 16 << 10;

/// The streams of a connection. One that is in neither set has ended, or was never there.
#[derive(Default)]
pub struct Streams {
    /// The last one that the caller opened.
    pub last: u32,
    /// Open at the server behind this, each with the small frames that it got since the server said something on it.
    pub theirs: BTreeMap<u32, usize>,
    /// Answered here: from their headers until their answer has left.
    pub ours: BTreeMap<u32, Ours>,
    /// Calls that are being judged, with those that were taken back meanwhile.
    pub judging: usize,
    /// The caller wants its headers in a way that only the server keeps to: it answers all that comes from now on.
    pub are_all_theirs: bool,
}

/// A stream that is answered here.
pub struct Ours {
    /// What is there of the request; none once it is whole.
    arriving: Option<Arriving>,
    /// What the caller takes beyond what it takes on every stream, less what it was sent. Bytes.
    pub room: i64,
}

/// A request of which something is still to come.
struct Arriving {
    method: Method,
    metadata: CallMetadata,
    /// None of it is kept any more if it was too long.
    body: Option<Vec<u8>>,
    _buffer: SemaphorePermit<'static>,
}

// === impl Streams ===

impl Streams {
    /// Whether one more call of this method may be answered here.
    pub fn has_room(&self, method: Method) -> bool {
        let is_bulk = |ours: &&Ours| ours.arriving.as_ref().is_some_and(|call| call.method == Method::Packed);
        self.ours.len().max(self.judging) < MAX_OURS
            && !self.are_all_theirs
            && (method != Method::Packed || self.ours.values().filter(is_bulk).count() < MAX_ARRIVING_BULKS)
    }
}

// === impl Ours ===

impl Ours {
    /// Opened by its headers. `None` if no buffer is free for its message.
    pub fn new(method: Method, metadata: CallMetadata) -> Option<Ours> {
        let buffer = BUFFERS.try_acquire_many((method.max_message() + METADATA_BYTES) as u32).ok()?;
        Some(Ours { arriving: Some(Arriving { method, metadata, body: Some(Vec::new()), _buffer: buffer }), room: 0 })
    }

    /// Whether the caller has said all that it wants to say.
    pub fn has_ended(&self) -> bool {
        self.arriving.is_none()
    }

    /// Takes in what the caller says; the call, once it is whole or cannot become one.
    pub fn hear(&mut self, stream: u32, bytes: &[u8], is_last: bool) -> Option<Call> {
        let Arriving { method, metadata, body, .. } = self.arriving.as_mut()?;
        let (method, max) = (*method, method.max_message());
        let request = match body {
            // Refused already.
            None => None,
            Some(before) if before.len() + bytes.len() > max => {
                *body = None;
                Some(Err(BadMessage::TooLong(max)))
            }
            // Many come in one piece, and are read where they are.
            Some(before) if before.is_empty() && is_last => Some(method.read(bytes)),
            Some(before) => {
                before.extend_from_slice(bytes);
                is_last.then(|| method.read(before))
            }
        };
        let call = request.map(|request| Call { stream, method, metadata: std::mem::take(metadata), request });
        self.arriving.take_if(|_| is_last);
        call
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::call::Request;

    #[test]
    fn a_call_is_whole_when_the_caller_says_so_in_however_many_pieces() {
        let request = Ok(Request::Check(dnc_proto::v1::CheckRequest::default()));
        let mut whole = Ours::new(Method::Check, CallMetadata::default()).expect("a buffer");
        assert_eq!(whole.hear(1, &[0; 5], true).map(|call| call.request), Some(request.clone()));
        assert!(whole.has_ended());
        let mut pieces = Ours::new(Method::Check, CallMetadata::default()).expect("a buffer");
        assert!(pieces.hear(1, &[0; 3], false).is_none());
        assert!(pieces.hear(1, &[0; 2], false).is_none());
        assert!(!pieces.has_ended());
        assert_eq!(pieces.hear(1, &[], true).map(|call| call.request), Some(request));
    }

    #[test]
    fn few_bulks_may_arrive_at_a_time_and_many_may_be_judged() {
        let mut streams = Streams::default();
        for stream in 0..MAX_ARRIVING_BULKS as u32 {
            assert!(streams.has_room(Method::Packed));
            streams.ours.insert(stream, Ours::new(Method::Packed, CallMetadata::default()).expect("a buffer"));
        }
        assert!(!streams.has_room(Method::Packed) && streams.has_room(Method::Check));
        streams.ours.get_mut(&0).expect("there").hear(0, &[], true);
        assert!(streams.has_room(Method::Packed));
    }

    #[test]
    fn a_call_that_is_too_long_is_refused_once_and_not_kept() {
        let max = Method::Check.max_message();
        let mut long = Ours::new(Method::Check, CallMetadata::default()).expect("a buffer");
        let refused = |call: Option<Call>| call.map(|call| call.request) == Some(Err(BadMessage::TooLong(max)));
        assert!(long.hear(1, &vec![0; max], false).is_none());
        assert!(refused(long.hear(1, &[0; 1], false)));
        assert!(long.hear(1, &[0; 9], false).is_none());
        assert!(!long.has_ended());
        assert!(long.hear(1, &[0; 9], true).is_none());
        assert!(long.has_ended());
    }
}
