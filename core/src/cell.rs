//! Cells: small values that one shard keeps for the routers, which take turns by them. A value is replaced only by one that was made
//! from it.

use serde::{Deserialize, Serialize};

use crate::ids::{RequestId, ShardId};

/// The shard that keeps them.
pub const CELL_SHARD: ShardId = ShardId(0);

/// Which one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum CellName {
    /// The head of the audit log.
    AuditHead,
    /// Who delivers webhooks, and how far each has come.
    Deliveries,
    /// The events that one webhook's target has rejected. From feature level 5, like those below.
    Parked(RequestId),
    /// One webhook's last delivery attempts.
    DeliveryLog(RequestId),
    /// The last message and the last refusal of each inbound webhook.
    InboundActivity,
    /// When a router last started a scheduled backup.
    BackupStart,
}

/// What a cell holds. Nodes do not look into it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cell {
    /// Counts its changes; 0 before the first.
    pub version: u64,
    /// What a router has written.
    #[serde(with = "serde_bytes")]
    pub bytes: Vec<u8>,
}

// === impl Cell ===

impl Cell {
    /// Whether it may take the place of the stored one: it was made from that, or it is that, sent again.
    pub fn follows(&self, stored: &Cell) -> bool {
        self.version == stored.version + 1 || self == stored
    }
}
