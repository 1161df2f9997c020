//! A router's `events` settings.

use std::collections::BTreeMap;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

/// Limits on subscribers and webhooks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct EventOptions {
    /// The maximum number of concurrent subscribers, across gRPC, SSE and WebSocket.
    pub max_subscribers: u32,
    /// The rate limit for each subscriber, in events per minute. A burst may be twice as large.
    pub per_minute: u32,
    /// Replaces `per_minute` for the `admin` and `compliance` roles.
    pub admin_per_minute: u32,
    /// Private networks that all tenants' webhooks may target, with or without TLS.
    pub private_targets: Vec<IpNet>,
    /// Further such networks for single tenants, by name.
    pub tenant_targets: BTreeMap<String, Vec<IpNet>>,
}

// === impl EventOptions ===

impl Default for EventOptions {
    fn default() -> Self {
        EventOptions {
            max_subscribers: 5_000,
            per_minute: 100,
            admin_per_minute: 600_000,
            private_targets: Vec::new(),
            tenant_targets: BTreeMap::new(),
        }
    }
}

impl EventOptions {
    /// Returns each limit's setting name, value and maximum, for validation. No limit may be 0.
    pub fn bounds(&self) -> [(&'static str, u64, u64); 3] {
        [
            ("events.max_subscribers", self.max_subscribers.into(), 1_000_000),
            ("events.per_minute", self.per_minute.into(), 60_000_000),
            ("events.admin_per_minute", self.admin_per_minute.into(), 60_000_000),
        ]
    }
}
