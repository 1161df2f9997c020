//! Connects the HTTP routes of the integrations (adapters for dialers and phone switches) to a listener.

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use dnc_integrations::{HttpPort, Integrations};
use dnc_pipeline::PeerState;
use dnc_transport::HttpAdapter;
use futures::future::BoxFuture;

/// The routes that the integrations have on one port.
pub struct IntegrationRoutes(pub Integrations, pub HttpPort);

impl HttpAdapter for IntegrationRoutes {
    fn serves(&self, path: &str) -> bool {
        self.0.route(self.1, path).is_some()
    }

    fn respond<'a>(&'a self, peer: &'a Arc<PeerState>, request: Request) -> BoxFuture<'a, Response> {
        let route = self.0.route(self.1, request.uri().path()).expect("the server has called `serves`");
        self.0.respond(route, peer, request)
    }
}
