//! Typed messages and streams, over the bytes that a method receives and returns.

use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};

use dnc_cluster::actor;
use dnc_diagnostic::reason;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryStreamExt};
use prost::Message;
use prost::bytes::Bytes;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use tracing::Instrument;

use super::status_with_reason;

/// How many progress events are buffered for a slow client. Further events are dropped, but never the result.
const EVENT_BUFFER: usize = 64;

/// The messages of a server stream.
pub type Responses<T> = BoxStream<'static, Result<T, Status>>;

/// The messages of a client stream.
pub struct Requests<T>(Streaming<Bytes>, PhantomData<fn() -> T>);

impl<T: Message + Default> Requests<T> {
    /// Decodes each message when it is read.
    pub fn new(messages: Streaming<Bytes>) -> Self {
        Self(messages, PhantomData)
    }

    /// The next message, or `None` at the end of the stream.
    pub async fn message(&mut self) -> Result<Option<T>, Status> {
        self.try_next().await
    }
}

impl<T: Message + Default> Stream for Requests<T> {
    type Item = Result<T, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context).map(|next| next.map(|bytes| decode(bytes?)))
    }
}

/// Decodes a request. gRPC specifies INTERNAL for a message that cannot be parsed.
pub fn decode<T: Message + Default>(bytes: Bytes) -> Result<T, Status> {
    T::decode(bytes)
        .map_err(|error| status_with_reason(Status::internal(error.to_string()), reason!("malformed_request")))
}

/// Encodes the response of a unary RPC.
pub fn encode(response: impl Message) -> Responses<Bytes> {
    futures::stream::iter([Ok(response.encode_to_vec().into())]).boxed()
}

/// Encodes each message of a server stream when it is sent.
pub fn encode_stream<T: Message + 'static>(responses: Responses<T>) -> Responses<Bytes> {
    responses.map_ok(|response| response.encode_to_vec().into()).boxed()
}

/// Runs work in its own task. The stream has the events that the work sends, and then its result.
pub fn with_progress<T: Send + 'static, F: Future<Output = crate::Result<T>> + Send>(
    work: impl FnOnce(mpsc::Sender<Result<T, Status>>) -> F + Send + 'static,
) -> Responses<T> {
    let (sender, events) = mpsc::channel(EVENT_BUFFER);
    let task = async move {
        let result = work(sender.clone()).await.map_err(Status::from);
        // The client may have disconnected. The outcome is also logged.
        let _ = sender.send(result).await;
    };
    tokio::spawn(actor::inherit(task).in_current_span());
    ReceiverStream::new(events).boxed()
}
