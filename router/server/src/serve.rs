//! Serves the two APIs on their listeners, within bounds: connections, the time for a request's head, and the end.

use std::convert::Infallible;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use axum::extract::Request;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use dnc_meta_client::CoalescedWrites;
use dnc_pipeline::{ConnectionSlot, Peer, Pipeline, Ticket};
use dnc_shortcut::call::Method;
use dnc_shortcut::{Judge, Shortcut};
use dnc_tls::{Port, Tls};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::State;
use crate::grpc::{Services, ShortcutHandler};
use crate::rest::App;

/// How often an idle gRPC connection is asked whether it lives, and how long it may take to answer.
const KEEPALIVE: Duration = Duration::from_secs(20);
/// Calls that one gRPC connection may have open.
const MAX_STREAMS: u32 = 1_024;
/// What may be under way to the router on one gRPC stream, and on one connection, bytes.
pub const STREAM_BYTES: u32 = 1 << 20;
const CONNECTION_BYTES: u32 = 8 << 20;
const _: () =
    assert!(Method::Packed.max_message() < STREAM_BYTES as usize, "the shortcut lets nobody send more on a stream");
/// Pause after a connection could not be taken, for want of file descriptors for example.
const PAUSE: Duration = Duration::from_millis(50);
/// The time that an anonymous connection has to finish its calls.
const GRACE: Duration = Duration::from_secs(5);

/// A connection that was taken in, and its place.
pub struct Connection {
    socket: dnc_tls::Connection,
    slot: Arc<ConnectionSlot>,
}

/// What an HTTP port serves.
#[derive(Clone)]
pub struct HttpApp {
    /// The REST API and the console, unless this is the integrations' own port.
    pub rest: Option<App>,
    /// The integrations, which decide which of their paths a port has.
    pub integrations: Option<Arc<dyn HttpAdapter>>,
}

/// HTTP routes outside the REST API, which admit their own requests and have their own error format.
pub trait HttpAdapter: Send + Sync {
    /// Whether the path is one of the adapter's.
    fn serves(&self, path: &str) -> bool;

    /// Serves a request for such a path.
    fn respond<'a>(&'a self, peer: &'a Arc<Peer>, request: Request) -> BoxFuture<'a, Response>;
}

/// Where connections come from, and how they are secured.
struct Listener {
    listener: TcpListener,
    tls: Tls,
    port: Port,
}

/// How long a connection may stay open.
#[derive(Clone, Copy, Default)]
struct Lifetime {
    max: Option<Duration>,
    /// If keys are required and it has sent no valid one.
    anonymous: Option<Duration>,
}

/// Serves gRPC until `stop`; then ends what is under way.
pub fn serve_grpc(listener: TcpListener, tls: Tls, services: Services, state: State) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let stop = state.stop.clone();
        let pipeline = &state.pipeline;
        let age =
            Lifetime { max: Some(state.settings.max_connection_age), anonymous: Some(state.settings.header_read) };
        let services = |peer| TowerToHyperService::new(services.for_peer(peer));
        let listener = Listener { listener, tls, port: Port::Grpc };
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
        if state.settings.shortcut {
            let converse = |connection: Connection| {
                let peer = connection.peer();
                let judge: Arc<dyn Judge<Permit = Ticket>> =
                    Arc::new(ShortcutHandler { pipeline: pipeline.clone(), peer: Arc::clone(&peer) });
                let connection = Shortcut::new(CoalescedWrites::new(connection), judge);
                server.serve_connection(TokioIo::new(connection), services(peer))
            };
            serve_all(listener, pipeline, converse, |served| served.graceful_shutdown(), age, stop).await;
        } else {
            let converse = |connection: Connection| {
                let services = services(connection.peer());
                server.serve_connection(TokioIo::new(CoalescedWrites::new(connection)), services)
            };
            serve_all(listener, pipeline, converse, |served| served.graceful_shutdown(), age, stop).await;
        }
    })
}

