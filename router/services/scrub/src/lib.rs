//! The gRPC and REST API for scrubbing lead files against the DNC lists. The work is done by `dnc_scrub`, which the CLI
//! also uses. Start at [`upload`].

mod grpc;
mod rest;
mod upload;

use std::sync::Arc;

use dnc_api::Service;
use dnc_api::grpc::Methods;
use dnc_api::rest::Routes;

dnc_proto::handlers!(scrub, ScrubApi);

/// The router service for lead file scrubs.
pub struct ScrubApi;

impl Service for ScrubApi {
    fn rest(self: Arc<Self>, routes: &mut Routes) {
        handlers::rest(&self, routes);
        routes.long.push(rest::routes().with_state(Arc::clone(&self)));
    }

    fn grpc(self: Arc<Self>, methods: &mut Methods) {
        handlers::grpc(&self, methods);
    }
}
