//! Says in the log who calls without a key that will be needed: each tenant and address once in a while.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use dnc_core::ids::TenantId;
use dnc_meta_client::CatalogSnapshot;
use parking_lot::Mutex;
use tracing::warn;

use super::AuthError;

/// How often one caller is named.
const PAUSE: Duration = Duration::from_secs(600);
/// Callers that are remembered. When there are more, all may be named again.
const MAX_CALLERS: usize = 1_000;

/// Who is named: as far as it is known, for which tenant they call, and from where.
type Named = (Option<TenantId>, Option<IpAddr>);

/// When each caller was named last.
#[derive(Default)]
pub struct Notices(Mutex<HashMap<Named, Instant>>);

// === impl Notices ===

impl Notices {
    /// Names a caller, unless that was done a moment ago.
    pub fn tell(&self, known: &CatalogSnapshot, tenant: Option<&[u8]>, address: Option<SocketAddr>, why: AuthError) {
        let tenant = crate::request::tenant(known, tenant).ok();
        let address = address.map(|address| address.ip());
        let mut named = self.0.lock();
        if named.get(&(tenant, address)).is_some_and(|at| at.elapsed() < PAUSE) {
            return;
        }
        if named.len() >= MAX_CALLERS {
            named.clear();
        }
        named.insert((tenant, address), Instant::now());
        drop(named);
        // Only a name that the catalog has: what a caller writes there may be anything.
        let tenant = tenant.and_then(|id| known.view.tenant(id)).map_or("unknown", |tenant| tenant.name.as_str());
        let address = address.map_or_else(|| "unknown".into(), |address| address.to_string());
        warn!(tenant, address, %why, "this request will be rejected once authentication is required");
    }
}
