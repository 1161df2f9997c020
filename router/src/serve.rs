//! Serves the two APIs on their listeners, within bounds: connections, the time for a request's head, and the end.

use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use axum::Extension;
use axum::http::{HeaderValue, header};
use axum::response::Response;
use dnc_meta_client::CoalescedWrites;
use dnc_pipeline::{Peer, Pipeline, Ticket};
use dnc_shortcut::call::Method;
use dnc_shortcut::{Judge, Shortcut};
use dnc_tls::{Port, Tls};
use hyper::server::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tower::Layer;
use tower::util::MapResponse;

use crate::api::grpc::{Services, ShortcutHandler};
use crate::api::rest::App;
use crate::api::state::State;
use crate::run::Error;

/// How often an idle gRPC connection is asked whether it lives, and how long it may take to answer.
const KEEPALIVE: Duration = Duration::from_secs(20);
/// Calls that one gRPC connection may have open.
const MAX_STREAMS: u32 = 1_024;
/// What may be under way to the router on one gRPC stream, and on one connection, bytes.
const STREAM_BYTES: u32 = 1 << 20;
const CONNECTION_BYTES: u32 = 8 << 20;
const _: () =
    assert!(Method::Packed.max_message() < STREAM_BYTES as usize, "the shortcut lets nobody send more on a stream");
/// Pause after a connection could not be taken, for want of file descriptors for example.
const PAUSE: Duration = Duration::from_millis(50);

/// A connection that was taken in, and its place.
pub struct Connection {
    socket: dnc_tls::Connection,
    _permit: OwnedSemaphorePermit,
}

/// Where connections come from, and how they are secured.
struct Door {
    listener: TcpListener,
    tls: Tls,
    port: Port,
}

/// Serves gRPC until `stop`; then ends what is under way.
pub async fn serve_grpc(
    listener: TcpListener,
    tls: Tls,
    services: Services,
    state: State,
    stop: CancellationToken,
) -> Result<(), Error> {
    let (pipeline, age) = (&state.pipeline, Some(state.options.max_connection_age()));
    let services = |peer| TowerToHyperService::new(services.for_peer(peer));
    let door = Door { listener, tls, port: Port::Grpc };
    let mut server = http2::Builder::new(TokioExecutor::new());
    server
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE)
        .max_concurrent_streams(MAX_STREAMS)
        // After a pause many calls wait here that their callers have given up since: no reason to end the others.
        .max_pending_accept_reset_streams(MAX_STREAMS as usize)
        .initial_stream_window_size(STREAM_BYTES)
        .initial_connection_window_size(CONNECTION_BYTES);
    if state.options.shortcut {
        let converse = |connection: Connection| {
            let peer = connection.peer();
            let judge: Arc<dyn Judge<Permit = Ticket>> =
                Arc::new(ShortcutHandler { pipeline: pipeline.clone(), peer: Arc::clone(&peer) });
            let connection = Shortcut::new(CoalescedWrites::new(connection), judge);
            server.serve_connection(TokioIo::new(connection), services(peer))
        };
        serve_all(door, pipeline, converse, |served| served.graceful_shutdown(), age, stop).await;
    } else {
        let converse = |connection: Connection| {
            let services = services(connection.peer());
            server.serve_connection(TokioIo::new(CoalescedWrites::new(connection)), services)
        };
        serve_all(door, pipeline, converse, |served| served.graceful_shutdown(), age, stop).await;
    }
    Ok(())
}

/// Serves HTTP until `stop`; then ends what is under way. A request's head must be there within `head`.
///
/// A connection past its `age` is closed by its next answer: HTTP/1 has no other way to say so without losing a request.
pub async fn serve_http(
    listener: TcpListener,
    tls: Tls,
    app: App,
    pipeline: Pipeline,
    head: Duration,
    age: Duration,
    stop: CancellationToken,
) -> Result<(), Error> {
    let converse = |connection: Connection| {
        let old = Instant::now() + jittered(age);
        let app = Extension(connection.peer()).layer(app.clone());
        let app = MapResponse::new(app, move |mut response: Response| {
            if Instant::now() >= old {
                response.headers_mut().entry(header::CONNECTION).or_insert(HeaderValue::from_static("close"));
            }
            response
        });
        http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(head)
            .serve_connection(TokioIo::new(connection), TowerToHyperService::new(app))
            .with_upgrades()
    };
    let door = Door { listener, tls, port: Port::Http };
    serve_all(door, &pipeline, converse, |served| served.graceful_shutdown(), None, stop).await;
    Ok(())
}

