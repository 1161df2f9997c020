//! The node's end of check channels, and the others who connect to the same port.

use std::io;
use std::time::Duration;

use dnc_core::ids::NodeId;
use dnc_proto::ProtocolVersions;
use dnc_proto::internal::{NodeCheckRequest, NodeCheckResponse};
use dnc_tls::{Connection, Peer, Port, Role, Tls};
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

use super::frame::{self, MARK, Opening};

/// Whoever connects says what it wants within this time.
const OPEN: Duration = Duration::from_secs(10);
/// A check channel on which nobody has asked for so long is closed.
const IDLE: Duration = Duration::from_secs(300);
/// A router that does not read its answers for so long is given up.
const WRITE: Duration = Duration::from_secs(5);
/// Answers that are written at once, at most: a router can work on them while the next are made.
const TOGETHER: usize = 64;
/// The same for the numbers that they are about.
const NUMBERS_TOGETHER: usize = 2_000;
/// Pause after a connection could not be accepted, for want of file descriptors say.
const PAUSE: Duration = Duration::from_millis(100);
/// Connections that wait to be taken over by gRPC.
const HANDED_ON: usize = 64;

/// Who connects to a node: routers, the leader of the meta group, and nodes that look whether another one has their folder.
const PORT: Port = Port::Internal(&[Role::Router, Role::Operator, Role::Meta, Role::Node]);

/// Who answers on check channels.
pub trait Answering: Clone + Send + Sync + 'static {
    /// Whether a check channel that is meant for this node of this cluster may be opened here.
    fn admit(&self, cluster: u128, node: NodeId) -> Result<(), Status>;

    /// Answers a question.
    fn answer(&self, question: NodeCheckRequest) -> impl Future<Output = Result<NodeCheckResponse, Status>> + Send;
}

/// Accepts connections until it is told to stop: check channels are answered, the others are given on. The future does it; it ends when the
/// last check channel has.
pub fn incoming(
    listener: TcpListener,
    tls: Tls,
    answering: impl Answering,
    stop: CancellationToken,
) -> (impl Stream<Item = io::Result<Connection>>, impl Future<Output = ()>) {
    let (others, handed_on) = mpsc::channel(HANDED_ON);
    (ReceiverStream::new(handed_on), accept_all(listener, tls, answering, stop, others))
}

async fn accept_all(
    listener: TcpListener,
    tls: Tls,
    answering: impl Answering,
    stop: CancellationToken,
    others: mpsc::Sender<io::Result<Connection>>,
) {
    let mut channels = JoinSet::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => break,
            Some(_) = channels.join_next() => {}
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => {
                    channels.spawn(sort(stream, tls.clone(), answering.clone(), stop.clone(), others.clone()));
                }
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a connection");
                    sleep(PAUSE).await;
                }
            },
        }
    }
    drop((listener, others));
    while channels.join_next().await.is_some() {}
}

/// Finds out what a connection is by its first byte, which stays where it is.
async fn sort(
    stream: TcpStream,
    tls: Tls,
    answering: impl Answering,
    stop: CancellationToken,
    others: mpsc::Sender<io::Result<Connection>>,
) {
    let said = async {
        let mut connection = tls.accept(stream, PORT).await?;
        let first = timeout(OPEN, connection.first_byte()).await.ok()?.ok()??;
        Some((connection, first))
    };
    match stop.run_until_cancelled(said).await.flatten() {
        Some((connection, first)) if first == MARK[0] => {
            if let Err(error) = answer_all(connection, answering, &stop).await {
                tracing::debug!(%error, "check channel closed");
            }
        }
        // Whoever took them over may have stopped.
        Some((connection, _)) => drop(others.send(Ok(connection)).await),
        None => {}
    }
}

/// Answers what comes on a check channel, in turn.
async fn answer_all(mut stream: Connection, answering: impl Answering, stop: &CancellationToken) -> io::Result<()> {
    // Whoever has begun to open a check channel and does not go on holds up no node that stops.
    let Some(opening) = stop.run_until_cancelled(timeout(OPEN, Opening::read(&mut stream))).await else {
        return Ok(());
    };
    let mut out = BytesMut::new();
    let admitted = admit(&answering, &opening??, stream.info().peer.as_deref());
    match &admitted {
        Ok(version) => frame::write(&mut out, version),
        Err(refused) => frame::write_error(&mut out, refused),
    }
    let mut received = BytesMut::new();
    loop {
        if !out.is_empty() {
            timeout(WRITE, write(&mut stream, &out)).await??;
            out.clear();
        }
        // What had come when it was told to stop is answered.
        if admitted.is_err() || stop.is_cancelled() {
            return Ok(());
        }
        if answer_some(&mut received, &answering, &mut out).await? {
            continue;
        }
        match stop.run_until_cancelled(timeout(IDLE, stream.read_buf(&mut received))).await.transpose()?.transpose()? {
            // It was told to stop, or whoever asked has left.
            None | Some(0) => return Ok(()),
            Some(_) => {}
        }
    }
}

async fn write(stream: &mut Connection, bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}

/// The version that is spoken on a check channel, if it may be opened.
#[allow(clippy::result_large_err)] // tonic's own error type.
fn admit(answering: &impl Answering, opening: &Opening, peer: Option<&Peer>) -> Result<u32, Status> {
    dnc_tls::only(&[Role::Router, Role::Operator], peer)?;
    answering.admit(opening.cluster, opening.node)?;
    ProtocolVersions::OURS.common(opening.speaks).map_err(|why| Status::failed_precondition(why.to_string()))
}

/// Answers some of the questions that have come; whether there was any.
async fn answer_some(received: &mut BytesMut, answering: &impl Answering, out: &mut BytesMut) -> io::Result<bool> {
    let mut numbers = 0;
    for count in 0..TOGETHER {
        if numbers >= NUMBERS_TOGETHER {
            break;
        }
        let Some(question) = frame::next(received).map_err(io::Error::other)? else {
            return Ok(count > 0);
        };
        let answer = match frame::read::<NodeCheckRequest>(question) {
            Ok(question) => {
                numbers += question.count();
                answering.answer(question).await
            }
            Err(error) => Err(Status::invalid_argument(error.message())),
        };
        match answer {
            Ok(answer) => frame::write(out, &answer),
            Err(status) => frame::write_error(out, &status),
        }
    }
    Ok(true)
}
