//! The node's side of check channels, the dedicated router-to-node connections for checks. Other connections to the
//! same port are passed to the gRPC server.

use std::io;
use std::time::Duration;

use dnc_core::base::ids::NodeId;
use dnc_proto::ProtocolVersions;
use dnc_proto::internal::{NodeCheckRequest, NodeCheckResponse};
use dnc_tls::{AuthenticatedPeer, Connection, PortKind, Role, Tls};
use futures::Stream;
use prost::bytes::BytesMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::frame::{self, Handshake, MAGIC};

/// The timeout for a new connection's first byte, and again for its handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// A check channel without requests is closed after this time.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// A router that does not read its responses for this long is disconnected.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// The limit of responses per write, so that the router can process them while the node computes more.
const MAX_BATCH_RESPONSES: usize = 64;
/// Responses are also written once they cover this many numbers.
const MAX_BATCH_NUMBERS: usize = 2_000;
/// The pause after `accept` fails, for example because file descriptors ran out.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// The capacity of the queue of connections for the gRPC server.
const GRPC_BACKLOG: usize = 64;

/// The roles that may connect to a node. They include the meta group's leader, and nodes that check whether another
/// process runs with their data directory.
const PORT_ACCESS: PortKind = PortKind::Internal(&[Role::Router, Role::Operator, Role::Meta, Role::Node]);

/// Serves the requests that arrive on check channels.
pub trait CheckHandler: Clone + Send + Sync + 'static {
    /// Accepts or rejects a channel, given the cluster and node that its client expects to reach.
    fn admit(&self, cluster: u128, node: NodeId) -> Result<(), Status>;

    fn handle_check(&self, request: NodeCheckRequest)
    -> impl Future<Output = Result<NodeCheckResponse, Status>> + Send;
}

/// Returns a stream of the connections that are not check channels, and a future that accepts connections and serves
/// check channels. The future completes when `stop` is canceled and the last channel has closed.
pub fn incoming(
    listener: TcpListener,
    tls: Tls,
    handler: impl CheckHandler,
    stop: CancellationToken,
) -> (impl Stream<Item = io::Result<Connection>>, impl Future<Output = ()>) {
    let (grpc_sender, grpc_receiver) = mpsc::channel(GRPC_BACKLOG);
    (ReceiverStream::new(grpc_receiver), accept_loop(listener, tls, handler, stop, grpc_sender))
}

async fn accept_loop(
    listener: TcpListener,
    tls: Tls,
    handler: impl CheckHandler,
    stop: CancellationToken,
    grpc_sender: mpsc::Sender<io::Result<Connection>>,
) {
    let mut channels = JoinSet::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => break,
            Some(_) = channels.join_next() => {}
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => {
                    channels.spawn(dispatch(stream, tls.clone(), handler.clone(), stop.clone(), grpc_sender.clone()));
                }
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a connection");
                    sleep(ACCEPT_RETRY_DELAY).await;
                }
            },
        }
    }
    drop((listener, grpc_sender));
    while channels.join_next().await.is_some() {}
}

/// Peeks at the first byte to route a connection to the check channel server or to gRPC.
async fn dispatch(
    stream: TcpStream,
    tls: Tls,
    handler: impl CheckHandler,
    stop: CancellationToken,
    grpc_sender: mpsc::Sender<io::Result<Connection>>,
) {
    let peek = async {
        let mut connection = tls.accept(stream, PORT_ACCESS).await?;
        let first = timeout(HANDSHAKE_TIMEOUT, connection.first_byte()).await.ok()?.ok()??;
        Some((connection, first))
    };
    match stop.run_until_cancelled(peek).await.flatten() {
        Some((connection, first)) if first == MAGIC[0] => {
            if let Err(error) = serve_channel(connection, handler, &stop).await {
                tracing::debug!(%error, "check channel closed");
            }
        }
        // The gRPC server may have stopped.
        Some((connection, _)) => drop(grpc_sender.send(Ok(connection)).await),
        None => {}
    }
}

/// Serves a check channel's requests in order.
async fn serve_channel(mut stream: Connection, handler: impl CheckHandler, stop: &CancellationToken) -> io::Result<()> {
    // A stalled handshake must not delay shutdown.
    let Some(handshake) = stop.run_until_cancelled(timeout(HANDSHAKE_TIMEOUT, Handshake::read(&mut stream))).await
    else {
        return Ok(());
    };
    let mut write_buffer = BytesMut::new();
    let admitted = admit(&handler, &handshake??, stream.info().peer.as_deref());
    match &admitted {
        Ok(version) => frame::write(&mut write_buffer, version),
        Err(status) => frame::write_error(&mut write_buffer, status),
    }
    let mut read_buffer = BytesMut::new();
    loop {
        if !write_buffer.is_empty() {
            timeout(WRITE_TIMEOUT, write(&mut stream, &write_buffer)).await??;
            write_buffer.clear();
        }
        // On shutdown, the pending responses have been written above.
        if admitted.is_err() || stop.is_cancelled() {
            return Ok(());
        }
        if serve_batch(&mut read_buffer, &handler, &mut write_buffer).await? {
            continue;
        }
        match stop
            .run_until_cancelled(timeout(IDLE_TIMEOUT, stream.read_buf(&mut read_buffer)))
            .await
            .transpose()?
            .transpose()?
        {
            // The node is stopping, or the client disconnected.
            None | Some(0) => return Ok(()),
            Some(_) => {}
        }
    }
}

async fn write(stream: &mut Connection, bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}

/// Authorizes a handshake and returns the negotiated protocol version.
#[allow(clippy::result_large_err)] // tonic's own error type.
fn admit(handler: &impl CheckHandler, handshake: &Handshake, peer: Option<&AuthenticatedPeer>) -> Result<u32, Status> {
    dnc_tls::require_role(&[Role::Router, Role::Operator], peer)?;
    handler.admit(handshake.cluster, handshake.node)?;
    ProtocolVersions::OURS.common(handshake.versions).map_err(|error| Status::failed_precondition(error.to_string()))
}

/// Serves one batch of buffered requests. Returns whether there were any.
async fn serve_batch(
    read_buffer: &mut BytesMut,
    handler: &impl CheckHandler,
    write_buffer: &mut BytesMut,
) -> io::Result<bool> {
    let mut numbers = 0;
    for count in 0..MAX_BATCH_RESPONSES {
        if numbers >= MAX_BATCH_NUMBERS {
            break;
        }
        let Some(request) = frame::next(read_buffer).map_err(io::Error::other)? else {
            return Ok(count > 0);
        };
        let response = match frame::read::<NodeCheckRequest>(request) {
            Ok(request) => {
                numbers += request.count();
                handler.handle_check(request).await
            }
            Err(error) => Err(Status::invalid_argument(error.message())),
        };
        match response {
            Ok(response) => frame::write(write_buffer, &response),
            Err(status) => frame::write_error(write_buffer, &status),
        }
    }
    Ok(true)
}
