//! The requests of a stream, as they arrive.
//!
//! They are read where they lie: most take some twenty bytes and say nothing but a number, so whatever is done for each of them
//! by itself costs more than looking the number up.

use std::error::Error;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use dnc_core::failure::Invalid;
use dnc_core::number::{NumberError, PhoneNumber};
use dnc_core::policy::CallOptions;
use dnc_proto::v1;
use dnc_shortcut::framing::{self, BadMessage, PREFIX};
use futures::Stream;
use hyper::body::{Body, Buf, Bytes};
use prost::Message;
use tokio_util::bytes::BytesMut;
use tonic::Status;

use crate::grpc::status;

/// The longest request that is read, in bytes. A longer one ends the stream, which a text that is no number should not do: so this is
/// far longer than any that makes sense.
pub const MAX_REQUEST: usize = 1 << 20;
/// So much is kept of a text, in bytes: more than any may have, and than comes back with an error.
const MAX_KEPT: usize = 1_024;

/// A request.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Request {
    /// The number that is asked about.
    pub number: Result<PhoneNumber, NumberError>,
    options: Option<Box<Result<CallOptions, Invalid>>>,
    /// All that was sent, if that is more than a number.
    message: Option<Box<v1::CheckRequest>>,
}

/// The requests that a body holds.
pub(super) struct Requests<B> {
    body: B,
    /// What has arrived, and was not read yet.
    arrived: Bytes,
}

// === impl Request ===

impl Request {
    /// Reads a message.
    fn read(message: &[u8]) -> Result<Self, BadMessage> {
        if let Some(number) = only_number(message) {
            return Ok(Self { number: Ok(number), options: None, message: None });
        }
        v1::CheckRequest::decode(message).map(Self::from).map_err(|_| BadMessage::Malformed)
    }

    /// The options that came with the number.
    #[inline]
    pub fn options(&self) -> Result<CallOptions, &Invalid> {
        self.options.as_deref().map_or(Ok(CallOptions::default()), |options| options.as_ref().copied())
    }

    /// One of the texts that came with the number.
    #[inline]
    pub fn text(&self, of: impl Fn(&v1::CheckRequest) -> &String) -> &str {
        self.message.as_deref().map_or("", |message| of(message))
    }
}

impl From<v1::CheckRequest> for Request {
    fn from(mut message: v1::CheckRequest) -> Self {
        let number = PhoneNumber::parse(&message.phone_number);
        let v1::CheckRequest { phone_number, correlation_id, call_id, checked_by, brand, campaign, options } =
            &mut message;
        [phone_number, correlation_id, call_id, checked_by, brand, campaign].into_iter().for_each(shorten);
        let options = options.take().map(|options| Box::new(dnc_read::policy::options(&options)));
        Self { number, options, message: Some(Box::new(message)) }
    }
}

/// Forgets the end of a text that is refused for its length: a window of such requests would take hundreds of megabytes.
fn shorten(text: &mut String) {
    if text.len() > MAX_KEPT {
        text.truncate(text.floor_char_boundary(MAX_KEPT));
        text.shrink_to_fit();
    }
}

/// The number, if the message is the field of one that can be read and nothing else.
fn only_number(message: &[u8]) -> Option<PhoneNumber> {
    /// Key of the number's field, which is a text.
    const NUMBER: u8 = 1 << 3 | 2;
    match message {
        // No length above 127 takes one byte.
        [NUMBER, length @ ..=0x7f, text @ ..] if text.len() == usize::from(*length) => {
            PhoneNumber::parse_nanp_e164(text).or_else(|| PhoneNumber::parse(std::str::from_utf8(text).ok()?).ok())
        }
        _ => None,
    }
}

/// Puts what arrives behind what is there, which is not copied again for each piece of a long message.
fn join(before: Bytes, more: Bytes) -> Bytes {
    if before.is_empty() {
        return more;
    }
    let mut both = before.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&*shared));
    both.extend_from_slice(&more);
    both.freeze()
}

// === impl Requests ===

