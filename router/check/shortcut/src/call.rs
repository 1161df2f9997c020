//! The gRPC calls that the fast path serves, and their responses.

use dnc_proto::{OMIT_KEY, REQUEST_ID_KEY, TENANT_KEY};
use std::time::Duration;

use dnc_proto::{PackedRequest, v1};
use prost::Message;
use tonic::Status;
use tonic::codegen::http::HeaderValue;

use crate::framing::{self, MessageError, PREFIX_LEN, parse_timeout};

/// A fully received call.
#[derive(Debug)]
pub struct Call {
    /// The HTTP/2 stream ID.
    pub stream: u32,
    pub method: Method,
    /// The metadata from the request headers.
    pub metadata: CallMetadata,
    /// The decoded request message.
    pub request: Result<Request, MessageError>,
}

/// The gRPC methods that the fast path serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// Returns the verdict for one phone number.
    Check,
    /// Allows or denies a call to one phone number.
    Gate,
    /// `PackedCheck`: a bulk check with phone numbers as integers.
    Packed,
}

/// A decoded request message.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    Check(v1::CheckRequest),
    /// Decides whether a phone call to one number is allowed.
    Gate(v1::CheckRequest),
    /// Checks many numbers.
    Packed(v1::PackedCheckRequest),
}

/// The request headers that the handler needs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CallMetadata {
    /// The raw `authorization` header.
    pub authorization: Option<Box<[u8]>>,
    /// The tenant name that the client sent, not yet validated.
    pub tenant: Option<Box<[u8]>>,
    /// The client's ID for this request.
    pub request_id: Option<Box<[u8]>>,
    /// The `grpc-timeout` header.
    pub timeout: Option<Duration>,
    /// What the client wants omitted from the result.
    pub omit: Option<Box<[u8]>>,
    /// The W3C trace context.
    pub traceparent: Option<Box<[u8]>>,
}

/// Collects the relevant headers of a new stream while they are decoded.
#[derive(Debug, Default)]
pub struct RequestHeaders {
    method: Option<Method>,
    is_post: bool,
    is_grpc: bool,
    is_compressed: bool,
    metadata: CallMetadata,
}

/// The handler's response to a call.
pub struct CallResponse<P> {
    /// The call's HTTP/2 stream ID.
    pub stream: u32,
    /// The reply, or a gRPC error.
    pub result: Result<EncodedReply, Box<Status>>,
    /// The router resources that the call holds until its response is sent.
    pub _permit: Option<P>,
}

/// A successful response.
pub struct EncodedReply {
    /// The request ID for the response headers.
    pub request_id: String,
    /// The tenant's name, and whether it is the default tenant only because the request named none.
    pub tenant: Option<(HeaderValue, bool)>,
    /// The encoded message with its gRPC length prefix.
    pub body: Vec<u8>,
}

// === impl Method ===

impl Method {
    /// All methods, in the order of their discriminants.
    pub const ALL: [Method; 3] = [Method::Check, Method::Gate, Method::Packed];

    /// The method's HTTP/2 `:path`.
    pub const fn path(self) -> &'static str {
        match self {
            Method::Check => "/dnc.v1.CheckService/Check",
            Method::Gate => "/dnc.v1.GateService/Gate",
            Method::Packed => "/dnc.v1.CheckService/PackedCheck",
        }
    }

    fn from_path(path: &[u8]) -> Option<Method> {
        Method::ALL.into_iter().find(|method| method.path().as_bytes() == path)
    }

    /// The maximum message size in bytes. It is above any valid request, and below a stream's initial flow-control
    /// window.
    pub const fn max_message_bytes(self) -> usize {
        match self {
            Method::Check | Method::Gate => 16 << 10,
            // No router accepts more than 100,000 numbers, of at most 9 bytes each.
            Method::Packed => 1_000_000,
        }
    }

    /// Decodes the first message of a complete request body, and ignores anything after it.
    pub fn decode_request(self, body: &[u8]) -> Result<Request, MessageError> {
        let message = framing::first_message(body, self.max_message_bytes())?;
        let decoded = match self {
            Method::Check => v1::CheckRequest::decode(message).map(Request::Check),
            Method::Gate => v1::CheckRequest::decode(message).map(Request::Gate),
            Method::Packed => PackedRequest::decode(message).map(|PackedRequest(request)| Request::Packed(request)),
        };
        decoded.map_err(|_| MessageError::Malformed)
    }
}

