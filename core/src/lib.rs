//! The words of the cluster and its pure logic: numbers, blocks, registries, the catalog, the read
//! rule, verdicts, placement.
//!
//! This crate does no I/O, reads no clock and starts no task: whoever calls it brings time and
//! bytes along. That is what lets tests and simulation drive it. Start at [`verdict::judge`] for
//! what a check means, at [`read_rule::settle`] for when an answer counts, and at
//! [`catalog::Catalog::apply`] for what the cluster decides together.

pub mod access;
pub mod area;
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
pub mod journal;
pub mod list_name;
pub mod log_key;
pub mod moving;
pub mod number;
pub mod past;
pub mod place;
pub mod placement;
pub mod policy;
pub mod privacy;
pub mod query;
pub mod read_rule;
pub mod record;
pub mod registry;
pub mod release;
pub mod rule;
pub mod scope_name;
pub mod share;
pub mod shared_map;
pub mod suppression;
pub mod tenant;
pub mod typed;
pub mod verdict;
pub mod view;
pub mod webhook;

pub use self::hex::hex;
