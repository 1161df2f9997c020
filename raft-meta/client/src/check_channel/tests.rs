//! Tests of the client and server of check channels (dedicated router-to-node connections) over loopback TCP.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use dnc_core::base::ids::NodeId;
use dnc_proto::ProtocolVersions;
use dnc_proto::internal::{NodeCheckRequest, NodeCheckResponse};
use futures::StreamExt;
use futures::future::join_all;
use prost::bytes::BytesMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};

use dnc_tls::{Connection, Tls};

use super::frame::{self, Handshake};
use super::{CheckChannel, CheckHandler, incoming};

const CLUSTER: u128 = 7;
const NODE: NodeId = 3;
/// Generous enough for loopback I/O on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Echoes the request's `view` (a catalog revision). View 0 is rejected, and the first `hangs` requests for view 9
/// never get a response.
#[derive(Clone, Default)]
struct EchoHandler {
    hangs: Arc<AtomicUsize>,
}

impl CheckHandler for EchoHandler {
    fn admit(&self, cluster: u128, node: NodeId) -> Result<(), Status> {
        let is_target = (cluster, node) == (CLUSTER, NODE);
        is_target.then_some(()).ok_or_else(|| Status::failed_precondition("another node"))
    }

    async fn handle_check(&self, request: NodeCheckRequest) -> Result<NodeCheckResponse, Status> {
        let take_hang =
            || self.hangs.fetch_update(Ordering::SeqCst, Ordering::SeqCst, |remaining| remaining.checked_sub(1));
        match request.view {
            0 => Err(Status::invalid_argument("no view")),
            9 if take_hang().is_ok() => std::future::pending().await,
            view => Ok(NodeCheckResponse { view, node: NODE, ..NodeCheckResponse::default() }),
        }
    }
}

/// Runs a server until `stop` is canceled. Returns its address and a receiver of the connections that are not check
/// channels.
async fn start_server(echo: EchoHandler, stop: &CancellationToken) -> (String, mpsc::Receiver<Connection>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound").to_string();
    let (grpc_connections, channels) = incoming(listener, Tls::plaintext(), echo, stop.clone());
    let (sender, receiver) = mpsc::channel(4);
    tokio::spawn(channels);
    tokio::spawn(grpc_connections.for_each(move |connection| {
        // Most tests ignore these connections.
        let _ = sender.try_send(connection.expect("accepted"));
        std::future::ready(())
    }));
    (address, receiver)
}

fn request_for_view(view: u64) -> NodeCheckRequest {
    NodeCheckRequest { view, ..NodeCheckRequest::default() }
}

#[tokio::test]
async fn concurrent_requests_get_matching_responses() {
    let stop = CancellationToken::new();
    let (address, _grpc_connections) = start_server(EchoHandler::default(), &stop).await;
    let channel = CheckChannel::new(&address, CLUSTER, NODE, Tls::plaintext());
    let views = 10..1_010;
    let responses = join_all(views.clone().map(|view| {
        let channel = channel.clone();
        async move { channel.check(request_for_view(view)).await.expect("the check should succeed").view }
    }));
    assert_eq!(timeout(TIMEOUT, responses).await.expect("in time"), views.collect::<Vec<_>>());
    let error =
        timeout(TIMEOUT, channel.check(request_for_view(0))).await.expect("in time").expect_err("should be rejected");
    assert_eq!((error.code(), error.message()), (Code::InvalidArgument, "no view"));
}

#[tokio::test]
async fn wrong_node_or_cluster_is_rejected() {
    let stop = CancellationToken::new();
    let (address, _grpc_connections) = start_server(EchoHandler::default(), &stop).await;
    for (cluster, node) in [(CLUSTER, NODE + 1), (CLUSTER + 1, NODE)] {
        let channel = CheckChannel::new(&address, cluster, node, Tls::plaintext());
        let error = timeout(TIMEOUT, channel.check(request_for_view(1)))
            .await
            .expect("in time")
            .expect_err("should be rejected");
        assert_eq!(error.code(), Code::FailedPrecondition);
    }
}

