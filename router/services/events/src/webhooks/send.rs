//! Sends one event to an outbound webhook's target and interprets the response.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use dnc_clock::{format_rfc3339, now_ms};
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::catalog::webhook::{Outbound, OutboundOptions, Vicidial, Webhook};
use dnc_core::number::PhoneNumber;
use dnc_keyring::secrets::SecretOwner;
use dnc_optouts::suppress::SearchRequest;
use dnc_proto::v1;
use dnc_remote::http_cause;
use reqwest::header::{CONTENT_TYPE, RETRY_AFTER};
use reqwest::{RequestBuilder, Response};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::queue::{DeliveryFailure, OutgoingEvent};
use super::vicidial::{self, Function};
use super::{WebhookSecretOwner, Webhooks, sign};
use crate::event::EventKind;
use crate::{Error, Message};

pub const JSON: &str = "application/json";
pub const CLOUD_EVENTS: &str = "application/cloudevents+json";
const FORM: &str = "application/x-www-form-urlencoded";
/// The limit on how much of a VICIdial response is read.
const MAX_RESPONSE_BYTES: usize = 64 << 10;
/// The longest `Retry-After` that is honored.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(3_600);
/// Longer error messages are truncated.
const MAX_PROBLEM_CHARS: usize = 200;
/// Statuses that reject one event. Others, such as 401 or 404, indicate a problem with the target as a whole.
const REJECTION_STATUSES: [u16; 4] = [400, 409, 413, 422];
/// Statuses that signal the sender to slow down.
const OVERLOAD_STATUSES: [u16; 2] = [429, 503];

/// Whether a target has accepted an event.
pub type DeliveryResult = Result<(), DeliveryFailure>;

/// Binds a webhook's encrypted custom headers to its ID.
#[derive(Clone, Copy)]
pub struct WebhookHeadersOwner(pub RequestId);

/// An entry of the delivery log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Attempt {
    event_id: String,
    kind: String,
    number: Option<PhoneNumber>,
    at_ms: u64,
    duration_ms: u32,
    /// The HTTP status, or 0 if there was no response.
    pub status: u16,
    problem: String,
}

impl SecretOwner for WebhookHeadersOwner {
    fn associated_data(self) -> Vec<u8> {
        [b"dnc/webhook-headers".as_slice(), &self.0.0.to_be_bytes()].concat()
    }
}

impl From<Message> for OutgoingEvent {
    fn from(message: Message) -> Self {
        // Omit the cursor. The router tracks it for webhooks, and it would give each redelivery a different body.
        let message = Message { cursor: String::new(), ..message };
        let (number, at_ms) = (message.event.number, message.event.details.at_ms);
        let (id, kind, body) = (message.id(), message.kind().into(), message.json());
        Self { id, kind, number, at_ms, parked_ms: 0, problem: String::new(), body }
    }
}

impl From<Attempt> for v1::DeliveryAttempt {
    fn from(Attempt { event_id, kind, number, at_ms, duration_ms, status, problem }: Attempt) -> Self {
        let phone_number = number.map(|number| number.to_string()).unwrap_or_default();
        Self {
            event_id,
            r#type: kind,
            phone_number,
            at: format_rfc3339(at_ms),
            duration_ms,
            status: status.into(),
            problem,
        }
    }
}

/// Parses a `Retry-After` value, in seconds or as an HTTP date. An invalid value gives no delay.
pub fn retry_after(value: &str, now: SystemTime) -> Duration {
    let until = || httpdate::parse_http_date(value).ok()?.duration_since(now).ok();
    value.parse().ok().map(Duration::from_secs).or_else(until).unwrap_or_default().min(MAX_RETRY_AFTER)
}

impl Webhooks {
    /// Makes one delivery attempt. An outdated event is not sent, and succeeds without an attempt.
    pub(super) async fn send_if_current(
        &self,
        tenant: TenantId,
        webhook: &Webhook,
        outbound: &Outbound,
        event: &OutgoingEvent,
    ) -> (Option<Attempt>, DeliveryResult) {
        match self.is_outdated(tenant, outbound, event).await {
            Ok(true) => (None, Ok(())),
            Ok(false) => {
                let (attempt, result) = self.send(tenant, webhook, outbound, event).await;
                (Some(attempt), result)
            }
            Err(reason) => (None, Err(DeliveryFailure { reason, ..DeliveryFailure::default() })),
        }
    }

    /// Makes one delivery attempt, and returns its log entry and result.
    pub(super) async fn send(
        &self,
        tenant: TenantId,
        webhook: &Webhook,
        outbound: &Outbound,
        event: &OutgoingEvent,
    ) -> (Attempt, DeliveryResult) {
        let (at_ms, started) = (now_ms(), Instant::now());
        let (status, result) = match self.post(tenant, webhook, outbound, event).await {
            Ok(response) => response,
            Err(reason) => (
                0,
                Err(DeliveryFailure {
                    reason: reason.chars().take(MAX_PROBLEM_CHARS).collect(),
                    ..DeliveryFailure::default()
                }),
            ),
        };
        let attempt = Attempt {
            event_id: event.id.clone(),
            kind: event.kind.clone(),
            number: event.number,
            at_ms,
            duration_ms: u32::try_from(started.elapsed().as_millis()).unwrap_or(u32::MAX),
            status,
            problem: result.as_ref().err().map(|failure| failure.reason.clone()).unwrap_or_default(),
        };
        (attempt, result)
    }

