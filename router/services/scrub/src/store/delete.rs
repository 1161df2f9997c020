//! Deletes stored scrub results when a number is erased, and when they expire.

use std::time::Duration;

use dnc_cluster::{SharedCluster, can_serve, commit};
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::Change;
use dnc_retry::Periodic;
use tokio_util::sync::CancellationToken;

use super::{ResultStore, StoreError, count_scrubs};

const SWEEP_INTERVAL: Duration = Duration::from_secs(600);

impl ResultStore {
    /// Deletes all of a tenant's results, and returns their count. A dry run only counts them.
    pub(crate) async fn erase_all(&self, tenant: TenantId, dry_run: bool) -> Result<u32, StoreError> {
        if dry_run {
            return Ok(count_scrubs(&self.list(tenant).await?) as u32);
        }
        // Unlike a listing, this write fails if the directory or bucket is missing.
        self.storage.write(&format!("generations/{tenant}"), dnc_scrub::new_id().into_bytes()).await?;
        let stored = self.list(tenant).await?;
        for result in &stored {
            self.require_unversioned(&result.path).await?;
            self.storage.delete(&result.path).await?;
        }
        Ok(count_scrubs(&stored) as u32)
    }

    /// Periodically deletes expired results, and those that an interrupted erasure or scrub left behind.
    pub(crate) async fn run_sweeper(self, cluster: SharedCluster, stop: CancellationToken) {
        let round = || async {
            if let Err(error) = self.sweep(&cluster).await {
                tracing::warn!(%error, "cannot delete expired scrub results");
            }
        };
        stop.run_until_cancelled(Periodic::every(SWEEP_INTERVAL).run(round)).await;
    }

    async fn sweep(&self, cluster: &SharedCluster) -> Result<(), StoreError> {
        self.storage.delete_stale_temp_files().await?;
        for name in self.storage.list("results").await? {
            let Ok(tenant) = name.parse().map(TenantId) else { continue };
            // List first, so that no listed result is newer than the generation.
            let mut stored = self.list(tenant).await?;
            let (generation, now_ms) = (self.generation(tenant).await?, dnc_clock::now_ms());
            stored.retain(|result| result.expires_ms <= now_ms || result.generation != generation);
            if !stored.is_empty() && may_delete(cluster, tenant, now_ms).await? {
                for result in stored {
                    self.storage.delete(&result.path).await?;
                }
            }
        }
        Ok(())
    }
}

/// Reads the catalog through the meta group's log, so that a router with a stale copy cannot miss a legal hold.
async fn may_delete(cluster: &SharedCluster, tenant: TenantId, now_ms: u64) -> Result<bool, dnc_audit::Error> {
    let (_, snapshot) = commit::propose(cluster, &Change::Read, commit::deadline()).await?;
    let catalog = &snapshot.catalog;
    let is_held = catalog.tenants.get(&tenant).is_some_and(|tenant| tenant.audit.hold.is_some());
    Ok(!is_held && can_serve(catalog) && catalog.may_delete_records(now_ms))
}
