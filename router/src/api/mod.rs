//! The APIs: gRPC in `grpc`, REST in `rest`.
//!
//! Both are adapters. They parse a request, have `dnc_pipeline` admit it, call the pipeline or one service of [`state`], and encode the
//! result. [`catalog`] converts catalog entries to messages.

mod admitted;
pub mod catalog;
pub mod grpc;
mod heavy;
mod operations;
pub mod rest;
mod scrub;
pub mod state;
mod subscriber;
mod upload;
