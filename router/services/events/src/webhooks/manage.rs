//! Webhooks are made, listed, changed and deleted.

use std::collections::{BTreeMap, HashMap};

use dnc_clock::now_ms;
use dnc_cluster::decide;
use dnc_core::catalog::{Change, Refusal};
use dnc_core::failure::Invalid;
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::registry::{SealedKey, check_name};
use dnc_core::release::TENANT_ISOLATION;
use dnc_core::webhook::{
    Direction, EventFilter, Inbound, InboundOptions, Outbound, OutboundOptions, Provider, Webhook,
};
use dnc_keyring::secrets::MAX_KEY;
use dnc_optouts::suppress;
use dnc_proto::v1;
use http::{HeaderName, HeaderValue};

use super::send::{CLOUD_EVENTS, HeadersOf, JSON};
use super::{Of, Webhooks, providers, sign, vicidial};
use crate::event::Kind;
use crate::filter::Filter;
use crate::{Error, cursor};

/// How long the previous secret stays valid by default, and at most, in seconds.
const OVERLAP_S: u32 = 86_400;
const MAX_OVERLAP_S: u32 = 30 * OVERLAP_S;
/// The headers that the router sets itself, besides those that start with `webhook-`.
const OWN_HEADERS: [&str; 9] = [
    "host",
    "content-type",
    "content-length",
    "content-encoding",
    "transfer-encoding",
    "connection",
    "upgrade",
    "te",
    "expect",
];

/// Refuses a field that is given, and means nothing for a webhook of this direction.
fn refuse(field: &'static str, is_given: bool, direction: &str) -> Result<(), Invalid> {
    if is_given { Err(Invalid::new(field, format!("applies only to {direction} webhooks"))) } else { Ok(()) }
}

fn refuse_for_vicidial(field: &'static str, is_given: bool, options: &OutboundOptions) -> Result<(), Invalid> {
    if is_given && options.vicidial.is_some() { Err(Invalid::new(field, "does not apply to VICIdial")) } else { Ok(()) }
}

fn filter(asked: v1::EventFilter) -> Result<EventFilter, Error> {
    if Filter::read(&asked, true)?.wants(Kind::Check) {
        return Err(Invalid::new(
            "event_types",
            "check events are not sent to webhooks; subscribe to the event stream, or read the audit log",
        )
        .into());
    }
    let v1::EventFilter { event_types, phone_patterns, providers, severities } = asked;
    Ok(EventFilter { event_types, phone_patterns, providers, severities })
}

fn is_cloud_events(content_type: &str) -> Result<bool, Invalid> {
    match content_type {
        "" | JSON => Ok(false),
        CLOUD_EVENTS => Ok(true),
        _ => Err(Invalid::new("content_type", format!("must be {JSON} or {CLOUD_EVENTS}"))),
    }
}

// === impl Webhooks ===

impl Webhooks {
    /// Makes one. An outbound one is sent all that is acknowledged after the answer.
    pub async fn create(&self, tenant: TenantId, asked: v1::CreateWebhookRequest) -> Result<v1::CreatedWebhook, Error> {
        let v1::CreateWebhookRequest {
            name,
            url,
            filter: wanted,
            provider,
            secret,
            scope,
            headers,
            content_type,
            forward_url,
            vicidial: list,
        } = asked;
        check_name(&name).map_err(|why| Invalid::new("name", why.to_string()).with_code("invalid_name"))?;
        let wanted = wanted.unwrap_or_default();
        let id = RequestId(rand::random());
        let direction = if provider.is_empty() {
            refuse("forward_url", !forward_url.is_empty(), "inbound")?;
            let (headers, is_cloud_events) = (self.seal_headers(id, &headers)?, is_cloud_events(&content_type)?);
            let vicidial = list.map(vicidial::settings).transpose()?;
            let options = OutboundOptions { headers, is_cloud_events, vicidial, ..OutboundOptions::default() };
            refuse_for_vicidial("filter", wanted != v1::EventFilter::default(), &options)?;
            refuse_for_vicidial("content_type", !content_type.is_empty(), &options)?;
            refuse("scope", !scope.is_empty(), "inbound")?;
            let url = self.outbound_url(&url, &options)?;
            let filter = options.vicidial.as_ref().map_or_else(|| filter(wanted), |list| Ok(vicidial::filter(list)))?;
            let seat = self.events.hub.seat(tenant)?;
            seat.heads_known().await?;
            Direction::Outbound(Outbound { url, filter, from: seat.cursor(), previous: None, paused: None, options })
        } else {
            refuse("filter", wanted != v1::EventFilter::default(), "outbound")?;
            refuse("headers", !headers.is_empty(), "outbound")?;
            refuse("vicidial", list.is_some(), "outbound")?;
            refuse("content_type", !content_type.is_empty(), "outbound")?;
            let options = InboundOptions { forward_url: self.forward_url(&forward_url)?, previous: None };
            let provider = Provider::ALL.into_iter().find(|known| known.as_str() == provider);
            let provider = provider.ok_or_else(|| Invalid::new("provider", "must be twilio, telnyx or bandwidth"))?;
            let scope = suppress::shown_scope(&suppress::scope(&scope)?);
            Direction::Inbound(Inbound { provider, url: providers::url(provider, url)?, scope, options })
        };
        let (secret, made) = self.seal(id, &direction, &secret)?;
        self.set(tenant, name, Webhook { id, edition: 1, secret, direction }, made).await
    }

