//! A call that is answered here, on its way in, and its answer on its way out.

use dnc_proto::{REQUEST_ID_KEY, TENANT_KEY};
use std::time::Duration;

use dnc_proto::{PackedRequest, v1};
use prost::Message;
use tonic::Status;
use tonic::codegen::http::HeaderValue;

use crate::framing::{self, BadMessage, PREFIX, parse_timeout};

/// A call, all of it.
#[derive(Debug)]
pub struct Call {
    /// Its stream.
    pub stream: u32,
    /// Its method.
    pub method: Method,
    /// What its headers say.
    pub metadata: CallMetadata,
    /// Its message.
    pub request: Result<Request, BadMessage>,
}

/// The methods whose calls are answered here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// `Check`.
    Check,
    /// `Gate`.
    Gate,
    /// `PackedCheck`.
    Packed,
}

/// What a call asks.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// About one number.
    Check(v1::CheckRequest),
    /// Whether a call to one number may pass.
    Gate(v1::CheckRequest),
    /// About many.
    Packed(v1::PackedCheckRequest),
}

/// What the headers of a call say besides what it is for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CallMetadata {
    /// What says who calls.
    pub authorization: Option<Box<[u8]>>,
    /// The tenant's name.
    pub tenant: Option<Box<[u8]>>,
    /// The caller's name for this request.
    pub request_id: Option<Box<[u8]>>,
    /// How long the caller waits.
    pub timeout: Option<Duration>,
    /// The span in which it asks.
    pub traceparent: Option<Box<[u8]>>,
}

/// The headers with which a stream opens, as far as they are read.
#[derive(Debug, Default)]
pub struct Opening {
    method: Option<Method>,
    is_post: bool,
    is_grpc: bool,
    is_compressed: bool,
    metadata: CallMetadata,
}

/// The answer to a call.
pub struct Answer<P> {
    /// The call's stream.
    pub stream: u32,
    /// What it says.
    pub told: Result<EncodedReply, Box<Status>>,
    /// What the call takes of the router, until its answer has left.
    pub _permit: Option<P>,
}

/// An answer that is one.
pub struct EncodedReply {
    /// Names the request.
    pub request_id: String,
    /// The tenant's name, and whether the request fell back to it.
    pub tenant: Option<(HeaderValue, bool)>,
    /// Its message, as it is sent.
    pub body: Vec<u8>,
}

// === impl Method ===

impl Method {
    /// All methods, in the order of their discriminants.
    pub const ALL: [Method; 3] = [Method::Check, Method::Gate, Method::Packed];

    /// The gRPC path.
    pub const fn path(self) -> &'static str {
        match self {
            Method::Check => "/dnc.v1.CheckService/Check",
            Method::Gate => "/dnc.v1.GateService/Gate",
            Method::Packed => "/dnc.v1.CheckService/PackedCheck",
        }
    }

    fn at(path: &[u8]) -> Option<Method> {
        Method::ALL.into_iter().find(|method| method.path().as_bytes() == path)
    }

    /// The longest message that is read, in bytes: longer than any that makes sense, and shorter than what callers may send on a
    /// stream before they are told to go on.
    pub const fn max_message(self) -> usize {
        match self {
            Method::Check | Method::Gate => 16 << 10,
            // No router takes more than 100,000 numbers, of nine bytes at most.
            Method::Packed => 1_000_000,
        }
    }

    /// Reads the message of a call that has ended. What follows the first one means nothing.
    pub fn read(self, body: &[u8]) -> Result<Request, BadMessage> {
        let message = framing::first(body, self.max_message())?;
        let read = match self {
            Method::Check => v1::CheckRequest::decode(message).map(Request::Check),
            Method::Gate => v1::CheckRequest::decode(message).map(Request::Gate),
            Method::Packed => PackedRequest::decode(message).map(|PackedRequest(request)| Request::Packed(request)),
        };
        read.map_err(|_| BadMessage::Malformed)
    }
}

// === impl Opening ===

