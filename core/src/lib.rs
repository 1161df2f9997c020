//! The cluster's shared types and pure logic: phone numbers, blocks, registries, the catalog (cluster metadata), the
//! read rule, verdicts and replica placement.
//!
//! This crate does no I/O, reads no clock and starts no task. Callers pass in the time and the data, so tests and the
//! simulator can drive it. Start at [`verdict`] for how a check is evaluated, at [`verdict::read_rule`] for when replica
//! responses are sufficient, and at [`catalog::Catalog::apply`] for how cluster metadata changes.

// The code that `#[derive(Failure)]` generates names this crate.
extern crate self as dnc_core;

pub mod base;
pub mod catalog;
pub mod codec;
pub mod number;
pub mod optouts;
pub mod policy;
pub mod registry;
pub mod shard;
pub mod verdict;

pub use self::base::hex::hex;
