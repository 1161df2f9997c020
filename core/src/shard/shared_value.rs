//! Small values that routers use to coordinate. One shard stores them, and every update is a compare-and-set.

use serde::{Deserialize, Serialize};

use crate::base::ids::{RequestId, ShardId};

/// The shard that stores all shared values.
pub const SHARED_VALUE_SHARD: ShardId = ShardId(0);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SharedValueName {
    /// The head of the audit log.
    AuditHead,
    /// The router that delivers webhooks, and each webhook's progress.
    Deliveries,
    /// The dead-letter queue of the webhook with this ID: events that its target has rejected. This variant and those
    /// below need feature level 5.
    Parked(RequestId),
    /// One webhook's last delivery attempts.
    DeliveryLog(RequestId),
    /// The last message and the last rejection of each inbound webhook.
    InboundActivity,
    /// The lease of the router that is creating a scheduled backup or replaying the change log.
    BackupStart,
    /// Advanced by the routers that have served without a break since before an inferred replacement mark. Needs feature
    /// level 6.
    UnbrokenService,
    /// The router that sends alerts, and what it has sent. Needs feature level 6.
    Alerts,
    /// The progress of some outbound webhooks. From feature level 7, these replace the progress in `Deliveries`.
    DeliveryPage(u32),
    /// The same for `InboundActivity`.
    InboundActivityPage(u32),
    /// The warnings that admins have acknowledged. Needs feature level 7.
    Acknowledgments,
}

/// A versioned value, which is opaque to nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedValue {
    /// Incremented by each write. 0 if the shared value was never written.
    pub version: u64,
    /// The value that a router wrote.
    #[serde(with = "serde_bytes")]
    pub bytes: Vec<u8>,
}

// === impl SharedValue ===

impl SharedValue {
    /// Whether this value is the next version of `stored`, or a retry of the write that stored it.
    pub fn can_replace(&self, stored: &SharedValue) -> bool {
        self.version == stored.version + 1 || self == stored
    }
}
