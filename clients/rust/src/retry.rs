//! The attempt timeout, total timeout and initial backoff of each retry class that `dnc/v1/options.proto` defines.
//!
//! The longer classes wait for a list's provider (`LOOKUP`), for all shards to apply a metadata change (`CHANGE`), for
//! the nodes in a rebalance (`PLAN`), or for replicas to load a list version (`ACTIVATION`).

use std::time::Duration;

use super::attempts::Policy;

pub const CHECK: Policy = policy(300, 1_000, 5);
pub const STANDARD: Policy = policy(6_000, 10_000, 50);
pub const LOOKUP: Policy = policy(12_000, 15_000, 50);
/// Exceeds the time that a router spends trying to notify all shards.
pub const CHANGE: Policy = policy(14_000, 30_000, 50);
pub const PLAN: Policy = policy(18_000, 40_000, 100);
pub const ACTIVATION: Policy = policy(240_000, 300_000, 200);

const fn policy(attempt_ms: u64, total_ms: u64, pause_ms: u64) -> Policy {
    Policy {
        attempt_timeout: Duration::from_millis(attempt_ms),
        total_timeout: Duration::from_millis(total_ms),
        initial_backoff: Duration::from_millis(pause_ms),
    }
}
