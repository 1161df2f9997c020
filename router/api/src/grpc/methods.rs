//! The table of RPCs.
//!
//! It routes by method, because the RPCs of one gRPC service can belong to several crates. Handlers take and return
//! bytes, so tonic's server is compiled twice instead of once for each RPC. On the wire, a unary response is a stream
//! of one message.

use std::collections::HashMap;
use std::task::{Context, Poll};

use futures::TryFutureExt;
use futures::future::BoxFuture;
use prost::bytes::{Buf, BufMut, Bytes};
use tonic::body::Body;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::server::Grpc;
use tonic::{Request, Response, Status, Streaming};

use super::Responses;
use crate::Call;

/// The largest request message of any RPC. The server enforces each method's own, lower limit before it gets here.
pub const MAX_REQUEST_BYTES: usize = 16 << 20;

type Handler<R> = Box<dyn Fn(Call, R) -> BoxFuture<'static, Result<Responses<Bytes>, Status>> + Send + Sync>;

/// RPCs by their HTTP/2 path.
#[derive(Default)]
pub struct Methods(HashMap<&'static str, Method>);

/// The handler of an RPC.
pub enum Method {
    /// The client sends one message.
    Single(Handler<Bytes>),
    /// The client sends a stream.
    Upload(Handler<Streaming<Bytes>>),
}

impl Methods {
    /// Adds an RPC with one request message.
    pub fn add(&mut self, path: &'static str, handler: Handler<Bytes>) {
        self.0.insert(path, Method::Single(handler));
    }

    /// Adds an RPC with a client stream.
    pub fn add_upload(&mut self, path: &'static str, handler: Handler<Streaming<Bytes>>) {
        self.0.insert(path, Method::Upload(handler));
    }

    /// The RPC with this path.
    pub fn get(&self, path: &str) -> Option<&Method> {
        self.0.get(path)
    }
}

impl Method {
    /// Serves an admitted request.
    pub fn serve(&self, call: Call, request: http::Request<Body>) -> BoxFuture<'_, http::Response<Body>> {
        let mut grpc = Grpc::new(BytesCodec).max_decoding_message_size(MAX_REQUEST_BYTES);
        match self {
            Self::Single(handler) => {
                Box::pin(async move { grpc.server_streaming(Invocation(handler, call), request).await })
            }
            Self::Upload(handler) => Box::pin(async move { grpc.streaming(Invocation(handler, call), request).await }),
        }
    }
}

/// A handler with its call, in the form that tonic's server takes.
struct Invocation<'a, R>(&'a Handler<R>, Call);

impl<R> tower::Service<Request<R>> for Invocation<'_, R> {
    type Response = Response<Responses<Bytes>>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Self::Response, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<R>) -> Self::Future {
        Box::pin(self.0(self.1.clone(), request.into_inner()).map_ok(Response::new))
    }
}

struct BytesCodec;

impl Codec for BytesCodec {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for BytesCodec {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put(message);
        Ok(())
    }
}

impl Decoder for BytesCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}
