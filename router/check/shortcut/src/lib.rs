//! A shortcut for single checks and packed bulks.
//!
//! A general HTTP/2 server makes of each call a task, tables of headers and queues of frames. For a check that is most of the
//! work. So [`Shortcut`] stands between the socket and the server: it takes the calls of `Check` and `PackedCheck` out of what the
//! caller says, has those that came together judged together ([`Judge`]), and puts the answers between the frames of the server. All
//! else, other methods, settings, pings, errors, is between the caller and the server, which knows nothing of this.
//!
//! [`incoming`] and [`outgoing`] are the two directions, without I/O; [`frame`] and [`hpack`] is how HTTP/2 writes things down.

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

use self::call::{Answer, Call};
use self::forwarded::Forwarded;
pub use self::framing::parse_timeout;
use self::incoming::Incoming;
use self::outgoing::Outgoing;
use self::streams::Streams;

/// What is read at a time, bytes.
const READ: usize = 16 << 10;
/// While so much waits to be sent, nothing more is read or taken from the server. Bytes.
const FULL: usize = 256 << 10;
/// How long messages of a stream wait for each other at most, while the server does not read it.
const HOLD: Duration = Duration::from_millis(100);
/// How long a connection that the server is done with stays open for calls that are under way, and for a caller that reads slowly.
const LINGER: Duration = Duration::from_secs(5);

/// Answers the calls that are taken out.
pub trait Judge: Send + Sync {
    /// What a call takes of its server until it is answered.
    type Permit: Send + Unpin + 'static;

    /// Answers all of these, in any order, each as soon as it can be.
    fn judge(&self, calls: Vec<Call>) -> BoxStream<'static, Vec<Answer<Self::Permit>>>;
}

/// A caller's connection, as the server sees it.
pub struct Shortcut<S, P> {
    socket: S,
    judge: Arc<dyn Judge<Permit = P>>,
    /// Read, and not sorted yet: the beginning of a frame.
    read: BytesMut,
    incoming: Incoming,
    outgoing: Outgoing<P>,
    streams: Streams,
    judging: SelectAll<BoxStream<'static, Vec<Answer<P>>>>,
    /// Set while messages of streams wait for each other.
    hold: Option<Pin<Box<Sleep>>>,
    /// Set when the server is done with the connection.
    end: Option<Pin<Box<Sleep>>>,
}

// === impl Shortcut ===

