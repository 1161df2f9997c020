//! Test helpers: the router's services and a gRPC server on loopback, backed by an in-memory cluster.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use dnc_cluster::testing::FakeCluster;
use dnc_pipeline::jwt::TokenVerifier;
use dnc_tls::Tls;
use dnc_transport::{grpc, serve_grpc};
use tokio::net::TcpListener;
use tokio_util::sync::DropGuard;

use crate::options::Options;
use crate::services::{Services, Startup};

/// The services of a router that has finished starting.
pub fn services(fake: &FakeCluster, options: Options, tokens: Option<TokenVerifier>) -> Services {
    let startup = Startup { tokens, ..Startup::default() };
    startup.predecessor_search_done.cancel();
    Services::new(fake.shared(), &options, startup).expect("valid settings")
}

/// Serves a REST request from a new client.
pub trait Oneshot {
    async fn oneshot(self, request: Request) -> Response;
}

impl Oneshot for dnc_transport::rest::App {
    async fn oneshot(self, request: Request) -> Response {
        self.respond(&Arc::default(), request).await
    }
}

/// Serves this cluster until the guard is dropped. `ready` is the status that the health service reports.
pub async fn serve(fake: &FakeCluster, ready: bool) -> (SocketAddr, DropGuard) {
    serve_with(fake, ready, Options::default()).await
}

/// Like [`serve`], with custom settings.
pub async fn serve_with(fake: &FakeCluster, ready: bool, options: Options) -> (SocketAddr, DropGuard) {
    serve_with_tokens(fake, ready, options, None).await
}

/// Like [`serve_with`], with a JWT validator.
pub async fn serve_with_tokens(
    fake: &FakeCluster,
    ready: bool,
    options: Options,
    tokens: Option<TokenVerifier>,
) -> (SocketAddr, DropGuard) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound");
    let Services { context, all, .. } = services(fake, options, tokens);
    let (rpcs, health) = grpc::services(&context, &all).expect("descriptors");
    grpc::report_health(&health, ready).await;
    tokio::spawn(serve_grpc(listener, Tls::plaintext(), rpcs, Arc::clone(&context)));
    (address, context.stop.clone().drop_guard())
}
