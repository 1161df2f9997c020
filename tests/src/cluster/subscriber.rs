//! A WebSocket event subscriber. When a router fails, it resumes from its cursor on the next one.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_tls::Protocol;
use futures::{SinkExt, StreamExt};
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use super::{Cluster, Credentials};

/// Covers all attempts.
const SUBSCRIBE_TIMEOUT: Duration = Duration::from_secs(60);
/// Covers one attempt on one router.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(20);

trait Transport: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Transport for T {}

/// An event subscriber that reconnects automatically.
pub struct Subscriber {
    routers: Vec<SocketAddr>,
    credentials: Option<Credentials>,
    filters: Value,
    cursor: String,
    socket: Option<WebSocketStream<Box<dyn Transport>>>,
    /// The reasons that routers gave for closing the stream.
    pub close_reasons: Vec<String>,
}

// === impl Cluster ===

impl Cluster {
    /// Creates a subscriber with these filters, which tries the routers in order. It does not connect yet.
    pub fn subscriber(&self, filters: Value) -> Subscriber {
        let (routers, credentials) =
            (self.routers.iter().map(|router| router.http).collect(), self.credentials.clone());
        Subscriber { routers, credentials, filters, cursor: String::new(), socket: None, close_reasons: Vec::new() }
    }
}

// === impl Subscriber ===

impl Subscriber {
    /// Subscribes on the first router that accepts the subscription.
    pub async fn subscribe(&mut self) -> Result<()> {
        let deadline = Instant::now() + SUBSCRIBE_TIMEOUT;
        loop {
            match timeout(ATTEMPT_TIMEOUT, self.try_subscribe()).await.context("no response").flatten() {
                Err(_) if Instant::now() < deadline => self.routers.rotate_left(1),
                result => return result.context("subscribe"),
            }
            sleep(Duration::from_millis(rand::random_range(10..500))).await;
        }
    }

    async fn try_subscribe(&mut self) -> Result<()> {
        let mut request = format!("ws://{}/ws/dnc", self.routers[0]).into_client_request()?;
        let transport: Box<dyn Transport> = match &self.credentials {
            None => Box::new(TcpStream::connect(self.routers[0]).await?),
            Some(Credentials { ca, key, .. }) => {
                // Pass the API key as a subprotocol, as a browser does.
                request
                    .headers_mut()
                    .insert("sec-websocket-protocol", format!("cloudevents.json, dnc.key.{key}").parse()?);
                Box::new(ca.connect(&self.routers[0].to_string(), Protocol::Http).await?)
            }
        };
        let config = WebSocketConfig::default().read_buffer_size(4 << 10);
        let socket = self.socket.insert(client_async_with_config(request, transport, Some(config)).await?.0);
        let subscription = json!({ "type": "subscribe", "filters": self.filters, "cursor": self.cursor });
        socket.send(Message::text(subscription.to_string())).await?;
        let response = self.read().await.context("the router closed the connection")?;
        ensure!(response["type"] == "dnc.stream.subscribed", "{response}");
        Ok(())
    }

    /// Returns the next event or gap notice, resubscribing if the connection is lost. Skips bookmarks, which only
    /// advance the cursor.
    pub async fn next(&mut self) -> Result<Value> {
        loop {
            let Some(event) = self.read().await else {
                self.subscribe().await?;
                continue;
            };
            match event["type"].as_str().context("the event has no type")? {
                "dnc.stream.closing" => self.close_reasons.extend(event["data"]["reason"].as_str().map(String::from)),
                "dnc.stream.bookmark" => {}
                _ => return Ok(event),
            }
        }
    }

    async fn read(&mut self) -> Option<Value> {
        loop {
            if let Message::Text(text) = self.socket.as_mut()?.next().await?.ok()? {
                let event: Value = serde_json::from_str(&text).ok()?;
                self.cursor = event["cursor"].as_str().unwrap_or(&self.cursor).into();
                return Some(event);
            }
        }
    }
}