    /// Changes one.
    pub async fn update(&self, tenant: TenantId, asked: v1::UpdateWebhookRequest) -> Result<v1::CreatedWebhook, Error> {
        let mut webhook = self.find(tenant, &asked.name).await?;
        let (mut made, mut previous, overlap_s) = (String::new(), None, asked.overlap_s.unwrap_or(OVERLAP_S));
        if overlap_s > MAX_OVERLAP_S {
            return Err(Invalid::new("overlap_s", "must be at most 30 days").into());
        }
        if let Direction::Outbound(to) = &webhook.direction {
            refuse_for_vicidial("rotate", asked.rotate, &to.options)?;
            refuse_for_vicidial("content_type", !asked.content_type.is_empty(), &to.options)?;
        }
        // A repeated update must not end the overlap of the secret before, unless it asks for that.
        let is_repeated = asked.overlap_s.is_none()
            && self.secrets.open(Of(webhook.id), &webhook.secret).is_ok_and(|own| own == asked.secret);
        if asked.rotate || !(asked.secret.is_empty() || is_repeated) {
            let secret;
            (secret, made) = self.seal(webhook.id, &webhook.direction, &asked.secret)?;
            previous = Some((std::mem::replace(&mut webhook.secret, secret), now_ms() + u64::from(overlap_s) * 1_000));
        }
        match &mut webhook.direction {
            Direction::Inbound(from) => {
                refuse("paused", asked.paused.is_some(), "outbound")?;
                refuse("headers", !asked.headers.is_empty() || asked.remove_headers, "outbound")?;
                refuse("content_type", !asked.content_type.is_empty(), "outbound")?;
                if previous.is_some() && self.cluster.reaches_level(TENANT_ISOLATION).await {
                    from.options.previous = previous;
                }
                if let Some(url) = &asked.forward_url {
                    from.options.forward_url = self.forward_url(url)?;
                }
                if !asked.url.is_empty() {
                    from.url = providers::url(from.provider, asked.url)?;
                }
            }
            Direction::Outbound(to) => {
                refuse("forward_url", asked.forward_url.is_some(), "inbound")?;
                if asked.remove_headers || !asked.headers.is_empty() {
                    to.options.headers = self.seal_headers(webhook.id, &asked.headers)?;
                }
                if !asked.content_type.is_empty() {
                    to.options.is_cloud_events = is_cloud_events(&asked.content_type)?;
                }
                if !asked.url.is_empty() {
                    to.url = self.outbound_url(&asked.url, &to.options)?;
                }
                to.previous = previous.or(to.previous.take()).filter(|_| to.options.vicidial.is_none());
                let known = self.cluster.known();
                match asked.paused {
                    Some(true) => to.paused = to.paused.take().or(Some("paused by a user".into())),
                    // It was restored, and its target may lack anything that this cluster has.
                    Some(false) if cursor::read(&to.from, &known.catalog).is_err() => {
                        (to.paused, to.from) = (None, cursor::beginning(&known.catalog));
                    }
                    Some(false) => to.paused = None,
                    None => {}
                }
            }
        }
        self.set(tenant, asked.name, Webhook { edition: webhook.edition + 1, ..webhook }, made).await
    }

