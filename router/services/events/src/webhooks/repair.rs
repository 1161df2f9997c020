//! Operations for troubleshooting an outbound webhook: read its delivery log, skip or replay events, resync opt-outs,
//! and send a test event.
//!
//! From feature level 5, the delivery log and parked events are stored in shared values in shard 0.

use std::collections::VecDeque;
use std::sync::Arc;

use dnc_clock::{format_rfc3339, now_ms};
use dnc_cluster::shared_values;
use dnc_cluster::shares::Account;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::base::release::LEVEL_5;
use dnc_core::catalog::CatalogRejection;
use dnc_core::catalog::webhook::{Direction, Outbound, OutboundOptions, Webhook};
use dnc_core::number::PhoneNumber;
use dnc_core::shard::shared_value::SharedValueName;
use dnc_optouts::suppress;
use dnc_proto::v1;
use futures::{StreamExt, TryStreamExt};
use serde_json::json;

use super::queue::OutgoingEvent;
use super::send::Attempt;
use super::{Webhooks, vicidial};
use crate::event::{Event, EventKind, Severity};
use crate::feeds::Feed;
use crate::{Error, Message, cursor};

/// The most skipped event IDs that a webhook stores.
const MAX_SKIPPED: usize = 100;
/// The limit on event feeds that a replay searches concurrently.
const MAX_CONCURRENT_SEARCHES: usize = 4;

fn require_outbound(webhook: &Webhook) -> Result<&Outbound, InvalidField> {
    match &webhook.direction {
        Direction::Outbound(outbound) => Ok(outbound),
        Direction::Inbound(_) => Err(InvalidField::new("name", "must be that of an outbound webhook")),
    }
}

impl Webhooks {
    /// Returns the recent delivery attempts and the parked events (those set aside after the target rejected them).
    pub async fn delivery_log(&self, tenant: TenantId, name: &str) -> Result<v1::DeliveryLog, Error> {
        let webhook = self.find(tenant, name).await?;
        require_outbound(&webhook)?;
        if self.cluster.snapshot().catalog.level < LEVEL_5 {
            return Ok(v1::DeliveryLog::default());
        }
        let log = shared_values::read::<VecDeque<Attempt>>(&self.cluster, SharedValueName::DeliveryLog(webhook.id));
        let parked = shared_values::read::<Vec<OutgoingEvent>>(&self.cluster, SharedValueName::Parked(webhook.id));
        let ((_, log), (_, parked)) = tokio::try_join!(log, parked).map_err(|_| Error::NotReady)?;
        let to_proto = |event: OutgoingEvent| v1::ParkedEvent {
            event_id: event.id,
            r#type: event.kind,
            phone_number: event.number.map(|number| number.to_string()).unwrap_or_default(),
            parked_at: format_rfc3339(event.parked_ms),
            problem: event.problem,
        };
        Ok(v1::DeliveryLog {
            attempts: log.into_iter().map(Into::into).collect(),
            parked: parked.into_iter().map(to_proto).collect(),
        })
    }

    /// Stops retrying the given events, or all parked events.
    pub async fn skip(&self, tenant: TenantId, request: v1::SkipEventsRequest) -> Result<v1::Webhook, Error> {
        let id = |id: &String| {
            // Reference: An event ID is invalid, or is not that of a parked or failed event.
            id.parse::<RequestId>()
                .map(|id| id.to_string())
                .map_err(|_| InvalidField::new("event_ids", "must be event IDs").with_code("event_not_found"))
        };
        let ids = request.event_ids.iter().map(id).collect::<Result<Vec<_>, _>>()?;
        if ids.is_empty() != request.all_parked || ids.len() > MAX_SKIPPED / 2 {
            return Err(InvalidField::new("event_ids", "must have 1 to 50 IDs, or none with all_parked")
                .with_code("missing_alternative")
                .into());
        }
        let log = self.delivery_log(tenant, &request.name).await?;
        let failed = log.attempts.iter().filter(|attempt| !attempt.problem.is_empty()).map(|attempt| &attempt.event_id);
        let skippable: Vec<&String> = log.parked.iter().map(|event| &event.event_id).chain(failed).collect();
        if ids.iter().any(|id| !skippable.contains(&id)) {
            return Err(InvalidField::new(
                "event_ids",
                "must be events that are parked, or that have failed in the delivery log",
            )
            .with_code("event_not_found")
            .into());
        }
        self.change_options(tenant, request.name, |options| {
            options.skipped.extend(ids);
            options.skipped.drain(..options.skipped.len().saturating_sub(MAX_SKIPPED));
            if request.all_parked {
                options.skip_parked_ms = now_ms();
            }
        })
        .await
    }

