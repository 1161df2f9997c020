//! The gRPC and REST API of calls, compliance reports and evidence.

mod operations;
mod rest;

use std::sync::Arc;

use dnc_api::Service;
use dnc_api::grpc::Methods;
use dnc_api::rest::Routes;
use dnc_stats::Reports;

use crate::ComplianceService;

dnc_proto::handlers!(compliance, ComplianceApi);
dnc_api::from_failures!(crate::Error);

/// The router service for calls, compliance reports and evidence.
pub struct ComplianceApi {
    /// Records calls, and evaluates the audit log.
    pub compliance: ComplianceService,
    /// Provides the check counts that a report starts from.
    pub reports: Reports,
    /// Undoes the imports that are not call logs.
    pub suppressions: dnc_optouts::suppress::Suppressions,
}

impl Service for ComplianceApi {
    fn rest(self: Arc<Self>, routes: &mut Routes) {
        handlers::rest(&self, routes);
        routes.long.push(rest::long_routes().with_state(Arc::clone(&self)));
    }

    fn grpc(self: Arc<Self>, methods: &mut Methods) {
        handlers::grpc(&self, methods);
    }
}
