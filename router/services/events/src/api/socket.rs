//! Streams events over a WebSocket.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{CloseFrame, Message as Frame, WebSocket, WebSocketUpgrade};
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::Response;
use dnc_api::Call;
use dnc_api::rest::{Problem, Tenant, TenantHeader, parameter_problem};
use dnc_core::base::failure::InvalidField;
use dnc_diagnostic::Diagnose;
use dnc_proto::{API_KEY, TENANT_KEY, v1};
use serde::Deserialize;
use serde_json::json;
use tokio::time::{Instant, interval_at, timeout};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::api::subscriber::{SEND_TIMEOUT, Subscriber};
use crate::{EventsApi, Message, StreamCloseReason};

/// The subprotocol for clients that require strictly valid CloudEvents.
const CLOUD_EVENTS_PROTOCOL: &str = "cloudevents.json";
/// A client that misses 2 consecutive pings is disconnected.
const PING_INTERVAL: Duration = Duration::from_secs(30);
/// The limit on client messages within one `PING_INTERVAL`.
const MAX_REQUESTS_PER_INTERVAL: u32 = 100;
const MAX_REQUEST_BYTES: usize = 64 << 10;
/// The time limit for sending the closing event and the close frame. Close code 1012 is "service restart", and the
/// others are 4000 plus the matching HTTP status.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
enum ClientMessage {
    #[serde(alias = "update_filters")]
    Subscribe {
        #[serde(default)]
        filters: Option<v1::EventFilter>,
        #[serde(default)]
        cursor: Option<String>,
    },
    Unsubscribe,
    Ping,
}

/// One client's WebSocket connection.
struct Connection {
    socket: WebSocket,
    is_strict_cloud_events: bool,
    /// The cursor of the last message sent.
    cursor: String,
}

/// Returns the WebSocket route.
pub fn routes() -> OpenApiRouter<Arc<EventsApi>> {
    OpenApiRouter::new().routes(routes!(connect))
}

/// Browsers cannot set headers on a WebSocket, so they pass the API key and tenant as subprotocols. Copies those into
/// the usual headers.
pub fn headers_from_protocols(headers: &mut HeaderMap) {
    let offered = headers.get_all(header::SEC_WEBSOCKET_PROTOCOL).iter().filter_map(|value| value.to_str().ok());
    let offered: Vec<String> =
        offered.flat_map(|list| list.split(',')).map(|protocol| protocol.trim().into()).collect();
    for (prefix, name) in [("dnc.key.", API_KEY), ("dnc.tenant.", TENANT_KEY)] {
        if let Some(Ok(value)) =
            offered.iter().find_map(|protocol| protocol.strip_prefix(prefix)).map(HeaderValue::from_str)
        {
            headers.entry(name).or_insert(value);
        }
    }
}

