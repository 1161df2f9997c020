//! Adapters for the dialers, switches and proxies that call centers already have.
//!
//! | module | protocol | response for anything but CLEAR |
//! | --- | --- | --- |
//! | `http/scrub`, `http/pdnc`, `http/dispo` | DNCScrub and VICIdial | status 200 with a blocking code |
//! | `http/switch` | a one-word response, for dial plans | a word other than `CLEAR` |
//! | `http/authz` | Envoy's `ext_authz`, nginx's `auth_request` | 403 |
//! | `http/vapi` | Vapi's pre-dial webhook | `"eligible": false` |
//! | `sip` | a stateless redirect server | 603 |
//! | `resp` | the Redis protocol | 1 |
//!
//! Those systems fail open on errors, so a failed check returns the protocol's "do not call" response instead of an
//! error. Writes, in contrast, return an error unless they are durable. Every request goes through `dnc_pipeline` for
//! API keys, limits, policies and audit records.
//!
//! Start at [`Integrations::new`]. The parsers are in `dnc_wire`.

mod admission;
mod error;
mod http;
mod listeners;
mod opt_outs;
mod options;
mod resp;
mod sip;
#[cfg(test)]
mod testing;

use std::sync::Arc;

use dnc_cluster::SharedCluster;
use dnc_optouts::suppress::Suppressions;
use dnc_pipeline::{Api, Pipeline};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use self::error::FailureLog;
pub use self::http::{HttpPort, Route};
pub use self::listeners::{Listener, Listeners, SipSockets, Sockets};
pub use self::options::{IntegrationOptions, RespOptions, SipOptions};
pub use self::resp::RespServer;
pub use self::sip::{SipServer, SipSettingsError};

/// State shared by all of a router's adapters. Cheap to clone.
#[derive(Clone)]
pub struct Integrations(Arc<Shared>);

/// The parts of the router that the adapters use.
pub struct Services {
    /// Authentication, admission and checks.
    pub pipeline: Pipeline,
    /// Adds, searches and removes opt-outs.
    pub suppressions: Suppressions,
    /// Access to the shards and the catalog (the cluster metadata).
    pub cluster: SharedCluster,
    /// Whether the router can serve checks.
    pub ready: watch::Receiver<bool>,
    /// Canceled when the router shuts down.
    pub stop: CancellationToken,
}

/// The router's settings that the adapters use.
pub struct Settings {
    /// The `integrations` section.
    pub options: IntegrationOptions,
    /// The `resp` section.
    pub resp: RespOptions,
    /// The enabled listeners.
    pub listeners: Listeners,
    /// Whether clients need an API key.
    pub needs_key: bool,
    /// The most phone numbers in one packed (bulk) check.
    pub max_packed_numbers: usize,
}

struct Shared {
    services: Services,
    settings: Settings,
    failure_log: FailureLog,
}

impl Integrations {
    /// Creates the adapters of one router. [`RespServer`], [`SipServer`] and [`Integrations::respond`] serve them.
    pub fn new(services: Services, settings: Settings) -> Self {
        let Listeners { http, resp, sip, sip_tls } = &settings.listeners;
        let has_http = http.is_some() || settings.options.on_rest_port;
        let apis = [Api::DncScrub, Api::Vicidial, Api::Switch, Api::Authz, Api::Vapi].map(|api| (api, has_http));
        let apis = apis.into_iter().chain([(Api::Resp, resp.is_some()), (Api::Sip, sip.or(*sip_tls).is_some())]);
        for (api, _) in apis.filter(|(_, is_enabled)| *is_enabled) {
            FailureLog::initialize(api);
            if api != Api::Vicidial {
                dnc_pipeline::telemetry::initialize_api(api);
            }
        }
        for (name, listener) in [("http", http), ("resp", resp), ("sip", sip), ("sip_tls", sip_tls)] {
            if let Some(Listener { address, tls }) = listener {
                tracing::info!(listener = name, %address, tls, "starting an integration listener");
            }
        }
        Self(Arc::new(Shared { services, settings, failure_log: FailureLog::default() }))
    }

    fn services(&self) -> &Services {
        &self.0.services
    }

    fn settings(&self) -> &Settings {
        &self.0.settings
    }

    fn failure_log(&self) -> &FailureLog {
        &self.0.failure_log
    }

    fn is_ready(&self) -> bool {
        *self.services().ready.borrow()
    }
}
