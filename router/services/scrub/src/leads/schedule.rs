//! The periodic task that rechecks and refreshes lead lists. Every router runs it, and claims a recheck in the index.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dnc_api::{Context, Result};
use dnc_clock::now_ms;
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::tenant::Tenant;
use dnc_pipeline::Pipeline;
use dnc_retry::Periodic;
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::checks::inputs_hash;
use super::index::Fault;
use super::transaction::read_index;
use super::{LeadLists, MAX_TURNS};

const ROUND_INTERVAL: Duration = Duration::from_secs(15);
/// How long an opt-out can take to reach the event and the findings. A download never waits for this.
const REFRESH_INTERVAL: Duration = Duration::from_secs(300);

impl LeadLists {
    pub async fn run(self, context: Context) {
        let (lists, pipeline, refreshed) = (&self, &context.pipeline, &Mutex::new(BTreeMap::new()));
        // A tenant's first refresh is immediate, so that a restore without the files does not look healthy.
        let work = |tenant| async move {
            lists.recheck_due(pipeline, tenant).await?;
            if refreshed.lock().get(&tenant).is_none_or(|at: &Instant| at.elapsed() >= REFRESH_INTERVAL) {
                let result = lists.refresh_all(pipeline, tenant).await;
                refreshed.lock().insert(tenant, Instant::now());
                result?;
            }
            Ok(())
        };
        context.stop.run_until_cancelled(Periodic::every(ROUND_INTERVAL).run(|| for_each_tenant(&context, work))).await;
    }

    async fn recheck_due(&self, pipeline: &Pipeline, tenant: TenantId) -> Result<()> {
        let inputs = inputs_hash(&self.cluster.snapshot().catalog, tenant);
        let (_, index) = read_index(&self.history, tenant).await?;
        for list in index.lists.iter().filter(|list| list.is_due(inputs, now_ms())) {
            // Requests get their turns between the lists.
            let turn = self.turn(tenant).await?;
            let claim = turn.change(|transaction| {
                let due = transaction.index.list_mut(list.id).ok().filter(|list| list.is_due(inputs, now_ms()));
                Ok(due.map(|list| {
                    list.attempt_ms = Some(now_ms());
                    list.clone()
                }))
            });
            if let (Some(list), _) = claim.await? {
                turn.recheck(pipeline, &list).await?;
            }
        }
        Ok(())
    }

    /// A list that fails here is marked, so that its recheck is due and reports the failure if it lasts.
    async fn refresh_all(&self, pipeline: &Pipeline, tenant: TenantId) -> Result<()> {
        let turn = self.turn(tenant).await?;
        let failures = turn.refresh(pipeline, None).await?;
        if !failures.is_empty() {
            turn.change(|transaction| {
                for failure in &failures {
                    let Ok(list) = transaction.index.list_mut(failure.list) else { continue };
                    list.attempt_ms.get_or_insert_with(now_ms);
                    if failure.lost_file.as_ref() == Some(&list.numbers_file) {
                        list.fault = Some(Fault::Lost);
                    }
                }
                Ok(())
            })
            .await?;
        }
        turn.delete_garbage().await
    }
}

/// Works on a few tenants concurrently, and leaves turns for requests.
async fn for_each_tenant<F: Future<Output = Result<()>>>(context: &Context, work: impl Fn(TenantId) -> F) {
    let is_active = |tenant: &&Arc<Tenant>| tenant.options.has_lead_lists && tenant.options.suspended.is_none();
    let tenants = Vec::from_iter(context.cluster.snapshot().catalog.tenants.values().filter(is_active).map(|it| it.id));
    if !context.is_ready() {
        return;
    }
    let mut results = stream::iter(tenants).map(work).buffer_unordered(MAX_TURNS / 2);
    while let Some(result) = results.next().await {
        if let Err(error) = result {
            tracing::warn!(error = %error.0, "cannot check lead lists");
        }
    }
}
