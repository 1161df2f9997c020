//! A connection, clear or not.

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

use crate::certificate::Peer;
use crate::clear::{Counted, Other};
use crate::trust::Trust;

/// Bytes that are read from a socket at once below TLS: a whole record.
const READ_AHEAD: usize = 17 << 10;

/// A connection that was taken in or opened.
///
/// What is written to TLS may wait in it, as in any buffer. [`AsyncWrite::poll_flush`] sends it, and so does whoever goes on to read: to
/// wait for an answer to what was never sent would be to wait for ever.
pub struct Connection {
    stream: Stream,
    info: ConnectionInfo,
    /// Set where both sides have shown certificates.
    trust: Option<Box<Trust>>,
    /// Set where it is clear and should not be.
    _counted: Option<Counted>,
    /// Its place, where few are admitted.
    _place: Option<OwnedSemaphorePermit>,
}

enum Stream {
    Clear(TcpStream),
    Tls(Box<TlsStream<BufReader<TcpStream>>>),
}

/// Who is at the other end of a connection. Servers find it among the extensions of each call.
#[derive(Clone, Debug, Default)]
pub struct ConnectionInfo {
    /// Where it comes from.
    pub address: Option<SocketAddr>,
    /// Who it is, at ports that ask for a certificate.
    pub peer: Option<Arc<Peer>>,
}

/// Who makes a call; none where nobody has to say so: in the clear.
pub fn peer(call: &Extensions) -> Option<&Peer> {
    call.get::<ConnectionInfo>()?.peer.as_deref()
}

/// A socket as TLS reads it. By itself rustls makes a system call for every 4 KiB.
pub(crate) fn buffered(socket: TcpStream) -> BufReader<TcpStream> {
    BufReader::with_capacity(READ_AHEAD, socket)
}

// === impl Connection ===

impl Connection {
    pub(crate) fn clear(socket: TcpStream) -> Connection {
        let info = ConnectionInfo { address: socket.peer_addr().ok(), peer: None };
        Connection { stream: Stream::Clear(socket), info, trust: None, _counted: None, _place: None }
    }

    /// The same where it is to be secured one day.
    pub(crate) fn still_clear(socket: TcpStream, with: Other) -> Connection {
        Connection { _counted: Some(Counted::new(with)), ..Connection::clear(socket) }
    }

    /// After a handshake; with somebody from outside there is nothing to trust in.
    pub(crate) fn secured(stream: impl Into<TlsStream<BufReader<TcpStream>>>, trust: Option<Box<Trust>>) -> Connection {
        let stream = stream.into();
        let peer = trust.as_ref().map(|trust| Arc::clone(trust.peer()));
        let info = ConnectionInfo { address: stream.get_ref().0.get_ref().peer_addr().ok(), peer };
        Connection { stream: Stream::Tls(Box::new(stream)), info, trust, _counted: None, _place: None }
    }

    /// The same connection, holding a place for as long as it is open.
    pub(crate) fn holding(self, place: OwnedSemaphorePermit) -> Connection {
        Connection { _place: Some(place), ..self }
    }

    /// Whether it is encrypted, and nobody knows who is at the other end.
    pub(crate) fn is_strangers(&self) -> bool {
        self.is_secured() && self.trust.is_none()
    }

    /// Whether it is encrypted.
    pub fn is_secured(&self) -> bool {
        matches!(self.stream, Stream::Tls(_))
    }

    /// Whether this process has shown a certificate on it that was replaced since. It can go on, and a new one would be better.
    pub fn is_outdated(&self) -> bool {
        self.trust.as_ref().is_some_and(|trust| trust.is_outdated())
    }

    /// Who is at the other end.
    pub fn info(&self) -> &ConnectionInfo {
        &self.info
    }

    /// Waits for the first byte that has not been read yet, and leaves it there; none if the connection is closed.
    pub async fn first_byte(&mut self) -> io::Result<Option<u8>> {
        match &mut self.stream {
            Stream::Clear(socket) => {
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
            Stream::Clear(socket) => return Pin::new(socket).poll_read(context, buffer),
            Stream::Tls(stream) => stream,
        };
        if stream.get_ref().1.wants_write()
            && let Poll::Ready(Err(error)) = Pin::new(&mut *stream).poll_flush(context)
        {
            return Poll::Ready(Err(error));
        }
        let read = ready!(Pin::new(stream).poll_read(context, buffer));
        if let Some(trust) = &mut this.trust {
            trust.hear(read.as_ref().copied());
            trust.check()?;
        }
        Poll::Ready(read)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match &mut self.stream {
            Stream::Clear(socket) => Pin::new(socket).poll_write(context, bytes),
            Stream::Tls(stream) => Pin::new(stream).poll_write(context, bytes),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.stream {
            Stream::Clear(socket) => Pin::new(socket).poll_flush(context),
            Stream::Tls(stream) => Pin::new(stream).poll_flush(context),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.stream {
            Stream::Clear(socket) => Pin::new(socket).poll_shutdown(context),
            Stream::Tls(stream) => Pin::new(stream).poll_shutdown(context),
        }
    }

    /// Several buffers become one record.
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match &mut self.stream {
            Stream::Clear(socket) => Pin::new(socket).poll_write_vectored(context, buffers),
            Stream::Tls(stream) => Pin::new(stream).poll_write_vectored(context, buffers),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match &self.stream {
            Stream::Clear(socket) => socket.is_write_vectored(),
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
