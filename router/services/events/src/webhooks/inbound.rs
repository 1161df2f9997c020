//! Text replies become opt-outs or reviews, and are forwarded. A START removes no opt-out: it is no consent to be called.

use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::shares::Account;
use dnc_cluster::{actor, can_answer};
use dnc_core::command::ShardRefusal;
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::suppression::MAX_TEXT;
use dnc_core::webhook::{Direction, Inbound, Provider, Webhook};
use dnc_optouts::suppress::{self, Addition};
use dnc_remote::http_cause;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use xxhash_rust::xxh3::xxh3_128;

use super::providers::{Request, Text};
use super::replies::{self, Meaning};
use super::{Of, Webhooks};
use crate::reviews::BY_TEXT;
use crate::{Error, Reviews, telemetry};

/// Most digits of a short code.
const SHORT_CODE: usize = 6;
/// The time for the customer's URL. It must end before the request's own time limit.
const FORWARD: Duration = Duration::from_secs(5);
/// The largest TwiML response that is passed on, in bytes.
const MAX_TWIML: usize = 64 << 10;
/// Marks a forwarded request, which is never forwarded again.
const FORWARDED: &str = "x-dnc-forwarded";

/// The response to a provider.
pub enum Reply {
    /// For Twilio.
    Twiml(Vec<u8>),
    /// For the others.
    Empty,
}

impl Webhooks {
    /// Takes a request to an inbound webhook. When it returns, the opt-outs in it are acknowledged.
    pub async fn receive(&self, tenant: &str, name: &str, request: Request<'_>) -> Result<Reply, Error> {
        let known = self.cluster.known();
        if !can_answer(&known.catalog) {
            return Err(Error::NotReady);
        }
        let found = known.catalog.tenant_named(tenant).and_then(|tenant| Some((tenant.id, tenant.webhooks.get(name)?)));
        // The restore may bring the webhook back, so the provider must try again.
        let is_restore_due = known.catalog.awaits_restore() || known.catalog.restoring.is_some();
        let (tenant, webhook) = found.ok_or(if is_restore_due { Error::NotReady } else { Error::NotSigned })?;
        let Direction::Inbound(from) = &webhook.direction else { return Err(Error::NotSigned) };
        let secret = self.verify(webhook, from, request)?;
        let slot = self.inbound.take(Account::Tenant(tenant), 1, &known.catalog).map_err(|_| Error::Busy)?;
        let take = async {
            // One that fails keeps no other from being entered.
            let mut taken = Ok(());
            for text in request.texts(from.provider)? {
                match self.take(tenant, name, from, text).await {
                    Ok(meaning) => {
                        telemetry::inbound(meaning.as_str());
                        self.activity.note_message(webhook.id, meaning);
                    }
                    Err(why) => taken = Err(why),
                }
            }
            taken
        };
        let taken = actor::acting(format!("webhook {name}").into(), take).await;
        // A slow URL of the customer must not use up the room for opt-outs.
        drop(slot);
        let twiml = self.forward(tenant, from, request, &secret).await;
        let twiml = taken.and(twiml)?.unwrap_or_else(|| "<Response/>".into());
        Ok(if from.provider == Provider::Twilio { Reply::Twiml(twiml) } else { Reply::Empty })
    }

    /// The secret that the request is signed with.
    fn verify(&self, webhook: &Webhook, from: &Inbound, request: Request<'_>) -> Result<String, Error> {
        if from.provider == Provider::Bandwidth && !request.headers.contains_key(AUTHORIZATION) {
            return Err(Error::NeedsPassword);
        }
        let previous = from.options.previous.as_ref().filter(|(_, until_ms)| now_ms() < *until_ms);
        let previous = previous.and_then(|(sealed, _)| self.secrets.open(Of(webhook.id), sealed).ok());
        let current = self.secrets.open(Of(webhook.id), &webhook.secret).map_err(|_| Error::NoSecret)?;
        let mut secrets = std::iter::once(current).chain(previous);
        secrets.find(|secret| request.is_signed(from, secret, now_ms() / 1_000)).ok_or(Error::NotSigned)
    }

    async fn take(&self, tenant: TenantId, name: &str, from: &Inbound, message: Text) -> Result<Meaning, Error> {
        // A short code or a name is nobody who could be called. Any other sender that is no number is refused below, and so noticed.
        let is_nobody =
            !message.from.is_empty() && message.from.bytes().filter(u8::is_ascii_digit).count() <= SHORT_CODE;
        let meaning = match () {
            () if is_nobody => Meaning::Other,
            () if message.is_marked => Meaning::OptOut,
            () => replies::classify_parts(&message.texts),
        };
        // A message that comes again, or is played again by somebody who saw it, adds nothing.
        let named = format!("{tenant} {name} {} {} {}", from.scope, message.from, message.id);
        let text = message.texts.join(" | ");
        let addition = Addition {
            request_id: if message.id.is_empty() {
                String::new()
            } else {
                RequestId(xxh3_128(named.as_bytes())).to_string()
            },
            phone_number: message.from,
            reason: BY_TEXT.into(),
            added_by: format!("webhook {name}"),
            source: format!("{} {}", from.provider.as_str(), message.id.chars().take(128).collect::<String>()),
            notes: text[..text.floor_char_boundary(MAX_TEXT)].into(),
            scope: from.scope.clone(),
            ..Addition::default()
        };
        let added = match meaning {
            Meaning::OptOut => self.suppressions.add(tenant, addition).await.map(drop),
            Meaning::Review => Reviews::new(self.suppressions.clone()).add(tenant, addition).await,
            Meaning::Other => Ok(()),
        };
        match added {
            Ok(()) | Err(suppress::Error::Refused(ShardRefusal::Ended)) => Ok(meaning),
            Err(why) => Err(why.into()),
        }
    }

    /// Sends the request to the customer's own URL, if there is one. Returns its response if that is TwiML.
    async fn forward(
        &self,
        tenant: TenantId,
        from: &Inbound,
        request: Request<'_>,
        secret: &str,
    ) -> Result<Option<Vec<u8>>, Error> {
        let url = &from.options.forward_url;
        if url.is_empty() || request.headers.contains_key(FORWARDED) {
            return Ok(None);
        }
        let _slot =
            self.forwarding.take(Account::Tenant(tenant), 1, &self.cluster.known().catalog).map_err(|_| Error::Busy)?;
        let failed = |why| Error::NotForwarded(http_cause(why));
        let post = self.targets.post(url).map_err(Error::NotForwarded)?.headers(request.forwarded_headers(
            from.provider,
            url,
            secret,
        ));
        let mut response =
            post.header(FORWARDED, "1").timeout(FORWARD).body(request.body.to_vec()).send().await.map_err(failed)?;
        if !response.status().is_success() {
            return Err(Error::NotForwarded(format!("the target responded with {}", response.status())));
        }
        let is_xml = response
            .headers()
            .get(CONTENT_TYPE)
            .and_then(|value| value.to_str().ok())
            .is_some_and(|kind| kind.contains("xml"));
        let mut body = Vec::new();
        while is_xml && let Some(chunk) = response.chunk().await.map_err(failed)? {
            body.extend_from_slice(&chunk);
            if body.len() > MAX_TWIML {
                return Err(Error::NotForwarded("its response exceeds 64 KiB".into()));
            }
        }
        Ok((!body.is_empty()).then_some(body))
    }
}
