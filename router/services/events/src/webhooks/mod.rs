//! Webhooks: events that go out by Standard Webhooks, and STOP messages that come in.
//!
//! [`manage`] changes them in the catalog. One router at a time runs [`dispatch`], and there a task for each webhook does [`deliver`],
//! to a [`target`] that is allowed. [`inbound`] takes what [`providers`] send, and [`replies`] says what it means.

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
mod show;
mod sign;
mod target;
#[cfg(test)]
mod tests;
mod vicidial;

use std::sync::Arc;

use dnc_cluster::SharedCluster;
use dnc_cluster::lease::VersionWatch;
use dnc_cluster::shares::Shares;
use dnc_core::ids::RequestId;
use dnc_core::webhook::EventFilter;
use dnc_keyring::secrets::{Owner, Secrets};
use dnc_optouts::suppress::Suppressions;
use dnc_proto::v1;

use self::activity::Unwritten;
pub use self::inbound::Reply;
pub use self::providers::Request;
use self::target::Targets;
use crate::Events;

/// Signed inbound requests in progress. They have a budget of their own, so that no other traffic can crowd out a STOP.
const MAX_INBOUND: usize = 4_096;
/// Forwarded requests and tests in progress.
const MAX_FORWARDING: usize = 1_024;

/// The webhooks of a cluster, as one router has them. Clones share them.
#[derive(Clone)]
pub struct Webhooks {
    cluster: SharedCluster,
    events: Events,
    suppressions: Suppressions,
    secrets: Secrets,
    targets: Arc<Targets>,
    inbound: Arc<Shares>,
    forwarding: Arc<Shares>,
    activity: Arc<Unwritten>,
    /// `None` while there is no outbound webhook.
    lease_watch: VersionWatch,
}

/// The webhook of this id, as the owner of a secret.
#[derive(Clone, Copy)]
struct Of(RequestId);

// === impl Webhooks ===

impl Webhooks {
    /// Sends these events, and adds opt-outs there. Without secrets it does neither.
    pub fn new(events: Events, suppressions: Suppressions) -> Webhooks {
        let targets = Arc::new(Targets::new(&events.options.private_targets));
        let (cluster, inbound) = (events.hub.cluster.clone(), Shares::new(MAX_INBOUND));
        Webhooks {
            cluster,
            events,
            suppressions,
            secrets: Secrets::default(),
            targets,
            inbound,
            forwarding: Shares::new(MAX_FORWARDING),
            activity: Arc::default(),
            lease_watch: VersionWatch::default(),
        }
    }

    /// The same with what seals and opens their secrets.
    pub fn with_secrets(self, secrets: Secrets) -> Webhooks {
        Webhooks { secrets, ..self }
    }
}

impl Owner for Of {
    fn associated(self) -> Vec<u8> {
        [b"dnc/webhook-secret".as_slice(), &self.0.0.to_be_bytes()].concat()
    }
}

/// A filter as requests and answers have it.
fn shown(filter: EventFilter) -> v1::EventFilter {
    let EventFilter { event_types, phone_patterns, providers, severities } = filter;
    v1::EventFilter { event_types, phone_patterns, providers, severities }
}
