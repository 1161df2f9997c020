//! The router's side of a check channel, a dedicated connection that pipelines check requests to one node.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use dnc_core::base::ids::NodeId;
use dnc_proto::ProtocolVersions;
use dnc_proto::internal::{NodeCheckRequest, NodeCheckResponse};
use dnc_tls::{Role, Tls};
use prost::bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::io::poll_read_buf;
use tonic::{ConnectError, Status};

use super::frame::{self, Handshake};

/// Covers the TCP, TLS and channel handshakes.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// The limit of in-flight requests per connection. Further requests wait for a slot.
const MAX_IN_FLIGHT: usize = 4_096;
/// A connection is dropped if it has received nothing for this long while a request at least as old is pending. The
/// node may be reachable again long before TCP retransmits the earlier data.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);
/// An unused connection is closed after this time, which is shorter than the node's idle timeout.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How often a connection is checked for being stalled or idle.
const WATCHDOG_INTERVAL: Duration = Duration::from_millis(500);
/// Connections per node, also limited by the core count. A node serves each connection's requests sequentially.
const MAX_CONNECTIONS: usize = 4;

/// Sends check requests to one node. Clones share the connections, which close when the last clone is dropped.
#[derive(Clone)]
pub struct CheckChannel {
    queues: Arc<[mpsc::Sender<QueuedRequest>]>,
    next_queue: Arc<AtomicUsize>,
}

struct QueuedRequest {
    request: NodeCheckRequest,
    reply: oneshot::Sender<Result<Bytes, Status>>,
}

/// A request that has been encoded for sending and has no response yet.
struct InFlightRequest {
    sent_at: Instant,
    reply: oneshot::Sender<Result<Bytes, Status>>,
}

struct Connection {
    stream: dnc_tls::Connection,
    write_buffer: BytesMut,
    /// Received bytes that do not form a complete frame yet.
    read_buffer: BytesMut,
    /// In request order, which is also the response order.
    in_flight: VecDeque<InFlightRequest>,
    /// When data last arrived, or else when the connection was opened.
    last_received: Instant,
    /// Set when this process has a new certificate. The connection then closes after the last response, so that the
    /// next one uses that certificate.
    is_draining: bool,
}

enum Event {
    /// This many bytes arrived. 0 means that the node closed the connection.
    Received(usize),
    /// A new request, or `None` if all senders have been dropped.
    Request(Option<QueuedRequest>),
    /// Some buffered bytes were written.
    Sent,
}

// === impl CheckChannel ===

impl CheckChannel {
    /// Creates a channel to `node` of `cluster`. Connections are opened on first use and reopened after a failure,
    /// resolving the host name each time.
    pub fn new(address: &str, cluster: u128, node: NodeId, tls: Tls) -> CheckChannel {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let handshake = Handshake { cluster, node, versions: ProtocolVersions::OURS };
        let connect = |_| {
            let (sender, receiver) = mpsc::channel(MAX_IN_FLIGHT);
            tokio::spawn(connection_loop(tls.clone(), address.to_owned(), handshake, receiver));
            sender
        };
        CheckChannel { queues: (0..cores.min(MAX_CONNECTIONS)).map(connect).collect(), next_queue: Arc::default() }
    }

    /// Sends a request on the next connection, round-robin. The caller must apply a timeout.
    pub async fn check(&self, request: NodeCheckRequest) -> Result<NodeCheckResponse, Status> {
        let (reply, response) = oneshot::channel();
        let index = self.next_queue.fetch_add(1, Ordering::Relaxed) % self.queues.len();
        self.queues[index]
            .send(QueuedRequest { request, reply })
            .await
            .map_err(|_| connection_lost("the channel was closed"))?;
        frame::read(response.await.unwrap_or_else(|_| Err(connection_lost("the channel was closed")))?)
    }
}

fn connection_lost(error: impl std::fmt::Display) -> Status {
    Status::unavailable(format!("connection lost: {error}"))
}

/// Reports a failure to connect as tonic does, so that callers know that the request was never sent. Not used for
/// timeouts, since a slow node may only be busy.
fn connect_error(error: io::Error) -> Status {
    let mut status = Status::unavailable(format!("failed to connect: {error}"));
    status.set_source(Arc::new(ConnectError(error.into())));
    status
}

/// Sends queued requests, reconnecting whenever needed.
async fn connection_loop(tls: Tls, address: String, handshake: Handshake, mut queue: mpsc::Receiver<QueuedRequest>) {
    while let Some(first) = queue.recv().await {
        // Do not connect for a canceled request.
        if first.reply.is_closed() {
            continue;
        }
        let opened = timeout(CONNECT_TIMEOUT, Connection::open(&tls, &address, handshake)).await;
        match opened.unwrap_or_else(|_| Err(Status::unavailable("timed out connecting to the node"))) {
            Ok(connection) => connection.run(first, &mut queue).await,
            Err(status) => {
                let _ = first.reply.send(Err(status.clone()));
                while let Ok(queued) = queue.try_recv() {
                    let _ = queued.reply.send(Err(status.clone()));
                }
            }
        }
    }
}

// === impl Connection ===

