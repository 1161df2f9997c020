//! The gRPC and REST API for scrubbing lead files against the DNC lists. The work is done by `dnc_scrub`, which the CLI
//! also uses. Start at [`upload`], or at [`leads`] for the scrubs that are in use.

mod checker;
mod grpc;
mod leads;
mod past;
mod rest;
mod store;
mod upload;

use std::sync::Arc;
use std::time::Duration;

use dnc_api::grpc::Methods;
use dnc_api::rest::Routes;
use dnc_api::{Context, Service, Task};
use dnc_cluster::SharedCluster;
use dnc_optouts::ErasableFiles;

use self::leads::LeadLists;
pub use self::leads::{BackupObserver, stored_lead_lists};
pub use self::store::{ResultStore, ScrubResultOptions};

dnc_proto::handlers!(scrub, ScrubApi);

/// The router service for lead file scrubs.
pub struct ScrubApi {
    /// Keeps the results, if a location is set.
    results: Option<ResultStore>,
    lead_lists: Option<LeadLists>,
    backup_observer: BackupObserver,
}

impl ScrubApi {
    pub fn new(
        cluster: &SharedCluster,
        results: Option<ResultStore>,
        write_timeout: Duration,
        backup_observer: BackupObserver,
    ) -> Self {
        let lead_lists = results.clone().map(|store| LeadLists::new(cluster.clone(), store, write_timeout));
        Self { results, lead_lists, backup_observer }
    }

    /// What an erasure must also cover, if this router stores anything.
    pub fn erasable_files(&self) -> Option<Arc<dyn ErasableFiles>> {
        self.lead_lists.clone().map(|lists| Arc::new(lists) as Arc<dyn ErasableFiles>)
    }
}

impl Service for ScrubApi {
    fn rest(self: Arc<Self>, routes: &mut Routes) {
        handlers::rest(&self, routes);
        routes.long.push(rest::routes().merge(leads::routes()).with_state(Arc::clone(&self)));
    }

    fn grpc(self: Arc<Self>, methods: &mut Methods) {
        handlers::grpc(&self, methods);
    }

    fn tasks(&self, context: &Context) -> Vec<Task> {
        let (Some(store), Some(lead_lists)) = (self.results.clone(), self.lead_lists.clone()) else {
            return Vec::new();
        };
        vec![
            Box::pin(store.run_sweeper(context.cluster.clone(), context.stop.clone())),
            Box::pin(lead_lists.clone().run(context.clone())),
            Box::pin(lead_lists.run_backups(context.clone(), Arc::clone(&self.backup_observer))),
        ]
    }
}
