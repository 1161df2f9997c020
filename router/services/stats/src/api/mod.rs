//! The gRPC and REST API of statistics.

mod operations;

use std::sync::Arc;

use dnc_api::Service;
use dnc_api::grpc::Methods;
use dnc_api::rest::Routes;

use crate::Reports;

dnc_proto::handlers!(stats, ReportsApi);
dnc_api::from_failures!(crate::Error);

/// The router service for statistics.
pub struct ReportsApi {
    /// Counts of checks, and list sizes.
    pub reports: Reports,
}

impl Service for ReportsApi {
    fn rest(self: Arc<Self>, routes: &mut Routes) {
        handlers::rest(&self, routes);
    }

    fn grpc(self: Arc<Self>, methods: &mut Methods) {
        handlers::grpc(&self, methods);
    }
}
