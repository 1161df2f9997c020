//! Delivers events to stream subscribers and webhooks. See `docs/contributing/adr/0031` for the design.
//!
//! A feed is a numbered sequence of retained events. The hub follows each feed once for all subscribers of a router.
//!
//! ```text
//! opt-outs -------------> the shards' feeds --+
//! gate violations ------> one shard's feed ---+-> feeds -> hub -> subscription -> api/, webhooks/
//! list syncs -----------> the catalog --------+                        ^
//! this router's checks -> checks --------------------------------------+
//! ```
//!
//! Start at [`Events::subscribe`].

mod api;
mod checks;
mod convert;
mod cursor;
mod error;
mod event;
mod feeds;
mod filter;
mod hub;
mod options;
mod priority;
mod reviews;
mod subscription;
pub mod telemetry;
#[cfg(test)]
mod tests;
mod violations;
pub mod webhooks;

use std::sync::Arc;

use dnc_cluster::SharedCluster;
use dnc_cluster::shares::Account;
use dnc_core::base::ids::TenantId;
use dnc_core::base::share::Usage;
use dnc_core::catalog::Catalog;
use dnc_core::catalog::access::{Permission, Principal, Role};
use dnc_core::shard::feed::Violation;
use dnc_pipeline::{CheckEvents, EventSink};
use dnc_proto::v1;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

pub use self::api::EventsApi;
use self::checks::CheckTaps;
pub use self::error::Error;
use self::event::EventKind;
pub use self::event::Message;
use self::hub::Hub;
pub use self::options::EventOptions;
pub use self::reviews::Reviews;
use self::subscription::SubscriptionConfig;
pub use self::subscription::{StreamCloseReason, Subscription};
pub use self::violations::ViolationQueue;

/// A router's event service. Clones share the same state.
#[derive(Clone)]
pub struct Events {
    hub: Arc<Hub>,
    check_taps: CheckTaps,
    violations: ViolationQueue,
    slots: Arc<Semaphore>,
    options: Arc<EventOptions>,
}

// === impl Events ===

impl Events {
    /// Creates the service, which runs until `stop` is canceled. It does not query the cluster before the first
    /// subscription.
    pub fn new(cluster: SharedCluster, options: &EventOptions, stop: CancellationToken) -> Events {
        let slots = Arc::new(Semaphore::new(options.max_subscribers as usize));
        Events {
            violations: ViolationQueue::new(cluster.clone()),
            hub: Hub::new(cluster, stop),
            check_taps: CheckTaps::default(),
            slots,
            options: Arc::new(options.clone()),
        }
    }

    /// The queue that publishes compliance violations: attempts to call a number that is not CLEAR, as seen by the gate
    /// (the endpoint that allows or denies calls).
    pub fn violations(&self) -> &ViolationQueue {
        &self.violations
    }

    /// Opens a subscription to a tenant's events, within the tenant's fair share of the subscriber limit. It receives
    /// none until [`Subscription::set_filter`] gives it a filter.
    pub fn subscribe(&self, tenant: TenantId, principal: &Principal) -> Result<Subscription, Error> {
        let limit = self.options.max_subscribers as usize;
        let usage =
            Usage { limit, total: limit - self.slots.available_permits(), own: self.hub.subscriber_count(tenant) };
        usage
            .check(Account::Tenant(tenant).requester(&self.hub.cluster.snapshot().catalog), 1)
            .map_err(|_| Error::TooManySubscribers)?;
        let slot = Arc::clone(&self.slots).try_acquire_owned().map_err(|_| Error::TooManySubscribers)?;
        let may_see_calls = principal.roles().any(|role| role.permissions().contains(&Permission::Compliance));
        let config = SubscriptionConfig {
            tenant,
            may_see_calls,
            per_minute: Some(self.events_per_minute(principal)),
            slot: Some(slot),
        };
        Subscription::new(self, config)
    }

    /// Returns this router's feed health and subscriber count, and the client's rate limit.
    pub fn info(&self, principal: &Principal) -> v1::EventsInfo {
        let (feeds, unresponsive_feeds) = self.hub.health();
        v1::EventsInfo {
            healthy: unresponsive_feeds == 0,
            feeds,
            silent_feeds: unresponsive_feeds,
            subscribers: self.options.max_subscribers - self.slots.available_permits() as u32,
            max_subscribers: self.options.max_subscribers,
            events_per_minute: self.events_per_minute(principal),
            event_types: EventKind::ALL.map(|kind| kind.as_str().into()).into(),
        }
    }

    /// Waits until all subscribers have disconnected, and admits no new ones.
    pub async fn finish(&self) {
        if let Ok(permits) = self.slots.acquire_many(self.options.max_subscribers).await {
            permits.forget();
        }
    }

    fn events_per_minute(&self, principal: &Principal) -> u32 {
        let is_privileged = principal.roles().any(|role| matches!(role, Role::Admin | Role::Compliance));
        if is_privileged { self.options.admin_per_minute } else { self.options.per_minute }
    }
}

impl EventSink for Events {
    fn wants_checks(&self) -> bool {
        self.check_taps.has_listeners()
    }

    fn publish_checks(
        &self,
        tenant: TenantId,
        count: usize,
        checks: CheckEvents<'_, '_>,
        at_ms: u64,
        catalog: &Catalog,
    ) {
        self.check_taps.publish(tenant, count, checks, at_ms, catalog);
    }

    fn publish_violation(&self, violation: Violation) {
        self.violations.push(violation);
    }
}
