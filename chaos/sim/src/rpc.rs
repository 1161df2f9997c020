//! Carries the production gRPC messages over the simulated network instead of HTTP/2.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use dnc_core::codec;
use dnc_meta_client::nodes::{NodeChannel, NodeConnector};
use dnc_proto::internal::node_service_server::{NodeService, NodeServiceServer};
use futures::stream;
use http_body_util::{BodyExt, Full, StreamBody};
use serde::{Deserialize, Serialize};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, HeaderName, HeaderValue, Request, Response};
use tonic::codegen::{Service, StdError};

use crate::net::Endpoint;

/// An upper bound on the wait for a response. Callers apply their own shorter timeouts.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// The prefix of all `NodeService` request paths.
pub const PATH_PREFIX: &str = "/dnc.internal.v1.NodeService/";

type HeaderPairs = Vec<(String, Vec<u8>)>;

/// The wire form of a request or response.
#[derive(Serialize, Deserialize)]
struct Message {
    headers: HeaderPairs,
    body: Vec<u8>,
    trailers: HeaderPairs,
}

#[derive(Clone)]
struct SimTransport {
    endpoint: Endpoint,
    host: String,
}

/// Returns a connector that reaches nodes through `endpoint`. Addresses have the form `host:port`, and the port is
/// ignored.
pub fn connector(endpoint: Endpoint) -> NodeConnector {
    Arc::new(move |address| {
        let host = address.split(':').next().unwrap_or_default().to_owned();
        Ok(NodeChannel::from_service(SimTransport { endpoint: endpoint.clone(), host }))
    })
}

/// Passes one encoded request to `server`, and returns the encoded response.
pub async fn serve<S: NodeService>(
    mut server: NodeServiceServer<S>,
    path: &str,
    message: &[u8],
) -> Result<Vec<u8>, String> {
    let message: Message = codec::decode(message).map_err(|error| error.to_string())?;
    let body = Body::new(Full::new(Bytes::from(message.body)));
    let mut request = Request::builder().method("POST").uri(path).body(body).map_err(|error| error.to_string())?;
    *request.headers_mut() = to_header_map(message.headers);
    let Ok(response) = server.call(request).await;
    let (parts, body) = response.into_parts();
    let body = body.collect().await.map_err(|error| error.to_string())?;
    let trailers = body.trailers().map(to_pairs).unwrap_or_default();
    let message = Message { headers: to_pairs(&parts.headers), body: body.to_bytes().to_vec(), trailers };
    Ok(codec::encode(&message))
}

// === impl SimTransport ===

impl SimTransport {
    async fn round_trip(self, request: Request<Body>) -> Result<Response<Body>, StdError> {
        let (parts, body) = request.into_parts();
        let body = body.collect().await?.to_bytes().to_vec();
        let message = Message { headers: to_pairs(&parts.headers), body, trailers: HeaderPairs::new() };
        let reply = self.endpoint.call(&self.host, parts.uri.path(), codec::encode(&message), RESPONSE_TIMEOUT).await;
        let reply = match reply {
            Ok(reply) => codec::decode::<Message>(&reply)?,
            Err(error) => return Ok(Status::unavailable(error.to_string()).into_http()),
        };
        let mut frames = Vec::new();
        if !reply.body.is_empty() {
            frames.push(Ok::<_, Status>(http_body::Frame::data(Bytes::from(reply.body))));
        }
        if !reply.trailers.is_empty() {
            frames.push(Ok(http_body::Frame::trailers(to_header_map(reply.trailers))));
        }
        let mut response = Response::new(Body::new(StreamBody::new(stream::iter(frames))));
        *response.headers_mut() = to_header_map(reply.headers);
        Ok(response)
    }
}

impl Service<Request<Body>> for SimTransport {
    type Response = Response<Body>;
    type Error = StdError;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, StdError>> + Send>>;

    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.clone().round_trip(request))
    }
}

/// Sorts the headers for determinism, because the map's iteration order is unspecified.
fn to_pairs(headers: &HeaderMap) -> HeaderPairs {
    let mut pairs: HeaderPairs =
        headers.iter().map(|(name, value)| (name.as_str().to_owned(), value.as_bytes().to_vec())).collect();
    pairs.sort();
    pairs
}

fn to_header_map(pairs: HeaderPairs) -> HeaderMap {
    let header = |(name, value): (String, Vec<u8>)| {
        Some((HeaderName::from_bytes(name.as_bytes()).ok()?, HeaderValue::from_bytes(&value).ok()?))
    };
    pairs.into_iter().filter_map(header).collect()
}
