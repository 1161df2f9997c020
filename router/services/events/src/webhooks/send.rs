//! One request to an outbound webhook's target.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use dnc_clock::{now_ms, time};
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::webhook::{Outbound, OutboundOptions, Vicidial, Webhook};
use dnc_keyring::secrets::Owner;
use dnc_optouts::suppress::Question;
use dnc_proto::v1;
use dnc_remote::http_cause;
use reqwest::header::{CONTENT_TYPE, RETRY_AFTER};
use reqwest::{RequestBuilder, Response};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::queue::{Failure, Outgoing};
use super::vicidial::{self, Function};
use super::{Of, Webhooks, sign};
use crate::event::Kind;
use crate::{Error, Message};

pub const JSON: &str = "application/json";
pub const CLOUD_EVENTS: &str = "application/cloudevents+json";
const FORM: &str = "application/x-www-form-urlencoded";
/// The bytes of VICIdial's response that are read.
const MAX_BODY: usize = 64 << 10;
/// The longest `Retry-After` that is honored.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(3_600);
/// The characters of a problem that are kept.
const MAX_PROBLEM: usize = 200;
/// The statuses that are about the event. Others, such as 401 or 404, are about the whole target.
const REJECTIONS: [u16; 4] = [400, 409, 413, 422];
/// The statuses that ask for fewer requests.
const OVERLOADS: [u16; 2] = [429, 503];

/// Whether a target has accepted an event.
pub type Outcome = Result<(), Failure>;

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
    /// Sends an event once, unless it is outdated: then there is no attempt.
    pub(super) async fn send_if_current(
        &self,
        tenant: TenantId,
        webhook: &Webhook,
        to: &Outbound,
        event: &Outgoing,
    ) -> (Option<Attempt>, Outcome) {
        match self.is_outdated(tenant, to, event).await {
            Ok(true) => (None, Ok(())),
            Ok(false) => {
                let (attempt, outcome) = self.send(webhook, to, event).await;
                (Some(attempt), outcome)
            }
            Err(why) => (None, Err(Failure { why, ..Failure::default() })),
        }
    }

    /// Sends an event once.
    pub(super) async fn send(&self, webhook: &Webhook, to: &Outbound, event: &Outgoing) -> (Attempt, Outcome) {
        let (at_ms, began) = (now_ms(), Instant::now());
        let (status, result) = match self.post(webhook, to, event).await {
            Ok(responded) => responded,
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

    /// Returns the response's status, and whether the target has accepted the event.
    async fn post(&self, webhook: &Webhook, to: &Outbound, event: &Outgoing) -> Result<(u16, Outcome), String> {
        let mut request = self.targets.post(&to.url)?;
        if let Some((_, sealed)) = &to.options.headers {
            let json =
                self.secrets.open(HeadersOf(webhook.id), sealed).map_err(|why| format!("webhook headers: {why}"))?;
            let headers: BTreeMap<String, String> =
                serde_json::from_str(&json).map_err(|_| "the stored headers are invalid")?;
            request = headers.into_iter().fold(request, |request, (name, value)| request.header(name, value));
        }
        if let Some(list) = &to.options.vicidial {
            return self.call_vicidial(request, webhook, list, event).await;
        }
        let now_ms = now_ms();
        let keys = self.keys(webhook, to, now_ms).map_err(|why| why.to_string())?;
        let request = request
            .header(CONTENT_TYPE, content_type(&to.options))
            .header("webhook-timestamp", now_ms / 1_000)
            .header("webhook-signature", sign::signatures(&keys, &event.id, now_ms / 1_000, &event.body))
            .header("webhook-id", &event.id);
        let mut response = request.body(event.body.clone()).send().await.map_err(http_cause)?;
        let outcome = by_status(&response);
        if outcome.is_ok() {
            // A short body is read, so that the connection can be used again.
            let _ = response.chunk().await;
        }
        Ok((response.status().as_u16(), outcome))
    }

    async fn call_vicidial(
        &self,
        request: RequestBuilder,
        webhook: &Webhook,
        list: &Vicidial,
        event: &Outgoing,
    ) -> Result<(u16, Outcome), String> {
        let function = if event.kind == Kind::Released.as_str() { Function::Delete } else { Function::Add };
        let secret = self.secrets.open(Of(webhook.id), &webhook.secret).map_err(|why| why.to_string())?;
        let login = vicidial::login(&secret).map_err(|why| why.to_string())?;
        let form = function.form(list, login, event.number.ok_or("the event has no phone number")?);
        let mut response = request.header(CONTENT_TYPE, FORM).body(form).send().await.map_err(http_cause)?;
        let (status, mut body) = (response.status().as_u16(), Vec::new());
        if let Err(failure) = by_status(&response) {
            // VICIdial judges numbers in the text, so any other status is about the whole target.
            return Ok((status, Err(Failure { is_rejection: false, ..failure })));
        }
        while body.len() < MAX_BODY
            && let Some(chunk) = response.chunk().await.map_err(http_cause)?
        {
            body.extend_from_slice(&chunk);
        }
        Ok((status, function.outcome(&String::from_utf8_lossy(&body))))
    }

    /// Whether an event would delete a number from VICIdial's list that has an opt-out now. Unlike other targets, VICIdial cannot tell
    /// an old or repeated release from a current one.
    async fn is_outdated(&self, tenant: TenantId, to: &Outbound, event: &Outgoing) -> Result<bool, String> {
        let is_deletion = to.options.vicidial.is_some() && event.kind == Kind::Released.as_str();
        let Some(number) = event.number.filter(|_| is_deletion) else { return Ok(false) };
        let question = Question { number: number.to_string(), limit: 1, ..Question::default() };
        let found = self.suppressions.search(tenant, &question).await;
        Ok(!found.map_err(|why| format!("failed to read the number's opt-outs: {why}"))?.suppressions.is_empty())
    }

    /// What signs now. The secret before may be sealed under a key that is gone.
    fn keys(&self, webhook: &Webhook, to: &Outbound, now_ms: u64) -> Result<Vec<ring::hmac::Key>, Error> {
        let key = |sealed| Ok::<_, Error>(sign::key(&self.secrets.open(Of(webhook.id), sealed)?)?);
        let previous = to.previous.as_ref().filter(|(_, until_ms)| now_ms < *until_ms);
        Ok([key(&webhook.secret)?].into_iter().chain(previous.and_then(|(sealed, _)| key(sealed).ok())).collect())
    }
}

/// The content type of events.
pub fn content_type(options: &OutboundOptions) -> &'static str {
    if options.is_cloud_events { CLOUD_EVENTS } else { JSON }
}

fn by_status(response: &Response) -> Outcome {
    let status = response.status();
    if status.is_success() {
        return Ok(());
    }
    let asked = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
    Err(Failure {
        why: format!("the target responded with {status}"),
        is_rejection: REJECTIONS.contains(&status.as_u16()),
        is_overload: OVERLOADS.contains(&status.as_u16()),
        retry_after: asked.map(|value| retry_after(value, SystemTime::now())).unwrap_or_default(),
    })
}
