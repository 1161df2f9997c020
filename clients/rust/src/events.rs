//! Events, from whichever router is there; and webhooks.

use std::time::Duration;

use dnc_proto::v1;
use dnc_proto::v1::event_service_client::EventServiceClient;
use dnc_proto::v1::webhook_service_client::WebhookServiceClient;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status, Streaming};

use super::{CONNECT, Client, Error, retry};

/// For so long other routers are tried after a stream has ended, with such pauses at most.
const COME_BACK: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_millis(500);
/// A router sends something every 15 seconds.
const SILENT: Duration = Duration::from_secs(40);

/// Events that go on where they were when a router stops or dies. One can come twice.
pub struct Events {
    client: Client,
    request: v1::SubscribeRequest,
    stream: Streaming<v1::Event>,
}

// === impl Client ===

impl Client {
    /// Subscribes. The first event is `dnc.stream.subscribed`.
    pub async fn subscribe(&self, request: v1::SubscribeRequest) -> Result<Events, Error> {
        Ok(Events { stream: self.open(&request).await?, client: self.clone(), request })
    }

    /// On the first router that has room.
    async fn open(&self, request: &v1::SubscribeRequest) -> Result<Streaming<v1::Event>, Status> {
        let mut turns = 1;
        loop {
            match self.try_open(request).await {
                Err(why) if !is_final(&why) && turns < self.routers.pass_over() => turns += 1,
                opened => return opened,
            }
        }
    }

    async fn try_open(&self, request: &v1::SubscribeRequest) -> Result<Streaming<v1::Event>, Status> {
        let mut router = EventServiceClient::new(self.routers.first_alive(CONNECT).await?);
        let opened = timeout(retry::STANDARD.attempt, router.subscribe(self.named(request.clone()))).await;
        Ok(opened.map_err(|_| Status::unavailable("the router did not respond in time"))??.into_inner())
    }

    /// Deletes a webhook. The call is not retried.
    pub async fn delete_webhook(&self, name: String) -> Result<v1::DeleteWebhookResponse, Error> {
        let send = async |channel, request| WebhookServiceClient::new(channel).delete_webhook(request).await;
        self.call_once(retry::CHANGE.total, v1::DeleteWebhookRequest { name }, send).await
    }
}

// === impl Events ===

impl Events {
    /// The next event. An error if a router refuses, or none is there for two minutes.
    pub async fn next(&mut self) -> Result<v1::Event, Error> {
        loop {
            if let Ok(Ok(Some(event))) = timeout(SILENT, self.stream.message()).await {
                self.request.cursor.clone_from(&event.cursor);
                return Ok(event);
            }
            let deadline = Instant::now() + COME_BACK;
            self.stream = loop {
                sleep(PAUSE.mul_f64(rand::random())).await;
                match self.client.open(&self.request).await {
                    Ok(stream) => break stream,
                    Err(why) if is_final(&why) || Instant::now() > deadline => return Err(why.into()),
                    Err(_) => {}
                }
            };
        }
    }
}

/// Whether any router would say the same.
fn is_final(status: &Status) -> bool {
    use Code::*;
    matches!(status.code(), InvalidArgument | NotFound | PermissionDenied | FailedPrecondition | Unauthenticated)
}
