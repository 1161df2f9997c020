//! The HTTP/2 fast path for single checks and packed bulk checks.
//!
//! A general HTTP/2 server creates a task, header maps and frame queues for each call. For a check, that is most of the
//! work. So [`Shortcut`] sits between the socket and the server. It intercepts `Check`, `Gate` and `PackedCheck` calls,
//! passes those that arrive together to a [`CallHandler`] as one batch, and inserts the responses between the server's
//! frames. Everything else (other methods, settings, pings and errors) goes to the server, which is unaware of the fast
//! path.
//!
//! [`incoming`] and [`outgoing`] handle the two directions, without I/O. [`frame`] and [`hpack`] implement the wire
//! format.

pub mod call;
mod forwarded;
pub mod frame;
pub mod framing;
pub mod hpack;
mod incoming;
mod outgoing;
mod queue;
mod streams;
#[cfg(test)]
mod tests;

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::{BoxStream, SelectAll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};
use tokio_util::bytes::{Buf, BytesMut};
use tokio_util::io::poll_read_buf;

use self::call::{Call, CallResponse};
use self::forwarded::ForwardQueue;
pub use self::framing::parse_timeout;
use self::incoming::Incoming;
use self::outgoing::Outgoing;
use self::streams::Streams;

/// The buffer space for each socket read.
const READ_BYTES: usize = 16 << 10;
/// Backpressure: with this many bytes unsent, the connection stops reading from the socket and accepting writes from
/// the server.
const MAX_UNSENT_BYTES: usize = 256 << 10;
/// The longest time that small DATA frames are held for coalescing while the server is not reading their stream.
const MAX_COALESCE_DELAY: Duration = Duration::from_millis(100);
/// How long the connection stays open after the server closes it, for calls in flight and for a client that reads
/// slowly.
const LINGER_TIMEOUT: Duration = Duration::from_secs(5);

/// Handles the intercepted calls.
pub trait CallHandler: Send + Sync {
    /// The resources that a call holds until its response is sent.
    type Permit: Send + Unpin + 'static;

    /// Responds to every call, in any order, each as soon as its result is ready.
    fn handle(&self, calls: Vec<Call>) -> BoxStream<'static, Vec<CallResponse<Self::Permit>>>;
}

/// A client connection that serves fast-path calls itself, and is an ordinary socket to the HTTP/2 server.
pub struct Shortcut<S, P> {
    socket: S,
    handler: Arc<dyn CallHandler<Permit = P>>,
    /// Received bytes that are not processed yet: the start of an incomplete frame.
    read_buffer: BytesMut,
    incoming: Incoming,
    outgoing: Outgoing<P>,
    streams: Streams,
    in_flight: SelectAll<BoxStream<'static, Vec<CallResponse<P>>>>,
    /// Set while DATA frames are held for coalescing.
    coalesce_timer: Option<Pin<Box<Sleep>>>,
    /// Set once the server starts to close the connection.
    linger_timer: Option<Pin<Box<Sleep>>>,
}

// === impl Shortcut ===