    /// Redelivers all events since the requested time, including skipped ones.
    pub async fn replay(&self, tenant: TenantId, request: v1::ReplayEventsRequest) -> Result<v1::Webhook, Error> {
        let since_ms = suppress::parse_time("since", &request.since)?;
        if since_ms > now_ms() {
            return Err(InvalidField::new("since", "must not be in the future").with_code("date_in_future").into());
        }
        require_outbound(&self.find(tenant, &request.name).await?)?;
        let snapshot = self.cluster.snapshot();
        let searches: Vec<_> =
            Feed::all(&snapshot.catalog).map(|feed| feed.position_at(&self.cluster, since_ms)).collect();
        let positions: Vec<_> = futures::stream::iter(searches)
            .buffered(MAX_CONCURRENT_SEARCHES)
            .map(|position| position.ok_or(Error::NotReady))
            .try_collect()
            .await?;
        let replay = (RequestId(rand::random()), cursor::encode(cursor::cluster_tag(&snapshot.catalog), positions));
        self.change_options(tenant, request.name, |options| {
            (options.replay, options.skipped) = (Some(replay), Vec::new())
        })
        .await
    }

    /// Resends all of the tenant's active opt-outs.
    pub async fn resync(&self, tenant: TenantId, name: String) -> Result<v1::Webhook, Error> {
        self.change_options(tenant, name, |options| options.resync = Some(RequestId(rand::random()))).await
    }

    /// Sends a test event, even if the webhook is paused.
    pub async fn test(&self, tenant: TenantId, name: &str) -> Result<v1::DeliveryAttempt, Error> {
        let (webhook, snapshot) = (self.find(tenant, name).await?, self.cluster.snapshot());
        let _slot = self
            .forwarding_slots
            .try_acquire(Account::Tenant(tenant), 1, &snapshot.catalog)
            .map_err(|_| Error::Busy)?;
        let source: Arc<str> = format!(
            "/dnc/tenants/{}",
            snapshot.catalog.tenants.get(&tenant).ok_or(CatalogRejection::UnknownTenant)?.name
        )
        .into();
        let outbound = require_outbound(&webhook)?;
        let number = outbound.options.vicidial.as_ref().and_then(|_| PhoneNumber::from_u64(vicidial::TEST_NUMBER).ok());
        let event = Event::now(EventKind::Control("dnc.webhook.test"), Severity::Low, json!({ "webhook": name }));
        let message = Message { event: Event { number, ..event }, source, cursor: String::new() };
        Ok(self.send(tenant, &webhook, outbound, &message.into()).await.0.into())
    }

    /// Saves the changed options with a new edition (resource version), which makes the delivering router restart the
    /// webhook's task.
    async fn change_options(
        &self,
        tenant: TenantId,
        name: String,
        change: impl FnOnce(&mut OutboundOptions),
    ) -> Result<v1::Webhook, Error> {
        let webhook = self.find(tenant, &name).await?;
        let mut outbound = require_outbound(&webhook)?.clone();
        change(&mut outbound.options);
        let webhook = Webhook { edition: webhook.edition + 1, direction: Direction::Outbound(outbound), ..webhook };
        Ok(self.save(tenant, name, webhook, String::new()).await?.webhook.unwrap_or_default())
    }

    /// Clears a deleted webhook's parked events and delivery log, because they contain phone numbers.
    pub(super) async fn clear_stored_events(&self, webhook: RequestId) {
        if self.cluster.snapshot().catalog.level < LEVEL_5 {
            return;
        }
        for name in [SharedValueName::Parked(webhook), SharedValueName::DeliveryLog(webhook)] {
            if let Ok((version @ 1.., _)) = shared_values::read::<serde::de::IgnoredAny>(&self.cluster, name).await
                && shared_values::compare_and_swap(&self.cluster, name, version, &Vec::<u8>::new()).await != Ok(true)
            {
                tracing::warn!("failed to delete the delivery log of a deleted webhook");
            }
        }
    }
}
