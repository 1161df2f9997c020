//! Turns inbound SMS replies into opt-outs or, if they are ambiguous, manual reviews, and forwards the requests to the
//! customer. START never removes an opt-out, because it is not consent to be called. A [`generic`] sender's requests
//! are opt-outs without any text.

use std::collections::HashSet;
use std::time::Duration;

use dnc_clock::{DAY_MS, now_ms};
use dnc_cluster::shares::Account;
use dnc_cluster::{actor, can_serve};
use dnc_core::base::failure::{Failure, FailureKind, InvalidField};
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::catalog::webhook::{Direction, Inbound, Provider, Webhook};
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::suppression::MAX_TEXT_BYTES;
use dnc_core::shard::command::ShardRejection;
use dnc_optouts::suppress::{self, Addition};
use dnc_remote::http_cause;
use futures::{StreamExt, stream};
use http::HeaderMap;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use xxhash_rust::xxh3::xxh3_128;

use super::generic::Entry;
use super::providers::{InboundRequest, TextMessage, sends_secret};
use super::replies::{self, ReplyIntent};
use super::{WebhookSecretOwner, Webhooks, generic};
use crate::reviews::TEXT_OPT_OUT_REASON;
use crate::{Error, Reviews, telemetry};

const MAX_SHORT_CODE_DIGITS: usize = 6;
/// The most messages or phone numbers in one request.
const MAX_ITEMS: usize = 1_000;
/// The signature of a larger body is verified off the threads that serve checks.
const MAX_INLINE_BYTES: usize = 16 << 10;
const MAX_CONCURRENT_WRITES: usize = 32;
const GENERIC_REASON: &str = "do-not-call request";
/// The time limit for the customer's URL to respond. Must be shorter than the inbound request's own timeout.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(5);
/// The largest TwiML response that is relayed to Twilio.
const MAX_TWIML_BYTES: usize = 64 << 10;
/// Marks a forwarded request, which is never forwarded again.
const FORWARDED_HEADER: &str = "x-dnc-forwarded";

/// The response to an SMS provider.
pub enum InboundResponse {
    /// A TwiML document, for Twilio.
    Twiml(Vec<u8>),
    /// No content, for all other senders.
    Empty,
}

/// A request that came from its webhook's sender.
pub struct VerifiedRequest<'a> {
    pub tenant: TenantId,
    name: &'a str,
    id: RequestId,
    inbound: Inbound,
    /// The current or previous secret, whichever the request matched.
    secret: String,
    request: InboundRequest<'a>,
}

/// One message or record of a request.
enum Item {
    Reply(TextMessage, ReplyIntent),
    Generic(Entry),
}

/// Parses and classifies a request, which can take a second of CPU time.
fn read_items(request: InboundRequest<'_>, inbound: &Inbound) -> Result<Vec<Item>, InvalidField> {
    let check_count = |count: usize| match count {
        0..=MAX_ITEMS => Ok(()),
        _ => {
            Err(InvalidField::new("body", format!("has more than {MAX_ITEMS} messages or numbers; none was recorded")))
        }
    };
    let Some(sender) = &inbound.options.generic else {
        let messages = request.messages(inbound.provider)?;
        check_count(messages.len())?;
        return Ok(messages.into_iter().map(classify).collect());
    };
    let mut entries = generic::entries(request.header("content-type"), request.body, sender, MAX_ITEMS)?;
    check_count(entries.len())?;
    // Concurrent writes of one number would each be stored.
    let mut seen = HashSet::new();
    entries.retain(|entry| !matches!(entry, Entry::OptOut(number) if !seen.insert(*number)));
    Ok(entries.into_iter().map(Item::Generic).collect())
}

fn classify(message: TextMessage) -> Item {
    // A short code or an alphanumeric sender ID cannot be called. Any other invalid sender is rejected when its opt-out
    // is stored, so that it gets noticed.
    let is_uncallable =
        !message.from.is_empty() && message.from.bytes().filter(u8::is_ascii_digit).count() <= MAX_SHORT_CODE_DIGITS;
    let intent = match () {
        () if is_uncallable => ReplyIntent::Other,
        () if message.is_flagged_opt_out => ReplyIntent::OptOut,
        () => replies::classify_parts(&message.texts),
    };
    Item::Reply(message, intent)
}

/// The `requested_at` of a reply. It is empty unless the provider's time is within the past 90 days.
fn request_time(sent_ms: Option<u64>, now_ms: u64) -> String {
    let sent_ms = sent_ms.filter(|ms| (now_ms.saturating_sub(90 * DAY_MS)..now_ms).contains(ms));
    // Midnight would mean that only the date is known.
    sent_ms.map(|ms| dnc_clock::format_rfc3339(ms + u64::from(ms.is_multiple_of(DAY_MS)))).unwrap_or_default()
}

