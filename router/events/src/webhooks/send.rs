//! One request to an outbound webhook's target.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use dnc_clock::{now_ms, time};
use dnc_core::ids::RequestId;
use dnc_core::number::PhoneNumber;
use dnc_core::webhook::{Outbound, Webhook};
use dnc_keyring::secrets::Owner;
use dnc_proto::v1;
use dnc_remote::http_cause;
use reqwest::Response;
use reqwest::header::{CONTENT_TYPE, RETRY_AFTER};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::queue::{Failure, Outgoing};
use super::{Of, Webhooks, sign};
use crate::{Error, Message};

pub const JSON: &str = "application/json";
pub const CLOUD_EVENTS: &str = "application/cloudevents+json";
/// The longest `Retry-After` that is honored.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(3_600);
/// The characters of a problem that are kept.
const MAX_PROBLEM: usize = 200;
/// The statuses that are about the event. Others, such as 401 or 404, are about the whole target.
const REJECTIONS: [u16; 4] = [400, 409, 413, 422];

/// The headers of a webhook, as the owner of a secret.
#[derive(Clone, Copy)]
pub struct HeadersOf(pub RequestId);

/// An entry of the delivery log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Attempt {
    event_id: String,
    kind: String,
    number: Option<PhoneNumber>,
    at_ms: u64,
    duration_ms: u32,
    /// 0 without a response.
    pub status: u16,
    problem: String,
}

impl Owner for HeadersOf {
    fn associated(self) -> Vec<u8> {
        [b"dnc/webhook-headers".as_slice(), &self.0.0.to_be_bytes()].concat()
    }
}

impl From<Message> for Outgoing {
    fn from(message: Message) -> Self {
        // The cursor is the router's own business here, and would make each repetition another body.
        let message = Message { cursor: String::new(), ..message };
        let (number, at_ms) = (message.event.number, message.event.about.at_ms);
        let (id, kind, body) = (message.id(), message.kind().into(), message.json());
        Self { id, kind, number, at_ms, parked_ms: 0, problem: String::new(), body }
    }
}

impl From<Attempt> for v1::DeliveryAttempt {
    fn from(Attempt { event_id, kind, number, at_ms, duration_ms, status, problem }: Attempt) -> Self {
        let phone_number = number.map(|number| number.to_string()).unwrap_or_default();
        Self { event_id, r#type: kind, phone_number, at: time(at_ms), duration_ms, status: status.into(), problem }
    }
}

/// `Retry-After` is seconds or a date.
pub fn retry_after(value: &str, now: SystemTime) -> Duration {
    let until = || httpdate::parse_http_date(value).ok()?.duration_since(now).ok();
    value.parse().ok().map(Duration::from_secs).or_else(until).unwrap_or_default().min(MAX_RETRY_AFTER)
}

impl Webhooks {
    /// Sends an event once.
    pub(super) async fn send(
        &self,
        webhook: &Webhook,
        to: &Outbound,
        event: &Outgoing,
    ) -> (Attempt, Result<(), Failure>) {
        let (at_ms, began) = (now_ms(), Instant::now());
        let (status, result) = match self.post(webhook, to, event, at_ms).await {
            Ok(response) => (response.status().as_u16(), outcome(response).await),
            Err(why) => (0, Err(Failure { why: why.chars().take(MAX_PROBLEM).collect(), ..Failure::default() })),
        };
        let attempt = Attempt {
            event_id: event.id.clone(),
            kind: event.kind.clone(),
            number: event.number,
            at_ms,
            duration_ms: u32::try_from(began.elapsed().as_millis()).unwrap_or(u32::MAX),
            status,
            problem: result.as_ref().err().map(|failure| failure.why.clone()).unwrap_or_default(),
        };
        (attempt, result)
    }

    async fn post(&self, webhook: &Webhook, to: &Outbound, event: &Outgoing, now_ms: u64) -> Result<Response, String> {
        let keys = self.keys(webhook, to, now_ms).map_err(|why| why.to_string())?;
        let mut request = (self.targets.post(&to.url)?)
            .header(CONTENT_TYPE, if to.options.is_cloud_events { CLOUD_EVENTS } else { JSON })
            .header("webhook-timestamp", now_ms / 1_000)
            .header("webhook-signature", sign::signatures(&keys, &event.id, now_ms / 1_000, &event.body))
            .header("webhook-id", &event.id);
        if let Some((_, sealed)) = &to.options.headers {
            let json =
                self.secrets.open(HeadersOf(webhook.id), sealed).map_err(|why| format!("webhook headers: {why}"))?;
            let headers: BTreeMap<String, String> =
                serde_json::from_str(&json).map_err(|_| "the stored headers are invalid")?;
            request = headers.into_iter().fold(request, |request, (name, value)| request.header(name, value));
        }
        request.body(event.body.clone()).send().await.map_err(http_cause)
    }

    /// What signs now. The secret before may be sealed under a key that is gone.
    fn keys(&self, webhook: &Webhook, to: &Outbound, now_ms: u64) -> Result<Vec<ring::hmac::Key>, Error> {
        let key = |sealed| Ok::<_, Error>(sign::key(&self.secrets.open(Of(webhook.id), sealed)?)?);
        let previous = to.previous.as_ref().filter(|(_, until_ms)| now_ms < *until_ms);
        Ok([key(&webhook.secret)?].into_iter().chain(previous.and_then(|(sealed, _)| key(sealed).ok())).collect())
    }
}

async fn outcome(mut response: Response) -> Result<(), Failure> {
    let status = response.status();
    if status.is_success() {
        // A short body is read, so that the connection can be used again.
        let _ = response.chunk().await;
        return Ok(());
    }
    let asked = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
    Err(Failure {
        why: format!("the target responded with {status}"),
        is_rejection: REJECTIONS.contains(&status.as_u16()),
        retry_after: asked.map(|value| retry_after(value, SystemTime::now())).unwrap_or_default(),
    })
}
