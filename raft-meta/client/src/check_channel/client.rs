//! The router's end of a check channel.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use dnc_core::ids::NodeId;
use dnc_proto::ProtocolVersions;
use dnc_proto::internal::{NodeCheckRequest, NodeCheckResponse};
use dnc_tls::{Role, Tls};
use prost::bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::io::poll_read_buf;
use tonic::{ConnectError, Status};

use super::frame::{self, Opening};

/// How long opening a connection may take.
const CONNECT: Duration = Duration::from_millis(500);
/// Questions without an answer on one connection; whoever comes then waits for a place.
const MAX_WAITING: usize = 4_096;
/// A connection on which nothing has come for so long, though there is a question as old, is given up: the node may be back, and
/// what was sent before may wait for a packet that comes much later.
const SILENCE: Duration = Duration::from_secs(1);
/// One that nobody has used for so long is closed; nodes wait longer.
const IDLE: Duration = Duration::from_secs(60);
/// How often it is looked at whether one is silent or idle.
const LOOK: Duration = Duration::from_millis(500);
/// Connections to one node, where there are as many cores: a node answers what comes on one in turn.
const MAX_CONNECTIONS: usize = 4;

/// The way to ask one node what checks ask. Clones share it; its connections end with the last of them.
#[derive(Clone)]
pub struct CheckChannel {
    asks: Arc<[mpsc::Sender<Ask>]>,
    turn: Arc<AtomicUsize>,
}

struct Ask {
    question: NodeCheckRequest,
    reply: oneshot::Sender<Result<Bytes, Status>>,
}

/// A question that was sent, or is about to be.
struct Waiting {
    since: Instant,
    reply: oneshot::Sender<Result<Bytes, Status>>,
}

/// An open connection.
struct Connection {
    stream: dnc_tls::Connection,
    /// What is to be sent.
    out: BytesMut,
    /// What has come and is no whole frame yet.
    received: BytesMut,
    /// Those who wait for answers, in the order in which these come.
    waiting: VecDeque<Waiting>,
    /// When anything came last, or the connection was opened.
    heard: Instant,
    /// It ends with the last answer, because this process has a new certificate for the next one.
    is_ending: bool,
}

/// What goes on on a connection.
enum Event {
    /// So many bytes have come; none if the node has closed it.
    Received(usize),
    /// Somebody asks; nobody will any more if there is none.
    Request(Option<Ask>),
    /// Something was sent.
    Sent,
}

// === impl CheckChannel ===

impl CheckChannel {
    /// Asks a node of this cluster at an address. Connections are opened when they are first used, and again after they broke; the
    /// name is resolved each time.
    pub fn new(address: &str, cluster: u128, node: NodeId, tls: Tls) -> CheckChannel {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let opening = Opening { cluster, node, speaks: ProtocolVersions::OURS };
        let connect = |_| {
            let (asks, waiting) = mpsc::channel(MAX_WAITING);
            tokio::spawn(carry_all(tls.clone(), address.to_owned(), opening, waiting));
            asks
        };
        CheckChannel { asks: (0..cores.min(MAX_CONNECTIONS)).map(connect).collect(), turn: Arc::default() }
    }

    /// Asks. Whoever asks limits the time.
    pub async fn check(&self, question: NodeCheckRequest) -> Result<NodeCheckResponse, Status> {
        let (reply, answer) = oneshot::channel();
        let turn = self.turn.fetch_add(1, Ordering::Relaxed) % self.asks.len();
        self.asks[turn].send(Ask { question, reply }).await.map_err(|_| broken("the channel was closed"))?;
        frame::read(answer.await.unwrap_or_else(|_| Err(broken("the channel was closed")))?)
    }
}

fn broken(why: impl std::fmt::Display) -> Status {
    Status::unavailable(format!("connection lost: {why}"))
}

/// A call that reached nobody because connections are refused, as gRPC's own say it. A node that only takes long may be busy.
fn refused(why: io::Error) -> Status {
    let mut status = Status::unavailable(format!("failed to connect: {why}"));
    status.set_source(Arc::new(ConnectError(why.into())));
    status
}

/// Carries questions, over one connection after the other.
async fn carry_all(tls: Tls, address: String, opening: Opening, mut asks: mpsc::Receiver<Ask>) {
    while let Some(first) = asks.recv().await {
        // Whoever does not wait any more needs no connection.
        if first.reply.is_closed() {
            continue;
        }
        let opened = timeout(CONNECT, Connection::open(&tls, &address, opening)).await;
        match opened.unwrap_or_else(|_| Err(Status::unavailable("timed out connecting to the node"))) {
            Ok(connection) => connection.carry(first, &mut asks).await,
            Err(status) => {
                let _ = first.reply.send(Err(status.clone()));
                while let Ok(ask) = asks.try_recv() {
                    let _ = ask.reply.send(Err(status.clone()));
                }
            }
        }
    }
}

