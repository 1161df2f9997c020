//! A gRPC server on loopback, over a cluster that answers on demand.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use dnc_cluster::testing::Fake;
use dnc_pipeline::jwt::Tokens;
use dnc_server::{grpc, serve_grpc};
use dnc_tls::Tls;
use tokio::net::TcpListener;
use tokio_util::sync::DropGuard;

use crate::options::Options;
use crate::services::{Services, Startup};

/// The services of a router that has finished starting.
pub fn services(fake: &Fake, options: Options, tokens: Option<Tokens>) -> Services {
    let startup = Startup { tokens, ..Startup::default() };
    startup.predecessor_search.cancel();
    Services::new(fake.shared(), &options, startup).expect("valid settings")
}

/// Serves a REST request from a new client.
pub trait Oneshot {
    async fn oneshot(self, request: Request) -> Response;
}

impl Oneshot for dnc_server::rest::App {
    async fn oneshot(self, request: Request) -> Response {
        self.respond(&Arc::default(), request).await
    }
}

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
    let Services { context, all, .. } = services(fake, options, tokens);
    let (rpcs, health) = grpc::services(&context, &all).expect("descriptors");
    grpc::report(&health, ready).await;
    tokio::spawn(serve_grpc(listener, Tls::clear(), rpcs, Arc::clone(&context)));
    (address, context.stop.clone().drop_guard())
}
