//! The Raft transport: one gRPC service for all groups of a process.
//!
//! - [`identity`]: the sender and recipient metadata on every RPC, and its validation.
//! - [`pool`]: 3 lazily opened connections per peer, for control messages, log entries and snapshots. Addresses are
//!   resolved again after a failure.
//! - [`client`]: outgoing RPCs, with the streaming ones in [`append`] and [`send_snapshot`].
//! - [`heartbeats`]: one RPC for the periodic heartbeats of all groups.
//! - [`throttle`]: the rate limit for outgoing snapshots and for replication to learners.
//! - [`service`]: incoming RPCs, with snapshot transfers in [`receive_snapshot`].

pub(crate) mod append;
pub(crate) mod client;
pub(crate) mod heartbeats;
pub(crate) mod identity;
pub(crate) mod pool;
pub(crate) mod receive_snapshot;
pub(crate) mod send_snapshot;
pub(crate) mod service;
#[cfg(test)]
mod tests;
pub(crate) mod throttle;
#[cfg(test)]
mod tls_tests;