/// Serves HTTP until `stop`; then ends what is under way. A request's head must be there within `head`.
///
/// A connection past its `age` is closed by its next answer: HTTP/1 has no other way to say so without losing a request.
pub fn serve_http(listener: TcpListener, tls: Tls, app: HttpApp, state: State) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let (head, age) = (state.settings.header_read, state.settings.max_connection_age);
        let converse = |connection: Connection| {
            let old = Instant::now() + jittered(age);
            let client = Arc::new((app.clone(), connection.peer()));
            let service = service_fn(move |request: hyper::Request<Incoming>| {
                let client = Arc::clone(&client);
                async move {
                    let mut response = client.0.respond(&client.1, request.map(axum::body::Body::new)).await;
                    if Instant::now() >= old {
                        response.headers_mut().entry(header::CONNECTION).or_insert(HeaderValue::from_static("close"));
                    }
                    Ok::<_, Infallible>(response)
                }
            });
            http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(head)
                // Most responses are small, and one buffer is cheaper to send than two.
                .writev(false)
                .serve_connection(TokioIo::new(connection), service)
                .with_upgrades()
        };
        let listener = Listener { listener, tls, port: Port::Http };
        serve_all(
            listener,
            &state.pipeline,
            converse,
            |served| served.graceful_shutdown(),
            Lifetime::default(),
            state.stop.clone(),
        )
        .await;
    })
}

/// Converses on each connection until `stop`, or until it is as old as one may get; then it is told to `end` with what is under way.
async fn serve_all<F>(
    listener: Listener,
    pipeline: &Pipeline,
    converse: impl Fn(Connection) -> F,
    end: fn(Pin<&mut F>),
    age: Lifetime,
    stop: CancellationToken,
) where
    F: Future<Output = hyper::Result<()>> + Send + 'static,
{
    // Connections that do not converse yet: to agree on how they are secured can take some seconds.
    let mut beginning = JoinSet::<Option<Connection>>::new();
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => break,
            Some(_) = connections.join_next(), if !connections.is_empty() => {}
            Some(begun) = beginning.join_next(), if !beginning.is_empty() => {
                if let Ok(Some(connection)) = begun {
                    let slot = Arc::clone(&connection.slot);
                    connections.spawn(finish(converse(connection), end, slot, age, stop.clone()));
                }
            }
            (socket, slot) = accept(&listener.listener, pipeline) => {
                let (tls, port) = (listener.tls.clone(), listener.port);
                beginning.spawn(async move {
                    let socket = slot.evicted.run_until_cancelled(tls.accept(socket, port)).await??;
                    Some(Connection { socket, slot: Arc::new(slot) })
                });
            }
        }
    }
    drop((listener, beginning));
    while connections.join_next().await.is_some() {}
}

/// Those that came together do not leave together.
fn jittered(age: Duration) -> Duration {
    age.mul_f64(rand::random_range(0.8..=1.0))
}

/// Serves one connection until its client leaves or it is evicted. At `stop` or the end of its lifetime, it is closed gracefully.
async fn finish<F: Future<Output = hyper::Result<()>>>(
    served: F,
    end: fn(Pin<&mut F>),
    slot: Arc<ConnectionSlot>,
    lifetime: Lifetime,
    stop: CancellationToken,
) {
    let (mut served, mut evicted) = (pin!(served), pin!(slot.evicted.cancelled()));
    let anonymous_after = async |time: Option<Duration>| {
        sleep_if(time).await;
        sleep_if(slot.is_anonymous().then_some(Duration::ZERO)).await;
    };
    // Polled only when one of them wakes the task, instead of with every request.
    let mut due: FuturesUnordered<BoxFuture<'_, ()>> = [
        stop.cancelled().boxed(),
        slot.evicted.cancelled().boxed(),
        sleep_if(lifetime.max.map(jittered)).boxed(),
        anonymous_after(lifetime.anonymous).boxed(),
    ]
    .into_iter()
    .collect();
    let ended = tokio::select! {
        biased;
        ended = served.as_mut() => ended,
        _ = due.next() => {
            end(served.as_mut());
            tokio::select! {
                ended = served => ended,
                () = &mut evicted => return,
                () = anonymous_after(lifetime.anonymous.and(Some(GRACE))) => return,
            }
        }
    };
    if let Err(error) = ended {
        // Callers leave, and some never say what they want.
        tracing::debug!(%error, "connection closed with an error");
    }
}

