//! Sends the events of one webhook. Those of a number go one after the other, and none is given up: what is not taken in a day pauses
//! the webhook, which goes on from there when it is resumed.

use std::sync::Arc;
use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::decide;
use dnc_core::catalog::Change;
use dnc_core::ids::TenantId;
use dnc_core::webhook::{Direction, Outbound, Webhook};
use dnc_proto::v1;
use dnc_remote::http_cause;
use dnc_retry::RetryPolicy;
use futures::FutureExt;
use futures::future::try_join_all;
use parking_lot::Mutex;
use reqwest::StatusCode;
use reqwest::header::{CONTENT_TYPE, RETRY_AFTER};
use tokio::time::sleep;
use xxhash_rust::xxh3::xxh3_64;

use super::lease::{Deliveries, Failing, Progress};
use super::{Of, Webhooks, shown, sign};
use crate::event::Kind;
use crate::subscription::Terms;
use crate::{Error, Message, Subscription, telemetry};

/// Events that are sent before the cursor goes on, and requests at a time.
const BATCH: usize = 256;
const LANES: usize = 8;
/// Delays between attempts to deliver one event.
const RETRY: RetryPolicy = RetryPolicy::jittered(Duration::from_secs(1), Duration::from_secs(600));
const MAX_ASKED: Duration = Duration::from_secs(3_600);
/// For so long a target may take nothing.
const GIVE_UP_MS: u64 = 86_400_000;
/// So much is kept of why.
const MAX_WHY: usize = 200;

/// One edition of a webhook, on the router that delivers.
pub struct Delivery {
    pub webhooks: Webhooks,
    pub tenant: TenantId,
    pub name: String,
    pub webhook: Webhook,
    pub to: Outbound,
    pub cell: Arc<Mutex<Deliveries>>,
}

/// An attempt that has failed.
struct Failed {
    why: String,
    /// The target wants no more.
    is_gone: bool,
    /// How long it wants to be left alone.
    asked: Duration,
}

// === impl Delivery ===

impl Delivery {
    /// Delivers until it pauses the webhook, or cannot go on now: then it is started again.
    pub async fn run(self) {
        let why = match self.subscribe().await {
            Ok(subscription) => self.deliver(subscription).await,
            // A backup that is restored for a trial must not call the real targets.
            Err(Error::OtherCluster) => "it was restored from a backup".into(),
            Err(_) => return,
        };
        tracing::warn!(webhook = self.name, tenant = self.tenant.0, "pausing webhook: {why}");
        let direction = Direction::Outbound(Outbound { paused: Some(why), ..self.to });
        let webhook = Box::new(Webhook { edition: self.webhook.edition + 1, direction, ..self.webhook });
        let change = Change::SetWebhook { tenant: self.tenant, name: self.name, webhook };
        if let Err(why) = decide::propose(&self.webhooks.cluster, &change, decide::deadline()).await {
            tracing::warn!(%why, "failed to pause webhook");
        }
    }

    async fn subscribe(&self) -> Result<Subscription, Error> {
        let cursor = self.progress(|progress| {
            progress.failing.take_if(|failing| failing.edition != self.webhook.edition);
            if progress.cursor.is_empty() { self.to.from.clone() } else { progress.cursor.clone() }
        });
        let terms = Terms { tenant: self.tenant, may_see_calls: true, per_minute: None, place: None };
        let mut subscription = Subscription::new(&self.webhooks.events, terms)?;
        subscription.set(&v1::SubscribeRequest { filter: Some(shown(self.to.filter.clone())), cursor }).await?;
        Ok(subscription)
    }

    /// Ends with the reason to pause.
    async fn deliver(&self, mut subscription: Subscription) -> String {
        loop {
            let first = subscription.next().await;
            let mut batch = vec![first];
            batch.extend(std::iter::from_fn(|| subscription.next().now_or_never()).take(BATCH - 1));
            let cursor = batch.last().map(|last| last.cursor.clone()).unwrap_or_default();
            let mut lanes: [Vec<Message>; LANES] = Default::default();
            for message in batch.into_iter().filter(|message| !matches!(message.event.about.kind, Kind::Stream(_))) {
                let number = message.event.number.map_or(0, |number| number.to_u64());
                // The cursor is the router's own business here, and would make each repetition another body.
                lanes[xxh3_64(&number.to_be_bytes()) as usize % LANES]
                    .push(Message { cursor: String::new(), ..message });
            }
            let sent = lanes.iter().map(Vec::len).sum::<usize>() as u64;
            if let Err(why) = try_join_all(lanes.map(|lane| self.send_all(lane))).await {
                return why;
            }
            self.progress(|progress| {
                (progress.cursor, progress.delivered) = (cursor, progress.delivered + sent);
                progress.failing.take_if(|_| sent > 0);
            });
        }
    }

    async fn send_all(&self, messages: Vec<Message>) -> Result<(), String> {
        for message in messages {
            let mut backoff = RETRY.backoff();
            while let Err(Failed { why, is_gone, asked }) = self.send(&message).await {
                telemetry::attempt("failed");
                let why: String = why.chars().take(MAX_WHY).collect();
                let since_ms = self.progress(|progress| {
                    let since_ms = progress.failing.as_ref().map_or_else(now_ms, |failing| failing.since_ms);
                    progress.failing = Some(Failing { edition: self.webhook.edition, since_ms, why: why.clone() });
                    since_ms
                });
                match () {
                    () if is_gone => return Err(why),
                    () if now_ms() >= since_ms + GIVE_UP_MS => return Err(format!("it has failed for a day: {why}")),
                    () => sleep(backoff.next_delay().max(asked.min(MAX_ASKED))).await,
                }
            }
            telemetry::attempt("taken");
        }
        Ok(())
    }

    async fn send(&self, message: &Message) -> Result<(), Failed> {
        let (id, body, now_ms) = (message.id(), message.json(), now_ms());
        let keys = self.keys(now_ms).map_err(|why| why.to_string())?;
        let request = (self.webhooks.targets.post(&self.to.url)?)
            .header(CONTENT_TYPE, "application/json")
            .header("webhook-timestamp", now_ms / 1_000)
            .header("webhook-signature", sign::signatures(&keys, &id, now_ms / 1_000, &body))
            .header("webhook-id", id);
        let mut answer = request.body(body).send().await.map_err(http_cause)?;
        let status = answer.status();
        if status.is_success() {
            // A short body is read, so that the connection can be used again.
            let _ = answer.chunk().await;
            return Ok(());
        }
        let seconds = answer.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
        let (why, asked) = (format!("the target answers {status}"), Duration::from_secs(seconds.unwrap_or(0)));
        Err(Failed { why, is_gone: status == StatusCode::GONE, asked })
    }

    /// What signs now. The secret before may be sealed under a key that is gone.
    fn keys(&self, now_ms: u64) -> Result<Vec<ring::hmac::Key>, Error> {
        let key = |sealed| Ok::<_, Error>(sign::key(&self.webhooks.secrets.open(Of(self.webhook.id), sealed)?)?);
        let previous = self.to.previous.as_ref().filter(|(_, until_ms)| now_ms < *until_ms);
        Ok([key(&self.webhook.secret)?].into_iter().chain(previous.and_then(|(sealed, _)| key(sealed).ok())).collect())
    }

    fn progress<T>(&self, work: impl FnOnce(&mut Progress) -> T) -> T {
        work(self.cell.lock().progress.entry(self.webhook.id).or_default())
    }
}

impl From<String> for Failed {
    fn from(why: String) -> Failed {
        Failed { why, is_gone: false, asked: Duration::ZERO }
    }
}
