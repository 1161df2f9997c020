//! The transport for RPCs to a node: a real connection or a substitute service.
//!
//! Routers and the meta leader use only [`NodeChannel`], so that the simulation can route their calls over its own
//! network.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use dnc_tls::Tls;
use futures::TryFutureExt;
use futures::future::{Either, MapErr};
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::codegen::{Service, StdError};
use tonic::transport::Channel;
use tonic::transport::channel::ResponseFuture;
use tower::util::BoxCloneSyncService;

/// A gRPC transport to one node. Clones share it.
#[derive(Clone)]
pub struct NodeChannel(Transport);

#[derive(Clone)]
enum Transport {
    Connection(Channel, Arc<str>, Tls),
    Simulated(BoxCloneSyncService<Request<Body>, Response<Body>, StdError>),
}

type ConnectionFuture = MapErr<ResponseFuture, fn(tonic::transport::Error) -> StdError>;
type SimulatedFuture = Pin<Box<dyn Future<Output = Result<Response<Body>, StdError>> + Send>>;

// === impl NodeChannel ===

impl NodeChannel {
    /// Creates a channel that passes calls to `service` instead of the network.
    pub fn from_service<S>(service: S) -> NodeChannel
    where
        S: Service<Request<Body>, Response = Response<Body>, Error = StdError> + Clone + Send + Sync + 'static,
        S::Future: Send + 'static,
    {
        NodeChannel(Transport::Simulated(BoxCloneSyncService::new(service)))
    }

    /// Wraps a connection to `address`. `tls` is kept for opening further connections to it.
    pub fn new(address: &str, channel: Channel, tls: Tls) -> NodeChannel {
        NodeChannel(Transport::Connection(channel, address.into(), tls))
    }

    /// The address and TLS configuration, or `None` if this is not a network connection.
    pub fn address(&self) -> Option<(&str, &Tls)> {
        match &self.0 {
            Transport::Connection(_, address, tls) => Some((address, tls)),
            Transport::Simulated(_) => None,
        }
    }
}

impl fmt::Debug for NodeChannel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NodeChannel")
    }
}

impl Service<Request<Body>> for NodeChannel {
    type Response = Response<Body>;
    type Error = StdError;
    type Future = Either<ConnectionFuture, SimulatedFuture>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        match &mut self.0 {
            Transport::Connection(channel, ..) => channel.poll_ready(cx).map_err(Into::into),
            Transport::Simulated(service) => service.poll_ready(cx),
        }
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        match &mut self.0 {
            Transport::Connection(channel, ..) => {
                Either::Left(channel.call(request).map_err(StdError::from as fn(tonic::transport::Error) -> StdError))
            }
            Transport::Simulated(service) => Either::Right(Box::pin(service.call(request))),
        }
    }
}
