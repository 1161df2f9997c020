//! The gRPC and REST API of registries (named Do-Not-Call lists), imports and syncs (downloads).
//!
//! Short routes have the router's request timeout, while long ones limit their own time. Scheduled syncs are off during
//! a restore drill, whose temporary cluster must not contact other systems.

mod ftc;
mod messages;
mod registries;
mod rest;
mod syncs;

use std::sync::Arc;

use dnc_api::grpc::Methods;
use dnc_api::rest::Routes;
use dnc_api::{Context, Service, Task};

use crate::import::{self, Imports};
use crate::registries::Registries;
use crate::sync::{self, Syncs};

dnc_proto::handlers!(lists, ListsApi);
dnc_api::from_failures!(import::Error, crate::registries::Error, sync::Error);

/// The router service for registries, imports and syncs.
pub struct ListsApi {
    /// Registry settings.
    pub registries: Registries,
    /// List versions.
    pub imports: Imports,
    /// Downloads from a list's source.
    pub syncs: Syncs,
}

impl Service for ListsApi {
    fn rest(self: Arc<Self>, routes: &mut Routes) {
        handlers::rest(&self, routes);
        routes.standard.push(rest::registries::routes().with_state(Arc::clone(&self)));
        routes.long.push(rest::import::routes().with_state(Arc::clone(&self)));
        routes.long.push(rest::versions::routes().with_state(Arc::clone(&self)));
        routes.long.push(rest::sync::routes().with_state(Arc::clone(&self)));
    }

    fn grpc(self: Arc<Self>, methods: &mut Methods) {
        handlers::grpc(&self, methods);
    }

    fn tasks(&self, context: &Context) -> Vec<Task> {
        let mut tasks: Vec<Task> = vec![
            Box::pin(self.imports.clone().run_pruner(context.stop.clone())),
            Box::pin(sync::monitor_ages(context.cluster.clone(), context.stop.clone())),
        ];
        if !context.settings.is_drill {
            tasks.push(Box::pin(self.syncs.clone().run_scheduler()));
        }
        tasks
    }
}

/// Converts an import or activation error to an API error that includes its invalid lines or failed safety checks.
fn import_error(failure: import::Error) -> dnc_api::Error {
    let mut error = dnc_api::Error::new(&failure);
    error.0.import = failure.details();
    error
}
