//! The gRPC and REST API of opt-outs, exemptions and rules.

mod bulk;
mod grpc;
mod operations;
mod rest;
mod rules;

use std::sync::Arc;

use dnc_api::grpc::Methods;
use dnc_api::rest::Routes;
use dnc_api::{Context, Service, Task};
use futures::future::BoxFuture;

use self::bulk::BulkOutcome;
use crate::exempt::Exemptions;
use crate::rules::Rules;
use crate::suppress::Suppressions;

dnc_proto::handlers!(optouts, OptOutsApi);
dnc_api::from_failures!(crate::suppress::Error, crate::rules::Error);

/// The router service for opt-outs, exemptions and rules.
pub struct OptOutsApi {
    /// The internal DNC lists.
    pub suppressions: Suppressions,
    /// Business relationships and consent.
    pub exemptions: Exemptions,
    /// Blocking patterns.
    pub rules: Rules,
    /// The stored results of scrubs, if this router keeps them.
    pub scrub_results: Option<Arc<dyn ErasableFiles>>,
}

/// Files outside the shards that can contain any phone number.
pub trait ErasableFiles: Send + Sync {
    /// Erases the response's number, unless it is a dry run, and adds what was erased and what remains.
    fn erase<'a>(
        &'a self,
        call: &'a dnc_api::Call,
        response: &'a mut dnc_proto::v1::EraseNumberResponse,
    ) -> BoxFuture<'a, dnc_api::Result<()>>;
}

impl Service for OptOutsApi {
    fn rest(self: Arc<Self>, routes: &mut Routes) {
        handlers::rest(&self, routes);
        routes.long.push(rest::transfers::long_routes().with_state(Arc::clone(&self)));
    }

    fn grpc(self: Arc<Self>, methods: &mut Methods) {
        handlers::grpc(&self, methods);
    }

    fn tasks(&self, context: &Context) -> Vec<Task> {
        vec![
            Box::pin(crate::sweep::run(context.cluster.clone(), dnc_clock::process_clock(), context.stop.clone())),
            Box::pin(crate::rules::update_metrics(context.cluster.cache().clone(), context.stop.clone())),
        ]
    }
}
