//! The leader's side of an append stream. Requests are pipelined, responses arrive in order, and a stalled stream is
//! aborted.

use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt, stream};
use openraft::OptionalSend;
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use prost::Message;
use tokio::sync::{Semaphore, watch};
use tonic::Streaming;

use crate::encoding::wire::{AppendRequest, AppendResponse};
use crate::network::client::{format_status, unreachable};
use crate::network::pool::{GroupGeneration, Pool, PooledConnection, TrafficClass};
use crate::network::throttle::Throttle;
use crate::raft::raft_types::TypeConfig;
use crate::types::NodeId;

type StreamItem = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// The flow control window, shared by both directions of a stream.
struct Window {
    /// One permit for each request that may still be sent.
    permits: Semaphore,
    sent: watch::Sender<u64>,
}

/// The receiving half of an append stream.
struct ResponseReader {
    pool: Arc<Pool>,
    to: NodeId,
    connection: PooledConnection,
    window: Arc<Window>,
    incoming: Streaming<AppendResponse>,
    received: u64,
}

/// Opens an append stream and sends `input` on it. The snapshot throttle applies while the peer is a learner. The
/// returned stream ends after its first error.
pub(crate) async fn open_append_stream<S, L>(
    pool: Arc<Pool>,
    to: NodeId,
    group_generation: GroupGeneration,
    input: S,
    is_learner: L,
) -> Result<impl Stream<Item = StreamItem> + Send + use<S, L>, RPCError<TypeConfig>>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    L: Fn() -> bool + Send + 'static,
{
    // Open no stream before there is a request to send.
    let mut input = input.peekable();
    std::pin::Pin::new(&mut input).peek().await;
    let mut connection = pool.get(to, TrafficClass::Append).map_err(unreachable)?;
    let window =
        Arc::new(Window { permits: Semaphore::new(pool.options.append_inflight_max), sent: watch::Sender::new(0) });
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
    let responses = ResponseReader { pool, to, connection, window, incoming, received: 0 };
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
        window.sent.send_modify(|sent| *sent += 1);
        Some((request, (input, window, throttle, is_learner)))
    })
}

// === impl ResponseReader ===

impl ResponseReader {
    async fn next(&mut self) -> Option<StreamItem> {
        let timeout = Duration::from_millis(self.pool.options.append_progress_ms);
        let (mut sent, received) = (self.window.sent.subscribe(), self.received);
        // A stream without outstanding requests may stay open, and runs no timer.
        let stalled = async {
            let _ = sent.wait_for(|sent| *sent > received).await;
            tokio::time::sleep(timeout).await;
        };
        let message = tokio::select! {
            biased;
            message = self.incoming.message() => message.transpose()?,
            () = stalled => {
                let reason = format!("node {} has not responded to appends for {timeout:?}", self.to);
                return Some(Err(unreachable(reason).into()));
            }
        };
        Some(match message {
            Ok(response) => {
                self.received += 1;
                self.window.permits.add_permits(1);
                AppendResult::try_from(response).map_err(|error| unreachable(error).into())
            }
            Err(status) => {
                self.pool.report_failure(&self.connection, &status);
                Err(unreachable(format_status(self.to, &status)).into())
            }
        })
    }
}
