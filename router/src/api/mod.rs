//! What callers see: gRPC in `grpc`, REST in `rest`.
//!
//! Both say the same in two forms. What they share is here: [`checks`] judges numbers, [`dnc_read::answer`]
//! turns judgements into what both forms are made of and [`catalog`] what the catalog holds, [`crate::caller`]
//! is who asks and how long they wait. The two folders hold forms and status codes, no decisions.
//! Opt-outs, registries, tenants, rules and imports are decided in rooms of their own, above this one.

pub mod catalog;
pub mod checks;
mod compliance;
mod gate;
pub mod grpc;
mod heavy;
mod recording;
pub mod rest;
pub mod state;
mod subscriber;
pub mod syncs;
