//! The leader's side of an append stream. Requests are pipelined, responses arrive in order, and a stalled stream is
//! aborted.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::{Stream, StreamExt, stream};
use openraft::OptionalSend;
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, StreamAppendResult};
use prost::Message;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tonic::Streaming;

use crate::network::client::{format_status, unreachable};
use crate::network::pool::{GroupGeneration, Pool, PooledConnection, TrafficClass};
use crate::network::throttle::Throttle;
use crate::raft_types::TypeConfig;
use crate::types::NodeId;
use crate::wire::{AppendRequest, AppendResponse};

type AppendResult = Result<StreamAppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// The flow control window, shared by both directions of a stream.
struct Window {
    /// One permit for each request that may still be sent.
    permits: Semaphore,
    sent: AtomicU64,
}

/// The receiving half of an append stream.
struct ResponseReader {
    pool: Arc<Pool>,
    to: NodeId,
    connection: PooledConnection,
    window: Arc<Window>,
    incoming: Streaming<AppendResponse>,
    received: u64,
    /// The last time that a response arrived or no request was outstanding.
    last_progress_at: Instant,
}

/// Opens an append stream and sends `input` on it. The snapshot throttle applies while the peer is a learner. The
/// returned stream ends after its first error.
pub(crate) async fn open_append_stream<S, L>(
    pool: Arc<Pool>,
    to: NodeId,
    group_generation: GroupGeneration,
    input: S,
    is_learner: L,
) -> Result<impl Stream<Item = AppendResult> + Send + use<S, L>, RPCError<TypeConfig>>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    L: Fn() -> bool + Send + 'static,
{
    // openraft only backs off after a failure when `input` is polled, so poll it before anything can fail.
    let mut input = input.peekable();
    std::pin::Pin::new(&mut input).peek().await;
    let mut connection = pool.get(to, TrafficClass::Append).map_err(unreachable)?;
    let window =
        Arc::new(Window { permits: Semaphore::new(pool.options.append_inflight_max), sent: AtomicU64::new(0) });
    let request =
        pool.envelope(to, group_generation).wrap(requests(input, window.clone(), pool.throttle.clone(), is_learner));
    let timeout = Duration::from_millis(pool.options.rpc_ms + pool.options.connect_ms);
    let incoming = match tokio::time::timeout(timeout, connection.client.append(request)).await {
        Ok(Ok(response)) => response.into_inner(),
        Ok(Err(status)) => {
            pool.report_failure(&connection, &status);
            return Err(unreachable(format_status(to, &status)).into());
        }
        Err(_) => return Err(unreachable(format!("node {to} did not open an append stream within {timeout:?}")).into()),
    };
    let responses =
        ResponseReader { pool, to, connection, window, incoming, received: 0, last_progress_at: Instant::now() };
    Ok(stream::unfold(Some(responses), |responses| async move {
        let mut responses = responses?;
        match responses.next().await? {
            Ok(response) => Some((Ok(response), Some(responses))),
            Err(error) => Some((Err(error), None)),
        }
    }))
}

/// Converts the requests to protobuf messages, pausing while the window is full.
fn requests<S, L>(
    input: S,
    window: Arc<Window>,
    throttle: Arc<Throttle>,
    is_learner: L,
) -> impl Stream<Item = AppendRequest> + Send + use<S, L>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    L: Fn() -> bool + Send + 'static,
{
    stream::unfold((input, window, throttle, is_learner), |(mut input, window, throttle, is_learner)| async move {
        window.permits.acquire().await.ok()?.forget();
        let request = AppendRequest::from(input.next().await?);
        if is_learner() {
            throttle.acquire_bytes(request.encoded_len()).await;
        }
        window.sent.fetch_add(1, Ordering::SeqCst);
        Some((request, (input, window, throttle, is_learner)))
    })
}

// === impl ResponseReader ===

impl ResponseReader {
    async fn next(&mut self) -> Option<AppendResult> {
        let timeout = Duration::from_millis(self.pool.options.append_progress_ms);
        loop {
            match tokio::time::timeout(timeout / 8, self.incoming.message()).await {
                Ok(Ok(Some(response))) => {
                    self.received += 1;
                    self.last_progress_at = Instant::now();
                    self.window.permits.add_permits(1);
                    return Some(StreamAppendResult::try_from(response).map_err(|error| unreachable(error).into()));
                }
                Ok(Ok(None)) => return None,
                Ok(Err(status)) => {
                    self.pool.report_failure(&self.connection, &status);
                    return Some(Err(unreachable(format_status(self.to, &status)).into()));
                }
                Err(_) if self.window.sent.load(Ordering::SeqCst) == self.received => {
                    // No request is outstanding, and an idle stream may stay open.
                    self.last_progress_at = Instant::now();
                }
                Err(_) if self.last_progress_at.elapsed() > timeout => {
                    let reason = format!("node {} has not responded to appends for {timeout:?}", self.to);
                    return Some(Err(unreachable(reason).into()));
                }
                Err(_) => {}
            }
        }
    }
}