impl Opening {
    /// Takes a field in.
    pub fn read(&mut self, name: &[u8], value: &[u8]) {
        match name {
            b":path" => self.method = Method::at(value),
            b":method" => self.is_post = value == b"POST",
            b"content-type" => self.is_grpc = value.starts_with(b"application/grpc"),
            b"grpc-encoding" => self.is_compressed = value != b"identity",
            b"grpc-timeout" => self.metadata.timeout = std::str::from_utf8(value).ok().and_then(parse_timeout),
            b"traceparent" => self.metadata.traceparent = Some(value.into()),
            // Of several the first one counts.
            b"authorization" => _ = self.metadata.authorization.get_or_insert_with(|| value.into()),
            _ if name == TENANT_KEY.as_bytes() => _ = self.metadata.tenant.get_or_insert_with(|| value.into()),
            _ if name == REQUEST_ID_KEY.as_bytes() => _ = self.metadata.request_id.get_or_insert_with(|| value.into()),
            _ => {}
        }
    }

    /// What the headers say, if they open a call that is answered here.
    pub fn into_call(self) -> Option<(Method, CallMetadata)> {
        let method = self.method.filter(|_| self.is_post && self.is_grpc && !self.is_compressed)?;
        Some((method, self.metadata))
    }
}

// === impl EncodedReply ===

impl EncodedReply {
    /// A message with its gRPC length prefix.
    pub fn body(message: &impl Message) -> Vec<u8> {
        let mut body = Vec::with_capacity(PREFIX + message.encoded_len());
        framing::put(&mut body, |body| message.encode_raw(body));
        body
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn opening(fields: &[(&str, &str)]) -> Option<(Method, CallMetadata)> {
        let mut opening = Opening::default();
        let call =
            [(":method", "POST"), (":path", "/dnc.v1.CheckService/Check"), ("content-type", "application/grpc+proto")];
        let mut read = |of: &[(&str, &str)]| of.iter().for_each(|(n, v)| opening.read(n.as_bytes(), v.as_bytes()));
        read(&call);
        read(fields);
        opening.into_call()
    }

    #[test]
    fn calls_that_are_answered_here_are_known_by_their_headers() {
        let metadata = opening(&[
            ("x-dnc-tenant", "acme"),
            ("x-dnc-tenant", "other"),
            ("grpc-timeout", "250m"),
            ("authorization", "Bearer key"),
            ("traceparent", "00-1-2-01"),
        ]);
        let expected = CallMetadata {
            authorization: Some((*b"Bearer key").into()),
            tenant: Some((*b"acme").into()),
            timeout: Some(Duration::from_millis(250)),
            traceparent: Some((*b"00-1-2-01").into()),
            ..CallMetadata::default()
        };
        assert_eq!(metadata, Some((Method::Check, expected)));
        assert_eq!(opening(&[("grpc-encoding", "identity")]), Some((Method::Check, CallMetadata::default())));
        let packed = opening(&[(":path", "/dnc.v1.CheckService/PackedCheck")]);
        assert_eq!(packed, Some((Method::Packed, CallMetadata::default())));
        for other in [
            (":method", "GET"),
            (":path", "/dnc.v1.CheckService/CheckStream"),
            ("content-type", "application/json"),
            ("grpc-encoding", "gzip"),
        ] {
            assert_eq!(opening(&[other]), None, "{other:?}");
        }
    }

    #[test]
    fn a_message_is_read_or_its_fault_is_named() {
        let one = v1::CheckRequest { phone_number: "+12015550100".into(), ..v1::CheckRequest::default() };
        let many = v1::PackedCheckRequest { numbers: vec![12_015_550_100; 3], ..v1::PackedCheckRequest::default() };
        // Requests and answers are written in the same way.
        let bodies = [EncodedReply::body(&one), EncodedReply::body(&many)];
        let asked = [(Method::Check, Request::Check(one)), (Method::Packed, Request::Packed(many))];
        for ((method, request), body) in asked.into_iter().zip(bodies) {
            assert_eq!(method.read(&[&body[..], b"more"].concat()), Ok(request));
            assert_eq!(method.read(&body[..body.len() - 1]), Err(BadMessage::Missing));
            assert_eq!(method.read(&[]), Err(BadMessage::Missing));
            assert_eq!(method.read(&[1, 0, 0, 0, 0]), Err(BadMessage::Compressed));
            assert_eq!(method.read(&[0, 0, 0, 0, 1, 0xff]), Err(BadMessage::Malformed));
        }
    }
}
