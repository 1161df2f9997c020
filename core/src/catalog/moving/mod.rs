//! The decision logic for moving replicas between nodes. It does no I/O.
//!
//! - [`plan`]: which moves a cluster needs.
//! - [`automatic`]: which plans start without an operator.
//! - [`schedule`]: which moves of a plan run concurrently.
//! - [`step`]: the next safe step of one move.
//! - [`lead`]: which node should lead each shard.
//! - [`repair`]: when a node with corrupt data may discard it.
//! - [`recover`]: which replica a shard restarts from after permanently losing its quorum.

pub mod automatic;
pub mod lead;
pub mod plan;
pub mod recover;
pub mod repair;
pub mod schedule;
pub mod step;

/// The limit on concurrent moves. Each one transfers a replica's entire state.
pub const MAX_CONCURRENT_MOVES: usize = 4;

/// In bytes per second. A slower transfer would be mistaken for a stalled one.
const MIN_THROTTLE: u64 = 512 << 10;

/// Raises a requested rate limit, in bytes per second, to the minimum. 0 means unlimited.
pub fn effective_throttle(requested: u64) -> u64 {
    if requested == 0 { 0 } else { requested.max(MIN_THROTTLE) }
}
