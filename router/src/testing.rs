//! A gRPC server on loopback, over a cluster that answers on demand.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dnc_cluster::testing::Fake;
use dnc_pipeline::jwt::Tokens;
use dnc_pipeline::{Api, Peer, RequestHead, Ticket};
use dnc_tls::Tls;
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::api::grpc;
use crate::api::state::State;
use crate::options::Options;
use crate::serve::serve_grpc;

/// Serves this cluster until the guard is dropped. Health says whether it is ready.
pub async fn serve(fake: &Fake, ready: bool) -> (SocketAddr, DropGuard) {
    serve_with(fake, ready, Options::default()).await
}

/// The same by these settings.
pub async fn serve_with(fake: &Fake, ready: bool, options: Options) -> (SocketAddr, DropGuard) {
    serve_to(fake, ready, options, None).await
}

/// The same for callers with these tokens.
pub async fn serve_to(fake: &Fake, ready: bool, options: Options, tokens: Option<Tokens>) -> (SocketAddr, DropGuard) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound");
    let stop = CancellationToken::new();
    let state = State::new(fake.shared(), Arc::new(options), stop.clone()).open_to(None, tokens);
    let (services, health) = grpc::services(&state).expect("descriptors");
    grpc::report(&health, ready).await;
    tokio::spawn(serve_grpc(listener, Tls::clear(), services, state, stop.clone()));
    (address, stop.drop_guard())
}

/// The ticket of a request without a key, from a new pipeline.
pub fn ticket(fake: &Fake, options: Options, api: Api, timeout: Option<Duration>) -> Ticket {
    let state = State::new(fake.shared(), Arc::new(options), CancellationToken::new());
    let peer = &Peer::default();
    let head = RequestHead { api, endpoint: None, peer, credential: None, tenant: None, request_id: "r", timeout };
    state.pipeline.admit(head).expect("admitted")
}

/// A gRPC request as a service receives it.
pub fn request_with<M>(ticket: Ticket, message: M) -> tonic::Request<M> {
    let mut request = tonic::Request::new(message);
    request.extensions_mut().insert(ticket);
    request
}