    /// Returns the response's status, and whether the target has accepted the event.
    async fn post(
        &self,
        tenant: TenantId,
        webhook: &Webhook,
        outbound: &Outbound,
        event: &OutgoingEvent,
    ) -> Result<(u16, DeliveryResult), String> {
        let mut request = self.targets(tenant).post(&outbound.url)?;
        if let Some((_, encrypted)) = &outbound.options.headers {
            let json = self
                .secrets
                .open(WebhookHeadersOwner(webhook.id), encrypted)
                .map_err(|error| format!("webhook headers: {error}"))?;
            let headers: BTreeMap<String, String> =
                serde_json::from_str(&json).map_err(|_| "the stored headers are invalid")?;
            request = headers.into_iter().fold(request, |request, (name, value)| request.header(name, value));
        }
        if let Some(settings) = &outbound.options.vicidial {
            return self.call_vicidial(request, webhook, settings, event).await;
        }
        let now_ms = now_ms();
        let keys = self.signing_keys(webhook, outbound, now_ms).map_err(|error| error.to_string())?;
        let request = request
            .header(CONTENT_TYPE, content_type(&outbound.options))
            .header("webhook-timestamp", now_ms / 1_000)
            .header("webhook-signature", sign::signatures(&keys, &event.id, now_ms / 1_000, &event.body))
            .header("webhook-id", &event.id);
        let mut response = request.body(event.body.clone()).send().await.map_err(http_cause)?;
        let result = check_status(&response);
        if result.is_ok() {
            // A short body is read, so that the connection can be used again.
            let _ = response.chunk().await;
        }
        Ok((response.status().as_u16(), result))
    }

    async fn call_vicidial(
        &self,
        request: RequestBuilder,
        webhook: &Webhook,
        settings: &Vicidial,
        event: &OutgoingEvent,
    ) -> Result<(u16, DeliveryResult), String> {
        let function = if event.kind == EventKind::OptOutRemoved.as_str() { Function::Delete } else { Function::Add };
        let secret =
            self.secrets.open(WebhookSecretOwner(webhook.id), &webhook.secret).map_err(|error| error.to_string())?;
        let login = vicidial::parse_login(&secret).map_err(|error| error.to_string())?;
        let form = function.form(settings, login, event.number.ok_or("the event has no phone number")?);
        let mut response = request.header(CONTENT_TYPE, FORM).body(form).send().await.map_err(http_cause)?;
        let (status, mut body) = (response.status().as_u16(), Vec::new());
        if let Err(failure) = check_status(&response) {
            // VICIdial rejects a number in the response body, so an error status always concerns the target as a whole.
            return Ok((status, Err(DeliveryFailure { is_rejection: false, ..failure })));
        }
        while body.len() < MAX_RESPONSE_BYTES
            && let Some(chunk) = response.chunk().await.map_err(http_cause)?
        {
            body.extend_from_slice(&chunk);
        }
        Ok((status, function.parse_response(&String::from_utf8_lossy(&body))))
    }

    /// Whether `event` would delete a number that currently has an opt-out from VICIdial's list. Unlike other targets,
    /// VICIdial cannot distinguish a stale or duplicate removal from a current one.
    async fn is_outdated(&self, tenant: TenantId, outbound: &Outbound, event: &OutgoingEvent) -> Result<bool, String> {
        let is_deletion = outbound.options.vicidial.is_some() && event.kind == EventKind::OptOutRemoved.as_str();
        let Some(number) = event.number.filter(|_| is_deletion) else { return Ok(false) };
        let query = SearchRequest { number: number.to_string(), limit: 1, ..SearchRequest::default() };
        let result = self.suppressions.search(tenant, &query).await;
        Ok(!result.map_err(|error| format!("failed to read the number's opt-outs: {error}"))?.suppressions.is_empty())
    }

    /// Returns the current signing key, and the previous one during a rotation. The previous secret is skipped if it
    /// cannot be decrypted, because its encryption key may be gone.
    fn signing_keys(&self, webhook: &Webhook, outbound: &Outbound, now_ms: u64) -> Result<Vec<ring::hmac::Key>, Error> {
        let key = |encrypted| {
            Ok::<_, Error>(sign::parse_secret(&self.secrets.open(WebhookSecretOwner(webhook.id), encrypted)?)?)
        };
        let previous = outbound.previous_secret.as_ref().filter(|(_, until_ms)| now_ms < *until_ms);
        Ok([key(&webhook.secret)?].into_iter().chain(previous.and_then(|(encrypted, _)| key(encrypted).ok())).collect())
    }
}

/// The content type of events.
pub fn content_type(options: &OutboundOptions) -> &'static str {
    if options.is_cloud_events { CLOUD_EVENTS } else { JSON }
}

fn check_status(response: &Response) -> DeliveryResult {
    let status = response.status();
    if status.is_success() {
        return Ok(());
    }
    let header = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
    Err(DeliveryFailure {
        reason: format!("the target responded with {status}"),
        is_rejection: REJECTION_STATUSES.contains(&status.as_u16()),
        is_overload: OVERLOAD_STATUSES.contains(&status.as_u16()),
        retry_after: header.map(|value| retry_after(value, SystemTime::now())).unwrap_or_default(),
    })
}
