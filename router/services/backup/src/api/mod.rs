//! The gRPC and REST API of backups.

mod operations;
mod rest;

use std::sync::Arc;

use dnc_api::grpc::Methods;
use dnc_api::rest::Routes;
use dnc_api::{Context, Service, Task};

use crate::Backups;

dnc_proto::handlers!(backup, BackupApi);
dnc_api::from_failures!(crate::Error);

/// The router service for backups.
pub struct BackupApi {
    /// Full backups and restores.
    pub backups: Backups,
    /// The URL of the configured backup location (the setting `backup.place`). Empty if there is none.
    pub location: String,
}

impl Service for BackupApi {
    fn rest(self: Arc<Self>, routes: &mut Routes) {
        handlers::rest(&self, routes);
        routes.long.push(rest::routes().with_state(Arc::clone(&self)));
    }

    fn grpc(self: Arc<Self>, methods: &mut Methods) {
        handlers::grpc(&self, methods);
    }

    fn tasks(&self, context: &Context) -> Vec<Task> {
        let (backups, stop, search_finished) =
            (self.backups.clone(), context.stop.clone(), context.predecessor_search_done.clone());
        vec![Box::pin(async move {
            // Wait until the router knows whether this cluster replaces a lost one. A backup of the empty cluster would
            // hide the lost cluster's backups.
            if stop.run_until_cancelled(search_finished.cancelled()).await.is_some() {
                backups.run_schedule().await;
            }
        })]
    }
}