/// Converses on each connection until `stop`, or until it is as old as one may get; then it is told to `end` with what is under way.
async fn serve_all<F>(
    door: Door,
    pipeline: &Pipeline,
    converse: impl Fn(Connection) -> F,
    end: fn(Pin<&mut F>),
    age: Option<Duration>,
    stop: CancellationToken,
) where
    F: Future<Output = hyper::Result<()>> + Send + 'static,
{
    // Connections that do not converse yet: to agree on how they are secured can take some seconds.
    let mut beginning = JoinSet::new();
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => break,
            Some(_) = connections.join_next(), if !connections.is_empty() => {}
            Some(begun) = beginning.join_next(), if !beginning.is_empty() => {
                if let Ok(Some(connection)) = begun {
                    connections.spawn(finish(converse(connection), end, age.map(jittered), stop.clone()));
                }
            }
            (socket, permit) = accept(&door.listener, pipeline) => {
                let (tls, port) = (door.tls.clone(), door.port);
                beginning.spawn(async move {
                    Some(Connection { socket: tls.accept(socket, port).await?, _permit: permit })
                });
            }
        }
    }
    drop((door, beginning));
    while connections.join_next().await.is_some() {}
}

/// Those that came together do not leave together.
fn jittered(age: Duration) -> Duration {
    age.mul_f64(rand::random_range(0.8..=1.0))
}

/// Serves one connection until its caller leaves, or until `stop` or its `age` comes and what is under way is answered.
async fn finish<F: Future<Output = hyper::Result<()>>>(
    served: F,
    end: fn(Pin<&mut F>),
    age: Option<Duration>,
    stop: CancellationToken,
) {
    let mut served = pin!(served);
    let old = async {
        match age {
            Some(age) => tokio::time::sleep(age).await,
            None => std::future::pending().await,
        }
    };
    let ended = tokio::select! {
        ended = served.as_mut() => ended,
        () = async { tokio::select! { () = stop.cancelled() => (), () = old => () } } => {
            end(served.as_mut());
            served.await
        }
    };
    if let Err(error) = ended {
        // Callers leave, and some never say what they want.
        tracing::debug!(%error, "a connection ended");
    }
}

/// The next connection for which there is a place; the others are closed.
async fn accept(listener: &TcpListener, pipeline: &Pipeline) -> (TcpStream, OwnedSemaphorePermit) {
    loop {
        match listener.accept().await {
            Ok((socket, _)) => {
                if let Some(place) = pipeline.admit_connection() {
                    return (socket, place);
                }
            }
            Err(error) => {
                tracing::debug!(%error, "accept a connection");
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

// === impl Connection ===

impl Connection {
    /// Who is at the other end.
    fn peer(&self) -> Arc<Peer> {
        Arc::new(Peer::new(self.socket.info().address))
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(context, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(context, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use axum::routing::get;
    use dnc_cluster::testing::Fake;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::timeout;

    use super::*;
    use crate::options::Options;

    /// Long enough for anything on loopback, however busy the machine is.
    const LONG: Duration = Duration::from_secs(10);

    async fn serve(
        head: Duration,
        age: Duration,
    ) -> (SocketAddr, CancellationToken, tokio::task::JoinHandle<Result<(), Error>>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("bound");
        let options = Options { max_connections: 1, ..Options::default() };
        let pipeline = State::new(Fake::founded().into(), Arc::new(options), CancellationToken::new()).pipeline.clone();
        let app = App::trim_trailing_slash(axum::Router::new().route("/", get(async || "well")));
        let stop = CancellationToken::new();
        let served = tokio::spawn(serve_http(listener, Tls::clear(), app, pipeline, head, age, stop.clone()));
        (address, stop, served)
    }

    /// All that the server says until it closes the connection.
    async fn heard(socket: &mut TcpStream) -> String {
        let mut text = String::new();
        // A connection that is reset is closed too.
        let _ = timeout(LONG, socket.read_to_string(&mut text)).await.expect("closed in time");
        text
    }

    #[tokio::test]
    async fn a_caller_that_does_not_say_what_it_wants_is_not_waited_for() {
        let (address, _stop, _served) = serve(Duration::from_millis(50), LONG).await;
        let mut slow = TcpStream::connect(address).await.expect("connects");
        slow.write_all(b"GET / HTTP/1.1\r\nhost:").await.expect("sent");
        assert!(!heard(&mut slow).await.contains("well"));
    }

    #[tokio::test]
    async fn a_connection_beyond_the_bound_is_closed_and_one_that_ends_makes_room() {
        let (address, stop, served) = serve(LONG, LONG).await;
        let ask = b"GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n";
        let mut first = TcpStream::connect(address).await.expect("connects");
        first.write_all(&ask[..10]).await.expect("sent");
        let mut second = TcpStream::connect(address).await.expect("connects");
        assert_eq!(heard(&mut second).await, "");
        first.write_all(&ask[10..]).await.expect("sent");
        assert!(heard(&mut first).await.ends_with("well"));
        stop.cancel();
        timeout(LONG, served).await.expect("ends in time").expect("no panic").expect("no error");
    }

    #[tokio::test]
    async fn an_old_connection_gets_its_answer_and_is_told_that_it_ends() {
        let (address, _stop, _served) = serve(2 * LONG, Duration::ZERO).await;
        let mut socket = TcpStream::connect(address).await.expect("connects");
        socket.write_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.expect("sent");
        let answer = heard(&mut socket).await;
        assert!(answer.contains("connection: close") && answer.ends_with("well"), "{answer}");
    }
}
