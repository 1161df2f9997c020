//! The gRPC and REST API for scrubbing lead files against the DNC lists. The work is done by `dnc_scrub`, which the CLI
//! also uses. Start at [`upload`].

mod grpc;
mod past;
mod rest;
mod store;
mod upload;

use std::sync::Arc;

use dnc_api::grpc::Methods;
use dnc_api::rest::Routes;
use dnc_api::{Context, Service, Task};

pub use self::store::{ResultStore, ScrubResultOptions};

dnc_proto::handlers!(scrub, ScrubApi);

/// The router service for lead file scrubs.
pub struct ScrubApi {
    /// Keeps the results, if a location is set.
    pub results: Option<ResultStore>,
}

impl Service for ScrubApi {
    fn rest(self: Arc<Self>, routes: &mut Routes) {
        handlers::rest(&self, routes);
        routes.long.push(rest::routes().with_state(Arc::clone(&self)));
    }

    fn grpc(self: Arc<Self>, methods: &mut Methods) {
        handlers::grpc(&self, methods);
    }

    fn tasks(&self, context: &Context) -> Vec<Task> {
        let Some(store) = self.results.clone() else { return Vec::new() };
        vec![Box::pin(store.run_sweeper(context.cluster.clone(), context.stop.clone()))]
    }
}
