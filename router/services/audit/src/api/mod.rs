//! The gRPC and REST API of the audit log.

mod operations;
mod rest;

use std::sync::Arc;

use dnc_api::grpc::Methods;
use dnc_api::rest::Routes;
use dnc_api::{Context, Service, Task};

pub use self::operations::export_stream;
pub use self::rest::download;
use crate::Audit;

dnc_proto::handlers!(audit, AuditApi);
dnc_api::from_failures!(crate::Error);

/// The router service for the audit log.
pub struct AuditApi {
    /// This router's recorder and archive.
    pub audit: Audit,
}

impl Service for AuditApi {
    fn rest(self: Arc<Self>, routes: &mut Routes) {
        handlers::rest(&self, routes);
        routes.standard.push(rest::routes().with_state(Arc::clone(&self)));
        routes.long.push(rest::long_routes().with_state(Arc::clone(&self)));
    }

    fn grpc(self: Arc<Self>, methods: &mut Methods) {
        handlers::grpc(&self, methods);
    }

    fn tasks(&self, _: &Context) -> Vec<Task> {
        vec![Box::pin(self.audit.clone().run_archiver())]
    }
}