impl Connection {
    async fn open(tls: &Tls, address: &str, handshake: Handshake) -> Result<Connection, Status> {
        let mut stream = tls.connect(address, Role::Node).await.map_err(connect_error)?;
        stream.write_all(&handshake.encode()).await.map_err(connection_lost)?;
        let mut read_buffer = BytesMut::new();
        let handshake_reply = loop {
            if let Some(frame) = frame::next(&mut read_buffer).map_err(connection_lost)? {
                break frame;
            }
            if stream.read_buf(&mut read_buffer).await.map_err(connection_lost)? == 0 {
                return Err(connection_lost("the node closed it"));
            }
        };
        // A release 0.1 node sends no version. There is only one version so far, so nothing depends on it.
        let version = frame::read::<u32>(handshake_reply)?.max(1);
        tracing::debug!(address, version, "check channel opened");
        let (write_buffer, in_flight) = (BytesMut::new(), VecDeque::new());
        Ok(Connection {
            stream,
            write_buffer,
            read_buffer,
            in_flight,
            last_received: Instant::now(),
            is_draining: false,
        })
    }

    /// Sends requests until the connection fails or is idle, or all senders are dropped.
    async fn run(mut self, first: QueuedRequest, queue: &mut mpsc::Receiver<QueuedRequest>) {
        self.buffer_requests(first, queue).await;
        if let Err(error) = self.exchange(queue).await {
            let status = connection_lost(error);
            for request in self.in_flight {
                let _ = request.reply.send(Err(status.clone()));
            }
        }
    }

    async fn exchange(&mut self, queue: &mut mpsc::Receiver<QueuedRequest>) -> io::Result<()> {
        let mut watchdog = std::pin::pin!(sleep(WATCHDOG_INTERVAL));
        loop {
            if self.is_draining && self.in_flight.is_empty() {
                return Ok(());
            }
            tokio::select! {
                biased;
                event = poll_fn(|context| self.poll_event(queue, context)) => match event? {
                    Event::Received(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                    Event::Received(_) => {
                        self.last_received = Instant::now();
                        self.dispatch_responses()?;
                    }
                    Event::Request(Some(queued)) => self.buffer_requests(queued, queue).await,
                    Event::Request(None) => return Ok(()),
                    Event::Sent => {}
                },
                () = &mut watchdog => {
                    if self.is_stalled() {
                        return Err(io::ErrorKind::TimedOut.into());
                    }
                    if self.in_flight.is_empty() && self.last_received.elapsed() > IDLE_TIMEOUT {
                        return Ok(());
                    }
                    self.is_draining = self.stream.is_outdated();
                    watchdog.as_mut().reset(Instant::now() + WATCHDOG_INTERVAL);
                }
            }
        }
    }

    /// Polls responses first, because a task that receives one may have another request for the next write.
    fn poll_event(
        &mut self,
        queue: &mut mpsc::Receiver<QueuedRequest>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<Event>> {
        if let Poll::Ready(read) = poll_read_buf(Pin::new(&mut self.stream), context, &mut self.read_buffer) {
            return Poll::Ready(read.map(Event::Received));
        }
        if self.in_flight.len() < MAX_IN_FLIGHT
            && !self.is_draining
            && let Poll::Ready(queued) = queue.poll_recv(context)
        {
            return Poll::Ready(Ok(Event::Request(queued)));
        }
        if self.write_buffer.has_remaining()
            && let Poll::Ready(written) = Pin::new(&mut self.stream).poll_write(context, &self.write_buffer)
        {
            return Poll::Ready(written.map(|written| {
                self.write_buffer.advance(written);
                Event::Sent
            }));
        }
        Poll::Pending
    }

    /// Encodes `first`, then yields and encodes the requests of other ready tasks, so that they share one packet.
    async fn buffer_requests(&mut self, first: QueuedRequest, queue: &mut mpsc::Receiver<QueuedRequest>) {
        let sent_at = Instant::now();
        let mut enqueue = |QueuedRequest { request, reply }: QueuedRequest| {
            // Skip canceled requests, which pile up while there is no connection.
            if !reply.is_closed() {
                frame::write(&mut self.write_buffer, &request);
                self.in_flight.push_back(InFlightRequest { sent_at, reply });
            }
            self.in_flight.len() < MAX_IN_FLIGHT
        };
        let mut has_capacity = enqueue(first);
        tokio::task::yield_now().await;
        while has_capacity && let Ok(queued) = queue.try_recv() {
            has_capacity = enqueue(queued);
        }
    }

    /// Passes each complete response frame to the task that waits for it.
    fn dispatch_responses(&mut self) -> io::Result<()> {
        while let Some(frame) = frame::next(&mut self.read_buffer).map_err(io::Error::other)? {
            let request =
                self.in_flight.pop_front().ok_or_else(|| io::Error::other("received a response without a request"))?;
            // The request may have been canceled.
            let _ = request.reply.send(Ok(frame));
        }
        Ok(())
    }

    fn is_stalled(&self) -> bool {
        self.in_flight.front().is_some_and(|request| request.sent_at.elapsed() > STALL_TIMEOUT)
            && self.last_received.elapsed() > STALL_TIMEOUT
    }
}
