//! The gRPC and REST API of events, webhooks and text (SMS) replies.
//!
//! The temporary cluster of a restore drill (a test restore) delivers no outbound webhooks.

mod inbound;
mod operations;
mod schema;
mod socket;
mod sse;
mod subscriber;

use std::sync::Arc;

use axum::extract::Request;
use dnc_api::grpc::Methods;
use dnc_api::rest::{ResponseFilter, Routes, SOCKET_PATH};
use dnc_api::{Context, Service, Task};

use crate::webhooks::Webhooks;
use crate::{Events, Reviews};

dnc_proto::handlers!(events, EventsApi);
dnc_api::from_failures!(crate::Error);

/// The router service for events, webhooks and text replies.
pub struct EventsApi {
    /// Event stream subscriptions.
    pub events: Events,
    /// Outbound and inbound webhooks.
    pub webhooks: Webhooks,
    /// Text replies that may be opt-outs.
    pub reviews: Reviews,
}

impl Service for EventsApi {
    fn rest(self: Arc<Self>, routes: &mut Routes) {
        handlers::rest(&self, routes);
        routes.standard.push(inbound::routes().with_state(Arc::clone(&self)));
        routes.long.push(sse::routes().with_state(Arc::clone(&self)));
        routes.long.push(socket::routes().with_state(Arc::clone(&self)));
        routes.interceptors.push(Box::new(move |request| self.intercept(request)));
    }

    fn grpc(self: Arc<Self>, methods: &mut Methods) {
        handlers::grpc(&self, methods);
    }

    fn tasks(&self, context: &Context) -> Vec<Task> {
        let mut tasks: Vec<Task> = vec![Box::pin(self.webhooks.clone().run_activity_flusher(context.stop.clone()))];
        if !context.settings.is_drill {
            tasks.push(Box::pin(self.webhooks.clone().run_dispatcher(context.stop.clone())));
        }
        tasks
    }
}

impl EventsApi {
    fn intercept(self: &Arc<Self>, request: &mut Request) -> Option<ResponseFilter> {
        if request.uri().path() == SOCKET_PATH {
            socket::headers_from_protocols(request.headers_mut());
        }
        if sse::is_event_source(request) {
            return Some(Box::new(sse::retry_if_temporary));
        }
        let (path, api) = (inbound::inbound_path(request.uri().path())?, Arc::clone(self));
        Some(Box::new(move |response| {
            inbound::count_rejection(&api, &path, &response);
            response
        }))
    }
}