    /// Deletes one.
    pub async fn delete(&self, tenant: TenantId, name: String) -> Result<v1::DeleteWebhookResponse, Error> {
        let webhook = self.find(tenant, &name).await?;
        decide::decide(&self.cluster, &Change::RemoveWebhook { tenant, name }, decide::deadline()).await?;
        self.clear_cells(webhook.id).await;
        Ok(v1::DeleteWebhookResponse {})
    }

    /// One as it is now, whichever router has changed it last.
    pub(super) async fn find(&self, tenant: TenantId, name: &str) -> Result<Webhook, Error> {
        let (_, known) = decide::propose(&self.cluster, &Change::Read, decide::deadline()).await?;
        let found = known.catalog.tenants.get(&tenant).and_then(|tenant| tenant.webhooks.get(name));
        Ok(found.cloned().ok_or(Refusal::UnknownWebhook)?)
    }

    /// Seals a secret that is given, or makes one; and then also gives it back.
    fn seal(&self, id: RequestId, direction: &Direction, given: &str) -> Result<(SealedKey, String), Error> {
        let made = match direction {
            Direction::Inbound(from) => providers::check_secret(from.provider, given).map(|()| String::new())?,
            Direction::Outbound(to) if to.options.vicidial.is_some() => {
                vicidial::login(given).map(|_| String::new())?
            }
            Direction::Outbound(_) if given.is_empty() => sign::secret(),
            Direction::Outbound(_) => sign::key(given).map(|_| String::new())?,
        };
        Ok((self.secrets.seal(Of(id), if made.is_empty() { given } else { &made })?, made))
    }

    pub(super) async fn set(
        &self,
        tenant: TenantId,
        name: String,
        webhook: Webhook,
        secret: String,
    ) -> Result<v1::CreatedWebhook, Error> {
        if webhook.has_options() {
            // A new cluster reaches that level a moment after its start. Voters of an older release would drop the options.
            if !self.cluster.reaches_level(TENANT_ISOLATION).await {
                return Err(
                    Refusal::LevelTooLow { now: self.cluster.known().catalog.level, needed: TENANT_ISOLATION }.into()
                );
            }
        }
        self.cluster.reaches_level(dnc_core::feed::LEVEL).await;
        let change = Change::SetWebhook { tenant, name: name.clone(), webhook: Box::new(webhook.clone()) };
        // Without a barrier: a shard that is down must not cost the caller a secret that is shown once.
        let (_, known) = decide::propose(&self.cluster, &change, decide::deadline()).await?;
        let tenant = known.catalog.tenants.get(&tenant).ok_or(Error::NotReady)?;
        let webhook = self.status().await.show(&tenant.name, &name, &webhook);
        Ok(v1::CreatedWebhook { webhook: Some(webhook), secret })
    }

    fn outbound_url(&self, url: &str, options: &OutboundOptions) -> Result<String, Invalid> {
        let url = self.targets.read(url)?;
        // VICIdial's own examples have the password there, and URLs are not stored encrypted.
        if options.vicidial.is_some() && url.query().is_some() {
            return Err(Invalid::new(
                "url",
                "must have no query for VICIdial; give the user and password as the secret",
            ));
        }
        Ok(url.into())
    }

    fn forward_url(&self, url: &str) -> Result<String, Invalid> {
        if url.is_empty() {
            return Ok(String::new());
        }
        let mut url = self.targets.read_as("forward_url", url)?;
        url.set_fragment(None);
        Ok(url.into())
    }

    fn seal_headers(
        &self,
        id: RequestId,
        headers: &HashMap<String, String>,
    ) -> Result<Option<(Vec<String>, SealedKey)>, Error> {
        let mut valid = BTreeMap::new();
        for (name, value) in headers {
            let invalid =
                || Invalid::new("headers", "must be valid HTTP header names and values").with_code("invalid_header");
            let name =
                HeaderName::try_from(name).ok().filter(|_| HeaderValue::try_from(value).is_ok()).ok_or_else(invalid)?;
            if OWN_HEADERS.contains(&name.as_str()) || name.as_str().starts_with("webhook-") {
                return Err(Invalid::new("headers", format!("must not include {name}, which the router sets")).into());
            }
            valid.insert(name.to_string(), value);
        }
        let json = serde_json::to_string(&valid).expect("texts are JSON");
        Invalid::limit("headers", &json, MAX_KEY)?;
        if valid.is_empty() {
            Ok(None)
        } else {
            Ok(Some((valid.into_keys().collect(), self.secrets.seal(HeadersOf(id), &json)?)))
        }
    }
}