// === impl Connection ===

impl Connection {
    async fn open(tls: &Tls, address: &str, opening: Opening) -> Result<Connection, Status> {
        let mut stream = tls.connect(address, Role::Node).await.map_err(refused)?;
        stream.write_all(&opening.encode()).await.map_err(broken)?;
        let mut received = BytesMut::new();
        let admitted = loop {
            if let Some(frame) = frame::next(&mut received).map_err(broken)? {
                break frame;
            }
            if stream.read_buf(&mut received).await.map_err(broken)? == 0 {
                return Err(broken("the node closed it"));
            }
        };
        // A node of the first release names none. There is one version yet, so nothing depends on it.
        let version = frame::read::<u32>(admitted)?.max(1);
        tracing::debug!(address, version, "check channel opened");
        let (out, waiting) = (BytesMut::new(), VecDeque::new());
        Ok(Connection { stream, out, received, waiting, heard: Instant::now(), is_ending: false })
    }

    /// Carries questions until the connection breaks, is idle, or nobody can ask any more.
    async fn carry(mut self, first: Ask, asks: &mut mpsc::Receiver<Ask>) {
        self.take(first, asks).await;
        if let Err(why) = self.exchange(asks).await {
            let status = broken(why);
            for waiting in self.waiting {
                let _ = waiting.reply.send(Err(status.clone()));
            }
        }
    }

    async fn exchange(&mut self, asks: &mut mpsc::Receiver<Ask>) -> io::Result<()> {
        let mut look = std::pin::pin!(sleep(LOOK));
        loop {
            if self.is_ending && self.waiting.is_empty() {
                return Ok(());
            }
            tokio::select! {
                biased;
                event = poll_fn(|context| self.poll_event(asks, context)) => match event? {
                    Event::Received(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                    Event::Received(_) => {
                        self.heard = Instant::now();
                        self.give()?;
                    }
                    Event::Request(Some(ask)) => self.take(ask, asks).await,
                    Event::Request(None) => return Ok(()),
                    Event::Sent => {}
                },
                () = &mut look => {
                    if self.is_silent() {
                        return Err(io::ErrorKind::TimedOut.into());
                    }
                    if self.waiting.is_empty() && self.heard.elapsed() > IDLE {
                        return Ok(());
                    }
                    self.is_ending = self.stream.is_outdated();
                    look.as_mut().reset(Instant::now() + LOOK);
                }
            }
        }
    }

    /// Answers first: whoever gets one may have the next question, which goes along.
    fn poll_event(&mut self, asks: &mut mpsc::Receiver<Ask>, context: &mut Context<'_>) -> Poll<io::Result<Event>> {
        if let Poll::Ready(read) = poll_read_buf(Pin::new(&mut self.stream), context, &mut self.received) {
            return Poll::Ready(read.map(Event::Received));
        }
        if self.waiting.len() < MAX_WAITING
            && !self.is_ending
            && let Poll::Ready(ask) = asks.poll_recv(context)
        {
            return Poll::Ready(Ok(Event::Request(ask)));
        }
        if self.out.has_remaining()
            && let Poll::Ready(written) = Pin::new(&mut self.stream).poll_write(context, &self.out)
        {
            return Poll::Ready(written.map(|written| {
                self.out.advance(written);
                Event::Sent
            }));
        }
        Poll::Pending
    }

    /// Takes a question, and those of whoever is about to ask: they go in one packet.
    async fn take(&mut self, first: Ask, asks: &mut mpsc::Receiver<Ask>) {
        let since = Instant::now();
        let mut put = |Ask { question, reply }: Ask| {
            // Whoever does not wait any more needs no answer: after a while without a connection these are many.
            if !reply.is_closed() {
                frame::write(&mut self.out, &question);
                self.waiting.push_back(Waiting { since, reply });
            }
            self.waiting.len() < MAX_WAITING
        };
        let mut has_room = put(first);
        tokio::task::yield_now().await;
        while has_room && let Ok(ask) = asks.try_recv() {
            has_room = put(ask);
        }
    }

    /// Gives the answers that have come to those who wait for them.
    fn give(&mut self) -> io::Result<()> {
        while let Some(frame) = frame::next(&mut self.received).map_err(io::Error::other)? {
            let waiting =
                self.waiting.pop_front().ok_or_else(|| io::Error::other("received a response without a request"))?;
            // Whoever does not wait any more needs no answer.
            let _ = waiting.reply.send(Ok(frame));
        }
        Ok(())
    }

    fn is_silent(&self) -> bool {
        self.waiting.front().is_some_and(|waiting| waiting.since.elapsed() > SILENCE) && self.heard.elapsed() > SILENCE
    }
}