// === impl RequestHeaders ===

impl RequestHeaders {
    /// Records one header field.
    pub fn add_field(&mut self, name: &[u8], value: &[u8]) {
        match name {
            b":path" => self.method = Method::from_path(value),
            b":method" => self.is_post = value == b"POST",
            b"content-type" => self.is_grpc = value.starts_with(b"application/grpc"),
            b"grpc-encoding" => self.is_compressed = value != b"identity",
            b"grpc-timeout" => self.metadata.timeout = std::str::from_utf8(value).ok().and_then(parse_timeout),
            b"traceparent" => self.metadata.traceparent = Some(value.into()),
            // If one of these headers is repeated, the first value is used.
            b"authorization" => _ = self.metadata.authorization.get_or_insert_with(|| value.into()),
            _ if name == TENANT_KEY.as_bytes() => _ = self.metadata.tenant.get_or_insert_with(|| value.into()),
            _ if name == OMIT_KEY.as_bytes() => _ = self.metadata.omit.get_or_insert_with(|| value.into()),
            _ if name == REQUEST_ID_KEY.as_bytes() => _ = self.metadata.request_id.get_or_insert_with(|| value.into()),
            _ => {}
        }
    }

    /// Returns the method and metadata, or `None` if the fast path does not serve this request.
    pub fn into_call(self) -> Option<(Method, CallMetadata)> {
        let method = self.method.filter(|_| self.is_post && self.is_grpc && !self.is_compressed)?;
        Some((method, self.metadata))
    }
}

// === impl EncodedReply ===

impl EncodedReply {
    /// Encodes a message with its gRPC length prefix.
    pub fn encode_body(message: &impl Message) -> Vec<u8> {
        let mut body = Vec::with_capacity(PREFIX_LEN + message.encoded_len());
        framing::write_message(&mut body, |body| message.encode_raw(body));
        body
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_headers(fields: &[(&str, &str)]) -> Option<(Method, CallMetadata)> {
        let mut headers = RequestHeaders::default();
        let call =
            [(":method", "POST"), (":path", "/dnc.v1.CheckService/Check"), ("content-type", "application/grpc+proto")];
        let mut add =
            |pairs: &[(&str, &str)]| pairs.iter().for_each(|(n, v)| headers.add_field(n.as_bytes(), v.as_bytes()));
        add(&call);
        add(fields);
        headers.into_call()
    }

    #[test]
    fn recognizes_fast_path_calls_by_headers() {
        let metadata = parse_headers(&[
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
        assert_eq!(parse_headers(&[("grpc-encoding", "identity")]), Some((Method::Check, CallMetadata::default())));
        let packed = parse_headers(&[(":path", "/dnc.v1.CheckService/PackedCheck")]);
        assert_eq!(packed, Some((Method::Packed, CallMetadata::default())));
        for other in [
            (":method", "GET"),
            (":path", "/dnc.v1.CheckService/CheckStream"),
            ("content-type", "application/json"),
            ("grpc-encoding", "gzip"),
        ] {
            assert_eq!(parse_headers(&[other]), None, "{other:?}");
        }
    }

    #[test]
    fn decodes_message_or_reports_specific_error() {
        let one = v1::CheckRequest { phone_number: "+12015550100".into(), ..v1::CheckRequest::default() };
        let many = v1::PackedCheckRequest { numbers: vec![12_015_550_100; 3], ..v1::PackedCheckRequest::default() };
        // Requests and responses have the same framing.
        let bodies = [EncodedReply::encode_body(&one), EncodedReply::encode_body(&many)];
        let cases = [(Method::Check, Request::Check(one)), (Method::Packed, Request::Packed(many))];
        for ((method, request), body) in cases.into_iter().zip(bodies) {
            assert_eq!(method.decode_request(&[&body[..], b"more"].concat()), Ok(request));
            assert_eq!(method.decode_request(&body[..body.len() - 1]), Err(MessageError::Missing));
            assert_eq!(method.decode_request(&[]), Err(MessageError::Missing));
            assert_eq!(method.decode_request(&[1, 0, 0, 0, 0]), Err(MessageError::Compressed));
            assert_eq!(method.decode_request(&[0, 0, 0, 0, 1, 0xff]), Err(MessageError::Malformed));
        }
    }
}
