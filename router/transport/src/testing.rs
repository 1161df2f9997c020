//! A server without services, over an in-memory cluster.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dnc_api::{Context, Settings};
use dnc_cluster::shares::FairSemaphore;
use dnc_cluster::testing::FakeCluster;
use dnc_pipeline::testing::{limits, outputs};
use dnc_pipeline::{Api, AuthMode, AuthSettings, Limits, PeerState, Pipeline, RequestHead, Ticket};
use dnc_tls::Tls;
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::{State, grpc, serve_grpc};

pub fn settings() -> Settings {
    let minute = Duration::from_secs(60);
    Settings {
        authentication: AuthMode::Off,
        sends_hsts: false,
        allowed_origins: Vec::new(),
        check_timeout: limits().deadline,
        write_timeout: minute,
        header_read_timeout: minute,
        max_connection_age: minute,
        max_body_bytes: 1 << 20,
        max_bulk_rest: limits().max_bulk_rest,
        max_upload_bytes: 1 << 20,
        upload_idle_timeout: minute,
        spool_dir: std::env::temp_dir(),
        shortcut: true,
        is_drill: false,
    }
}

pub fn state(fake: &FakeCluster, limits: Limits, settings: Settings) -> State {
    Arc::new(Context {
        cluster: fake.shared(),
        pipeline: Pipeline::new(fake.shared(), limits, AuthSettings::default(), outputs()),
        settings,
        upload_slots: FairSemaphore::new(1),
        uploads: Default::default(),
        stop: CancellationToken::new(),
        predecessor_search_done: CancellationToken::new(),
    })
}

/// Serves gRPC checks on loopback until the guard is dropped.
pub async fn serve(fake: &FakeCluster) -> (SocketAddr, DropGuard) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let (address, state) = (listener.local_addr().expect("bound"), state(fake, limits(), settings()));
    let (services, _) = grpc::services(&state, &[]).expect("descriptors");
    tokio::spawn(serve_grpc(listener, Tls::plaintext(), services, Arc::clone(&state)));
    (address, state.stop.clone().drop_guard())
}

/// The admission ticket of a request without an API key, from a new pipeline.
pub fn ticket(fake: &FakeCluster, limits: Limits, api: Api, timeout: Option<Duration>) -> Ticket {
    let state = state(fake, limits, settings());
    let peer = &PeerState::default();
    let head = RequestHead {
        api,
        endpoint: None,
        peer,
        forwarded_for: None,
        credential: None,
        tenant: None,
        request_id: "r",
        timeout,
        omit: None,
    };
    state.pipeline.admit(head).expect("admitted")
}

/// A gRPC request as a service receives it.
pub fn request_with<M>(ticket: Ticket, message: M) -> tonic::Request<M> {
    let mut request = tonic::Request::new(message);
    request.extensions_mut().insert(ticket);
    request
}
