//! Events for subscribers and webhooks. `docs/adr/0031` says why it is as it is.
//!
//! ```text
//! opt-outs ------------------> feeds of the shards --+
//! the gate -> violations ----> feed of one shard ----+-> feeds -> hub -> subscription -> the doors, webhooks/
//! syncs ---------------------> the catalog ----------+                        ^
//! this router's checks ------> checks ----------------------------------------+
//! ```
//!
//! Start at [`Events::subscribe`].

mod api;
mod checks;
mod cursor;
mod error;
mod event;
mod feeds;
mod filter;
mod fresh;
mod hub;
mod options;
mod reviews;
mod subscription;
pub mod telemetry;
#[cfg(test)]
mod tests;
mod violations;
pub mod webhooks;
mod words;

use std::sync::Arc;

use dnc_cluster::SharedCluster;
use dnc_cluster::shares::Account;
use dnc_core::access::{Permission, Principal, Role};
use dnc_core::catalog::Catalog;
use dnc_core::feed::Violation;
use dnc_core::ids::TenantId;
use dnc_core::share::Usage;
use dnc_pipeline::{CheckEvents, EventSink};
use dnc_proto::v1;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

pub use self::api::EventsApi;
use self::checks::Taps;
pub use self::error::Error;
use self::event::Kind;
pub use self::event::Message;
use self::hub::Hub;
pub use self::options::EventOptions;
pub use self::reviews::Reviews;
use self::subscription::Terms;
pub use self::subscription::{Closing, Subscription};
pub use self::violations::Violations;

/// The events of one router. Clones share them.
#[derive(Clone)]
pub struct Events {
    hub: Arc<Hub>,
    taps: Taps,
    violations: Violations,
    places: Arc<Semaphore>,
    options: Arc<EventOptions>,
}

// === impl Events ===

impl Events {
    /// Those of this cluster, until `stop`. Nothing is asked of it before somebody subscribes.
    pub fn new(cluster: SharedCluster, options: &EventOptions, stop: CancellationToken) -> Events {
        let places = Arc::new(Semaphore::new(options.max_subscribers as usize));
        Events {
            violations: Violations::new(cluster.clone()),
            hub: Hub::new(cluster, stop),
            taps: Taps::default(),
            places,
            options: Arc::new(options.clone()),
        }
    }

    /// The queue of the gate's violations.
    pub fn violations(&self) -> &Violations {
        &self.violations
    }

    /// A subscription to a tenant's events, which has none until it is [`Subscription::set`].
    pub fn subscribe(&self, tenant: TenantId, by: &Principal) -> Result<Subscription, Error> {
        let limit = self.options.max_subscribers as usize;
        let usage = Usage { limit, total: limit - self.places.available_permits(), own: self.hub.seats_of(tenant) };
        usage.check(Account::Tenant(tenant).claimant(&self.hub.cluster.known().catalog), 1).map_err(|_| Error::Full)?;
        let place = Arc::clone(&self.places).try_acquire_owned().map_err(|_| Error::Full)?;
        let may_see_calls = by.roles().any(|role| role.permissions().contains(&Permission::Compliance));
        let terms = Terms { tenant, may_see_calls, per_minute: Some(self.per_minute(by)), place: Some(place) };
        Subscription::new(self, terms)
    }

    /// How it stands on this router.
    pub fn info(&self, by: &Principal) -> v1::EventsInfo {
        let (feeds, silent_feeds) = self.hub.health();
        v1::EventsInfo {
            healthy: silent_feeds == 0,
            feeds,
            silent_feeds,
            subscribers: self.options.max_subscribers - self.places.available_permits() as u32,
            max_subscribers: self.options.max_subscribers,
            events_per_minute: self.per_minute(by),
            event_types: Kind::ALL.map(|kind| kind.as_str().into()).into(),
        }
    }

    /// Waits until all subscribers have left, and takes no more.
    pub async fn finish(&self) {
        if let Ok(all) = self.places.acquire_many(self.options.max_subscribers).await {
            all.forget();
        }
    }

    fn per_minute(&self, by: &Principal) -> u32 {
        let is_privileged = by.roles().any(|role| matches!(role, Role::Admin | Role::Compliance));
        if is_privileged { self.options.admin_per_minute } else { self.options.per_minute }
    }
}

impl EventSink for Events {
    fn wants_checks(&self) -> bool {
        self.taps.any()
    }

    fn publish_checks(
        &self,
        tenant: TenantId,
        count: usize,
        checks: CheckEvents<'_, '_>,
        at_ms: u64,
        catalog: &Catalog,
    ) {
        self.taps.tell(tenant, count, checks, at_ms, catalog);
    }

    fn publish_violation(&self, violation: Violation) {
        self.violations.add(violation);
    }
}