async fn sleep_if(time: Option<Duration>) {
    match time {
        Some(time) => tokio::time::sleep(time).await,
        None => std::future::pending().await,
    }
}

/// The next connection for which there is a place; the others are closed.
async fn accept(listener: &TcpListener, pipeline: &Pipeline) -> (TcpStream, ConnectionSlot) {
    loop {
        match listener.accept().await {
            Ok((socket, address)) => {
                if let Some(place) = pipeline.admit_connection(Some(address)) {
                    return (socket, place);
                }
            }
            Err(error) => {
                tracing::debug!(%error, "failed to accept a connection");
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

// === impl HttpApp ===

impl HttpApp {
    async fn respond(&self, peer: &Arc<Peer>, request: Request) -> Response {
        if let Some(integrations) = &self.integrations
            && integrations.serves(request.uri().path())
        {
            return integrations.respond(peer, request).await;
        }
        match &self.rest {
            Some(rest) => rest.respond(peer, request).await,
            None => (StatusCode::NOT_FOUND, "ERROR: no integration has this path").into_response(),
        }
    }
}

// === impl Connection ===

impl Connection {
    /// Who is at the other end.
    fn peer(&self) -> Arc<Peer> {
        Arc::clone(&self.slot.peer)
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

    use dnc_cluster::testing::Fake;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::timeout;

    use super::*;
    use crate::testing;
    use dnc_pipeline::Limits;
    use dnc_pipeline::testing::limits;

    /// Long enough for anything on loopback, however busy the machine is.
    const LONG: Duration = Duration::from_secs(10);

    async fn serve(head: Duration, age: Duration) -> (SocketAddr, CancellationToken, tokio::task::JoinHandle<()>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("bound");
        let settings = dnc_api::Settings { header_read: head, max_connection_age: age, ..testing::settings() };
        let state = testing::state(&Fake::founded(), Limits { max_connections: 1, ..limits() }, settings);
        let app = crate::rest::router(state.clone(), &[], Arc::new(String::new), axum::Router::new());
        let app = HttpApp { rest: Some(app), integrations: None };
        (address, state.stop.clone(), tokio::spawn(serve_http(listener, Tls::clear(), app, state)))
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
        slow.write_all(b"GET /healthz HTTP/1.1\r\nhost:").await.expect("sent");
        assert!(!heard(&mut slow).await.contains("ok\n"));
    }

    #[tokio::test]
    async fn a_connection_beyond_the_bound_is_closed_and_one_that_ends_makes_room() {
        let (address, stop, served) = serve(LONG, LONG).await;
        let ask = b"GET /healthz HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n";
        let mut first = TcpStream::connect(address).await.expect("connects");
        first.write_all(&ask[..10]).await.expect("sent");
        let mut second = TcpStream::connect(address).await.expect("connects");
        assert_eq!(heard(&mut second).await, "");
        first.write_all(&ask[10..]).await.expect("sent");
        assert!(heard(&mut first).await.ends_with("ok\n"));
        stop.cancel();
        timeout(LONG, served).await.expect("ends in time").expect("no panic");
    }

    #[tokio::test]
    async fn an_old_connection_gets_its_answer_and_is_told_that_it_ends() {
        let (address, _stop, _served) = serve(2 * LONG, Duration::ZERO).await;
        let mut socket = TcpStream::connect(address).await.expect("connects");
        socket.write_all(b"GET /healthz HTTP/1.1\r\nhost: x\r\n\r\n").await.expect("sent");
        let answer = heard(&mut socket).await;
        assert!(answer.contains("connection: close") && answer.ends_with("ok\n"), "{answer}");
    }
}
