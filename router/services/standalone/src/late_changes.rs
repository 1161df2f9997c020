//! Brings the last opt-outs of a replaced server to its replacement, or stops the replacement's calls until an admin has.
//!
//! A replaced server that comes back writes its last changes to its backup location. That is another location than this
//! server's if the restore used a copy.

use std::time::Duration;

use dnc_api::{Error, Result};
use dnc_cluster::{SharedCluster, actor, commit};
use dnc_core::catalog::Change;
use dnc_proto::v1;

use crate::lineage::Lineage;
use crate::{ServerDir, StandaloneApi, disk_error};

const POLL_INTERVAL: Duration = Duration::from_secs(2);

fn missing_changes(cluster: &SharedCluster, old: &Lineage) -> u64 {
    let merged = cluster.snapshot().catalog.predecessors.merged_changes.get(&old.cluster).copied();
    old.logged_changes.saturating_sub(merged.unwrap_or(0))
}

impl StandaloneApi {
    /// Never returns on a restored server.
    pub(crate) async fn watch_late_changes(&self, dir: &ServerDir, cluster: &SharedCluster) {
        while !dir.state().subdirectory.is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
            if let Err(Error(error)) = actor::run_as("setup".into(), self.apply_late_changes(dir, cluster)).await {
                tracing::warn!(%error, "failed to apply the last changes of the replaced server; retrying");
            }
        }
    }

    async fn apply_late_changes(&self, dir: &ServerDir, cluster: &SharedCluster) -> Result<()> {
        if !dir.state().late_changes.is_empty() && !cluster.snapshot().catalog.is_restore_unconfirmed() {
            dir.update(|state| state.late_changes.clear()).await.map_err(disk_error)?;
        }
        for old in dir.peers().predecessors() {
            let id = format!("{:032x}", old.cluster);
            if missing_changes(cluster, &old) > 0 && dir.state().reported_changes.get(&id) < Some(&old.logged_changes) {
                self.fetch_or_stop(dir, cluster, old).await?;
            }
        }
        let replaced = self.backups.status().replaced;
        match replaced.iter().find(|(_, old)| old.missing_changes > 0) {
            Some((id, _)) => self.merge(&dir.access().url, *id).await,
            None => Ok(()),
        }
    }

    async fn merge(&self, location: &str, cluster: u128) -> Result<()> {
        let request = v1::RestoreBackupRequest { cluster_id: format!("{cluster:032x}"), ..Default::default() };
        self.restore_latest(location, request).await
    }

    /// Looks for an old server's changes in this server's location, and then in its own.
    async fn fetch_or_stop(&self, dir: &ServerDir, cluster: &SharedCluster, old: Lineage) -> Result<()> {
        for location in dnc_diagnostic::distinct([dir.access().url, old.location.clone()]) {
            if let Err(Error(error)) = self.merge(&location, old.cluster).await {
                tracing::warn!(%error, location, "cannot read the replaced server's last changes here");
            }
            if missing_changes(cluster, &old) == 0 {
                return Ok(());
            }
        }
        let (id, count) = (format!("{:032x}", old.cluster), missing_changes(cluster, &old));
        let notice = format!(
            "the old server is back, with changes of opt-outs or exemptions that are missing here ({count}). Re-enter them, \
             or copy its backups from {} to a directory here and run: dnc backup restore DIRECTORY/backups --latest --cluster \
             {id}. Then confirm the restore again",
            old.location
        );
        tracing::error!("no number is CLEAR: {notice}");
        commit::propose_and_confirm(cluster, &Change::ReopenRestore, commit::deadline()).await?;
        let remember = move |state: &mut crate::ServerState| {
            state.late_changes = notice;
            state.reported_changes.insert(id, old.logged_changes);
        };
        dir.update(remember).await.map_err(disk_error)
    }
}
