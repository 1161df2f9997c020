//! SIP over TCP and TLS. A switch sends all of its calls on one connection, so they are checked concurrently.
//!
//! A [`SipPeer`] is a configured switch, and `auth_state` is the check pipeline's state for one connection. Each INVITE
//! needs a ticket from authentication and admission control. A failure is logged and becomes the error's own outcome,
//! which is never CLEAR, so the call is declined.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use dnc_pipeline::{Api, PeerState};
use dnc_wire::sip::{MAX_HEAD_BYTES, Message, Method, head_len};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, sleep_until, timeout};

use super::peers::SipPeer;
use super::tls::{TlsFiles, client_names};
use super::{PeerRequest, Server};
use crate::admission::TRANSFER_TIMEOUT;
use crate::error::AdapterError;

/// Reading from a connection pauses while this many requests are in progress.
const MAX_IN_PROGRESS: usize = 256;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The keepalive of RFC 5626, and its response.
const PING: &[u8] = b"\r\n\r\n";
const PONG: &str = "\r\n";

/// Splits a connection's input into frames.
struct Framer {
    input: Vec<u8>,
    /// How many input bytes to discard before the next frame, including body bytes that have not arrived yet.
    bytes_to_skip: usize,
}

enum Frame {
    Ping,
    Message(Box<Message>),
}

pub async fn serve_tcp(server: &Arc<Server>, listener: TcpListener) -> io::Result<()> {
    let is_allowed = |source: SocketAddr| identify(server, source, &[]).is_some();
    let serve =
        |socket, source, auth_state| serve_connection(Arc::clone(server), socket, source, auth_state, Vec::new());
    server.integrations.accept(listener, is_allowed, serve).await
}

pub async fn serve_tls(server: &Arc<Server>, listener: TcpListener, files: TlsFiles) -> io::Result<()> {
    let is_allowed =
        |source: SocketAddr| server.peers.could_match_address(source.ip()) || identify(server, source, &[]).is_some();
    let serve = |socket, source: SocketAddr, auth_state| {
        let (server, handshake) = (Arc::clone(server), files.acceptor().accept(socket));
        async move {
            let socket = timeout(HANDSHAKE_TIMEOUT, handshake).await?.inspect_err(|error| {
                let detail = || format!("the TLS handshake with {} failed: {error}", source.ip());
                // A TCP health check closes without a handshake.
                if error.kind() == io::ErrorKind::InvalidData {
                    server.integrations.failure_log().record_as(Api::Sip, "unauthenticated", detail);
                }
            })?;
            let cert_names = client_names(socket.get_ref().1);
            serve_connection(server, socket, source, auth_state, cert_names).await
        }
    };
    server.integrations.accept(listener, is_allowed, serve).await
}

fn identify<'a>(server: &'a Server, source: SocketAddr, cert_names: &[String]) -> Option<&'a Arc<SipPeer>> {
    let peer = server.peers.find(source.ip(), cert_names);
    if peer.is_none() {
        server.record_unknown_source(source);
    }
    peer
}

async fn serve_connection(
    server: Arc<Server>,
    mut socket: impl AsyncRead + AsyncWrite + Unpin,
    source: SocketAddr,
    auth_state: Arc<PeerState>,
    cert_names: Vec<String>,
) -> io::Result<()> {
    let Some(peer) = identify(&server, source, &cert_names) else { return Ok(()) };
    let mut stopped = pin!(server.integrations.services().stop.cancelled());
    let mut framer = Framer { input: Vec::with_capacity(MAX_HEAD_BYTES), bytes_to_skip: 0 };
    let (mut pending, mut is_reading, mut deadline) = (FuturesUnordered::new(), true, None);
    while is_reading || !pending.is_empty() {
        let mut output = String::new();
        tokio::select! {
            biased;
            Some(response) = pending.next() => {
                output = response;
                output.extend(std::iter::from_fn(|| pending.next().now_or_never().flatten()));
            }
            () = &mut stopped, if is_reading => is_reading = false,
            read = socket.read_buf(&mut framer.input), if is_reading && pending.len() < MAX_IN_PROGRESS => {
                is_reading = read? > 0;
                while let Some(frame) = framer.next_frame().filter(|_| is_reading) {
                    deadline = None;
                    let Frame::Message(message) = frame else {
                        output.push_str(PONG);
                        continue;
                    };
                    // Without the size of the body, the start of the next message is unknown.
                    is_reading = message.body_len.is_some();
                    let incoming = server.peer_request(message.request, peer, source);
                    pending.extend(incoming.map(|incoming| handle_request(&server, incoming, &auth_state, is_reading)));
                }
                if framer.input.len() >= MAX_HEAD_BYTES {
                    server.record_failure(peer, &AdapterError::invalid(format!("the headers exceed {MAX_HEAD_BYTES} bytes")));
                    is_reading = false;
                }
                deadline = framer.is_within_message().then(|| deadline.unwrap_or_else(|| Instant::now() + TRANSFER_TIMEOUT));
            }
            () = async { sleep_until(deadline.unwrap_or_else(Instant::now)).await }, if is_reading && deadline.is_some() => {
                is_reading = false;
            }
        }
        if !output.is_empty() {
            timeout(TRANSFER_TIMEOUT, socket.write_all(output.as_bytes())).await??;
            timeout(TRANSFER_TIMEOUT, socket.flush()).await??;
        }
    }
    timeout(TRANSFER_TIMEOUT, socket.shutdown()).await?
}

async fn handle_request(
    server: &Server,
    incoming: PeerRequest,
    auth_state: &PeerState,
    has_valid_length: bool,
) -> String {
    if incoming.request.method != Method::Invite {
        return server.build_response(&incoming, None);
    }
    let admission = match has_valid_length {
        true => server.admit(&incoming, auth_state),
        false => Err(AdapterError::invalid("Content-Length is unreadable or too large")),
    };
    let outcome = match admission {
        Ok(ticket) => server.check(&incoming, &ticket).await.0,
        Err(error) => server.record_failure(&incoming.peer, &error),
    };
    server.build_response(&incoming, Some(outcome))
}

impl Framer {
    /// The next message, as soon as its headers are complete.
    fn next_frame(&mut self) -> Option<Frame> {
        let skipped = self.bytes_to_skip.min(self.input.len());
        self.input.drain(..skipped);
        self.bytes_to_skip -= skipped;
        if self.input.starts_with(PING) {
            self.bytes_to_skip = PING.len();
            return Some(Frame::Ping);
        }
        // Blank lines before a message are ignored, unless they may become a keepalive.
        if !PING.starts_with(&self.input) {
            self.input.drain(..self.input.len() - self.input.trim_ascii_start().len());
        }
        let size = head_len(&self.input)?;
        let message = Message::parse(&self.input[..size]);
        self.bytes_to_skip = size + message.body_len.unwrap_or_default();
        Some(Frame::Message(Box::new(message)))
    }

    fn is_within_message(&self) -> bool {
        self.bytes_to_skip > 0 || !PING.starts_with(&self.input)
    }
}
