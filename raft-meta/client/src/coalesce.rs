//! A connection wrapper that delays small writes by one scheduler turn, so that many responses share one packet.
//!
//! A tokio worker runs the most recently woken task next. A connection would therefore write after each response, and
//! that system call costs more than most responses do. This wrapper first moves the task to the back of its worker's
//! queue. If an idle worker steals it, the write happens immediately, as it would without the wrapper. A lone response
//! is delayed by one turn.
//!
//! The HTTP/2 layer writes payloads of 256 bytes or more individually. Unless a layer in between buffers them, as the
//! router's fast path does, responses with much evidence are coalesced less.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::server::Connected;

/// A write of at least this size is worth its own system call.
const LARGE_WRITE_BYTES: usize = 8 << 10;

/// A connection that yields before each small write, so that its writer can batch more data.
#[derive(Debug)]
pub struct CoalescedWrites<S> {
    connection: S,
    /// Whether the task has yielded since the last write.
    has_yielded: bool,
}

// === impl CoalescedWrites ===

impl<S: AsyncWrite + Unpin> CoalescedWrites<S> {
    pub fn new(connection: S) -> Self {
        Self { connection, has_yielded: false }
    }

    /// Yields to other tasks once before each small write.
    fn poll_yield(&mut self, bytes: usize, context: &mut Context<'_>) -> Poll<()> {
        if self.has_yielded || bytes >= LARGE_WRITE_BYTES {
            return Poll::Ready(());
        }
        self.has_yielded = true;
        // A task that wakes itself goes to the end of the queue.
        context.waker().wake_by_ref();
        Poll::Pending
    }

    fn poll_write_with(
        &mut self,
        bytes: usize,
        context: &mut Context<'_>,
        write: impl FnOnce(Pin<&mut S>, &mut Context<'_>) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_yield(bytes, context));
        let written = ready!(write(Pin::new(&mut self.connection), context));
        self.has_yielded = false;
        Poll::Ready(written)
    }
}

impl<S: Connected> Connected for CoalescedWrites<S> {
    type ConnectInfo = S::ConnectInfo;

    fn connect_info(&self) -> Self::ConnectInfo {
        self.connection.connect_info()
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for CoalescedWrites<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for CoalescedWrites<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_with(bytes.len(), context, |connection, context| connection.poll_write(context, bytes))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let bytes = buffers.iter().map(|buffer| buffer.len()).sum();
        self.poll_write_with(bytes, context, |connection, context| connection.poll_write_vectored(context, buffers))
    }

    fn is_write_vectored(&self) -> bool {
        self.connection.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use parking_lot::Mutex;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::timeout;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(10);

    /// Writes `bytes` bytes twice, each time while another task is runnable. Returns the order in which they ran.
    async fn execution_order(bytes: usize, vectored: bool) -> Vec<&'static str> {
        let order = Arc::new(Mutex::new(Vec::new()));
        let (ours, mut theirs) = tokio::io::duplex(1 << 20);
        let mut coalesced = CoalescedWrites::new(ours);
        let writes = tokio::spawn({
            let order = Arc::clone(&order);
            async move {
                for _ in 0..2 {
                    let other = Arc::clone(&order);
                    tokio::spawn(async move { other.lock().push("another answer") });
                    let text = vec![b'x'; bytes];
                    let written = match vectored {
                        true => {
                            let halves = text.split_at(bytes / 2);
                            coalesced.write_vectored(&[IoSlice::new(halves.0), IoSlice::new(halves.1)]).await
                        }
                        false => coalesced.write(&text).await,
                    };
                    assert_eq!(written.expect("the write should succeed"), bytes);
                    order.lock().push("written");
                }
            }
        });
        timeout(TIMEOUT, writes).await.expect("in time").expect("no panic");
        let mut read = Vec::new();
        timeout(TIMEOUT, theirs.read_to_end(&mut read)).await.expect("in time").expect("closed");
        assert_eq!(read.len(), 2 * bytes);
        std::mem::take(&mut *order.lock())
    }

    #[tokio::test]
    async fn small_write_yields_to_runnable_tasks() {
        for vectored in [false, true] {
            assert_eq!(
                execution_order(LARGE_WRITE_BYTES - 1, vectored).await,
                ["another answer", "written", "another answer", "written"]
            );
        }
    }

    #[tokio::test]
    async fn large_write_does_not_yield() {
        for vectored in [false, true] {
            assert_eq!(execution_order(LARGE_WRITE_BYTES, vectored).await[..2], ["written", "written"]);
        }
    }

    #[tokio::test]
    async fn blocked_write_resumes_when_buffer_drains() {
        let (ours, mut theirs) = tokio::io::duplex(4);
        let mut coalesced = CoalescedWrites::new(ours);
        let written = tokio::spawn(async move { coalesced.write_all(b"0123456789").await });
        let mut read = [0; 10];
        timeout(TIMEOUT, theirs.read_exact(&mut read)).await.expect("in time").expect("all bytes should arrive");
        assert_eq!(&read, b"0123456789");
        timeout(TIMEOUT, written).await.expect("in time").expect("no panic").expect("no error");
    }
}
