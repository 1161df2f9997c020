//! The HTTP integrations. They are not part of the REST API: their paths, parameters and errors are those that other systems expect.
//!
//! Nothing here logs a path, a query or a body, which contain phone numbers and keys. Start at [`Integrations::respond`].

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
use dnc_pipeline::{Api, Peer};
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
    Pdnc,
    Dispo,
    Status,
    Test,
    Live,
    Ready,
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
            HttpPort::Rest if is_path("/integrations/status") => Handler::Status,
            HttpPort::Rest if is_path("/integrations/test") => Handler::Test,
            HttpPort::Rest if !self.settings().options.on_rest_port => return None,
            HttpPort::Dedicated if is_path("/healthz") => Handler::Live,
            HttpPort::Dedicated if is_path("/readyz") => Handler::Ready,
            _ if is_under(switch::PATH) => Handler::Switch,
            _ if is_under("/authz") => Handler::Authz,
            _ if is_path("/app/main/rpc/scrub") => Handler::Scrub,
            _ if is_path("/app/main/rpc/pdnc") => Handler::Pdnc,
            _ if is_path("/vicidial/opt-out") => Handler::Dispo,
            _ => return None,
        }))
    }

    /// Serves a request.
    pub fn respond<'a>(
        &'a self,
        Route(handler): Route,
        peer: &'a Arc<Peer>,
        request: Request,
    ) -> BoxFuture<'a, Response> {
        Box::pin(async move {
            let api = match handler {
                Handler::Switch => Api::Switch,
                Handler::Authz => Api::Authz,
                Handler::Scrub | Handler::Pdnc => Api::DncScrub,
                Handler::Dispo => Api::Vicidial,
                Handler::Status | Handler::Test | Handler::Live | Handler::Ready => Api::Rest,
            };
            let (head, body) = request.into_parts();
            let mut exchange = Exchange::new(self, api, peer, head);
            let response = match handler {
                Handler::Switch => switch::respond(&mut exchange).await,
                Handler::Authz => authz::respond(&mut exchange).await,
                Handler::Scrub => Box::pin(scrub::respond(&mut exchange, body)).await,
                Handler::Pdnc => Box::pin(pdnc::respond(&mut exchange, body)).await,
                Handler::Dispo => Box::pin(dispo::respond(&mut exchange, body)).await,
                Handler::Status => console::respond(console::status(&mut exchange).await),
                Handler::Test => console::respond(console::test(&mut exchange).await),
                Handler::Live => "ok\n".into_response(),
                Handler::Ready if self.is_ready() => "ready\n".into_response(),
                Handler::Ready => (StatusCode::SERVICE_UNAVAILABLE, "not ready\n").into_response(),
            };
            exchange.finish(response)
        })
    }
}
