//! Outbound webhooks, which deliver events following the Standard Webhooks specification, and inbound webhooks, which
//! receive text replies such as STOP.
//!
//! [`manage`] stores webhooks in the catalog. One router at a time runs [`dispatch`], which starts a [`deliver`] task
//! for each outbound webhook, and [`target`] restricts the addresses that it may reach. [`inbound`] handles requests
//! from SMS [`providers`] and [`generic`] senders, and [`replies`] classifies texts.

mod activity;
mod deliver;
mod dispatch;
mod generic;
mod inbound;
mod manage;
mod pages;
mod progress_store;
mod providers;
mod queue;
mod repair;
mod replies;
mod send;
mod sign;
mod status;
mod target;
#[cfg(test)]
mod tests;
mod turns;
mod vicidial;

use std::collections::BTreeMap;
use std::sync::Arc;

use dnc_cluster::SharedCluster;
use dnc_cluster::lease::VersionWatch;
use dnc_cluster::shares::FairSemaphore;
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::catalog::webhook::EventFilter;
use dnc_keyring::secrets::{SecretOwner, Secrets};
use dnc_optouts::suppress::Suppressions;
use dnc_proto::v1;

use self::activity::ActivityBuffer;
pub use self::inbound::InboundResponse;
pub use self::providers::InboundRequest;
pub use self::target::TargetClients;
use self::turns::Turns;
use crate::Events;

/// The limit on authenticated inbound requests in progress, shared fairly among tenants. It is separate from other
/// limits, so that other traffic cannot use up the slots for a STOP.
const MAX_INBOUND: usize = 4_096;
/// The limit on forwarded requests and test deliveries in progress, shared fairly among tenants.
const MAX_FORWARDING: usize = 1_024;

/// A router's webhook service. Clones share the same state.
#[derive(Clone)]
pub struct Webhooks {
    cluster: SharedCluster,
    events: Events,
    suppressions: Suppressions,
    secrets: Secrets,
    shared_targets: Arc<TargetClients>,
    /// By name, for the tenants that have private networks of their own.
    tenant_targets: Arc<BTreeMap<String, TargetClients>>,
    turns: Arc<Turns>,
    inbound_slots: Arc<FairSemaphore>,
    forwarding_slots: Arc<FairSemaphore>,
    activity: Arc<ActivityBuffer>,
    /// Tracks when the delivery lease was last renewed. Empty while there is no outbound webhook.
    lease_watch: VersionWatch,
    /// Limits the delivery tasks that read their saved state at the same time.
    starting: Arc<tokio::sync::Semaphore>,
}

/// Binds an encrypted secret to its webhook's ID.
#[derive(Clone, Copy)]
struct WebhookSecretOwner(RequestId);

// === impl Webhooks ===

impl Webhooks {
    /// Creates a service that delivers `events` and records inbound opt-outs in `suppressions`. Both require
    /// [`Self::with_secrets`].
    pub fn new(events: Events, suppressions: Suppressions) -> Webhooks {
        let shared = &events.options.private_targets;
        let shared_targets = Arc::new(TargetClients::new(shared));
        let clients =
            |(name, own): (&String, &Vec<_>)| (name.clone(), TargetClients::new(&[shared.as_slice(), own].concat()));
        let tenant_targets = Arc::new(events.options.tenant_targets.iter().map(clients).collect());
        let (cluster, inbound_slots) = (events.hub.cluster.clone(), FairSemaphore::new(MAX_INBOUND));
        Webhooks {
            cluster,
            events,
            suppressions,
            secrets: Secrets::default(),
            shared_targets,
            tenant_targets,
            turns: Arc::default(),
            inbound_slots,
            forwarding_slots: FairSemaphore::new(MAX_FORWARDING),
            activity: Arc::default(),
            lease_watch: VersionWatch::default(),
            starting: tokio::sync::Semaphore::new(pages::MAX_CONCURRENT_REQUESTS).into(),
        }
    }

    /// Sets the keys that encrypt and decrypt webhook secrets.
    pub fn with_secrets(self, secrets: Secrets) -> Webhooks {
        Webhooks { secrets, ..self }
    }

    /// The clients for the addresses that a tenant's webhooks may reach.
    fn targets(&self, tenant: TenantId) -> &TargetClients {
        let snapshot = self.cluster.snapshot();
        let own = snapshot.catalog.tenants.get(&tenant).and_then(|tenant| self.tenant_targets.get(&tenant.name));
        own.unwrap_or(&self.shared_targets)
    }
}

impl SecretOwner for WebhookSecretOwner {
    fn associated_data(self) -> Vec<u8> {
        [b"dnc/webhook-secret".as_slice(), &self.0.0.to_be_bytes()].concat()
    }
}

fn filter_to_proto(filter: EventFilter) -> v1::EventFilter {
    let EventFilter { event_types, phone_patterns, providers, severities } = filter;
    v1::EventFilter { event_types, phone_patterns, providers, severities }
}
