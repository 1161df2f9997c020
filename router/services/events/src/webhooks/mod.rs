//! Outbound webhooks, which deliver events following the Standard Webhooks specification, and inbound webhooks, which
//! receive text replies such as STOP.
//!
//! [`manage`] stores webhooks in the catalog. One router at a time runs [`dispatch`], which starts a [`deliver`] task
//! for each outbound webhook, and [`target`] restricts the addresses that it may reach. [`inbound`] handles requests
//! from SMS [`providers`], and [`replies`] classifies their text.

mod activity;
mod deliver;
mod dispatch;
mod inbound;
mod manage;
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
mod vicidial;

use std::sync::Arc;

use dnc_cluster::SharedCluster;
use dnc_cluster::lease::VersionWatch;
use dnc_cluster::shares::FairSemaphore;
use dnc_core::ids::RequestId;
use dnc_core::webhook::EventFilter;
use dnc_keyring::secrets::{SecretOwner, Secrets};
use dnc_optouts::suppress::Suppressions;
use dnc_proto::v1;

use self::activity::ActivityBuffer;
pub use self::inbound::InboundResponse;
pub use self::providers::InboundRequest;
use self::target::TargetClients;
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
    targets: Arc<TargetClients>,
    inbound_slots: Arc<FairSemaphore>,
    forwarding_slots: Arc<FairSemaphore>,
    activity: Arc<ActivityBuffer>,
    /// Tracks when the delivery lease was last renewed. Empty while there is no outbound webhook.
    lease_watch: VersionWatch,
}

/// Binds an encrypted secret to its webhook's ID.
#[derive(Clone, Copy)]
struct WebhookSecretOwner(RequestId);

// === impl Webhooks ===

impl Webhooks {
    /// Creates a service that delivers `events` and records inbound opt-outs in `suppressions`. Both require
    /// [`Self::with_secrets`].
    pub fn new(events: Events, suppressions: Suppressions) -> Webhooks {
        let targets = Arc::new(TargetClients::new(&events.options.private_targets));
        let (cluster, inbound_slots) = (events.hub.cluster.clone(), FairSemaphore::new(MAX_INBOUND));
        Webhooks {
            cluster,
            events,
            suppressions,
            secrets: Secrets::default(),
            targets,
            inbound_slots,
            forwarding_slots: FairSemaphore::new(MAX_FORWARDING),
            activity: Arc::default(),
            lease_watch: VersionWatch::default(),
        }
    }

    /// Sets the keys that encrypt and decrypt webhook secrets.
    pub fn with_secrets(self, secrets: Secrets) -> Webhooks {
        Webhooks { secrets, ..self }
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
