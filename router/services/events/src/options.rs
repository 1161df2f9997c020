//! What can be set about events on a router.

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

/// Limits on subscribers and webhooks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct EventOptions {
    /// Subscribers at once, over all doors.
    pub max_subscribers: u32,
    /// Events a minute that a subscriber is sent, and twice as many at once.
    pub per_minute: u32,
    /// The same for the roles `admin` and `compliance`.
    pub admin_per_minute: u32,
    /// Networks that webhooks may be sent into although they are private, and without TLS.
    pub private_targets: Vec<IpNet>,
}

// === impl EventOptions ===

impl Default for EventOptions {
    fn default() -> Self {
        EventOptions { max_subscribers: 5_000, per_minute: 100, admin_per_minute: 600_000, private_targets: Vec::new() }
    }
}

impl EventOptions {
    /// Each limit with the most that it may be; none of them may be zero.
    pub fn bounds(&self) -> [(&'static str, u64, u64); 3] {
        [
            ("events.max_subscribers", self.max_subscribers.into(), 1_000_000),
            ("events.per_minute", self.per_minute.into(), 60_000_000),
            ("events.admin_per_minute", self.admin_per_minute.into(), 60_000_000),
        ]
    }
}
