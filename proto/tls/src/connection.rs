//! A connection that uses either TLS or plaintext.

use std::fmt;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::OwnedSemaphorePermit;
use tokio_rustls::TlsStream;
use tonic::Extensions;
use tonic::transport::server::Connected;

use crate::certificate::AuthenticatedPeer;
use crate::plaintext::{PeerKind, PlaintextGuard};
use crate::trust::PeerTrust;

/// The size of the socket read buffer under TLS, enough for a full TLS record.
const READ_BUFFER_BYTES: usize = 17 << 10;

/// An incoming or outgoing connection.
///
/// TLS may buffer written data. [`AsyncWrite::poll_flush`] sends it, and so does reading, because waiting for the
/// response to an unsent request would hang forever.
pub struct Connection {
    stream: Stream,
    info: ConnectionInfo,
    /// Revalidates the peer's certificate. Set only for mutual TLS.
    trust: Option<Box<PeerTrust>>,
    /// Set if the connection is plaintext although this process has TLS enabled.
    _plaintext_guard: Option<PlaintextGuard>,
    /// Set if the connection counts toward a connection limit.
    _permit: Option<OwnedSemaphorePermit>,
}

enum Stream {
    Plaintext(TcpStream),
    Tls(Box<TlsStream<BufReader<TcpStream>>>),
}

/// Describes the remote end of a connection. Servers find it in each request's extensions.
#[derive(Clone, Debug, Default)]
pub struct ConnectionInfo {
    /// The remote address.
    pub address: Option<SocketAddr>,
    /// The authenticated peer, on ports that require a certificate.
    pub peer: Option<Arc<AuthenticatedPeer>>,
}

/// Returns a request's authenticated peer, or `None` if the connection has none, as with plaintext.
pub fn peer(extensions: &Extensions) -> Option<&AuthenticatedPeer> {
    extensions.get::<ConnectionInfo>()?.peer.as_deref()
}

/// Buffers a socket for TLS. Otherwise, rustls makes a system call for every 4 KiB.
pub(crate) fn buffered(socket: TcpStream) -> BufReader<TcpStream> {
    BufReader::with_capacity(READ_BUFFER_BYTES, socket)
}

// === impl Connection ===

impl Connection {
    pub(crate) fn plaintext(socket: TcpStream) -> Connection {
        let info = ConnectionInfo { address: socket.peer_addr().ok(), peer: None };
        Connection { stream: Stream::Plaintext(socket), info, trust: None, _plaintext_guard: None, _permit: None }
    }

    /// Wraps a plaintext connection that is permitted during a migration to TLS, and counts it in the metrics.
    pub(crate) fn counted_plaintext(socket: TcpStream, peer_kind: PeerKind) -> Connection {
        Connection { _plaintext_guard: Some(PlaintextGuard::new(peer_kind)), ..Connection::plaintext(socket) }
    }

    /// Wraps a stream after its handshake. `trust` is `None` unless both sides presented certificates.
    pub(crate) fn tls(stream: impl Into<TlsStream<BufReader<TcpStream>>>, trust: Option<Box<PeerTrust>>) -> Connection {
        let stream = stream.into();
        let peer = trust.as_ref().map(|trust| Arc::clone(trust.peer()));
        let info = ConnectionInfo { address: stream.get_ref().0.get_ref().peer_addr().ok(), peer };
        Connection { stream: Stream::Tls(Box::new(stream)), info, trust, _plaintext_guard: None, _permit: None }
    }

    /// Attaches a permit that is released when the connection is dropped.
    pub(crate) fn with_permit(self, permit: OwnedSemaphorePermit) -> Connection {
        Connection { _permit: Some(permit), ..self }
    }

    /// Whether the connection uses TLS but the peer is not authenticated.
    pub(crate) fn is_anonymous(&self) -> bool {
        self.is_secured() && self.trust.is_none()
    }

    /// Whether the connection uses TLS.
    pub fn is_secured(&self) -> bool {
        matches!(self.stream, Stream::Tls(_))
    }

    /// Whether this process's certificate or CAs have changed since the handshake. The connection still works, but
    /// should be replaced.
    pub fn is_outdated(&self) -> bool {
        self.trust.as_ref().is_some_and(|trust| trust.is_outdated())
    }

    /// The remote address and peer identity.
    pub fn info(&self) -> &ConnectionInfo {
        &self.info
    }

    /// Waits for the next unread byte without consuming it. Returns `None` if the connection is closed.
    pub async fn first_byte(&mut self) -> io::Result<Option<u8>> {
        match &mut self.stream {
            Stream::Plaintext(socket) => {
                let mut first = [0];
                let read = socket.peek(&mut first).await?;
                Ok((read > 0).then_some(first[0]))
            }
            Stream::Tls(stream) => Ok(stream.fill_buf().await?.first().copied()),
        }
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection").field("info", &self.info).field("secured", &self.is_secured()).finish()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        let stream = match &mut this.stream {
            Stream::Plaintext(socket) => return Pin::new(socket).poll_read(context, buffer),
            Stream::Tls(stream) => stream,
        };
        if stream.get_ref().1.wants_write()
            && let Poll::Ready(Err(error)) = Pin::new(&mut *stream).poll_flush(context)
        {
            return Poll::Ready(Err(error));
        }
        let read = ready!(Pin::new(stream).poll_read(context, buffer));
        if let Some(trust) = &mut this.trust {
            trust.on_read(read.as_ref().copied());
            trust.revalidate()?;
        }
        Poll::Ready(read)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match &mut self.stream {
            Stream::Plaintext(socket) => Pin::new(socket).poll_write(context, bytes),
            Stream::Tls(stream) => Pin::new(stream).poll_write(context, bytes),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.stream {
            Stream::Plaintext(socket) => Pin::new(socket).poll_flush(context),
            Stream::Tls(stream) => Pin::new(stream).poll_flush(context),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.stream {
            Stream::Plaintext(socket) => Pin::new(socket).poll_shutdown(context),
            Stream::Tls(stream) => Pin::new(stream).poll_shutdown(context),
        }
    }

    /// Lets TLS combine several buffers into one record.
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match &mut self.stream {
            Stream::Plaintext(socket) => Pin::new(socket).poll_write_vectored(context, buffers),
            Stream::Tls(stream) => Pin::new(stream).poll_write_vectored(context, buffers),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match &self.stream {
            Stream::Plaintext(socket) => socket.is_write_vectored(),
            Stream::Tls(stream) => stream.is_write_vectored(),
        }
    }
}

impl Connected for Connection {
    type ConnectInfo = ConnectionInfo;

    fn connect_info(&self) -> ConnectionInfo {
        self.info.clone()
    }
}
