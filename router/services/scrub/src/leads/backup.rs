//! Keeps a copy of the files of lead lists in the backup location of `dnc server`, whose own are on its one disk.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_api::{Context, Result};
use dnc_core::base::ids::TenantId;
use dnc_retry::Periodic;
use parking_lot::Mutex;

use super::LeadLists;
use super::transaction::read_index;

const ROUND_INTERVAL: Duration = Duration::from_secs(5);

/// The files of each tenant that this process has seen in the backup, so that an idle server sends no request there.
type CopiedFiles = Mutex<BTreeMap<TenantId, Vec<String>>>;

impl LeadLists {
    pub async fn run_backups(self, context: Context) {
        if !self.store.has_backup() {
            return;
        }
        let copied = CopiedFiles::default();
        let round = || async {
            for tenant in tenants_to_back_up(&context) {
                if let Err(error) = self.back_up(tenant, &copied).await {
                    tracing::warn!(error = %error.0, "cannot back up lead lists");
                }
            }
        };
        context.stop.run_until_cancelled(Periodic::every(ROUND_INTERVAL).run(round)).await;
    }

    async fn back_up(&self, tenant: TenantId, copied: &CopiedFiles) -> Result<()> {
        let (_, index) = read_index(&self.history, tenant).await?;
        let files = Vec::from_iter(index.files().into_iter().filter(|name| !name.is_empty()).map(String::from));
        if copied.lock().get(&tenant) != Some(&files) {
            self.store.back_up_lead_files(tenant, &files).await?;
            copied.lock().insert(tenant, files);
        }
        Ok(())
    }
}

/// None while the location may belong to another server, whose files this one would delete.
fn tenants_to_back_up(context: &Context) -> Vec<TenantId> {
    let snapshot = context.cluster.snapshot();
    if !context.is_ready() || snapshot.catalog.may_be_duplicate() || snapshot.local.may_be_replaced {
        return Vec::new();
    }
    snapshot.catalog.tenants.values().filter(|tenant| tenant.options.has_lead_lists).map(|tenant| tenant.id).collect()
}
