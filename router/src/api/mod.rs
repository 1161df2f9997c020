//! The public API: gRPC in `grpc`, REST in `rest`.
//!
//! Each operation is declared in its .proto file and implemented once, in `operations`. The unary adapters of both APIs are
//! generated; checks, streams and uploads are hand-written. [`catalog`] converts catalog entries to messages.

pub mod catalog;
pub mod checks;
mod gate;
pub mod grpc;
mod heavy;
mod operations;
mod recording;
pub mod rest;
pub mod state;
mod subscriber;
