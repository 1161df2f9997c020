//! Counts each tenant's exemptions that have no current answer from the Reassigned Numbers Database.
//!
//! A count reads all of a tenant's exemptions, and findings are polled. So a slow count finishes in the background, and
//! is reused for a while.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dnc_core::base::ids::TenantId;
use dnc_core::catalog::Catalog;
use dnc_optouts::exempt::Exemptions;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

const MAX_WAIT: Duration = Duration::from_secs(2);
const MAX_CONCURRENT_COUNTS: usize = 2;
/// A count that takes longer is reused for [`REUSE_TIME`].
const SLOW_COUNT: Duration = Duration::from_secs(1);
const REUSE_TIME: Duration = Duration::from_secs(900);

#[derive(Clone)]
pub struct DueCounts {
    exemptions: Exemptions,
    slots: Arc<Semaphore>,
    latest: Arc<Mutex<BTreeMap<TenantId, LatestCount>>>,
}

/// A tenant's exemptions that are due for a query.
#[derive(Clone, Copy, Debug)]
pub struct DueCount {
    pub count: u64,
    /// When the tenant last imported a file of answers, in Unix milliseconds.
    pub imported_ms: Option<u64>,
}

#[derive(Clone, Copy, Default)]
struct LatestCount {
    count: Option<DueCount>,
    is_running: bool,
    reuse_until: Option<Instant>,
}

impl DueCounts {
    pub fn new(exemptions: Exemptions) -> Self {
        Self { exemptions, slots: Arc::new(Semaphore::new(MAX_CONCURRENT_COUNTS)), latest: Arc::default() }
    }

    /// The count of each tenant that has imported answers, or of only one. `None` if it is not known.
    pub(crate) async fn get(&self, catalog: &Catalog, only: Option<TenantId>) -> Vec<(TenantId, Option<DueCount>)> {
        let users =
            catalog.tenants.values().filter(|tenant| tenant.options.has_reassigned_answers).map(|tenant| tenant.id);
        let tenants = Vec::from_iter(users.filter(|id| only.is_none_or(|only| only == *id)));
        let start_if_due = |tenant: &&TenantId| {
            let mut all = self.latest.lock();
            let latest = all.entry(**tenant).or_default();
            latest.reuse_until < Some(Instant::now()) && !std::mem::replace(&mut latest.is_running, true)
        };
        let tasks =
            Vec::from_iter(tenants.iter().filter(start_if_due).map(|tenant| tokio::spawn(self.clone().count(*tenant))));
        let _ = timeout(MAX_WAIT, futures::future::join_all(tasks)).await;
        tenants.into_iter().map(|tenant| (tenant, self.latest.lock()[&tenant].count)).collect()
    }

    async fn count(self, tenant: TenantId) {
        let (started, _slot) = (Instant::now(), self.slots.acquire().await);
        let imported_ms = self.exemptions.history().last_reassigned_import_ms(tenant).await.ok().flatten();
        let count = self.exemptions.count_due(tenant).await.ok().map(|count| DueCount { count, imported_ms });
        let reuse_until = (count.is_some() && started.elapsed() > SLOW_COUNT).then(|| Instant::now() + REUSE_TIME);
        self.latest.lock().insert(tenant, LatestCount { count, is_running: false, reuse_until });
    }
}
