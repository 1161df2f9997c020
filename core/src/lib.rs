//! The cluster's shared types and pure logic: phone numbers, blocks, registries, the catalog (cluster metadata), the
//! read rule, verdicts and replica placement.
//!
//! This crate does no I/O, reads no clock and starts no task. Callers pass in the time and the data, so tests and the
//! simulator can drive it. Start at [`verdict`] for how a check is evaluated, at [`read_rule`] for when replica
//! responses are sufficient, and at [`catalog::Catalog::apply`] for how cluster metadata changes.

pub mod access;
pub mod area;
pub mod attempts;
pub mod audit;
pub mod bits;
pub mod block;
pub mod catalog;
pub mod cell;
pub mod changes;
pub mod codec;
pub mod command;
pub mod counts;
pub mod digits;
pub mod erasure;
pub mod exemption;
pub mod failure;
pub mod feed;
pub mod gate;
pub mod generate;
mod hex;
pub mod ids;
pub mod job;
pub mod journal;
pub mod jurisdiction;
pub mod list_name;
pub mod log_key;
pub mod moving;
pub mod number;
pub mod number_history;
pub mod number_input;
pub mod placement;
pub mod policy;
pub mod privacy;
pub mod query;
pub mod read_rule;
pub mod reassigned;
pub mod record;
pub mod registry;
pub mod release;
pub mod rule;
pub mod scope_name;
pub mod share;
pub mod shared_map;
pub mod suppression;
pub mod tenant;
pub mod undo;
pub mod verdict;
pub mod view;
pub mod webhook;

pub use self::hex::hex;
