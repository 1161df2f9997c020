//! Decodes the requests of a `CheckStream` call as they arrive.
//!
//! Requests are parsed in place. Most are about 20 bytes and contain only a number, so any per-request overhead costs
//! more than the lookup itself.

use std::error::Error;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use dnc_core::base::failure::InvalidField;
use dnc_core::number::{NumberError, PhoneNumber};
use dnc_core::policy::CallOptions;
use dnc_proto::v1;
use dnc_shortcut::framing::{self, MessageError, PREFIX_LEN};
use futures::Stream;
use hyper::body::{Body, Buf, Bytes};
use prost::Message;
use tokio_util::bytes::BytesMut;
use tonic::Status;

use crate::grpc::status;

/// A longer request ends the stream. An invalid number should only fail its own request, so this limit is far above any
/// reasonable size.
pub const MAX_MESSAGE_BYTES: usize = 1 << 20;
/// String fields are truncated to this length, which exceeds both every field's limit and the part that an error
/// echoes.
const MAX_FIELD_BYTES: usize = 1_024;

/// A decoded `CheckRequest`.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Request {
    /// The number to check.
    pub number: Result<PhoneNumber, NumberError>,
    options: Option<Box<Result<CallOptions, InvalidField>>>,
    /// The full message, or `None` if it contained only a valid number.
    message: Option<Box<v1::CheckRequest>>,
}

/// The stream of requests in an HTTP body.
pub(super) struct Requests<B> {
    body: B,
    /// Bytes that were received and not yet decoded.
    buffer: Bytes,
}

// === impl Request ===

impl Request {
    fn decode(message: &[u8]) -> Result<Self, MessageError> {
        if let Some(number) = parse_number_only(message) {
            return Ok(Self { number: Ok(number), options: None, message: None });
        }
        v1::CheckRequest::decode(message).map(Self::from).map_err(|_| MessageError::Malformed)
    }

    /// The options that came with the number.
    #[inline]
    pub fn options(&self) -> Result<CallOptions, &InvalidField> {
        self.options.as_deref().map_or(Ok(CallOptions::default()), |options| options.as_ref().copied())
    }

    /// A string field of the message; empty if the message contained only a number.
    #[inline]
    pub fn text(&self, field: impl Fn(&v1::CheckRequest) -> &String) -> &str {
        self.message.as_deref().map_or("", |message| field(message))
    }
}

impl From<v1::CheckRequest> for Request {
    fn from(mut message: v1::CheckRequest) -> Self {
        let number = PhoneNumber::parse(&message.phone_number);
        let v1::CheckRequest { phone_number, correlation_id, call_id, checked_by, brand, campaign, options } =
            &mut message;
        [phone_number, correlation_id, call_id, checked_by, brand, campaign].into_iter().for_each(truncate_field);
        let options = options.take().map(|options| Box::new(dnc_read::policy::parse_options(&options)));
        Self { number, options, message: Some(Box::new(message)) }
    }
}

/// Truncates a field that will be rejected as too long anyway. Otherwise, a window of such requests would take hundreds
/// of megabytes.
fn truncate_field(text: &mut String) {
    if text.len() > MAX_FIELD_BYTES {
        text.truncate(text.floor_char_boundary(MAX_FIELD_BYTES));
        text.shrink_to_fit();
    }
}

/// The fast path: returns the number if the message consists of only a valid `phone_number` field.
fn parse_number_only(message: &[u8]) -> Option<PhoneNumber> {
    /// The Protobuf key of `phone_number`: field 1, length-delimited.
    const PHONE_NUMBER_KEY: u8 = 1 << 3 | 2;
    match message {
        // Only lengths up to 127 encode in 1 byte.
        [PHONE_NUMBER_KEY, length @ ..=0x7f, text @ ..] if text.len() == usize::from(*length) => {
            PhoneNumber::parse_nanp_e164(text).or_else(|| PhoneNumber::parse(std::str::from_utf8(text).ok()?).ok())
        }
        _ => None,
    }
}

/// Appends `chunk`, reusing the buffer so that a long message is not copied again for every chunk.
fn append(buffered: Bytes, chunk: Bytes) -> Bytes {
    if buffered.is_empty() {
        return chunk;
    }
    let mut combined = buffered.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&*shared));
    combined.extend_from_slice(&chunk);
    combined.freeze()
}

// === impl Requests ===

impl<B> Requests<B> {
    pub fn new(body: B) -> Self {
        Self { body, buffer: Bytes::new() }
    }

    /// Decodes the next request in the buffer.
    fn decode_next(&mut self) -> Result<Request, MessageError> {
        let message = framing::first_message(&self.buffer, MAX_MESSAGE_BYTES)?;
        let request = Request::decode(message);
        let consumed = PREFIX_LEN + message.len();
        self.buffer.advance(consumed);
        request
    }
}

