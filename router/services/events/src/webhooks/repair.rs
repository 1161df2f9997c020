//! What a user does about an outbound webhook's deliveries: reads the log, skips, replays, resyncs and tests.

use std::collections::VecDeque;
use std::sync::Arc;

use dnc_clock::{now_ms, time};
use dnc_cluster::cells;
use dnc_cluster::shares::Account;
use dnc_core::catalog::Refusal;
use dnc_core::cell::CellName;
use dnc_core::failure::Invalid;
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::release::TENANT_ISOLATION;
use dnc_core::webhook::{Direction, Outbound, OutboundOptions, Webhook};
use dnc_optouts::suppress;
use dnc_proto::v1;
use futures::{StreamExt, TryStreamExt};
use serde_json::json;

use super::queue::Outgoing;
use super::send::Attempt;
use super::{Webhooks, vicidial};
use crate::event::{Event, Kind, Severity};
use crate::feeds::Feed;
use crate::{Error, Message, cursor};

/// The skipped events that a webhook remembers.
const MAX_SKIPPED: usize = 100;
/// The feeds that are searched at a time.
const SEARCHES: usize = 4;

fn outbound(webhook: &Webhook) -> Result<&Outbound, Invalid> {
    match &webhook.direction {
        Direction::Outbound(to) => Ok(to),
        Direction::Inbound(_) => Err(Invalid::new("name", "must be that of an outbound webhook")),
    }
}

impl Webhooks {
    /// The last attempts and the parked events.
    pub async fn log(&self, tenant: TenantId, name: &str) -> Result<v1::DeliveryLog, Error> {
        let webhook = self.find(tenant, name).await?;
        outbound(&webhook)?;
        if self.cluster.known().catalog.level < TENANT_ISOLATION {
            return Ok(v1::DeliveryLog::default());
        }
        let log = cells::read::<VecDeque<Attempt>>(&self.cluster, CellName::DeliveryLog(webhook.id));
        let parked = cells::read::<Vec<Outgoing>>(&self.cluster, CellName::Parked(webhook.id));
        let ((_, log), (_, parked)) = tokio::try_join!(log, parked).map_err(|_| Error::NotReady)?;
        let shown = |event: Outgoing| v1::ParkedEvent {
            event_id: event.id,
            r#type: event.kind,
            phone_number: event.number.map(|number| number.to_string()).unwrap_or_default(),
            parked_at: time(event.parked_ms),
            problem: event.problem,
        };
        Ok(v1::DeliveryLog {
            attempts: log.into_iter().map(Into::into).collect(),
            parked: parked.into_iter().map(shown).collect(),
        })
    }

    /// Gives up events.
    pub async fn skip(&self, tenant: TenantId, request: v1::SkipEventsRequest) -> Result<v1::Webhook, Error> {
        let id = |id: &String| {
            id.parse::<RequestId>()
                .map(|id| id.to_string())
                .map_err(|_| Invalid::new("event_ids", "must be event IDs").with_code("event_not_found"))
        };
        let ids = request.event_ids.iter().map(id).collect::<Result<Vec<_>, _>>()?;
        if ids.is_empty() != request.all_parked || ids.len() > MAX_SKIPPED / 2 {
            return Err(Invalid::new("event_ids", "must have 1 to 50 IDs, or none with all_parked")
                .with_code("missing_alternative")
                .into());
        }
        let log = self.log(tenant, &request.name).await?;
        let failed = log.attempts.iter().filter(|attempt| !attempt.problem.is_empty()).map(|attempt| &attempt.event_id);
        let known: Vec<&String> = log.parked.iter().map(|event| &event.event_id).chain(failed).collect();
        if ids.iter().any(|id| !known.contains(&id)) {
            return Err(Invalid::new(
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

    /// Sends the events since a time again, including skipped ones.
    pub async fn replay(&self, tenant: TenantId, request: v1::ReplayEventsRequest) -> Result<v1::Webhook, Error> {
        let since_ms = suppress::time("since", &request.since)?;
        if since_ms > now_ms() {
            return Err(Invalid::new("since", "must not be in the future").with_code("date_in_future").into());
        }
        outbound(&self.find(tenant, &request.name).await?)?;
        let known = self.cluster.known();
        let searches: Vec<_> = Feed::all(&known.catalog).map(|feed| feed.place_at(&self.cluster, since_ms)).collect();
        let places: Vec<_> = futures::stream::iter(searches)
            .buffered(SEARCHES)
            .map(|place| place.ok_or(Error::NotReady))
            .try_collect()
            .await?;
        let replay = (RequestId(rand::random()), cursor::write(cursor::tag(&known.catalog), places));
        self.change_options(tenant, request.name, |options| {
            (options.replay, options.skipped) = (Some(replay), Vec::new())
        })
        .await
    }

    /// Sends all active opt-outs.
    pub async fn resync(&self, tenant: TenantId, name: String) -> Result<v1::Webhook, Error> {
        self.change_options(tenant, name, |options| options.resync = Some(RequestId(rand::random()))).await
    }

    /// Sends a test event, also to a paused webhook.
    pub async fn test(&self, tenant: TenantId, name: &str) -> Result<v1::DeliveryAttempt, Error> {
        let (webhook, known) = (self.find(tenant, name).await?, self.cluster.known());
        let _slot = self.forwarding.take(Account::Tenant(tenant), 1, &known.catalog).map_err(|_| Error::Busy)?;
        let source: Arc<str> =
            format!("/dnc/tenants/{}", known.catalog.tenants.get(&tenant).ok_or(Refusal::UnknownTenant)?.name).into();
        let to = outbound(&webhook)?;
        let number = to.options.vicidial.as_ref().and_then(|_| PhoneNumber::from_u64(vicidial::TEST_NUMBER).ok());
        let event = Event::now(Kind::Stream("dnc.webhook.test"), Severity::Low, json!({ "webhook": name }));
        let message = Message { event: Event { number, ..event }, source, cursor: String::new() };
        Ok(self.send(&webhook, to, &message.into()).await.0.into())
    }

    /// The new edition makes the delivering router start again, with the new options.
    async fn change_options(
        &self,
        tenant: TenantId,
        name: String,
        change: impl FnOnce(&mut OutboundOptions),
    ) -> Result<v1::Webhook, Error> {
        let webhook = self.find(tenant, &name).await?;
        let mut to = outbound(&webhook)?.clone();
        change(&mut to.options);
        let webhook = Webhook { edition: webhook.edition + 1, direction: Direction::Outbound(to), ..webhook };
        Ok(self.set(tenant, name, webhook, String::new()).await?.webhook.unwrap_or_default())
    }

    /// Empties the cells of a deleted webhook, which have phone numbers.
    pub(super) async fn clear_cells(&self, webhook: RequestId) {
        if self.cluster.known().catalog.level < TENANT_ISOLATION {
            return;
        }
        for name in [CellName::Parked(webhook), CellName::DeliveryLog(webhook)] {
            if let Ok((version @ 1.., _)) = cells::read::<serde::de::IgnoredAny>(&self.cluster, name).await
                && cells::replace(&self.cluster, name, version, &Vec::<u8>::new()).await != Ok(true)
            {
                tracing::warn!("failed to delete the delivery log of a deleted webhook");
            }
        }
    }
}
