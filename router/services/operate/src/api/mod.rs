//! The gRPC and REST API of cluster operations and findings (the issues that `dnc doctor` reports).

mod operations;
mod rest;
mod take_over;

use std::sync::Arc;

use dnc_api::grpc::Methods;
use dnc_api::rest::Routes;
use dnc_api::{Context, Service, Task};
use dnc_audit::Audit;
use dnc_backup::Backups;
use dnc_events::webhooks::Webhooks;

use crate::ClusterAdmin;

dnc_proto::handlers!(operate, OperateApi);
dnc_api::from_failures!(crate::Error);

/// The router service for cluster operations and findings.
#[derive(Clone)]
pub struct OperateApi {
    /// Cluster status and plans.
    pub admin: ClusterAdmin,
    /// For findings about the audit log.
    pub audit: Audit,
    /// For findings about backups.
    pub backups: Backups,
    /// For findings about webhooks.
    pub webhooks: Webhooks,
    pub due_counts: crate::DueCounts,
    pub catalog_size: crate::catalog_size::CatalogSize,
    pub alerts: crate::Alerts,
    /// For the daily summary.
    pub activity: Arc<dyn crate::ActivitySource>,
    pub acknowledgments: crate::acknowledgments::Acknowledgments,
    pub tls: dnc_tls::Tls,
    /// Set in `dnc server`.
    pub server: Option<dnc_standalone::ServerDir>,
}

impl Service for OperateApi {
    fn rest(self: Arc<Self>, routes: &mut Routes) {
        handlers::rest(&self, routes);
        routes.standard.push(rest::routes().with_state(Arc::clone(&self)));
        routes.idempotent.push(rest::idempotent_routes().with_state(Arc::clone(&self)));
    }

    fn grpc(self: Arc<Self>, methods: &mut Methods) {
        handlers::grpc(&self, methods);
    }

    fn tasks(&self, context: &Context) -> Vec<Task> {
        let mut tasks: Vec<Task> = vec![Box::pin(self.admin.clone().update_zone_metrics(context.stop.clone()))];
        if !context.settings.is_drill {
            tasks.push(Box::pin(self.clone().send_alerts(context.cluster.clone(), context.stop.clone())));
            let (api, cluster, stop) = (self.clone(), context.cluster.clone(), context.stop.clone());
            tasks
                .push(Box::pin(async move { _ = stop.run_until_cancelled(api.sweep_acknowledgments(&cluster)).await }));
            let (cluster, backups) = (context.cluster.clone(), self.backups.clone());
            tasks.push(Box::pin(crate::time_sources::run(cluster, backups, context.stop.clone())));
        }
        tasks
    }
}
