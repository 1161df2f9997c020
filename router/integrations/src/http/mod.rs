//! The HTTP integrations. They are not part of the REST API: their paths, parameters and errors are those that other
//! systems expect.
//!
//! Nothing here logs a path, a query or a body, which contain phone numbers and keys. Start at
//! [`Integrations::respond`].

mod authz;
mod console;
mod dispo;
mod exchange;
mod params;
mod pdnc;
mod rows;
mod scrub;
mod switch;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use dnc_pipeline::{Api, PeerState};
use futures::future::BoxFuture;

use self::exchange::Exchange;
use crate::Integrations;

/// The port on which a request arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HttpPort {
    /// The REST API's port.
    Rest,
    /// The dedicated port, `integrations_listen`.
    Dedicated,
}

/// A path that the integrations serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route(Handler);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Handler {
    Switch,
    Authz,
    Scrub,
    InternalDnc,
    Disposition,
    ConsoleStatus,
    ConsoleTest,
    Liveness,
    Readiness,
}

impl Integrations {
    /// The route for a path on a port, if there is one.
    pub fn route(&self, port: HttpPort, path: &str) -> Option<Route> {
        if path.starts_with("/api/") {
            return None;
        }
        let is_path = |route: &str| path.trim_end_matches('/').eq_ignore_ascii_case(route);
        let is_under = |route| path.strip_prefix(route).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
        Some(Route(match port {
            HttpPort::Rest if is_path("/integrations/status") => Handler::ConsoleStatus,
            HttpPort::Rest if is_path("/integrations/test") => Handler::ConsoleTest,
            HttpPort::Rest if !self.settings().options.on_rest_port => return None,
            HttpPort::Dedicated if is_path("/healthz") => Handler::Liveness,
            HttpPort::Dedicated if is_path("/readyz") => Handler::Readiness,
            _ if is_under(switch::PATH) => Handler::Switch,
            _ if is_under("/authz") => Handler::Authz,
            _ if is_path("/app/main/rpc/scrub") => Handler::Scrub,
            _ if is_path("/app/main/rpc/pdnc") => Handler::InternalDnc,
            _ if is_path("/vicidial/opt-out") => Handler::Disposition,
            _ => return None,
        }))
    }

    /// Dispatches a request to its route's handler, and adds the common response headers.
    pub fn respond<'a>(
        &'a self,
        Route(handler): Route,
        peer: &'a Arc<PeerState>,
        request: Request,
    ) -> BoxFuture<'a, Response> {
        Box::pin(async move {
            let api = match handler {
                Handler::Switch => Api::Switch,
                Handler::Authz => Api::Authz,
                Handler::Scrub | Handler::InternalDnc => Api::DncScrub,
                Handler::Disposition => Api::Vicidial,
                Handler::ConsoleStatus | Handler::ConsoleTest | Handler::Liveness | Handler::Readiness => Api::Rest,
            };
            let (head, body) = request.into_parts();
            let mut exchange = Exchange::new(self, api, peer, head);
            let response = match handler {
                Handler::Switch => switch::respond(&mut exchange).await,
                Handler::Authz => authz::respond(&mut exchange).await,
                Handler::Scrub => Box::pin(scrub::respond(&mut exchange, body)).await,
                Handler::InternalDnc => Box::pin(pdnc::respond(&mut exchange, body)).await,
                Handler::Disposition => Box::pin(dispo::respond(&mut exchange, body)).await,
                Handler::ConsoleStatus => console::respond(console::status(&mut exchange).await),
                Handler::ConsoleTest => console::respond(console::test(&mut exchange).await),
                Handler::Liveness => "ok\n".into_response(),
                Handler::Readiness if self.is_ready() => "ready\n".into_response(),
                Handler::Readiness => (StatusCode::SERVICE_UNAVAILABLE, "not ready\n").into_response(),
            };
            exchange.finish(response)
        })
    }
}
