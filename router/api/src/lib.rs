//! The building blocks of a router service's API: the [`Service`] trait, a request's [`Call`], errors, and REST and
//! gRPC plumbing.
//!
//! This crate depends on no service and opens no socket. `dnc_transport` admits each request and dispatches it to a
//! service's handler. An operation is a method with the name of its RPC, which `dnc_proto::handlers!` exposes over both
//! protocols. Start at [`Service`].

mod attribution;
mod call;
mod context;
mod error;
pub mod fields;
pub mod generated;
pub mod grpc;
pub mod layouts;
pub mod mail;
pub mod messages;
mod origin;
pub mod progress;
pub mod rest;
pub mod telemetry;
pub mod upload;

use std::sync::Arc;

use futures::future::BoxFuture;

pub use self::call::Call;
pub use self::context::{Context, Settings};
pub use self::error::{Error, Result};
pub use self::origin::{Origin, ParseOriginError};

/// Background work that ends when [`Context::stop`] is canceled.
pub type Task = BoxFuture<'static, ()>;

/// One service of a router. No method is generic or `async`, so a service's code is compiled once, in its own crate.
pub trait Service: Send + Sync {
    /// Adds the service's REST routes.
    fn rest(self: Arc<Self>, routes: &mut rest::Routes);

    /// Adds the service's RPCs.
    fn grpc(self: Arc<Self>, methods: &mut grpc::Methods);

    /// The service's background work.
    fn tasks(&self, _context: &Context) -> Vec<Task> {
        Vec::new()
    }
}
