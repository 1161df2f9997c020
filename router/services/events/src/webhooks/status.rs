//! Converts webhooks and their delivery status to API messages.
//!
//! The status is stored in shared values in shard 0, and inbound activity only from feature level 5. An
//! `edition` is a webhook's resource version, and a `refusal` is a rejected inbound request. *Parked* events are set
//! aside for retries, and a *resync* resends all active opt-outs.

use dnc_clock::format_rfc3339;
use dnc_cluster::shared_values;
use dnc_core::base::ids::TenantId;
use dnc_core::base::release::{LEVEL_5, LEVEL_7};
use dnc_core::catalog::tenant::Tenant;
use dnc_core::catalog::webhook::{Direction, Inbound, Outbound, Webhook};
use dnc_core::shard::shared_value::SharedValueName;
use dnc_proto::v1;

use super::activity::{Activities, Activity};
use super::deliver::{AUTO_PAUSED_PREFIX, CANNOT_START_PREFIX};
use super::dispatch::{Deliveries, DeliveryProgress, OngoingFailure};
use super::send::content_type;
use super::{Webhooks, filter_to_proto, pages, providers, vicidial};
use crate::Error;

const NO_ROUTER_PROBLEM: &str = "no router delivers webhooks; check that the routers have secret_key_file";

/// The stored delivery progress and inbound activity of all webhooks. Parts that could not be read are empty.
#[derive(Default)]
pub struct WebhookStatuses {
    /// When deliveries stalled, if no router is delivering.
    stalled_since_ms: Option<u64>,
    deliveries: Option<Deliveries>,
    inbound: Activities,
    is_inbound_incomplete: bool,
}

fn time_unless_zero(ms: u64) -> String {
    if ms == 0 { String::new() } else { format_rfc3339(ms) }
}

impl WebhookStatuses {
    pub fn describe(&self, tenant: &str, name: &str, webhook: &Webhook) -> v1::Webhook {
        let proto = match &webhook.direction {
            Direction::Inbound(inbound) => {
                v1::Webhook { path: providers::path(tenant, name), ..self.describe_inbound(webhook, inbound) }
            }
            Direction::Outbound(outbound) => self.describe_outbound(webhook, outbound),
        };
        v1::Webhook { name: name.into(), ..proto }
    }

    fn describe_inbound(&self, webhook: &Webhook, inbound: &Inbound) -> v1::Webhook {
        let activity = self.inbound.get(&webhook.id).cloned().unwrap_or_default();
        let [(message_ms, last_message_outcome), (rejection_ms, last_rejection)] =
            [activity.last_message, activity.last_rejection].map(Option::unwrap_or_default);
        v1::Webhook {
            kind: inbound.provider.as_str().into(),
            state: "active".into(),
            waiting: (message_ms > 0 || !self.is_inbound_incomplete).then_some(message_ms == 0),
            url: inbound.url.clone(),
            scope: inbound.scope.clone(),
            forward_url: inbound.options.forward_url.clone(),
            generic: inbound.options.generic.as_ref().map(super::generic::settings_to_proto),
            last_message_at: time_unless_zero(message_ms),
            last_message_outcome,
            last_refusal_at: time_unless_zero(rejection_ms),
            last_refusal: last_rejection,
            refusals: activity.rejections,
            ..v1::Webhook::default()
        }
    }

    fn describe_outbound(&self, webhook: &Webhook, outbound: &Outbound) -> v1::Webhook {
        let progress =
            self.deliveries.as_ref().and_then(|value| value.progress.get(&webhook.id)).cloned().unwrap_or_default();
        let stalled = self.stalled_since_ms.filter(|_| outbound.paused.is_none());
        let stalled = stalled.map(|since_ms| OngoingFailure {
            edition: webhook.edition,
            since_ms,
            reason: NO_ROUTER_PROBLEM.into(),
        });
        let failing = [stalled, progress.failing, progress.resync_failing]
            .into_iter()
            .flatten()
            .find(|failing| failing.edition == webhook.edition);
        let (state, problem) = match (&outbound.paused, &failing) {
            (Some(reason), _) => ("paused", reason.clone()),
            (None, Some(failing)) => ("failing", failing.reason.clone()),
            (None, None) => (if self.deliveries.is_some() { "active" } else { "unknown" }, String::new()),
        };
        // Release 0.3 stores only the text of a problem, so these two prefixes are part of the stored format.
        let problem_code = match (&outbound.paused, &failing) {
            (Some(reason), _) if reason.starts_with(AUTO_PAUSED_PREFIX) => "gave_up",
            (Some(_), _) => "paused",
            (None, Some(_)) if self.stalled_since_ms.is_some() => "no_router",
            (None, Some(failing)) if failing.reason.starts_with(CANNOT_START_PREFIX) => "cannot_start",
            (None, Some(_)) => "delivery_failed",
            (None, None) => "",
        };
        let finished = progress.resync.filter(|resync| resync.next_page.is_none()).map(|resync| resync.id);
        v1::Webhook {
            kind: "outbound".into(),
            url: outbound.url.clone(),
            filter: Some(filter_to_proto(outbound.filter.clone())),
            state: state.into(),
            problem,
            problem_code: problem_code.into(),
            failing_since: failing.map(|failing| format_rfc3339(failing.since_ms)).unwrap_or_default(),
            delivered: progress.delivered,
            backlog: progress.backlog,
            backlog_since: time_unless_zero(progress.oldest_ms),
            parked: progress.parked,
            missed_events_at: time_unless_zero(progress.loss_detected_ms),
            resyncing: outbound.options.resync.is_some() && outbound.options.resync != finished,
            header_names: outbound.options.headers.as_ref().map(|(names, _)| names.clone()).unwrap_or_default(),
            content_type: if outbound.options.vicidial.is_some() { "" } else { content_type(&outbound.options) }.into(),
            vicidial: outbound.options.vicidial.as_ref().map(vicidial::settings_to_proto),
            ..v1::Webhook::default()
        }
    }

