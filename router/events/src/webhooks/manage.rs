//! Webhooks are made, listed, changed and deleted.

use dnc_clock::{now_ms, time};
use dnc_cluster::{cells, decide};
use dnc_core::catalog::{Change, Refusal};
use dnc_core::cell::CellName;
use dnc_core::failure::Invalid;
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::registry::check_name;
use dnc_core::webhook::{Direction, EventFilter, Inbound, Outbound, Provider, Webhook};
use dnc_optouts::suppress;
use dnc_proto::v1;

use super::lease::Deliveries;
use super::{Of, Webhooks, providers, shown, sign};
use crate::event::Kind;
use crate::filter::Filter;
use crate::{Error, cursor};

/// For so long the secret before signs too.
const OVERLAP_MS: u64 = 86_400_000;

/// Refuses a field that is given, and means nothing for a webhook of this direction.
fn refuse(field: &'static str, is_given: bool, direction: &str) -> Result<(), Invalid> {
    if is_given { Err(Invalid::new(field, format!("applies only to {direction} webhooks"))) } else { Ok(()) }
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

fn show(tenant: &str, name: &str, webhook: Webhook, deliveries: Option<&Deliveries>) -> v1::Webhook {
    let plain = v1::Webhook { name: name.into(), state: "active".into(), ..v1::Webhook::default() };
    match webhook.direction {
        Direction::Inbound(Inbound { provider, url, scope }) => {
            v1::Webhook { kind: provider.as_str().into(), url, scope, path: providers::path(tenant, name), ..plain }
        }
        Direction::Outbound(to) => {
            let progress = deliveries.and_then(|all| all.progress.get(&webhook.id));
            let failing = progress.and_then(|progress| progress.failing.as_ref());
            let failing = failing.filter(|failing| failing.edition == webhook.edition);
            let (state, problem) = match (to.paused, failing) {
                (Some(why), _) => ("paused", why),
                (None, Some(failing)) => ("failing", failing.why.clone()),
                (None, None) => (if deliveries.is_some() { "active" } else { "unknown" }, String::new()),
            };
            v1::Webhook {
                kind: "outbound".into(),
                url: to.url,
                filter: Some(shown(to.filter)),
                state: state.into(),
                problem,
                failing_since: failing.map(|failing| time(failing.since_ms)).unwrap_or_default(),
                delivered: progress.map_or(0, |progress| progress.delivered),
                ..plain
            }
        }
    }
}

// === impl Webhooks ===

impl Webhooks {
    /// Makes one. An outbound one is sent all that is acknowledged after the answer.
    pub async fn create(&self, tenant: TenantId, asked: v1::CreateWebhookRequest) -> Result<v1::CreatedWebhook, Error> {
        let v1::CreateWebhookRequest { name, url, filter: wanted, provider, secret, scope } = asked;
        check_name(&name).map_err(|why| Invalid::new("name", why.to_string()))?;
        let wanted = wanted.unwrap_or_default();
        let direction = if provider.is_empty() {
            refuse("scope", !scope.is_empty(), "inbound")?;
            let (url, filter) = (self.targets.read(&url)?.into(), filter(wanted)?);
            let seat = self.events.hub.seat(tenant)?;
            seat.heads_known().await?;
            Direction::Outbound(Outbound { url, filter, from: seat.cursor(), previous: None, paused: None })
        } else {
            refuse("filter", wanted != v1::EventFilter::default(), "outbound")?;
            let provider = Provider::ALL.into_iter().find(|known| known.as_str() == provider);
            let provider = provider.ok_or_else(|| Invalid::new("provider", "must be twilio, telnyx or bandwidth"))?;
            let scope = suppress::shown_scope(&suppress::scope(&scope)?);
            Direction::Inbound(Inbound { provider, url: providers::url(provider, url)?, scope })
        };
        let id = RequestId(rand::random());
        let (secret, made) = self.seal(id, &direction, &secret)?;
        self.set(tenant, name, Webhook { id, edition: 1, secret, direction }, made).await
    }

    /// Those of a tenant.
    pub async fn list(&self, tenant: TenantId) -> Result<v1::ListWebhooksResponse, Error> {
        let deliveries = self.deliveries().await;
        let tenant = self.cluster.known().catalog.tenants.get(&tenant).cloned().ok_or(Error::NotReady)?;
        let webhooks =
            tenant.webhooks.iter().map(|(name, one)| show(&tenant.name, name, one.clone(), deliveries.as_ref()));
        Ok(v1::ListWebhooksResponse { webhooks: webhooks.collect() })
    }

    /// The webhooks of all tenants that are failing or paused.
    pub async fn not_delivering(&self) -> Vec<(TenantId, v1::Webhook)> {
        let known = self.cluster.known();
        let tenants = || known.catalog.tenants.values().filter(|tenant| !tenant.webhooks.is_empty());
        let deliveries = if tenants().next().is_some() { self.deliveries().await } else { None };
        let deliveries = deliveries.as_ref();
        let all = tenants().flat_map(|tenant| {
            tenant
                .webhooks
                .iter()
                .map(move |(name, one)| (tenant.id, show(&tenant.name, name, one.clone(), deliveries)))
        });
        all.filter(|(_, webhook)| matches!(webhook.state.as_str(), "failing" | "paused")).collect()
    }

    /// Changes one.
    pub async fn update(&self, tenant: TenantId, asked: v1::UpdateWebhookRequest) -> Result<v1::CreatedWebhook, Error> {
        let mut webhook = self.find(tenant, &asked.name).await?;
        let (mut made, mut previous) = (String::new(), None);
        if asked.rotate || !asked.secret.is_empty() {
            let secret;
            (secret, made) = self.seal(webhook.id, &webhook.direction, &asked.secret)?;
            previous = Some((std::mem::replace(&mut webhook.secret, secret), now_ms() + OVERLAP_MS));
        }
        match &mut webhook.direction {
            Direction::Inbound(from) => {
                refuse("paused", asked.paused.is_some(), "outbound")?;
                if !asked.url.is_empty() {
                    from.url = providers::url(from.provider, asked.url)?;
                }
            }
            Direction::Outbound(to) => {
                if !asked.url.is_empty() {
                    to.url = self.targets.read(&asked.url)?.into();
                }
                to.previous = previous.or(to.previous.take());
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
        self.find(tenant, &name).await?;
        decide::decide(&self.cluster, &Change::RemoveWebhook { tenant, name }, decide::deadline()).await?;
        Ok(v1::DeleteWebhookResponse {})
    }

    /// One as it is now, whichever router has changed it last.
    async fn find(&self, tenant: TenantId, name: &str) -> Result<Webhook, Error> {
        let (_, known) = decide::propose(&self.cluster, &Change::Read, decide::deadline()).await?;
        let found = known.catalog.tenants.get(&tenant).and_then(|tenant| tenant.webhooks.get(name));
        Ok(found.cloned().ok_or(Refusal::UnknownWebhook)?)
    }

    /// Seals a secret that is given, or makes one; and then also gives it back.
    fn seal(
        &self,
        id: RequestId,
        direction: &Direction,
        given: &str,
    ) -> Result<(dnc_core::registry::SealedKey, String), Error> {
        let made = match direction {
            Direction::Inbound(from) => providers::check_secret(from.provider, given).map(|()| String::new())?,
            Direction::Outbound(_) if given.is_empty() => sign::secret(),
            Direction::Outbound(_) => sign::key(given).map(|_| String::new())?,
        };
        Ok((self.secrets.seal(Of(id), if made.is_empty() { given } else { &made })?, made))
    }

    async fn set(
        &self,
        tenant: TenantId,
        name: String,
        webhook: Webhook,
        secret: String,
    ) -> Result<v1::CreatedWebhook, Error> {
        let change = Change::SetWebhook { tenant, name: name.clone(), webhook: Box::new(webhook.clone()) };
        // Without a barrier: a shard that is down must not cost the caller a secret that is shown once.
        let (_, known) = decide::propose(&self.cluster, &change, decide::deadline()).await?;
        let tenant = known.catalog.tenants.get(&tenant).ok_or(Error::NotReady)?;
        let webhook = show(&tenant.name, &name, webhook, self.deliveries().await.as_ref());
        Ok(v1::CreatedWebhook { webhook: Some(webhook), secret })
    }

    async fn deliveries(&self) -> Option<Deliveries> {
        if self.cluster.known().catalog.level < dnc_core::feed::LEVEL {
            return None;
        }
        cells::read(&self.cluster, CellName::Deliveries).await.ok().map(|(_, deliveries)| deliveries)
    }
}