impl<S: AsyncRead + AsyncWrite + Unpin, P: Send + Unpin + 'static> Shortcut<S, P> {
    /// Has the single checks and packed bulks of this connection answered by `judge`.
    pub fn new(socket: S, judge: Arc<dyn Judge<Permit = P>>) -> Self {
        Self {
            socket,
            judge,
            read: BytesMut::new(),
            incoming: Incoming::new(),
            outgoing: Outgoing::new(),
            streams: Streams::default(),
            judging: SelectAll::new(),
            hold: None,
            end: None,
        }
    }

    /// Sorts what was read, and has judged what is to be.
    fn sort(&mut self) {
        let mut calls = Vec::new();
        let sorted = self.incoming.sort(&self.read, &mut self.streams, &mut self.outgoing, &mut calls);
        self.read.advance(sorted);
        // Before the server learns that the caller takes more: it has always something to say to that.
        self.outgoing.go_on(&mut self.streams);
        if !calls.is_empty() {
            self.streams.judging += calls.len();
            self.judging.push(self.judge.judge(calls));
        }
    }

    /// Takes what was judged; ready when nothing is being judged.
    fn poll_judged(&mut self, context: &mut Context<'_>) -> Poll<()> {
        while let Some(answers) = ready!(self.judging.poll_next_unpin(context)) {
            self.streams.judging -= answers.len();
            answers.into_iter().for_each(|answer| self.outgoing.answer(answer, &mut self.streams));
        }
        Poll::Ready(())
    }

    /// Sends all that may be sent.
    fn poll_sent(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.outgoing.go_on(&mut self.streams);
        while !self.outgoing.ready.waiting().is_empty() {
            let sent = ready!(Pin::new(&mut self.socket).poll_write(context, self.outgoing.ready.waiting()))?;
            if sent == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.outgoing.ready.take(sent);
        }
        Poll::Ready(Ok(()))
    }

    /// Ready when what was held back from the server has waited long enough.
    fn poll_held(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if !self.incoming.holds() {
            self.hold = None;
            return Poll::Pending;
        }
        ready!(self.hold.get_or_insert_with(|| Box::pin(sleep(HOLD))).as_mut().poll(context));
        self.hold = None;
        self.incoming.forwarded.settle(|_| true);
        Poll::Ready(())
    }

    /// Whether nothing is under way, or nobody can be understood any more.
    fn is_done(&self) -> bool {
        self.incoming.is_over || self.streams.ours.is_empty() && self.outgoing.is_done()
    }

    /// After the server has said something: what waited for that is there to be read. It reads and writes in one task.
    fn heard(&mut self, context: &Context<'_>) -> io::Result<()> {
        if self.incoming.holds() {
            self.incoming.release(&self.streams);
            if !self.incoming.forwarded.waiting().is_empty() {
                context.waker().wake_by_ref();
            }
        }
        if self.outgoing.is_stuck() { Err(io::Error::other("the client is not reading responses")) } else { Ok(()) }
    }

    /// Ready when more may be said.
    fn poll_room(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.outgoing.ready.waiting().len() < FULL { Poll::Ready(Ok(())) } else { self.poll_sent(context) }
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
            // Whether anything is being judged does not matter here.
            let _: Poll<()> = this.poll_judged(context);
            let forwarded = this.incoming.forwarded.waiting();
            if !forwarded.is_empty() {
                let some = forwarded.len().min(buffer.remaining());
                buffer.put_slice(&forwarded[..some]);
                this.incoming.forwarded.take(some);
                return Poll::Ready(Ok(()));
            }
            ready!(this.poll_room(context))?;
            this.read.reserve(READ);
            match poll_read_buf(Pin::new(&mut this.socket), context, &mut this.read)? {
                Poll::Ready(0) => return Poll::Ready(Ok(())),
                Poll::Ready(_) => this.sort(),
                // The server flushes whenever there is nothing to read: then answers are sent.
                Poll::Pending => ready!(this.poll_held(context)),
            }
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin, P: Send + Unpin + 'static> AsyncWrite for Shortcut<S, P> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        ready!(this.poll_room(context))?;
        this.outgoing.say(bytes, &mut this.streams);
        this.heard(context)?;
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        ready!(this.poll_room(context))?;
        buffers.iter().for_each(|bytes| this.outgoing.say(bytes, &mut this.streams));
        this.heard(context)?;
        Poll::Ready(Ok(buffers.iter().map(|bytes| bytes.len()).sum()))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_sent(context))?;
        Pin::new(&mut self.socket).poll_flush(context)
    }

    /// The server has nothing more to say: what is under way past it is still answered.
    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        while !this.is_done() || !this.outgoing.ready.waiting().is_empty() {
            let end = this.end.get_or_insert_with(|| Box::pin(sleep(LINGER)));
            if end.as_mut().poll(context).is_ready() {
                break;
            }
            let _: Poll<()> = this.poll_judged(context);
            ready!(this.poll_sent(context))?;
            // What is written may wait in the socket, too.
            ready!(Pin::new(&mut this.socket).poll_flush(context))?;
            if !this.is_done() {
                this.read.reserve(READ);
                if ready!(poll_read_buf(Pin::new(&mut this.socket), context, &mut this.read))? == 0 {
                    break;
                }
                this.sort();
                // Nobody is there any more who would read it.
                this.incoming.forwarded = Forwarded::default();
            }
        }
        Pin::new(&mut this.socket).poll_shutdown(context)
    }
}
