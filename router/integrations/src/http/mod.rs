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
mod vapi;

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
    Predial,
    ConsoleStatus,
    ConsoleTest,
    Liveness,
    Readiness,
}

/// Every path. `/switch/check` and `/authz` also match the paths below them.
const ROUTES: [(&str, Handler); 10] = [
    (switch::PATH, Handler::Switch),
    ("/authz", Handler::Authz),
    ("/app/main/rpc/scrub", Handler::Scrub),
    ("/app/main/rpc/pdnc", Handler::InternalDnc),
    ("/vicidial/opt-out", Handler::Disposition),
    ("/vapi/predial", Handler::Predial),
    ("/integrations/status", Handler::ConsoleStatus),
    ("/integrations/test", Handler::ConsoleTest),
    ("/healthz", Handler::Liveness),
    ("/readyz", Handler::Readiness),
];

impl Route {
    /// The paths of all routes, on either port.
    pub fn paths() -> impl Iterator<Item = &'static str> {
        ROUTES.into_iter().map(|(path, _)| path)
    }
}

impl Integrations {
    /// The route for a path on a port, if there is one.
    pub fn route(&self, port: HttpPort, path: &str) -> Option<Route> {
        if path.starts_with("/api/") {
            return None;
        }
        let (_, handler) = ROUTES.into_iter().find(|(route, handler)| match handler {
            Handler::Switch | Handler::Authz => {
                path.strip_prefix(route).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
            }
            _ => path.trim_end_matches('/').eq_ignore_ascii_case(route),
        })?;
        let is_served = match handler {
            Handler::ConsoleStatus | Handler::ConsoleTest => port == HttpPort::Rest,
            Handler::Liveness | Handler::Readiness => port == HttpPort::Dedicated,
            _ => port == HttpPort::Dedicated || self.settings().options.on_rest_port,
        };
        is_served.then_some(Route(handler))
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
                Handler::Predial => Api::Vapi,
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
                Handler::Predial => Box::pin(vapi::respond(&mut exchange, body)).await,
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