    fn describe_tenant<'a>(&'a self, tenant: &'a Tenant) -> impl Iterator<Item = v1::Webhook> + 'a {
        tenant.webhooks.iter().map(|(name, webhook)| self.describe(&tenant.name, name, webhook))
    }
}

impl Webhooks {
    /// Lists a tenant's webhooks with their status.
    pub async fn list(&self, tenant: TenantId) -> Result<v1::ListWebhooksResponse, Error> {
        let tenant = self.cluster.snapshot().catalog.tenants.get(&tenant).cloned().ok_or(Error::NotReady)?;
        let statuses = self.read_statuses(tenant.webhooks.values().collect()).await;
        Ok(v1::ListWebhooksResponse { webhooks: statuses.describe_tenant(&tenant).collect() })
    }

    /// Lists the webhooks of one tenant or of all, with their status.
    pub async fn list_all(&self, only: Option<TenantId>) -> Vec<(TenantId, v1::Webhook)> {
        let snapshot = self.cluster.snapshot();
        let tenants = || snapshot.catalog.tenants.values().filter(|tenant| only.is_none_or(|id| id == tenant.id));
        let webhooks = Vec::from_iter(tenants().flat_map(|tenant| tenant.webhooks.values()));
        let statuses =
            if webhooks.is_empty() { WebhookStatuses::default() } else { self.read_statuses(webhooks).await };
        tenants().flat_map(|tenant| statuses.describe_tenant(tenant).map(|webhook| (tenant.id, webhook))).collect()
    }

    pub(super) async fn read_statuses(&self, webhooks: Vec<&Webhook>) -> WebhookStatuses {
        let level = self.cluster.snapshot().catalog.level;
        let deliveries = async {
            if level >= dnc_core::base::release::EVENTS_LEVEL {
                shared_values::read::<Deliveries>(&self.cluster, SharedValueName::Deliveries).await.ok()
            } else {
                None
            }
        };
        let inbound = async {
            if level >= LEVEL_5 {
                shared_values::read(&self.cluster, SharedValueName::InboundActivity).await.ok()
            } else {
                None
            }
        };
        // The values for all webhooks are read first, because progress moves from there to the pages.
        let (deliveries, inbound) = tokio::join!(deliveries, inbound);
        let mut statuses = WebhookStatuses {
            stalled_since_ms: deliveries.as_ref().and_then(|(version, _)| self.stalled_since_ms(*version)),
            deliveries: deliveries.map(|(_, value)| value),
            is_inbound_incomplete: inbound.is_none(),
            inbound: inbound.map(|(_, value)| value).unwrap_or_default(),
        };
        if level >= LEVEL_7 {
            self.add_pages(&mut statuses, &webhooks).await;
        }
        statuses
    }

    async fn add_pages(&self, statuses: &mut WebhookStatuses, webhooks: &[&Webhook]) {
        let pages_of = |is_inbound| {
            let chosen =
                webhooks.iter().filter(|webhook| matches!(webhook.direction, Direction::Inbound(_)) == is_inbound);
            pages::pages_of(chosen.map(|webhook| webhook.id))
        };
        let (progress, activity) = tokio::join!(
            pages::read::<DeliveryProgress>(&self.cluster, SharedValueName::DeliveryPage, pages_of(false)),
            pages::read::<Activity>(&self.cluster, SharedValueName::InboundActivityPage, pages_of(true)),
        );
        statuses.deliveries = statuses.deliveries.take().zip(progress.ok()).map(|(mut deliveries, pages)| {
            deliveries.progress.extend(pages.into_values().flat_map(|(_, page)| page));
            deliveries
        });
        statuses.is_inbound_incomplete |= activity.is_err();
        for (id, activity) in activity.unwrap_or_default().into_values().flat_map(|(_, page)| page) {
            statuses.inbound.entry(id).or_default().merge(&activity);
        }
    }
}
