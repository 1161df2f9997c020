//! Events over a WebSocket.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{CloseFrame, Message as Frame, WebSocket, WebSocketUpgrade};
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::Response;
use dnc_api::Call;
use dnc_api::rest::{Problem, Tenant, TenantHeader, parameter_problem};
use dnc_core::failure::Invalid;
use dnc_diagnostic::Diagnose;
use dnc_proto::{API_KEY, TENANT_KEY, v1};
use serde::Deserialize;
use serde_json::json;
use tokio::time::{Instant, interval_at, timeout};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::api::subscriber::{SLOW, Subscriber};
use crate::{Closing, EventsApi, Message};

/// The protocol of those who want nothing but CloudEvents.
const CLOUD_EVENTS: &str = "cloudevents.json";
/// Who has answered neither of two pings is gone.
const PING: Duration = Duration::from_secs(30);
/// Messages that a subscriber may send between two pings, and the bytes of one.
const MAX_REQUESTS: u32 = 100;
const MAX_REQUEST: usize = 64 << 10;
/// Time for the last words.
const FAREWELL: Duration = Duration::from_secs(1);

/// What a subscriber sends.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
enum Request {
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

/// One connection.
struct Conversation {
    socket: WebSocket,
    is_strict: bool,
    /// That of the last message which was sent.
    cursor: String,
}

/// The routes.
pub fn routes() -> OpenApiRouter<Arc<EventsApi>> {
    OpenApiRouter::new().routes(routes!(connect))
}

/// Browsers cannot set headers on a WebSocket, so they name key and tenant as protocols. These become the headers that others send.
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
    // Small buffers, for there are thousands of them; each message is written at once.
    let upgrade = upgrade
        .read_buffer_size(1 << 10)
        .write_buffer_size(0)
        .max_message_size(MAX_REQUEST)
        .max_frame_size(MAX_REQUEST);
    let upgrade = upgrade.protocols([CLOUD_EVENTS]);
    let is_strict = upgrade.selected_protocol().is_some();
    Ok(upgrade
        .on_upgrade(move |socket| Box::pin(Conversation { socket, is_strict, cursor: String::new() }.run(subscriber))))
}

async fn answer(subscriber: &mut Subscriber, request: &[u8]) -> Message {
    let subscription = &mut subscriber.subscription;
    let answered = match serde_json::from_slice(request) {
        Ok(Request::Subscribe { filters, cursor }) => {
            Box::pin(subscription.set(&v1::SubscribeRequest { filter: filters, cursor: cursor.unwrap_or_default() }))
                .await
        }
        Ok(Request::Unsubscribe) => Ok(subscription.unset()),
        Ok(Request::Ping) => Ok(subscription.say("dnc.stream.pong", json!({}))),
        Err(_) => {
            let form = r#"must be JSON such as {"type": "subscribe", "filters": {"event_types": [], "phone_patterns": [], "providers": [], "severities": []}}"#;
            Err(Invalid::new("message", form).into())
        }
    };
    answered.unwrap_or_else(|why| {
        let reason = why.reason();
        let data = json!({
            "code": Problem::of(&why).code(),
            "reason": reason.code,
            "params": reason.params,
            "message": why.to_string(),
        });
        let mut refusal = subscription.say("dnc.stream.error", data);
        // Whoever keeps the cursor of each message must not lose the one that was refused.
        refusal.cursor.clear();
        refusal
    })
}

// === impl Conversation ===

impl Conversation {
    async fn run(mut self, mut subscriber: Subscriber) {
        let Err(Some(why)) = self.converse(&mut subscriber).await else { return };
        let code = match why {
            Closing::Shutdown => 1012,
            Closing::KeyEnded => 4401,
            Closing::Slow => 4408,
            Closing::Flood => 4429,
        };
        let last = subscriber.closing(why, std::mem::take(&mut self.cursor));
        let farewell = async {
            self.tell(last).await?;
            self.send(Frame::Close(Some(CloseFrame { code, reason: why.as_str().into() }))).await
        };
        let _ = timeout(if why == Closing::Slow { SLOW } else { FAREWELL }, farewell).await;
    }

    /// Ends with why the router ends it; with nothing if the subscriber has left.
    async fn converse(&mut self, subscriber: &mut Subscriber) -> Result<(), Option<Closing>> {
        let mut pings = interval_at(Instant::now() + PING.mul_f64(rand::random_range(0.5..1.0)), PING);
        let (mut unanswered, mut requests, mut has_subscribed) = (0, 0, false);
        loop {
            tokio::select! {
                frame = self.socket.recv() => {
                    (unanswered, requests) = (0, requests + 1);
                    match frame.and_then(Result::ok).ok_or(None)? {
                        _ if requests > MAX_REQUESTS => return Err(Some(Closing::Flood)),
                        request @ (Frame::Text(_) | Frame::Binary(_)) => {
                            let mut message = answer(subscriber, &request.into_data()).await;
                            has_subscribed |= message.kind() == "dnc.stream.subscribed";
                            if !has_subscribed {
                                message.cursor.clear();
                            }
                            self.tell(message).await?;
                        }
                        Frame::Ping(_) | Frame::Pong(_) | Frame::Close(_) => {}
                    }
                }
                _ = pings.tick() => {
                    if unanswered == 2 {
                        return Err(Some(Closing::Slow));
                    }
                    (unanswered, requests) = (unanswered + 1, 0);
                    self.send(Frame::Ping(Default::default())).await?;
                }
                // Until then a bookmark would take the place of the cursor that they are about to show.
                message = subscriber.next() => match message? {
                    message if has_subscribed => self.tell(message).await?,
                    _ => {}
                },
            }
        }
    }

    async fn tell(&mut self, message: Message) -> Result<(), Option<Closing>> {
        self.send(Frame::text(if self.is_strict { message.json() } else { message.loose_json() })).await?;
        if !message.cursor.is_empty() {
            self.cursor = message.cursor;
        }
        Ok(())
    }

    async fn send(&mut self, frame: Frame) -> Result<(), Option<Closing>> {
        timeout(SLOW, self.socket.send(frame)).await.map_err(|_| Closing::Slow)?.map_err(|_| None)
    }
}
