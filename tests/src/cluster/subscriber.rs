//! A subscriber to events over a WebSocket, who goes on with its cursor on the next router when one fails.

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

/// Time to find a router, and for one to answer.
const LIMIT: Duration = Duration::from_secs(60);
const ATTEMPT: Duration = Duration::from_secs(20);

trait Wire: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Wire for T {}

/// A subscriber.
pub struct Subscriber {
    routers: Vec<SocketAddr>,
    credentials: Option<Credentials>,
    filters: Value,
    cursor: String,
    socket: Option<WebSocketStream<Box<dyn Wire>>>,
    /// The reasons that routers have given for sending it away.
    pub closed: Vec<String>,
}

// === impl Cluster ===

impl Cluster {
    /// One with these filters, who tries the first router first. It has not subscribed yet.
    pub fn subscriber(&self, filters: Value) -> Subscriber {
        let (routers, credentials) =
            (self.routers.iter().map(|router| router.http).collect(), self.credentials.clone());
        Subscriber { routers, credentials, filters, cursor: String::new(), socket: None, closed: Vec::new() }
    }
}

// === impl Subscriber ===

impl Subscriber {
    /// Subscribes on the first router that takes it.
    pub async fn subscribe(&mut self) -> Result<()> {
        let deadline = Instant::now() + LIMIT;
        loop {
            match timeout(ATTEMPT, self.try_subscribe()).await.context("no answer").flatten() {
                Err(_) if Instant::now() < deadline => self.routers.rotate_left(1),
                done => return done.context("subscribe"),
            }
            sleep(Duration::from_millis(rand::random_range(10..500))).await;
        }
    }

    async fn try_subscribe(&mut self) -> Result<()> {
        let mut request = format!("ws://{}/ws/dnc", self.routers[0]).into_client_request()?;
        let wire: Box<dyn Wire> = match &self.credentials {
            None => Box::new(TcpStream::connect(self.routers[0]).await?),
            Some(Credentials { ca, key, .. }) => {
                // As a browser does it.
                request
                    .headers_mut()
                    .insert("sec-websocket-protocol", format!("cloudevents.json, dnc.key.{key}").parse()?);
                Box::new(ca.connect(&self.routers[0].to_string(), Protocol::Http).await?)
            }
        };
        let config = WebSocketConfig::default().read_buffer_size(4 << 10);
        let socket = self.socket.insert(client_async_with_config(request, wire, Some(config)).await?.0);
        let asked = json!({ "type": "subscribe", "filters": self.filters, "cursor": self.cursor });
        socket.send(Message::text(asked.to_string())).await?;
        let answer = self.read().await.context("the router has left")?;
        ensure!(answer["type"] == "dnc.stream.subscribed", "{answer}");
        Ok(())
    }

    /// The next event or gap.
    pub async fn next(&mut self) -> Result<Value> {
        loop {
            let Some(event) = self.read().await else {
                self.subscribe().await?;
                continue;
            };
            match event["type"].as_str().context("an event has a type")? {
                "dnc.stream.closing" => self.closed.extend(event["data"]["reason"].as_str().map(String::from)),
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