impl<S: AsyncRead + AsyncWrite + Unpin, P: Send + Unpin + 'static> Shortcut<S, P> {
    /// Wraps a connection, so that `handler` serves its single and packed checks.
    pub fn new(socket: S, handler: Arc<dyn CallHandler<Permit = P>>) -> Self {
        Self {
            socket,
            handler,
            read_buffer: BytesMut::new(),
            incoming: Incoming::new(),
            outgoing: Outgoing::new(),
            streams: Streams::default(),
            in_flight: SelectAll::new(),
            coalesce_timer: None,
            linger_timer: None,
        }
    }

    /// Processes the received frames, and passes complete calls to the handler.
    fn process_input(&mut self) {
        let mut calls = Vec::new();
        let consumed = self.incoming.process(&self.read_buffer, &mut self.streams, &mut self.outgoing, &mut calls);
        self.read_buffer.advance(consumed);
        // Use a larger flow-control window before the server learns of it, because the server always has more to send.
        self.outgoing.flush(&mut self.streams);
        if !calls.is_empty() {
            self.streams.in_flight += calls.len();
            self.in_flight.push(self.handler.handle(calls));
        }
    }

    /// Queues the handler's responses. Ready when no call is in flight.
    fn poll_responses(&mut self, context: &mut Context<'_>) -> Poll<()> {
        while let Some(responses) = ready!(self.in_flight.poll_next_unpin(context)) {
            self.streams.in_flight -= responses.len();
            responses.into_iter().for_each(|response| self.outgoing.respond(response, &mut self.streams));
        }
        Poll::Ready(())
    }

    /// Writes everything that flow control allows to the socket.
    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.outgoing.flush(&mut self.streams);
        while !self.outgoing.ready.pending().is_empty() {
            let write = Pin::new(&mut self.socket).poll_write(context, self.outgoing.ready.pending());
            let sent = ready!(self.run_calls_while(write, context))?;
            if sent == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.outgoing.ready.consume(sent);
        }
        Poll::Ready(Ok(()))
    }

    /// Keeps the calls running while a write is pending, because the server may not read until it completes. A call
    /// that is not polled would keep its place in queues that other connections share.
    fn run_calls_while<T>(&mut self, write: Poll<T>, context: &mut Context<'_>) -> Poll<T> {
        if write.is_pending() {
            let _: Poll<()> = self.poll_responses(context);
        }
        write
    }

    /// Ready when the held DATA frames have waited long enough and were released to the server.
    fn poll_coalesce_timer(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if !self.incoming.has_held_data() {
            self.coalesce_timer = None;
            return Poll::Pending;
        }
        ready!(self.coalesce_timer.get_or_insert_with(|| Box::pin(sleep(MAX_COALESCE_DELAY))).as_mut().poll(context));
        self.coalesce_timer = None;
        self.incoming.forwarded.flush(|_| true);
        Poll::Ready(())
    }

    /// Whether no call is in flight, or the client has violated the protocol.
    fn is_done(&self) -> bool {
        self.incoming.has_failed || self.streams.fast.is_empty() && self.outgoing.is_done()
    }

    /// Releases the frames that were held until the server wrote to their stream. The server reads and writes in one
    /// task, so the writer's waker also wakes the reader.
    fn after_server_write(&mut self, context: &Context<'_>) -> io::Result<()> {
        if self.incoming.has_held_data() {
            self.incoming.release_held(&self.streams);
            if !self.incoming.forwarded.pending().is_empty() {
                context.waker().wake_by_ref();
            }
        }
        if self.outgoing.is_stuck() { Err(io::Error::other("the client is not reading responses")) } else { Ok(()) }
    }

    /// Ready when the send queue can accept more bytes.
    fn poll_capacity(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.outgoing.ready.pending().len() < MAX_UNSENT_BYTES {
            Poll::Ready(Ok(()))
        } else {
            self.poll_send(context)
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin, P: Send + Unpin + 'static> AsyncRead for Shortcut<S, P> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        loop {
            // Keep reading whether or not calls are in flight.
            let _: Poll<()> = this.poll_responses(context);
            let forwarded = this.incoming.forwarded.pending();
            if !forwarded.is_empty() {
                let count = forwarded.len().min(buffer.remaining());
                buffer.put_slice(&forwarded[..count]);
                this.incoming.forwarded.consume(count);
                return Poll::Ready(Ok(()));
            }
            ready!(this.poll_capacity(context))?;
            this.read_buffer.reserve(READ_BYTES);
            match poll_read_buf(Pin::new(&mut this.socket), context, &mut this.read_buffer)? {
                Poll::Ready(0) => return Poll::Ready(Ok(())),
                Poll::Ready(_) => this.process_input(),
                // The server flushes whenever it has nothing to read, which sends the responses.
                Poll::Pending => ready!(this.poll_coalesce_timer(context)),
            }
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin, P: Send + Unpin + 'static> AsyncWrite for Shortcut<S, P> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        ready!(this.poll_capacity(context))?;
        this.outgoing.on_server_write(bytes, &mut this.streams);
        this.after_server_write(context)?;
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        ready!(this.poll_capacity(context))?;
        buffers.iter().for_each(|bytes| this.outgoing.on_server_write(bytes, &mut this.streams));
        this.after_server_write(context)?;
        Poll::Ready(Ok(buffers.iter().map(|bytes| bytes.len()).sum()))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(context))?;
        let flush = Pin::new(&mut self.socket).poll_flush(context);
        self.run_calls_while(flush, context)
    }

    /// Completes the fast-path calls that are still in flight, and then closes the socket.
    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        while !this.is_done() || !this.outgoing.ready.pending().is_empty() {
            let linger_timer = this.linger_timer.get_or_insert_with(|| Box::pin(sleep(LINGER_TIMEOUT)));
            if linger_timer.as_mut().poll(context).is_ready() {
                break;
            }
            let _: Poll<()> = this.poll_responses(context);
            ready!(this.poll_send(context))?;
            // The socket may buffer writes too.
            ready!(Pin::new(&mut this.socket).poll_flush(context))?;
            if !this.is_done() {
                this.read_buffer.reserve(READ_BYTES);
                if ready!(poll_read_buf(Pin::new(&mut this.socket), context, &mut this.read_buffer))? == 0 {
                    break;
                }
                this.process_input();
                // The server no longer reads, so discard its input.
                this.incoming.forwarded = ForwardQueue::default();
            }
        }
        Pin::new(&mut this.socket).poll_shutdown(context)
    }
}
