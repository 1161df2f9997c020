//! Creates, updates and deletes webhooks.
//!
//! A webhook's `edition` is its resource version, which every change increments. `previous` is its secret from before a
//! rotation, with the time until which that stays valid. For inbound webhooks, that needs feature level 5.

use std::collections::{BTreeMap, HashMap};

use dnc_clock::now_ms;
use dnc_cluster::commit;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::base::release::LEVEL_5;
use dnc_core::catalog::webhook::{
    Direction, EventFilter, Inbound, InboundOptions, Outbound, OutboundOptions, Provider, Webhook,
};
use dnc_core::catalog::{CatalogRejection, Change};
use dnc_core::registry::{SealedKey, check_name};
use dnc_keyring::secrets::MAX_KEY_BYTES;
use dnc_optouts::suppress;
use dnc_proto::v1;
use http::{HeaderName, HeaderValue};

use super::deliver::RESTORED_PAUSE_REASON;
use super::send::{CLOUD_EVENTS, JSON, WebhookHeadersOwner};
use super::{WebhookSecretOwner, Webhooks, generic, providers, sign, vicidial};
use crate::event::EventKind;
use crate::filter::Filter;
use crate::{Error, cursor};

/// How long the previous secret stays valid after a rotation, in seconds.
const DEFAULT_OVERLAP_S: u32 = 86_400;
const MAX_OVERLAP_S: u32 = 30 * DEFAULT_OVERLAP_S;
/// The headers that custom headers must not override, in addition to those that start with `webhook-`.
const RESERVED_HEADERS: [&str; 9] = [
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

/// Rejects a field that is set although it applies only to webhooks of `direction`.
fn reject_if_set(field: &'static str, is_set: bool, direction: &str) -> Result<(), InvalidField> {
    if is_set { Err(InvalidField::new(field, format!("applies only to {direction} webhooks"))) } else { Ok(()) }
}

fn reject_for_vicidial(field: &'static str, is_set: bool, options: &OutboundOptions) -> Result<(), InvalidField> {
    if is_set && options.vicidial.is_some() {
        Err(InvalidField::new(field, "does not apply to VICIdial"))
    } else {
        Ok(())
    }
}

/// A user who changes a URL must know the credentials that are sent there, or could have them sent to their own server.
fn require_for_new_url(field: &'static str, is_given: bool) -> Result<(), InvalidField> {
    let error =
        || InvalidField::new(field, "must be given again with a new URL, which would receive it as a credential");
    // Reference: The webhook's URL changed, so its secret or headers must be given again.
    if is_given { Ok(()) } else { Err(error().with_code("credential_required")) }
}

fn parse_filter(request: v1::EventFilter) -> Result<EventFilter, Error> {
    if Filter::parse(&request, /* may_see_calls */ true)?.wants(EventKind::Check) {
        return Err(InvalidField::new(
            "event_types",
            "check events are not sent to webhooks; subscribe to the event stream, or read the audit log",
        )
        .into());
    }
    let v1::EventFilter { event_types, phone_patterns, providers, severities } = request;
    Ok(EventFilter { event_types, phone_patterns, providers, severities })
}

fn is_cloud_events(content_type: &str) -> Result<bool, InvalidField> {
    match content_type {
        "" | JSON => Ok(false),
        CLOUD_EVENTS => Ok(true),
        _ => Err(InvalidField::new("content_type", format!("must be {JSON} or {CLOUD_EVENTS}"))),
    }
}

// === impl Webhooks ===

impl Webhooks {
    /// Creates a webhook. An outbound webhook receives the events of all writes that are acknowledged after this
    /// returns.
    pub async fn create(
        &self,
        tenant: TenantId,
        request: v1::CreateWebhookRequest,
    ) -> Result<v1::CreatedWebhook, Error> {
        let v1::CreateWebhookRequest {
            name,
            url,
            filter: requested_filter,
            provider,
            secret,
            scope,
            headers,
            content_type,
            forward_url,
            vicidial: vicidial_settings,
            generic: generic_settings,
        } = request;
        if generic_settings.is_some() != (provider == Provider::Generic.as_str()) {
            return Err(
                InvalidField::new("generic", "is required for the provider generic, and applies to no other").into()
            );
        }
        check_name(&name).map_err(|error| InvalidField::new("name", error.to_string()).with_code("invalid_name"))?;
        let requested_filter = requested_filter.unwrap_or_default();
        // Findings read the time of creation from the ID.
        let id = RequestId(uuid::Uuid::now_v7().as_u128());
        let direction = if provider.is_empty() {
            reject_if_set("forward_url", !forward_url.is_empty(), "inbound")?;
            let (headers, is_cloud_events) = (self.encrypt_headers(id, &headers)?, is_cloud_events(&content_type)?);
            let vicidial = vicidial_settings.map(vicidial::parse_settings).transpose()?;
            let options = OutboundOptions { headers, is_cloud_events, vicidial, ..OutboundOptions::default() };
            reject_for_vicidial("filter", requested_filter != v1::EventFilter::default(), &options)?;
            reject_for_vicidial("content_type", !content_type.is_empty(), &options)?;
            reject_if_set("scope", !scope.is_empty(), "inbound")?;
            let url = self.validate_outbound_url(tenant, &url, &options)?;
            let filter = options.vicidial.as_ref().map_or_else(
                || parse_filter(requested_filter),
                |vicidial_settings| Ok(vicidial::filter(vicidial_settings)),
            )?;
            let reader = self.events.hub.register(tenant)?;
            reader.wait_for_heads().await?;
            Direction::Outbound(Outbound {
                url,
                filter,
                start_cursor: reader.cursor(),
                previous_secret: None,
                paused: None,
                options,
            })
        } else {
            reject_if_set("filter", requested_filter != v1::EventFilter::default(), "outbound")?;
            reject_if_set("headers", !headers.is_empty(), "outbound")?;
            reject_if_set("vicidial", vicidial_settings.is_some(), "outbound")?;
            reject_if_set("content_type", !content_type.is_empty(), "outbound")?;
            let options = InboundOptions {
                forward_url: self.validate_forward_url(tenant, &forward_url)?,
                previous_secret: None,
                generic: generic_settings.map(generic::parse_settings).transpose()?,
            };
            let provider = Provider::ALL.into_iter().find(|candidate| candidate.as_str() == provider);
            let provider = provider
                .ok_or_else(|| InvalidField::new("provider", "must be twilio, telnyx, bandwidth or generic"))?;
            let scope = suppress::format_scope(&suppress::parse_scope(&scope)?);
            Direction::Inbound(Inbound { provider, url: providers::validate_url(provider, url)?, scope, options })
        };
        let (secret, generated) = self.encrypt_secret(id, &direction, &secret)?;
        self.save(tenant, name, Webhook { id, edition: 1, secret, direction }, generated).await
    }

    /// Updates a webhook's settings, rotates its secret, or pauses or resumes it.
    pub async fn update(
        &self,
        tenant: TenantId,
        request: v1::UpdateWebhookRequest,
    ) -> Result<v1::CreatedWebhook, Error> {
        let mut webhook = self.find(tenant, &request.name).await?;
        let (mut generated, mut previous, overlap_s) =
            (String::new(), None, request.overlap_s.unwrap_or(DEFAULT_OVERLAP_S));
        if overlap_s > MAX_OVERLAP_S {
            return Err(InvalidField::new("overlap_s", "must be at most 30 days").into());
        }
        if let Direction::Outbound(outbound) = &webhook.direction {
            reject_for_vicidial("rotate", request.rotate, &outbound.options)?;
            reject_for_vicidial("content_type", !request.content_type.is_empty(), &outbound.options)?;
        }
        // A retried update must not invalidate the previous secret early, unless it sets `overlap_s`.
        let is_retry = request.overlap_s.is_none()
            && self
                .secrets
                .open(WebhookSecretOwner(webhook.id), &webhook.secret)
                .is_ok_and(|current| current == request.secret);
        if request.rotate || !(request.secret.is_empty() || is_retry) {
            let secret;
            (secret, generated) = self.encrypt_secret(webhook.id, &webhook.direction, &request.secret)?;
            previous = Some((std::mem::replace(&mut webhook.secret, secret), now_ms() + u64::from(overlap_s) * 1_000));
        } else if !request.secret.is_empty() {
            // The router's key may have been rotated since.
            (webhook.secret, _) = self.encrypt_secret(webhook.id, &webhook.direction, &request.secret)?;
        }
        match &mut webhook.direction {
            Direction::Inbound(inbound) => {
                reject_if_set("paused", request.paused.is_some(), "outbound")?;
                reject_if_set("headers", !request.headers.is_empty() || request.remove_headers, "outbound")?;
                reject_if_set("content_type", !request.content_type.is_empty(), "outbound")?;
                if previous.is_some() && self.cluster.wait_for_level(LEVEL_5).await {
                    inbound.options.previous_secret = previous;
                }
                if let Some(url) = &request.forward_url {
                    let url = self.validate_forward_url(tenant, url)?;
                    if providers::sends_secret(inbound) && !url.is_empty() && url != inbound.options.forward_url {
                        require_for_new_url("secret", !request.secret.is_empty())?;
                        // Requests with the previous secret would be forwarded too, and disclose it.
                        inbound.options.previous_secret = None;
                    }
                    inbound.options.forward_url = url;
                }
                if !request.url.is_empty() {
                    inbound.url = providers::validate_url(inbound.provider, request.url)?;
                }
            }
            Direction::Outbound(outbound) => {
                reject_if_set("forward_url", request.forward_url.is_some(), "inbound")?;
                if request.remove_headers || !request.headers.is_empty() {
                    outbound.options.headers = self.encrypt_headers(webhook.id, &request.headers)?;
                }
                if !request.content_type.is_empty() {
                    outbound.options.is_cloud_events = is_cloud_events(&request.content_type)?;
                }
                if !request.url.is_empty() {
                    let url = self.validate_outbound_url(tenant, &request.url, &outbound.options)?;
                    if url != outbound.url {
                        require_for_new_url(
                            "secret",
                            outbound.options.vicidial.is_none() || !request.secret.is_empty(),
                        )?;
                        require_for_new_url(
                            "headers",
                            outbound.options.headers.is_none() || !request.headers.is_empty(),
                        )?;
                    }
                    outbound.url = url;
                }
                outbound.previous_secret =
                    previous.or(outbound.previous_secret.take()).filter(|_| outbound.options.vicidial.is_none());
                let snapshot = self.cluster.snapshot();
                match request.paused {
                    Some(true) => outbound.paused = outbound.paused.take().or(Some("paused by a user".into())),
                    // The webhook was restored from a backup. Its target may lack any of this cluster's events, so
                    // start from the earliest.
                    Some(false) if cursor::decode(&outbound.start_cursor, &snapshot.catalog).is_err() => {
                        (outbound.paused, outbound.start_cursor) = (None, cursor::earliest(&snapshot.catalog));
                    }
                    Some(false) => outbound.paused = None,
                    None => {}
                }
            }
        }
        self.save(tenant, request.name, Webhook { edition: webhook.edition + 1, ..webhook }, generated).await
    }

    /// Resumes every outbound webhook that a restore paused or is about to pause, and returns their count. A webhook that
    /// was already paused in the backup stays paused.
    pub async fn resume_restored(&self) -> Result<u64, Error> {
        let (snapshot, mut resumed) = (self.cluster.snapshot(), 0);
        let is_held_by_restore = |webhook: &Webhook| {
            matches!(&webhook.direction, Direction::Outbound(outbound)
                if cursor::decode(&outbound.start_cursor, &snapshot.catalog).is_err()
                    && outbound.paused.as_deref().is_none_or(|reason| reason == RESTORED_PAUSE_REASON))
        };
        for tenant in snapshot.catalog.tenants.values() {
            for (name, _) in tenant.webhooks.iter().filter(|(_, webhook)| is_held_by_restore(webhook)) {
                let request =
                    v1::UpdateWebhookRequest { name: name.clone(), paused: Some(false), ..Default::default() };
                // The first attempt can conflict with the dispatcher, which pauses the webhook once.
                if self.update(tenant.id, request.clone()).await.is_err() {
                    self.update(tenant.id, request).await?;
                }
                resumed += 1;
            }
        }
        Ok(resumed)
    }

    /// Deletes a webhook, along with its stored events and delivery log.
    pub async fn delete(&self, tenant: TenantId, name: String) -> Result<v1::DeleteWebhookResponse, Error> {
        let webhook = self.find(tenant, &name).await?;
        commit::propose_and_confirm(&self.cluster, &Change::RemoveWebhook { tenant, name }, commit::deadline()).await?;
        self.clear_stored_events(webhook.id).await;
        Ok(v1::DeleteWebhookResponse {})
    }

    /// Reads a webhook from an up-to-date catalog, which includes changes made through other routers.
    pub(super) async fn find(&self, tenant: TenantId, name: &str) -> Result<Webhook, Error> {
        let (_, snapshot) = commit::propose(&self.cluster, &Change::Read, commit::deadline()).await?;
        let webhook = snapshot.catalog.tenants.get(&tenant).and_then(|tenant| tenant.webhooks.get(name));
        Ok(webhook.cloned().ok_or(CatalogRejection::UnknownWebhook)?)
    }

    /// Validates and encrypts `provided`, or generates a signing secret if it is empty. Also returns the generated
    /// plaintext, or an empty string.
    fn encrypt_secret(
        &self,
        id: RequestId,
        direction: &Direction,
        provided: &str,
    ) -> Result<(SealedKey, String), Error> {
        let generated = match direction {
            Direction::Inbound(inbound) => {
                providers::check_secret(inbound.provider, provided).map(|()| String::new())?
            }
            Direction::Outbound(outbound) if outbound.options.vicidial.is_some() => {
                vicidial::parse_login(provided).map(|_| String::new())?
            }
            Direction::Outbound(_) if provided.is_empty() => sign::generate_secret(),
            Direction::Outbound(_) => sign::parse_secret(provided).map(|_| String::new())?,
        };
        Ok((
            self.secrets.seal(WebhookSecretOwner(id), if generated.is_empty() { provided } else { &generated })?,
            generated,
        ))
    }

    pub(super) async fn save(
        &self,
        tenant: TenantId,
        name: String,
        webhook: Webhook,
        secret: String,
    ) -> Result<v1::CreatedWebhook, Error> {
        // A new cluster reaches its feature level shortly after it starts.
        let needed = webhook.needed_level();
        if !self.cluster.wait_for_level(needed).await {
            return Err(CatalogRejection::LevelTooLow { current: self.cluster.snapshot().catalog.level, needed }.into());
        }
        self.cluster.wait_for_level(dnc_core::base::release::EVENTS_LEVEL).await;
        let change = Change::SetWebhook { tenant, name: name.clone(), webhook: Box::new(webhook.clone()) };
        // Do not wait for the shards to confirm the change. An unavailable shard must not cost the client a secret that
        // is shown only once.
        let (_, snapshot) = commit::propose(&self.cluster, &change, commit::deadline()).await?;
        let tenant = snapshot.catalog.tenants.get(&tenant).ok_or(Error::NotReady)?;
        let webhook = self.read_statuses(vec![&webhook]).await.describe(&tenant.name, &name, &webhook);
        Ok(v1::CreatedWebhook { webhook: Some(webhook), secret })
    }

    fn validate_outbound_url(
        &self,
        tenant: TenantId,
        url: &str,
        options: &OutboundOptions,
    ) -> Result<String, InvalidField> {
        let url = self.targets(tenant).parse_url(url)?;
        // VICIdial's own examples have the password there, and URLs are not stored encrypted.
        if options.vicidial.is_some() && url.query().is_some() {
            return Err(InvalidField::new(
                "url",
                "must have no query for VICIdial; give the user and password as the secret",
            ));
        }
        Ok(url.into())
    }

    fn validate_forward_url(&self, tenant: TenantId, url: &str) -> Result<String, InvalidField> {
        if url.is_empty() {
            return Ok(String::new());
        }
        let mut url = self.targets(tenant).parse_url_field("forward_url", url)?;
        url.set_fragment(None);
        Ok(url.into())
    }

    fn encrypt_headers(
        &self,
        id: RequestId,
        headers: &HashMap<String, String>,
    ) -> Result<Option<(Vec<String>, SealedKey)>, Error> {
        let mut valid = BTreeMap::new();
        for (name, value) in headers {
            let invalid = || {
                // Reference: A header of the webhook is not a valid HTTP header name and value.
                InvalidField::new("headers", "must be valid HTTP header names and values").with_code("invalid_header")
            };
            let name =
                HeaderName::try_from(name).ok().filter(|_| HeaderValue::try_from(value).is_ok()).ok_or_else(invalid)?;
            if RESERVED_HEADERS.contains(&name.as_str()) || name.as_str().starts_with("webhook-") {
                return Err(
                    InvalidField::new("headers", format!("must not include {name}, which the router sets")).into()
                );
            }
            valid.insert(name.to_string(), value);
        }
        let json = serde_json::to_string(&valid).expect("strings always serialize to JSON");
        InvalidField::check_len("headers", &json, MAX_KEY_BYTES)?;
        if valid.is_empty() {
            Ok(None)
        } else {
            Ok(Some((valid.into_keys().collect(), self.secrets.seal(WebhookHeadersOwner(id), &json)?)))
        }
    }
}