#[tokio::test]
async fn handshake_negotiates_common_version_or_fails() {
    let stop = CancellationToken::new();
    let (address, _grpc_connections) = start_server(EchoHandler::default(), &stop).await;
    for (oldest, newest, expected) in [(1, 1, Some(1)), (1, 9, Some(1)), (8, 9, None)] {
        let versions = ProtocolVersions::new(oldest, newest).expect("a range");
        let mut stream = TcpStream::connect(&address).await.expect("connects");
        stream.write_all(&Handshake { cluster: CLUSTER, node: NODE, versions }.encode()).await.expect("sent");
        let mut received = BytesMut::new();
        let response = async {
            loop {
                if let Some(frame) = frame::next(&mut received).expect("well formed") {
                    return frame::read::<u32>(frame);
                }
                assert!(
                    stream.read_buf(&mut received).await.expect("read") > 0,
                    "the server closed without responding"
                );
            }
        };
        match (timeout(TIMEOUT, response).await.expect("in time"), expected) {
            (Ok(version), expected) => assert_eq!(Some(version), expected),
            (Err(error), None) => assert!(error.message().contains("its peer supports 8-9"), "{error}"),
            (Err(error), Some(_)) => panic!("{error}"),
        }
    }
}

#[tokio::test]
async fn stalled_connection_is_dropped_and_reopened() {
    let stop = CancellationToken::new();
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let (address, _grpc_connections) =
        start_server(EchoHandler { hangs: Arc::new(AtomicUsize::new(cores)) }, &stop).await;
    let channel = CheckChannel::new(&address, CLUSTER, NODE, Tls::plaintext());
    // Send at least one request that hangs on each connection.
    let unanswered = join_all((0..cores).map(|_| {
        let channel = channel.clone();
        async move { channel.check(request_for_view(9)).await }
    }));
    for outcome in timeout(TIMEOUT, unanswered).await.expect("in time") {
        assert_eq!(outcome.expect_err("the check should fail").code(), Code::Unavailable);
    }
    for _ in 0..cores {
        assert_eq!(
            timeout(TIMEOUT, channel.check(request_for_view(9)))
                .await
                .expect("in time")
                .expect("the check should succeed")
                .view,
            9
        );
    }
}

#[tokio::test]
async fn channel_reconnects_after_server_restart() {
    let stop = CancellationToken::new();
    let (address, _grpc_connections) = start_server(EchoHandler::default(), &stop).await;
    let channel = CheckChannel::new(&address, CLUSTER, NODE, Tls::plaintext());
    channel.check(request_for_view(1)).await.expect("the check should succeed");
    stop.cancel();
    let until_down = async { while channel.check(request_for_view(1)).await.is_ok() {} };
    timeout(TIMEOUT, until_down).await.expect("the server should stop");
    let listener = TcpListener::bind(&address).await.expect("the port should be free again");
    let stop = CancellationToken::new();
    let (_grpc_connections, channels) = incoming(listener, Tls::plaintext(), EchoHandler::default(), stop.clone());
    tokio::spawn(channels);
    let until_up = async { while channel.check(request_for_view(1)).await.is_err() {} };
    timeout(TIMEOUT, until_up).await.expect("the channel should reconnect");
}

#[tokio::test]
async fn partial_handshake_does_not_delay_shutdown() {
    let stop = CancellationToken::new();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound");
    let (_grpc_connections, channels) = incoming(listener, Tls::plaintext(), EchoHandler::default(), stop.clone());
    let channels = tokio::spawn(channels);
    let mut stalled = TcpStream::connect(address).await.expect("connects");
    stalled.write_all(&frame::MAGIC).await.expect("sent");
    // A later channel gets a response, so the server has also accepted the stalled one.
    CheckChannel::new(&address.to_string(), CLUSTER, NODE, Tls::plaintext())
        .check(request_for_view(1))
        .await
        .expect("the check should succeed");
    stop.cancel();
    // Shorter than the server's handshake timeout.
    timeout(Duration::from_secs(8), channels).await.expect("the server should stop promptly").expect("no panic");
}

#[tokio::test]
async fn other_protocol_is_forwarded_with_its_bytes_intact() {
    let stop = CancellationToken::new();
    let (address, mut grpc_connections) = start_server(EchoHandler::default(), &stop).await;
    let mut client = TcpStream::connect(&address).await.expect("connects");
    client.write_all(b"PRI * HTTP/2.0").await.expect("sent");
    let mut forwarded =
        timeout(TIMEOUT, grpc_connections.recv()).await.expect("in time").expect("a forwarded connection");
    let mut preface = [0; 14];
    timeout(TIMEOUT, forwarded.read_exact(&mut preface)).await.expect("in time").expect("the full preface");
    assert_eq!(&preface, b"PRI * HTTP/2.0");
}
