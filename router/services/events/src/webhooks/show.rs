//! Webhooks and their status as messages.

use dnc_clock::time;
use dnc_cluster::cells;
use dnc_core::cell::CellName;
use dnc_core::ids::TenantId;
use dnc_core::release::TENANT_ISOLATION;
use dnc_core::tenant::Tenant;
use dnc_core::webhook::{Direction, Inbound, Outbound, Webhook};
use dnc_proto::v1;

use super::activity::Activities;
use super::deliver::{CANNOT_START, GAVE_UP};
use super::dispatch::{Deliveries, Failing};
use super::send::content_type;
use super::{Webhooks, providers, shown, vicidial};
use crate::Error;

const NO_ROUTER: &str = "no router delivers webhooks; check that the routers have secret_key_file";

/// What routers have recorded about all webhooks, as far as it can be read.
#[derive(Default)]
pub struct Status {
    /// Since when no router has delivered.
    stalled_since_ms: Option<u64>,
    deliveries: Option<Deliveries>,
    inbound: Activities,
}

fn time_unless_zero(ms: u64) -> String {
    if ms == 0 { String::new() } else { time(ms) }
}

impl Status {
    pub fn show(&self, tenant: &str, name: &str, webhook: &Webhook) -> v1::Webhook {
        let shown = match &webhook.direction {
            Direction::Inbound(from) => {
                v1::Webhook { path: providers::path(tenant, name), ..self.inbound(webhook, from) }
            }
            Direction::Outbound(to) => self.outbound(webhook, to),
        };
        v1::Webhook { name: name.into(), ..shown }
    }

    fn inbound(&self, webhook: &Webhook, from: &Inbound) -> v1::Webhook {
        let activity = self.inbound.get(&webhook.id).cloned().unwrap_or_default();
        let [(message_ms, last_message_outcome), (refusal_ms, last_refusal)] =
            [activity.last_message, activity.last_refusal].map(Option::unwrap_or_default);
        v1::Webhook {
            kind: from.provider.as_str().into(),
            state: "active".into(),
            url: from.url.clone(),
            scope: from.scope.clone(),
            forward_url: from.options.forward_url.clone(),
            last_message_at: time_unless_zero(message_ms),
            last_message_outcome,
            last_refusal_at: time_unless_zero(refusal_ms),
            last_refusal,
            refusals: activity.refusals,
            ..v1::Webhook::default()
        }
    }

    fn outbound(&self, webhook: &Webhook, to: &Outbound) -> v1::Webhook {
        let progress =
            self.deliveries.as_ref().and_then(|all| all.progress.get(&webhook.id)).cloned().unwrap_or_default();
        let stalled = self.stalled_since_ms.filter(|_| to.paused.is_none());
        let stalled = stalled.map(|since_ms| Failing { edition: webhook.edition, since_ms, why: NO_ROUTER.into() });
        let failing = [stalled, progress.failing, progress.resync_failing]
            .into_iter()
            .flatten()
            .find(|failing| failing.edition == webhook.edition);
        let (state, problem) = match (&to.paused, &failing) {
            (Some(why), _) => ("paused", why.clone()),
            (None, Some(failing)) => ("failing", failing.why.clone()),
            (None, None) => (if self.deliveries.is_some() { "active" } else { "unknown" }, String::new()),
        };
        // Release 0.3 stores only the text of a problem, so these two prefixes are part of the stored format.
        let problem_code = match (&to.paused, &failing) {
            (Some(why), _) if why.starts_with(GAVE_UP) => "gave_up",
            (Some(_), _) => "paused",
            (None, Some(_)) if self.stalled_since_ms.is_some() => "no_router",
            (None, Some(failing)) if failing.why.starts_with(CANNOT_START) => "cannot_start",
            (None, Some(_)) => "delivery_failed",
            (None, None) => "",
        };
        let finished = progress.resync.filter(|resync| resync.next_page.is_none()).map(|resync| resync.id);
        v1::Webhook {
            kind: "outbound".into(),
            url: to.url.clone(),
            filter: Some(shown(to.filter.clone())),
            state: state.into(),
            problem,
            problem_code: problem_code.into(),
            failing_since: failing.map(|failing| time(failing.since_ms)).unwrap_or_default(),
            delivered: progress.delivered,
            backlog: progress.backlog,
            backlog_since: time_unless_zero(progress.oldest_ms),
            parked: progress.parked,
            missed_events_at: time_unless_zero(progress.missed_ms),
            resyncing: to.options.resync.is_some() && to.options.resync != finished,
            header_names: to.options.headers.as_ref().map(|(names, _)| names.clone()).unwrap_or_default(),
            content_type: if to.options.vicidial.is_some() { "" } else { content_type(&to.options) }.into(),
            vicidial: to.options.vicidial.as_ref().map(vicidial::shown),
            ..v1::Webhook::default()
        }
    }

    fn of_tenant<'a>(&'a self, tenant: &'a Tenant) -> impl Iterator<Item = v1::Webhook> + 'a {
        tenant.webhooks.iter().map(|(name, webhook)| self.show(&tenant.name, name, webhook))
    }
}

impl Webhooks {
    /// Those of a tenant.
    pub async fn list(&self, tenant: TenantId) -> Result<v1::ListWebhooksResponse, Error> {
        let status = self.status().await;
        let tenant = self.cluster.known().catalog.tenants.get(&tenant).cloned().ok_or(Error::NotReady)?;
        Ok(v1::ListWebhooksResponse { webhooks: status.of_tenant(&tenant).collect() })
    }

    /// Those of all tenants.
    pub async fn list_all(&self) -> Vec<(TenantId, v1::Webhook)> {
        let known = self.cluster.known();
        let tenants = || known.catalog.tenants.values().filter(|tenant| !tenant.webhooks.is_empty());
        let status = if tenants().next().is_some() { self.status().await } else { Status::default() };
        tenants().flat_map(|tenant| status.of_tenant(tenant).map(|webhook| (tenant.id, webhook))).collect()
    }

    pub(super) async fn status(&self) -> Status {
        let level = self.cluster.known().catalog.level;
        let deliveries = async {
            if level >= dnc_core::feed::LEVEL {
                cells::read::<Deliveries>(&self.cluster, CellName::Deliveries).await.ok()
            } else {
                None
            }
        };
        let inbound = async {
            if level >= TENANT_ISOLATION {
                cells::read(&self.cluster, CellName::InboundActivity).await.ok()
            } else {
                None
            }
        };
        let (deliveries, inbound) = tokio::join!(deliveries, inbound);
        Status {
            stalled_since_ms: deliveries.as_ref().and_then(|(version, _)| self.stalled_since_ms(*version)),
            deliveries: deliveries.map(|(_, all)| all),
            inbound: inbound.map(|(_, all)| all).unwrap_or_default(),
        }
    }
}
