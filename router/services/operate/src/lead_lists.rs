//! Reads the state of the lead lists in use, for findings.

use std::time::Duration;

use dnc_core::base::ids::TenantId;
use dnc_core::catalog::Catalog;
use dnc_proto::v1;
use futures::{StreamExt, stream};
use tokio::time::{Instant, timeout_at};

use crate::ActivitySource;

const TIMEOUT: Duration = Duration::from_secs(3);
const MAX_CONCURRENT_READS: usize = 32;

/// The lists of each active tenant that has used any, or of only one. `None` if they could not be read.
pub async fn read(
    source: &dyn ActivitySource,
    catalog: &Catalog,
    only: Option<TenantId>,
) -> Vec<(TenantId, Option<v1::LeadLists>)> {
    let users = catalog.tenants.values().filter(|it| it.options.has_lead_lists && it.options.suspended.is_none());
    let tenants = Vec::from_iter(users.map(|tenant| tenant.id).filter(|id| only.is_none_or(|only| only == *id)));
    let deadline = Instant::now() + TIMEOUT;
    let read = |tenant| async move { (tenant, timeout_at(deadline, source.lead_lists(tenant)).await.ok().flatten()) };
    stream::iter(tenants).map(read).buffered(MAX_CONCURRENT_READS).collect().await
}
