//! Keeps a copy of the files of lead lists in the backup location of `dnc server`, whose own are on its one disk.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use dnc_api::{Context, Result};
use dnc_core::base::ids::TenantId;
use dnc_retry::Periodic;
use parking_lot::Mutex;

use super::LeadLists;
use super::transaction::read_index;

const ROUND_INTERVAL: Duration = Duration::from_secs(5);
/// Object storage has occasional errors, so fewer failed rounds in a row are not reported.
const FAILURES_TO_REPORT: u32 = 3;

/// Receives the reason that lead lists are not being backed up, or `None` when they are.
pub type BackupObserver = Arc<dyn Fn(Option<String>) + Send + Sync>;

/// The files of each tenant that this process has seen in the backup, so that an idle server sends no request there.
type CopiedFiles = Mutex<BTreeMap<TenantId, Vec<String>>>;

impl LeadLists {
    pub async fn run_backups(self, context: Context, observer: BackupObserver) {
        if !self.store.has_backup() {
            return;
        }
        let (copied, failures) = (CopiedFiles::default(), AtomicU32::new(0));
        let round = || async {
            let mut problem = None;
            for tenant in tenants_to_back_up(&context) {
                if let Err(error) = self.back_up(tenant, &copied).await {
                    tracing::warn!(error = %error.0, "cannot back up lead lists");
                    problem = Some(format!("cannot back up lead lists: {}", error.0));
                }
            }
            if problem.is_none() {
                failures.store(0, Ordering::Relaxed);
                observer(None);
            } else if failures.fetch_add(1, Ordering::Relaxed) + 1 >= FAILURES_TO_REPORT {
                observer(problem);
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