impl<B> Stream for Requests<B>
where
    B: Body<Data = Bytes, Error: Into<Box<dyn Error + Send + Sync>>> + Unpin,
{
    type Item = Result<Request, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            match self.decode_next() {
                Err(MessageError::Missing) => {}
                decoded => return Poll::Ready(Some(decoded.map_err(|error| status(&error)))),
            }
            match ready!(Pin::new(&mut self.body).poll_frame(context)) {
                Some(Ok(frame)) => {
                    // Client trailers are ignored.
                    let Ok(chunk) = frame.into_data() else { continue };
                    self.buffer = append(std::mem::take(&mut self.buffer), chunk);
                }
                Some(Err(error)) => return Poll::Ready(Some(Err(Status::from_error(error.into())))),
                None if self.buffer.is_empty() => return Poll::Ready(None),
                None => {
                    self.buffer.clear();
                    return Poll::Ready(Some(Err(status(&MessageError::Missing))));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use dnc_cluster::testing::number;
    use futures::{StreamExt, stream};
    use hyper::body::Frame;
    use tonic::Code;

    use super::*;

    /// A body that yields these chunks.
    struct ChunkedBody<I>(I);

    impl<I: Iterator<Item = Bytes> + Unpin> Body for ChunkedBody<I> {
        type Data = Bytes;
        type Error = Infallible;

        fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
            Poll::Ready(self.0.next().map(|chunk| Ok(Frame::data(chunk))))
        }
    }

    fn encode_all(messages: &[v1::CheckRequest]) -> Vec<u8> {
        let mut wire = Vec::new();
        messages.iter().for_each(|message| framing::write_message(&mut wire, |wire| message.encode_raw(wire)));
        wire
    }

    fn decode_all(wire: &[u8], chunk_size: usize) -> Vec<Result<Request, Code>> {
        let body = ChunkedBody(wire.chunks(chunk_size).map(Bytes::copy_from_slice));
        let requests = Requests::new(body).map(|request| request.map_err(|error| error.code()));
        // Like the server, stop after the first error.
        let mut has_ended = false;
        let until_error = requests.take_while(|r| std::future::ready(!std::mem::replace(&mut has_ended, r.is_err())));
        futures::executor::block_on_stream(Box::pin(until_error.chain(stream::empty()))).collect()
    }

    #[test]
    fn requests_decode_with_any_chunk_size() {
        let plain = |text: &str| v1::CheckRequest { phone_number: text.into(), ..v1::CheckRequest::default() };
        let long = "9".repeat(70_000);
        let sent = [
            plain("+12015550100"),
            plain("(201) 555-0101"),
            v1::CheckRequest { correlation_id: "c".into(), ..plain("2015550102") },
            plain("nonsense"),
            plain(&long),
            plain(""),
        ];
        let wire = encode_all(&sent);
        for chunk_size in [1, 7, 64, 16_384, wire.len()] {
            let decoded: Vec<Request> =
                decode_all(&wire, chunk_size).into_iter().collect::<Result<_, _>>().expect("valid requests");
            let numbers: Vec<_> = decoded.iter().map(|request| request.number).collect();
            let expected: Vec<_> = sent.iter().map(|request| PhoneNumber::parse(&request.phone_number)).collect();
            assert_eq!(numbers, expected, "{chunk_size}");
            assert_eq!(decoded[0], Request { number: Ok(number("2015550100")), options: None, message: None });
            assert_eq!(decoded[2].text(|message| &message.correlation_id), "c");
            assert_eq!(decoded[3].text(|message| &message.phone_number), "nonsense");
            assert_eq!(decoded[4].text(|message| &message.phone_number), &long[..MAX_FIELD_BYTES]);
        }
    }

    #[test]
    fn invalid_message_ends_the_stream_after_earlier_requests() {
        let good = encode_all(&[v1::CheckRequest { phone_number: "2015550100".into(), ..v1::CheckRequest::default() }]);
        let (malformed, compressed, truncated) = ([0, 0, 0, 0, 1, 0xff], [1, 0, 0, 0, 0], [0, 0, 0, 0, 9, 1]);
        let too_long = [0, 0, 0x10, 0, 1];
        for (bad, code) in [
            (&malformed[..], Code::InvalidArgument),
            (&compressed, Code::Internal),
            (&truncated, Code::InvalidArgument),
            (&too_long, Code::InvalidArgument),
        ] {
            let decoded = decode_all(&[&good[..], bad].concat(), 4);
            assert_eq!(decoded.len(), 2);
            assert!(decoded[0].is_ok());
            assert_eq!(decoded[1], Err(code));
        }
    }
}