impl Webhooks {
    /// The tenant of a request whose headers contain its webhook's secret. A signature needs the body too.
    pub fn tenant_by_headers(&self, tenant: &str, name: &str, headers: &HeaderMap) -> Option<TenantId> {
        let snapshot = self.cluster.snapshot();
        let tenant = snapshot.catalog.tenant_named(tenant)?;
        let webhook = tenant.webhooks.get(name)?;
        let Direction::Inbound(inbound) = &webhook.direction else { return None };
        let request = InboundRequest { headers, body: &[] };
        (sends_secret(inbound) && self.verify(webhook, inbound, request).is_ok()).then_some(tenant.id)
    }

    /// Finds a request's webhook, and verifies its signature or secret.
    pub async fn authenticate<'a>(
        &self,
        tenant: &str,
        name: &'a str,
        request: InboundRequest<'a>,
    ) -> Result<VerifiedRequest<'a>, Error> {
        let snapshot = self.cluster.snapshot();
        if !can_serve(&snapshot.catalog) {
            return Err(Error::NotReady);
        }
        let entry =
            snapshot.catalog.tenant_named(tenant).and_then(|tenant| Some((tenant.id, tenant.webhooks.get(name)?)));
        // The restore may bring the webhook back, so the provider must try again.
        let (tenant, webhook) =
            entry.ok_or_else(|| if snapshot.expects_restore() { Error::NotReady } else { Error::InvalidSignature })?;
        let Direction::Inbound(inbound) = &webhook.direction else { return Err(Error::InvalidSignature) };
        let secret = match request.body.len() <= MAX_INLINE_BYTES || sends_secret(inbound) {
            true => self.verify(webhook, inbound, request)?,
            false => self.turns.run(None, || self.verify(webhook, inbound, request)).await?,
        };
        Ok(VerifiedRequest { tenant, name, id: webhook.id, inbound: inbound.clone(), secret, request })
    }

    /// Handles a request to an inbound webhook. On success, all opt-outs in it are durable.
    pub async fn receive(&self, verified: VerifiedRequest<'_>) -> Result<InboundResponse, Error> {
        let VerifiedRequest { tenant, name, id, ref inbound, secret, request } = verified;
        let snapshot = self.cluster.snapshot();
        let slot =
            self.inbound_slots.try_acquire(Account::Tenant(tenant), 1, &snapshot.catalog).map_err(|_| Error::Busy)?;
        let process = async {
            // A failed item must not keep the others from being recorded.
            let mut result = Ok(());
            let items = self.turns.run(Some(tenant), || read_items(request, inbound)).await?;
            let writes = stream::iter(items).map(|item| async move {
                match item {
                    Item::Reply(message, intent) => self.store_reply(tenant, name, inbound, message, intent).await,
                    Item::Generic(Entry::OptOut(number)) => self.store_opt_out(tenant, name, inbound, number).await,
                    Item::Generic(Entry::Ignored) => Ok(ReplyIntent::Other),
                    Item::Generic(Entry::Invalid(error)) => Err(error.into()),
                }
            });
            // Text replies are stored in their order.
            let concurrency = if inbound.provider == Provider::Generic { MAX_CONCURRENT_WRITES } else { 1 };
            let mut writes = writes.buffer_unordered(concurrency);
            while let Some(stored) = writes.next().await {
                match stored {
                    Ok(intent) => {
                        telemetry::record_inbound(intent.as_str());
                        self.activity.record_message(id, intent);
                    }
                    // A temporary failure comes first, because it makes the sender retry.
                    Err(error) if result.is_ok() || error.kind() != FailureKind::Invalid => result = Err(error),
                    Err(_) => {}
                }
            }
            result
        };
        let result = actor::run_as(format!("webhook {name}").into(), process).await;
        // Release the slot first, so that a slow customer URL cannot use up the capacity for opt-outs.
        drop(slot);
        let twiml = self.forward(tenant, inbound, request, &secret).await;
        let twiml = result.and(twiml)?.unwrap_or_else(|| "<Response/>".into());
        Ok(if inbound.provider == Provider::Twilio { InboundResponse::Twiml(twiml) } else { InboundResponse::Empty })
    }

    /// Verifies the request's signature, and returns the current or previous secret that it matches.
    fn verify(&self, webhook: &Webhook, inbound: &Inbound, request: InboundRequest<'_>) -> Result<String, Error> {
        if inbound.provider == Provider::Bandwidth && !request.headers.contains_key(AUTHORIZATION) {
            return Err(Error::NeedsPassword);
        }
        let previous = inbound.options.previous_secret.as_ref().filter(|(_, until_ms)| now_ms() < *until_ms);
        let previous =
            previous.and_then(|(encrypted, _)| self.secrets.open(WebhookSecretOwner(webhook.id), encrypted).ok());
        let current =
            self.secrets.open(WebhookSecretOwner(webhook.id), &webhook.secret).map_err(|_| Error::SecretUnavailable)?;
        let mut secrets = std::iter::once(current).chain(previous);
        secrets.find(|secret| request.is_signed(inbound, secret, now_ms() / 1_000)).ok_or(Error::InvalidSignature)
    }

    async fn store_opt_out(
        &self,
        tenant: TenantId,
        name: &str,
        inbound: &Inbound,
        number: PhoneNumber,
    ) -> Result<ReplyIntent, Error> {
        let details = Addition {
            reason: GENERIC_REASON.into(),
            added_by: format!("webhook {name}"),
            source: format!("webhook {name}"),
            scope: inbound.scope.clone(),
            ..Addition::default()
        };
        self.suppressions.add_unless_repeated(tenant, number, &details).await?;
        Ok(ReplyIntent::OptOut)
    }

    async fn store_reply(
        &self,
        tenant: TenantId,
        name: &str,
        inbound: &Inbound,
        message: TextMessage,
        intent: ReplyIntent,
    ) -> Result<ReplyIntent, Error> {
        // A deterministic request ID makes provider retries and replay attacks add nothing.
        let dedup_key = format!("{tenant} {name} {} {} {}", inbound.scope, message.from, message.id);
        let text = message.texts.join(" | ");
        let addition = Addition {
            request_id: if message.id.is_empty() {
                String::new()
            } else {
                RequestId(xxh3_128(dedup_key.as_bytes())).to_string()
            },
            phone_number: message.from,
            requested_at: request_time(message.sent_ms, now_ms()),
            reason: TEXT_OPT_OUT_REASON.into(),
            added_by: format!("webhook {name}"),
            source: format!("{} {}", inbound.provider.as_str(), message.id.chars().take(128).collect::<String>()),
            notes: text[..text.floor_char_boundary(MAX_TEXT_BYTES)].into(),
            scope: inbound.scope.clone(),
            ..Addition::default()
        };
        let add = |addition| async move {
            match intent {
                ReplyIntent::OptOut => self.suppressions.add(tenant, addition).await.map(drop),
                ReplyIntent::Review => Reviews::new(self.suppressions.clone()).add(tenant, addition).await,
                ReplyIntent::Other => Ok(()),
            }
        };
        let added = match add(addition.clone()).await {
            // The first delivery of this message was stored without a time.
            Err(suppress::Error::Rejected(ShardRejection::RequestReused)) => {
                add(Addition { requested_at: String::new(), ..addition }).await
            }
            result => result,
        };
        match added {
            Ok(()) | Err(suppress::Error::Rejected(ShardRejection::EntryRemoved)) => Ok(intent),
            Err(error) => Err(error.into()),
        }
    }

    /// Sends the request to the customer's own URL, if there is one. Returns its response if that is TwiML.
    async fn forward(
        &self,
        tenant: TenantId,
        inbound: &Inbound,
        request: InboundRequest<'_>,
        secret: &str,
    ) -> Result<Option<Vec<u8>>, Error> {
        let url = &inbound.options.forward_url;
        if url.is_empty() || request.headers.contains_key(FORWARDED_HEADER) {
            return Ok(None);
        }
        let _slot = self
            .forwarding_slots
            .try_acquire(Account::Tenant(tenant), 1, &self.cluster.snapshot().catalog)
            .map_err(|_| Error::Busy)?;
        let forward_error = |error| Error::NotForwarded(http_cause(error));
        let post = self
            .targets(tenant)
            .post(url)
            .map_err(Error::NotForwarded)?
            .headers(request.forwarded_headers(inbound, url, secret));
        let mut response = post
            .header(FORWARDED_HEADER, "1")
            .timeout(FORWARD_TIMEOUT)
            .body(request.body.to_vec())
            .send()
            .await
            .map_err(forward_error)?;
        if !response.status().is_success() {
            return Err(Error::NotForwarded(format!("the target responded with {}", response.status())));
        }
        let is_xml = response
            .headers()
            .get(CONTENT_TYPE)
            .and_then(|value| value.to_str().ok())
            .is_some_and(|kind| kind.contains("xml"));
        let mut body = Vec::new();
        while is_xml && let Some(chunk) = response.chunk().await.map_err(forward_error)? {
            body.extend_from_slice(&chunk);
            if body.len() > MAX_TWIML_BYTES {
                return Err(Error::NotForwarded("its response exceeds 64 KiB".into()));
            }
        }
        Ok((!body.is_empty()).then_some(body))
    }
}
