//! Event subscriptions with router failover, and webhook deletion.

use std::time::Duration;

use dnc_proto::v1;
use dnc_proto::v1::event_service_client::EventServiceClient;
use dnc_proto::v1::webhook_service_client::WebhookServiceClient;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status, Streaming};

use super::{CONNECT_TIMEOUT, Client, Error, retry};

/// How long to keep trying to reconnect after a stream closes.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(120);
const MAX_RECONNECT_DELAY: Duration = Duration::from_millis(500);
/// A healthy router sends a message at least every 15 seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(40);

/// An event stream that resumes from its cursor when a router stops or crashes. An event may be delivered twice.
pub struct Events {
    client: Client,
    request: v1::SubscribeRequest,
    stream: Streaming<v1::Event>,
}

// === impl Client ===

impl Client {
    /// Subscribes to events. The first event is `dnc.stream.subscribed`.
    pub async fn subscribe(&self, request: v1::SubscribeRequest) -> Result<Events, Error> {
        Ok(Events { stream: self.open_event_stream(&request).await?, client: self.clone(), request })
    }

    /// Opens the stream, trying each router at most once. Stops at an error that every router would return.
    async fn open_event_stream(&self, request: &v1::SubscribeRequest) -> Result<Streaming<v1::Event>, Status> {
        let mut attempts = 1;
        loop {
            match self.try_open_event_stream(request).await {
                Err(error) if !is_permanent(&error) && attempts < self.routers.rotate() => attempts += 1,
                result => return result,
            }
        }
    }

    async fn try_open_event_stream(&self, request: &v1::SubscribeRequest) -> Result<Streaming<v1::Event>, Status> {
        let mut router = EventServiceClient::new(self.routers.first_ready(CONNECT_TIMEOUT).await?);
        let result =
            timeout(retry::STANDARD.attempt_timeout, router.subscribe(self.new_request(request.clone()))).await;
        Ok(result.map_err(|_| Status::unavailable("the router did not respond in time"))??.into_inner())
    }

    /// Deletes a webhook. The call is not retried.
    pub async fn delete_webhook(&self, name: String) -> Result<v1::DeleteWebhookResponse, Error> {
        let send = async |channel, request| WebhookServiceClient::new(channel).delete_webhook(request).await;
        self.call_once(retry::CHANGE.total_timeout, v1::DeleteWebhookRequest { name }, send).await
    }
}

// === impl Events ===

impl Events {
    /// Returns the next event. Fails if a router rejects the subscription, or if no router is available for 2 minutes.
    pub async fn next(&mut self) -> Result<v1::Event, Error> {
        loop {
            if let Ok(Ok(Some(event))) = timeout(IDLE_TIMEOUT, self.stream.message()).await {
                self.request.cursor.clone_from(&event.cursor);
                return Ok(event);
            }
            let deadline = Instant::now() + RECONNECT_TIMEOUT;
            self.stream = loop {
                sleep(MAX_RECONNECT_DELAY.mul_f64(rand::random())).await;
                match self.client.open_event_stream(&self.request).await {
                    Ok(stream) => break stream,
                    Err(error) if is_permanent(&error) || Instant::now() > deadline => return Err(error.into()),
                    Err(_) => {}
                }
            };
        }
    }
}

/// Whether every router would return the same error.
fn is_permanent(status: &Status) -> bool {
    use Code::*;
    matches!(status.code(), InvalidArgument | NotFound | PermissionDenied | FailedPrecondition | Unauthenticated)
}