impl<B> Requests<B> {
    /// Reads them from this body.
    pub fn new(body: B) -> Self {
        Self { body, arrived: Bytes::new() }
    }

    /// The next one that has arrived.
    fn take(&mut self) -> Result<Request, BadMessage> {
        let message = framing::first(&self.arrived, MAX_REQUEST)?;
        let request = Request::read(message);
        let read = PREFIX + message.len();
        self.arrived.advance(read);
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
            match self.take() {
                Err(BadMessage::Missing) => {}
                taken => return Poll::Ready(Some(taken.map_err(|why| status(&why)))),
            }
            match ready!(Pin::new(&mut self.body).poll_frame(context)) {
                Some(Ok(frame)) => {
                    // A caller's trailers mean nothing.
                    let Ok(more) = frame.into_data() else { continue };
                    self.arrived = join(std::mem::take(&mut self.arrived), more);
                }
                Some(Err(why)) => return Poll::Ready(Some(Err(Status::from_error(why.into())))),
                None if self.arrived.is_empty() => return Poll::Ready(None),
                None => {
                    self.arrived.clear();
                    return Poll::Ready(Some(Err(status(&BadMessage::Missing))));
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

    /// A body that arrives in these pieces.
    struct Pieces<I>(I);

    impl<I: Iterator<Item = Bytes> + Unpin> Body for Pieces<I> {
        type Data = Bytes;
        type Error = Infallible;

        fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
            Poll::Ready(self.0.next().map(|piece| Ok(Frame::data(piece))))
        }
    }

    fn wire(messages: &[v1::CheckRequest]) -> Vec<u8> {
        let mut wire = Vec::new();
        messages.iter().for_each(|message| framing::put(&mut wire, |wire| message.encode_raw(wire)));
        wire
    }

    fn read(wire: &[u8], piece: usize) -> Vec<Result<Request, Code>> {
        let pieces = Pieces(wire.chunks(piece).map(Bytes::copy_from_slice));
        let requests = Requests::new(pieces).map(|request| request.map_err(|why| why.code()));
        // After an error nobody reads on.
        let mut has_ended = false;
        let until_error = requests.take_while(|r| std::future::ready(!std::mem::replace(&mut has_ended, r.is_err())));
        futures::executor::block_on_stream(Box::pin(until_error.chain(stream::empty()))).collect()
    }

    #[test]
    fn requests_are_read_however_they_arrive() {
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
        let wire = wire(&sent);
        for piece in [1, 7, 64, 16_384, wire.len()] {
            let read: Vec<Request> = read(&wire, piece).into_iter().collect::<Result<_, _>>().expect("whole");
            let numbers: Vec<_> = read.iter().map(|request| request.number).collect();
            let expected: Vec<_> = sent.iter().map(|request| PhoneNumber::parse(&request.phone_number)).collect();
            assert_eq!(numbers, expected, "{piece}");
            assert_eq!(read[0], Request { number: Ok(number("2015550100")), options: None, message: None });
            assert_eq!(read[2].text(|message| &message.correlation_id), "c");
            assert_eq!(read[3].text(|message| &message.phone_number), "nonsense");
            assert_eq!(read[4].text(|message| &message.phone_number), &long[..MAX_KEPT]);
        }
    }

    #[test]
    fn what_is_no_request_ends_the_stream_behind_those_before_it() {
        let good = wire(&[v1::CheckRequest { phone_number: "2015550100".into(), ..v1::CheckRequest::default() }]);
        let (malformed, compressed, cut) = ([0, 0, 0, 0, 1, 0xff], [1, 0, 0, 0, 0], [0, 0, 0, 0, 9, 1]);
        let too_long = [0, 0, 0x10, 0, 1];
        for (bad, code) in [
            (&malformed[..], Code::InvalidArgument),
            (&compressed, Code::Internal),
            (&cut, Code::InvalidArgument),
            (&too_long, Code::InvalidArgument),
        ] {
            let read = read(&[&good[..], bad].concat(), 4);
            assert_eq!(read.len(), 2);
            assert!(read[0].is_ok());
            assert_eq!(read[1], Err(code));
        }
    }
}