/// Streams events over a WebSocket.
///
/// Send `{"type": "subscribe", "filters": {...}, "cursor": "..."}`, and send it again to change the filters. Each
/// message that you receive is a CloudEvent. Browsers cannot set headers, so they offer the subprotocols
/// `cloudevents.json`, `dnc.key.KEY` and `dnc.tenant.NAME` instead.
#[utoipa::path(
    get,
    path = "/ws/dnc",
    operation_id = "connect_events",
    tag = "event",
    params(TenantHeader),
    responses((status = 101, description = "The connection is upgraded to a WebSocket."))
)]
async fn connect(
    State(api): State<Arc<EventsApi>>,
    call: Call,
    Tenant(tenant): Tenant,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response, Problem> {
    let upgrade = upgrade.map_err(|_| {
        Problem::malformed("this path requires a WebSocket upgrade; for plain HTTP, use /api/v1/dnc/events")
    })?;
    let subscriber = Subscriber::new(&api.events, &call, tenant, "websocket").map_err(parameter_problem)?;
    // Keep the buffers small, because there are thousands of connections. Each message is written immediately.
    let upgrade = upgrade
        .read_buffer_size(1 << 10)
        .write_buffer_size(0)
        .max_message_size(MAX_REQUEST_BYTES)
        .max_frame_size(MAX_REQUEST_BYTES);
    let upgrade = upgrade.protocols([CLOUD_EVENTS_PROTOCOL]);
    let is_strict_cloud_events = upgrade.selected_protocol().is_some();
    Ok(upgrade.on_upgrade(move |socket| {
        Box::pin(Connection { socket, is_strict_cloud_events, cursor: String::new() }.run(subscriber))
    }))
}

async fn handle_request(subscriber: &mut Subscriber, request: &[u8]) -> Message {
    let subscription = &mut subscriber.subscription;
    let result = match serde_json::from_slice(request) {
        Ok(ClientMessage::Subscribe { filters, cursor }) => {
            Box::pin(
                subscription.set_filter(&v1::SubscribeRequest { filter: filters, cursor: cursor.unwrap_or_default() }),
            )
            .await
        }
        Ok(ClientMessage::Unsubscribe) => Ok(subscription.clear_filter()),
        Ok(ClientMessage::Ping) => Ok(subscription.control_message("dnc.stream.pong", json!({}))),
        Err(_) => {
            let usage = r#"must be JSON such as {"type": "subscribe", "filters": {"event_types": [], "phone_patterns": [], "providers": [], "severities": []}}"#;
            Err(InvalidField::new("message", usage).into())
        }
    };
    result.unwrap_or_else(|error| {
        let reason = error.reason();
        let data = json!({
            "code": Problem::from_failure(&error).code(),
            "reason": reason.code,
            "params": reason.params,
            "message": error.to_string(),
        });
        let mut rejection = subscription.control_message("dnc.stream.error", data);
        // Send no cursor. A client that saves every message's cursor would overwrite the one in its rejected request.
        rejection.cursor.clear();
        rejection
    })
}

// === impl Connection ===

impl Connection {
    async fn run(mut self, mut subscriber: Subscriber) {
        let Err(Some(reason)) = self.serve(&mut subscriber).await else { return };
        let code = match reason {
            StreamCloseReason::Shutdown => 1012,
            StreamCloseReason::KeyInvalidated => 4401,
            StreamCloseReason::Slow => 4408,
            StreamCloseReason::Flood => 4429,
        };
        let last_message = subscriber.closing_message(reason, std::mem::take(&mut self.cursor));
        let close = async {
            self.send_message(last_message).await?;
            self.send_frame(Frame::Close(Some(CloseFrame { code, reason: reason.as_str().into() }))).await
        };
        let _ = timeout(if reason == StreamCloseReason::Slow { SEND_TIMEOUT } else { CLOSE_TIMEOUT }, close).await;
    }

    /// Serves the connection until it ends. Returns `Err(Some(reason))` if the router closes it, or `Err(None)` if the
    /// client disconnected.
    async fn serve(&mut self, subscriber: &mut Subscriber) -> Result<(), Option<StreamCloseReason>> {
        let mut pings =
            interval_at(Instant::now() + PING_INTERVAL.mul_f64(rand::random_range(0.5..1.0)), PING_INTERVAL);
        let (mut missed_pings, mut requests, mut has_subscribed) = (0, 0, false);
        loop {
            tokio::select! {
                frame = self.socket.recv() => {
                    (missed_pings, requests) = (0, requests + 1);
                    match frame.and_then(Result::ok).ok_or(None)? {
                        _ if requests > MAX_REQUESTS_PER_INTERVAL => return Err(Some(StreamCloseReason::Flood)),
                        request @ (Frame::Text(_) | Frame::Binary(_)) => {
                            let mut message = handle_request(subscriber, &request.into_data()).await;
                            has_subscribed |= message.kind() == "dnc.stream.subscribed";
                            if !has_subscribed {
                                message.cursor.clear();
                            }
                            self.send_message(message).await?;
                        }
                        Frame::Ping(_) | Frame::Pong(_) | Frame::Close(_) => {}
                    }
                }
                _ = pings.tick() => {
                    if missed_pings == 2 {
                        return Err(Some(StreamCloseReason::Slow));
                    }
                    (missed_pings, requests) = (missed_pings + 1, 0);
                    self.send_frame(Frame::Ping(Default::default())).await?;
                }
                // Drop messages until the client subscribes. A bookmark (a cursor-only event) would overwrite the
                // cursor that it is about to send.
                message = subscriber.next() => match message? {
                    message if has_subscribed => self.send_message(message).await?,
                    _ => {}
                },
            }
        }
    }

    async fn send_message(&mut self, message: Message) -> Result<(), Option<StreamCloseReason>> {
        self.send_frame(Frame::text(if self.is_strict_cloud_events { message.json() } else { message.compat_json() }))
            .await?;
        if !message.cursor.is_empty() {
            self.cursor = message.cursor;
        }
        Ok(())
    }

    async fn send_frame(&mut self, frame: Frame) -> Result<(), Option<StreamCloseReason>> {
        timeout(SEND_TIMEOUT, self.socket.send(frame)).await.map_err(|_| StreamCloseReason::Slow)?.map_err(|_| None)
    }
}
