//! Logs the clients that will be rejected once authentication is required. Warnings are throttled per tenant and IP
//! address.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use dnc_core::base::ids::TenantId;
use dnc_meta_client::CatalogSnapshot;
use parking_lot::Mutex;
use tracing::warn;

use super::AuthError;

/// The minimum time between warnings about one client.
const WARN_INTERVAL: Duration = Duration::from_secs(600);
/// The most clients that are tracked. At this limit the map is cleared, so any client may be logged again.
const MAX_CLIENTS: usize = 1_000;

/// A client's tenant and IP address, where known.
type ClientId = (Option<TenantId>, Option<IpAddr>);

/// When each client was last logged.
#[derive(Default)]
pub struct AuthWarnings(Mutex<HashMap<ClientId, Instant>>);

// === impl AuthWarnings ===

impl AuthWarnings {
    /// Logs a warning, unless this client was logged within [`WARN_INTERVAL`].
    pub fn warn(
        &self,
        snapshot: &CatalogSnapshot,
        tenant: Option<&[u8]>,
        address: Option<SocketAddr>,
        error: AuthError,
    ) {
        let tenant = crate::request::resolve_tenant(snapshot, tenant).ok();
        let address = address.map(|address| address.ip());
        let mut last_logged = self.0.lock();
        if last_logged.get(&(tenant, address)).is_some_and(|logged_at| logged_at.elapsed() < WARN_INTERVAL) {
            return;
        }
        if last_logged.len() >= MAX_CLIENTS {
            last_logged.clear();
        }
        last_logged.insert((tenant, address), Instant::now());
        drop(last_logged);
        // Log only a name from the catalog, because the client's header can contain anything.
        let tenant = tenant.and_then(|id| snapshot.view.tenant(id)).map_or("unknown", |tenant| tenant.name.as_str());
        let address = address.map_or_else(|| "unknown".into(), |address| address.to_string());
        warn!(tenant, address, why = %error, "this request will be rejected once authentication is required");
    }
}
